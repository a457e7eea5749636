//! Chooses a proxy from the standard variables.
//!
//! The loopback interface is never reached through a proxy, which would connect to its own, and could read what is sent there without
//! TLS. `NO_PROXY` may also have the forms `*.DOMAIN` and `HOST:PORT`, as for Docker and other programs in Go, which reqwest ignores.

use std::net::IpAddr;

use reqwest::{NoProxy, Proxy, Url};

/// Whether the URL names this machine by a loopback address or as `localhost`.
pub fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

pub(crate) fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Proxy {
    let get = |name: &str| {
        [name, &name.to_ascii_lowercase()]
            .into_iter()
            .find_map(|name| variable(name).filter(|it| !it.is_empty()))
    };
    let all = get("ALL_PROXY");
    // In a CGI program, a client's header `Proxy` becomes this variable.
    let http = get("HTTP_PROXY").filter(|_| variable("REQUEST_METHOD").is_none()).or_else(|| all.clone());
    let https = get("HTTPS_PROXY").or(all);
    let exceptions = get("NO_PROXY").unwrap_or_default().replace("*.", ".");
    let without_ports = NoProxy::from_string(&exceptions);
    let choose = move |url: &Url| {
        let is_direct = is_loopback(url) || exceptions.split(',').any(|entry| names_port(entry.trim(), url));
        if url.scheme() == "https" { &https } else { &http }.clone().filter(|_| !is_direct)
    };
    Proxy::custom(choose).no_proxy(without_ports)
}

/// Whether `entry` is the port of the URL after its host, or after a domain that contains the host.
fn names_port(entry: &str, url: &Url) -> bool {
    let Some((name, port)) = entry.rsplit_once(':') else { return false };
    let (host, name) =
        (url.host_str().unwrap_or_default(), name.trim_start_matches('.').to_ascii_lowercase());
    let is_below = url.domain().is_some_and(|domain| domain.ends_with(&format!(".{name}")));
    port.parse().ok() == url.port_or_known_default() && (host == name || is_below)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::{SocketAddr, TcpListener};

    use super::*;

    /// A server that responds with the request, which has a whole URL only if it is meant for a proxy.
    fn serve() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let (mut stream, mut request) = (BufReader::new(stream.unwrap()), String::new());
                while stream.read_line(&mut request).unwrap() > 2 {}
                write!(stream.get_mut(), "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{request}").unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn the_proxy_is_used_except_for_this_machine_and_the_listed_hosts() {
        crate::http::tls::install_provider();
        let server = serve();
        let with_port = format!("other.example, corp.example:{}", server.port());
        for (host, exceptions, is_proxied) in [
            ("a.corp.example", "", true),
            ("127.0.0.1", "", false),
            ("a.corp.example", "corp.example", false),
            ("a.corp.example", "*.corp.example", false),
            ("a.corp.example", "*", false),
            ("a.corp.example", &with_port, false),
            ("a.corp.example", "a.corp.example:1", true),
            ("acorp.example", &with_port, true),
        ] {
            let proxy = from_variables(|name| match name {
                "http_proxy" => Some(format!("user:secret@{server}")),
                "NO_PROXY" => Some(exceptions.to_owned()),
                _ => None,
            });
            let client = reqwest::Client::builder().proxy(proxy).tls_certs_only([]).resolve(host, server);
            let response =
                client.build().unwrap().get(format!("http://{host}:{}/", server.port())).send().await;
            let request = response.unwrap().text().await.unwrap();
            let found = [request.starts_with("GET http://"), request.contains("proxy-authorization")];
            assert_eq!(found, [is_proxied; 2], "{host} with {exceptions}");
        }
    }
}
