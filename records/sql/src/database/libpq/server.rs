//! The hosts of a PostgreSQL server. Each gets an attempt of its own, with its own protection and its own password.

use std::fmt;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use tokio_postgres::config::{LoadBalanceHosts, SslMode, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::passfile;
use super::replication::{Replication, Route};
use super::settings::{Environment, Settings, invalid};
use super::tls::{Mode, Tls};
use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The default of two hours would leave a mirror waiting that long for a server that has vanished.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// Where Debian and Red Hat put the server's socket.
const SOCKET_DIRECTORY: &str = "/var/run/postgresql";
const PORT: u16 = 5432;

/// Plain `sslmode=require` is not suggested, because an impostor could then ask for the password as it is.
const TLS_ADVICE: &str = "another machine must prove its name with TLS: name its CA with sslrootcert=FILE in the URL. Without a CA, \
    sslmode=require&channel_binding=require protects a password; sslmode=disable sends everything unencrypted";

/// How to connect to a PostgreSQL database. It has no `Debug` implementation, because it can hold a password.
#[derive(Clone)]
pub struct Server {
    settings: Settings,
    tls: Tls,
    /// What all hosts have in common.
    common: Config,
    hosts: Vec<Host>,
}

#[derive(Clone, Hash)]
struct Host {
    /// What the certificate must name, or the directory of a socket.
    name: String,
    /// What is dialled in place of the name.
    addresses: Vec<IpAddr>,
    port: u16,
    mode: Mode,
}

impl Server {
    /// Completes a URL from the environment, as libpq does.
    ///
    /// # Errors
    /// [`Error::Settings`], which never repeats the URL.
    pub fn new(url: &str) -> Result<Self, Error> {
        Self::with_environment(url, &|name| match name {
            "HOME" => std::env::home_dir().map(PathBuf::into_os_string),
            _ => std::env::var_os(name),
        })
    }

    fn with_environment(url: &str, environment: Environment<'_>) -> Result<Self, Error> {
        let settings = Settings::gather(url, environment)?;
        let tls = Tls::new(&settings)?;
        let mut common: Config = settings.for_driver().parse()?;
        let user = match settings.get("user") {
            Some(user) => user.to_owned(),
            None => whoami::username().map_err(|_| invalid("this account has no name, so give a user"))?,
        };
        common.dbname(settings.get("dbname").unwrap_or(&user)).user(&user);
        if settings.get("keepalives_idle").is_none() {
            common.keepalives_idle(KEEPALIVE);
        }
        if settings.get("connect_timeout").is_none() {
            common.connect_timeout(CONNECT_TIMEOUT);
        }
        if common.get_application_name().is_none() {
            common.application_name("quorate mirror");
        }
        let hosts = hosts(&settings, &tls)?;
        // Otherwise a mirror would keep choosing the old primary once that has come back as a standby.
        if hosts.len() > 1 && settings.get("target_session_attrs").is_none() {
            common.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }
        Ok(Self { settings, tls, common, hosts })
    }

    /// Sets the name that `pg_stat_activity` shows, unless the user has chosen one.
    #[must_use]
    pub fn named(mut self, name: &str) -> Self {
        if self.settings.get("application_name").is_none() {
            self.common.application_name(name);
        }
        self
    }

    /// Connects to the first host that is available.
    ///
    /// # Errors
    /// [`Error`]. As in libpq, a host that refuses the login ends the search.
    pub async fn connect(&self) -> Result<Client, Error> {
        Ok(self.find().await?.0)
    }

    /// Connects to the same host for logical replication.
    ///
    /// # Errors
    /// As [`Server::connect`].
    pub async fn connect_for_replication(&self) -> Result<Replication, Error> {
        let (_, route) = self.find().await?;
        let limit = route.config.get_connect_timeout().copied().unwrap_or(Duration::MAX);
        let connected = tokio::time::timeout(limit, Replication::connect(&route)).await;
        connected.map_err(|_| {
            Error::Unreachable(format!("{} did not accept a replication connection in time", route.name))
        })?
    }

    async fn find(&self) -> Result<(Client, Route), Error> {
        let mut failures = Vec::new();
        for host in self.in_order(self.hosts.iter().collect()) {
            let addresses = host.resolve().await.unwrap_or_else(|error| {
                failures.push(error);
                Vec::new()
            });
            for address in self.in_order(addresses) {
                match self.negotiate(host, address).await {
                    Err(error) if is_unavailable(&error) => failures.push(error),
                    result => return result,
                }
            }
        }
        Err(failures.into_iter().next().unwrap_or_else(|| invalid("there is no host")))
    }

    fn in_order<T: Hash>(&self, mut items: Vec<T>) -> Vec<T> {
        if self.common.get_load_balance_hosts() == LoadBalanceHosts::Random {
            let random = RandomState::new();
            items.sort_by_cached_key(|item| random.hash_one(item));
        }
        items
    }

    /// With `prefer`, libpq tries again without TLS if the handshake fails, or if `pg_hba.conf` admits the user only without it.
    async fn negotiate(&self, host: &Host, address: Option<IpAddr>) -> Result<(Client, Route), Error> {
        let may_decline = host.mode == Mode::Prefer && self.settings.get("sslnegotiation") != Some("direct");
        match self.attempt(host, address, host.mode).await {
            Err(first) if may_decline && refuses_tls(&first) => {
                let second = self.attempt(host, address, Mode::Disable).await;
                second.map_err(|it| if has_code(&it, &SqlState::INVALID_PASSWORD) { it } else { first })
            }
            result => result,
        }
    }

    async fn attempt(
        &self,
        host: &Host,
        address: Option<IpAddr>,
        mode: Mode,
    ) -> Result<(Client, Route), Error> {
        let mut config = self.common.clone();
        config.host(&host.name).port(host.port).ssl_mode(match mode {
            Mode::Disable => SslMode::Disable,
            Mode::Prefer => SslMode::Prefer,
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => SslMode::Require,
        });
        if let Some(address) = address {
            config.hostaddr(address);
        }
        let password = self.password(host);
        if let Ok(Some(password)) = &password {
            config.password(password);
        }
        let tls = self.tls.config(&self.settings, mode)?;
        // The driver applies the limit only to TCP, but the kernel of a frozen server still accepts connections.
        let limit = config.get_connect_timeout().copied().unwrap_or(Duration::MAX);
        let Ok(connected) =
            tokio::time::timeout(limit, config.connect(MakeRustlsConnect::new(tls.clone()))).await
        else {
            let (name, port, seconds) = (&host.name, host.port, limit.as_secs());
            return Err(Error::Unreachable(format!("{name}:{port} did not respond within {seconds} s")));
        };
        match connected {
            Ok((client, connection)) => {
                // If the connection fails, so does the client's next call.
                tokio::spawn(connection);
                Ok((client, Route { config, tls, name: host.name.clone(), address, port: host.port }))
            }
            Err(source) => {
                let advice = if mode >= Mode::Require && is_about_tls(&source) {
                    Some(TLS_ADVICE.to_owned())
                } else {
                    password.err()
                };
                Err(Error::Connect { source, advice })
            }
        }
    }

    /// The error says why the password file is not used. That matters only if the server asks for a password.
    fn password(&self, host: &Host) -> Result<Option<String>, String> {
        if let Some(password) = self.settings.get("password") {
            return Ok(Some(password.to_owned()));
        }
        let named = self.settings.get("passfile").map(PathBuf::from);
        let Some(path) = named.clone().or_else(|| Some(self.settings.home.as_ref()?.join(".pgpass"))) else {
            return Ok(None);
        };
        let name = if host.name == SOCKET_DIRECTORY { "localhost" } else { &host.name };
        let [database, user] =
            [self.common.get_dbname(), self.common.get_user()].map(Option::unwrap_or_default);
        match passfile::find(&path, [name, &host.port.to_string(), database, user]) {
            Err(error) if error.kind() == ErrorKind::NotFound && named.is_none() => Ok(None),
            found => {
                found.map_err(|error| format!("the password file {} was not used: {error}", path.display()))
            }
        }
    }
}

impl Host {
    /// `None` stands for a socket.
    async fn resolve(&self) -> Result<Vec<Option<IpAddr>>, Error> {
        if !self.addresses.is_empty() {
            return Ok(self.addresses.iter().copied().map(Some).collect());
        }
        if self.name.starts_with('/') {
            return Ok(vec![None]);
        }
        let found = tokio::net::lookup_host((self.name.as_str(), self.port)).await;
        let found = found.map_err(|error| Error::Unreachable(format!("{}: {error}", self.name)))?;
        Ok(found.map(|address| Some(address.ip())).collect())
    }
}

/// The database, and each host with its mode.
impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |host: &Host| format!("{}:{} (sslmode {})", host.name, host.port, host.mode.name());
        let hosts: Vec<_> = self.hosts.iter().map(shown).collect();
        write!(f, "{} at {}", self.common.get_dbname().unwrap_or_default(), hosts.join(" or "))
    }
}

