//! The client side of `/livez` and `/readyz`.
//!
//! A probe reports on the very port that it is given, so it uses no proxy, follows no redirect and reuses no connection.

use std::{io, time::Duration};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::{
    Request,
    client::conn::http1,
    header::{CONNECTION, HOST, USER_AGENT},
};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// A longer body is truncated. A node sends one sentence.
const MAX_BODY_BYTES: usize = 64 << 10;

/// The response to a [`probe`].
#[derive(Debug, PartialEq, Eq)]
pub struct ProbeResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The body, without surrounding white space.
    pub body: String,
}

/// Sends one plain HTTP GET to `address` (`host:port`).
///
/// # Errors
/// The connection fails, the response is not HTTP, or it is not complete within `timeout`.
pub async fn probe(address: &str, path: &str, timeout: Duration) -> io::Result<ProbeResponse> {
    let exchange = async {
        let stream = TcpStream::connect(address).await?;
        let request = Request::get(path)
            .header(HOST, address)
            .header(USER_AGENT, "quorate")
            .header(CONNECTION, "close");
        let request = request.body(Empty::new()).map_err(io::Error::other)?;
        send(stream, request).await.map_err(|error| {
            match std::error::Error::source(&error).and_then(|cause| cause.downcast_ref::<io::Error>()) {
                Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
                None => io::Error::new(io::ErrorKind::InvalidData, "the answer is not HTTP"),
            }
        })
    };
    let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no answer in {timeout:?}"));
    tokio::time::timeout(timeout, exchange).await.map_err(timed_out)?
}

async fn send(stream: TcpStream, request: Request<Empty<Bytes>>) -> hyper::Result<ProbeResponse> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // This task ends when the sender and the response are dropped, and reports its errors through them.
    tokio::spawn(connection);
    let mut response = sender.send_request(request).await?;
    let mut body = Vec::new();
    while body.len() < MAX_BODY_BYTES
        && let Some(frame) = response.frame().await
    {
        body.extend(frame?.into_data().unwrap_or_default());
    }
    body.truncate(MAX_BODY_BYTES);
    Ok(ProbeResponse {
        status: response.status().as_u16(),
        body: String::from_utf8_lossy(&body).trim().to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    async fn probe_server_that_sends(response: &str) -> io::Result<ProbeResponse> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                assert!(stream.read_buf(&mut request).await.unwrap() > 0);
            }
            assert!(request.starts_with(b"GET /readyz HTTP"));
            stream.write_all(response.as_bytes()).await.unwrap();
        };
        tokio::join!(probe(&address, "/readyz", Duration::from_secs(10)), server).0
    }

    #[tokio::test]
    async fn status_and_body_are_read() {
        let response =
            probe_server_that_sends("HTTP/1.1 503 Service Unavailable\r\nX: y\r\n\r\ncatching up\n").await;
        assert_eq!(response.unwrap(), ProbeResponse { status: 503, body: "catching up".to_owned() });
    }

    #[tokio::test]
    async fn what_is_no_http_is_refused() {
        for response in
            ["", "SSH-2.0-x\r\n\r\n", "HTTP/1.1\r\n\r\n", "HTTP/1.1 abc\r\n\r\n", "HTTP/1.1 200 OK\r\n"]
        {
            let error = probe_server_that_sends(response).await.unwrap_err();
            assert_eq!(error.to_string(), "the answer is not HTTP", "{response:?}");
        }
    }
}
