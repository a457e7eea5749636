//! Runs a gateway on a loopback port, in front of an in-memory cluster.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_client::ClientBuilder;
use quorate_gateway::{Config, Gateway, Limits};
use quorate_memory::MemoryCluster;
use reqwest::RequestBuilder;
use reqwest::header::HeaderMap;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// Only the JSON API is enabled.
pub(crate) fn config() -> Config {
    Config {
        listen: "127.0.0.1:0".parse().unwrap(),
        tls: None,
        api: true,
        console: false,
        log: None,
        admission: None,
        hosts: Vec::new(),
        allow_origins: Vec::new(),
        limits: Limits::DEFAULT,
    }
}

pub(crate) struct Server {
    pub(crate) url: String,
    pub(crate) warnings: Arc<Mutex<String>>,
    /// The gateway stops when this is dropped.
    pub(crate) running: Option<oneshot::Sender<()>>,
    /// The bearer token of every request.
    pub(crate) token: Option<&'static str>,
    http: reqwest::Client,
}

impl Server {
    pub(crate) async fn api(cluster: &MemoryCluster) -> Self {
        Self::start(cluster.builder(), config()).await
    }

    pub(crate) async fn start(client: ClientBuilder, config: Config) -> Self {
        let warnings = Arc::<Mutex<String>>::default();
        let log = Arc::clone(&warnings);
        let warn = move |line: &str| log.lock().unwrap().push_str(&format!("{line}\n"));
        let gateway = Gateway::bind(client, config, warn).await.unwrap();
        let url = gateway.url();
        let (running, stop) = oneshot::channel();
        tokio::spawn(gateway.serve(async { stop.await.unwrap_or_default() }));
        Self { url, warnings, running: Some(running), token: None, http: http() }
    }

    /// `line` is a method and a path. A relative path starts at the ledger `default`.
    pub(crate) fn request(&self, line: &str) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        let base = if path.starts_with('/') { "" } else { "/v1/ledgers/default/" };
        let request = self.http.request(method.parse().unwrap(), format!("{}{base}{path}", self.url));
        self.token.into_iter().fold(request, RequestBuilder::bearer_auth)
    }

    pub(crate) async fn call(&self, line: &str) -> Reply {
        send(self.request(line)).await
    }

    pub(crate) async fn post(&self, line: &str, body: &Value) -> Reply {
        send(with_json(self.request(line), body)).await
    }

    pub(crate) async fn metrics(&self) -> String {
        self.call("GET /metrics").await.text()
    }

    /// Sends only the head of a request. Each of `headers` ends with CRLF.
    pub(crate) async fn begin(&self, line: &str, headers: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.url.trim_start_matches("http://")).await.unwrap();
        let head = format!("{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        stream
    }
}

pub(crate) fn http() -> reqwest::Client {
    quorate_base::http::client().no_proxy().redirect(reqwest::redirect::Policy::none()).build().unwrap()
}

pub(crate) fn with_json(request: RequestBuilder, body: &Value) -> RequestBuilder {
    request.header("content-type", "application/json").body(body.to_string())
}

pub(crate) async fn send(request: RequestBuilder) -> Reply {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    Reply { status, headers: response.headers().clone(), body: response.bytes().await.unwrap() }
}

pub(crate) async fn read_to_end(mut stream: TcpStream) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

pub(crate) async fn eventually(mut condition: impl AsyncFnMut() -> bool) {
    let poll = async {
        while !condition().await {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(60), poll).await.expect("the condition did not come true");
}

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Reply {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    #[track_caller]
    pub(crate) fn json(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        serde_json::from_slice(&self.body).unwrap()
    }

    #[track_caller]
    pub(crate) fn assert_problem(&self, status: u16, reason: &str, words: &str) {
        let problem = self.json(status);
        assert_eq!(self.header("content-type"), Some("application/problem+json"));
        assert_eq!(problem["status"], status);
        assert_eq!(problem["reason"], reason, "{problem}");
        assert!(problem["detail"].as_str().unwrap().contains(words), "{problem}");
    }
}