fn hosts(settings: &Settings, tls: &Tls) -> Result<Vec<Host>, Error> {
    let list = |name| settings.get(name).map_or_else(Vec::new, |list| list.split(',').collect::<Vec<_>>());
    let (names, addresses, ports) = (list("host"), list("hostaddr"), list("port"));
    let count = names.len().max(addresses.len()).max(1);
    if ![names.len(), addresses.len()].iter().all(|length| [0, count].contains(length))
        || ![0, 1, count].contains(&ports.len())
    {
        return Err(invalid("the lists in host, hostaddr and port differ in length"));
    }
    let host = |number: usize| {
        let [name, address, port] =
            [names.get(number), addresses.get(number), ports.get(number).or(ports.first())]
                .map(|item| item.copied().filter(|item| !item.is_empty()));
        let port = port.map_or(Ok(PORT), str::parse).map_err(|_| invalid("port must be a number"))?;
        let name = name.or(address).unwrap_or(SOCKET_DIRECTORY).to_owned();
        let addresses: Vec<IpAddr> = match address {
            Some(address) => vec![address.parse().map_err(|_| invalid("hostaddr must be an IP address"))?],
            // A resolver may ask the network even for this name.
            None if name.eq_ignore_ascii_case("localhost") => {
                vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
            }
            None => name.parse().into_iter().collect(),
        };
        let mode = match addresses.first() {
            None if name.starts_with('/') => Mode::Disable,
            first => tls.mode(settings, first.is_some_and(|address| address.to_canonical().is_loopback())),
        };
        Ok(Host { name, addresses, port, mode })
    };
    (0..count).map(host).collect()
}

/// Whether the host is down, is starting or stopping, or is not the kind of server that `target_session_attrs` asks for.
fn is_unavailable(error: &Error) -> bool {
    let Error::Connect { source, .. } = error else { return matches!(error, Error::Unreachable(_)) };
    let cause = std::error::Error::source(source).and_then(|cause| cause.downcast_ref::<io::Error>());
    // Failures of TLS are I/O errors too, of the kind `InvalidData`.
    cause.is_some_and(|cause| cause.kind() != ErrorKind::InvalidData)
        || source.is_closed()
        || has_code(error, &SqlState::CANNOT_CONNECT_NOW)
}

fn refuses_tls(error: &Error) -> bool {
    has_code(error, &SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
        || matches!(error, Error::Connect { source, .. } if is_about_tls(source))
}

fn has_code(error: &Error, code: &SqlState) -> bool {
    matches!(error, Error::Connect { source, .. } if source.code() == Some(code))
}

/// The driver tells its kinds of errors apart only in words.
fn is_about_tls(error: &tokio_postgres::Error) -> bool {
    error.to_string().contains("TLS")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What would be dialled, or the error. `variables` are `NAME=VALUE` words.
    fn resolved(url: &str, variables: &str) -> String {
        let environment = |name: &str| {
            variables.split(' ').find_map(|word| Some(word.strip_prefix(name)?.strip_prefix('=')?.into()))
        };
        let server = Server::with_environment(&format!("postgresql://{url}"), &environment);
        server.map_or_else(|error| error.to_string(), |server| server.to_string())
    }

    #[test]
    fn another_machine_is_verified_unless_a_mode_is_chosen() {
        for (url, variables, expected) in [
            ("u@db.example/d", "", "d at db.example:5432 (sslmode verify-full)"),
            (
                "u@localhost,db.example:7",
                "",
                "u at localhost:5432 (sslmode prefer) or db.example:7 (sslmode verify-full)",
            ),
            ("u@[::1]:7,%2Frun", "", "::1:7 (sslmode prefer) or /run:5432 (sslmode disable)"),
            ("u@localhost?host=db.example", "", "u at db.example:5432 (sslmode verify-full)"),
            ("u@localhost", "PGHOSTADDR=192.0.2.1", "verify-full"),
            ("u@localhost.example", "", "verify-full"),
            (
                "",
                "PGHOST=db.example PGPORT=7 PGUSER=u PGDATABASE=d",
                "d at db.example:7 (sslmode verify-full)",
            ),
            ("u@a/d", "PGHOST=b PGDATABASE=e PGSSLMODE=disable", "d at a:5432 (sslmode disable)"),
            ("u@a?ssl%6Dode=require", "PGSSLMODE=disable", "sslmode require"),
            ("u@a?sslmode=prefer", "", "sslmode prefer"),
            ("u@a", "PGSSLMODE=prefer", "sslmode require"),
            ("u@a", "PGREQUIRESSL=1", "verify-full"),
            ("u@localhost", "PGREQUIRESSL=1", "sslmode require"),
            ("u@localhost?sslmode=allow", "PGSSLROOTCERT=ca", "verify-full"),
            ("u@a?sslmode=require", "PGSSLROOTCERT=ca", "verify-ca"),
            ("u@a?sslmode=verify-ca", "", "the system's CAs need"),
            ("u@a?sslmode=require", "PGSSLROOTCERT=system", "the system's CAs need"),
            ("u@a?sslmode=require", "PGSSLROOTCERT=", "(PGSSLROOTCERT) is empty"),
            ("u@a", "PGREQUIREAUTH=scram-sha-256", "(PGREQUIREAUTH) demands is not supported"),
            ("u@a", "PGGSSENCMODE=require", "(PGGSSENCMODE) demands is not supported"),
            ("u@a", "PGGSSENCMODE=disable PGHOST= PGAPPNAME=it's\\", "verify-full"),
        ] {
            let found = resolved(url, variables);
            assert!(found.contains(expected), "{url} with {variables}: {found}");
        }
    }

    #[test]
    fn no_piece_of_a_password_becomes_a_host_or_is_shown() {
        for url in ["u:a?secret=b@h", "u:a/secret@h", "u:a@secret@h", "u@h?password=a&secret=b", "u:secret"] {
            let found = resolved(url, "");
            assert!(found.contains("cannot be used") && !found.contains("secret"), "{url}: {found}");
        }
    }

    #[test]
    fn a_service_comes_between_the_url_and_the_variables() {
        let home = tempfile::tempdir().unwrap();
        let services =
            "[other]\nsslmode=disable\n\n[audit]\n# A comment\nhost=a\nport=7\n[bad]\nsslmod=disable\n";
        std::fs::write(home.path().join(".pg_service.conf"), services).unwrap();
        let variables =
            format!("HOME={0} PGSYSCONFDIR={0} PGSERVICE=audit PGHOST=b PGDATABASE=d", home.path().display());
        assert_eq!(resolved("u@:8", &variables), "d at a:8 (sslmode verify-full)");
        assert!(resolved("?service=bad", &variables).contains("line 9 is not"));
        assert!(resolved("?service=missing", &variables).contains("no service file defines"));
    }
}
