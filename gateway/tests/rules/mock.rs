//! A loopback server with fixed responses, which stands in for a registry or the Kubernetes API.

use std::collections::BTreeMap;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::http::{Response, Uri};
use bytes::Bytes;
use http_body_util::Full;
use quorate_core::hash::sha256;
use quorate_net::http::{Deadlines, serve_with};
use quorate_net::tls::{self, Security};
use serde_json::json;
use tokio::sync::RwLock;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

#[derive(Clone)]
pub(crate) struct Mock {
    pub(crate) address: SocketAddr,
    bodies: Arc<Mutex<BTreeMap<String, String>>>,
    /// The paths that have been requested.
    pub(crate) paths: Arc<Mutex<Vec<String>>>,
    /// Responses wait while this is locked for writing.
    pub(crate) pause: Arc<RwLock<()>>,
}

impl Mock {
    pub(crate) async fn start(security: Security) -> Self {
        let listener = tls::listen("mock", "127.0.0.1:0", security, tls::Limits::default()).await.unwrap();
        let mock = Self {
            address: listener.local_addr(),
            bodies: Arc::default(),
            paths: Arc::default(),
            pause: Arc::default(),
        };
        mock.set("/v2/", "{}");
        let shared = mock.clone();
        let deadlines = Deadlines::default();
        tokio::spawn(serve_with(
            listener.incoming(),
            move |it| shared.clone().respond(it.uri().clone()),
            deadlines,
            pending(),
        ));
        mock
    }

    pub(crate) fn set(&self, path: &str, body: impl ToString) {
        self.bodies.lock().unwrap().insert(path.to_owned(), body.to_string());
    }

    /// Publishes an image whose configuration names the layer `content`, and returns its tag and its digest.
    pub(crate) fn push(&self, name: &str, content: &str, actual_layer: &str) -> (String, String) {
        let digest = |text: &str| format!("sha256:{}", sha256(&[text.as_bytes()]));
        let blob = |kind: &str, text: &str| {
            self.set(&format!("/v2/{name}/blobs/{}", digest(text)), text);
            json!({"mediaType": format!("application/vnd.oci.image.{kind}"), "digest": digest(text), "size": text.len()})
        };
        let config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": [digest(content)]}});
        let config = blob("config.v1+json", &config.to_string());
        let layers = [blob("layer.v1.tar", actual_layer)];
        let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers})
            .to_string();
        for reference in ["1", &digest(&manifest)] {
            self.set(&format!("/v2/{name}/manifests/{reference}"), &manifest);
        }
        (format!("{}/{name}:1", self.address), digest(&manifest))
    }

    /// A watch reports no changes.
    async fn respond(self, uri: Uri) -> Response<Full<Bytes>> {
        if uri.query().is_some_and(|query| query.contains("watch=true")) {
            return pending().await;
        }
        self.paths.lock().unwrap().push(uri.path().to_owned());
        drop(self.pause.read().await);
        let body = self.bodies.lock().unwrap().get(uri.path()).cloned();
        let response = Response::builder().status(if body.is_some() { 200 } else { 404 });
        response.header("content-type", MANIFEST).body(body.unwrap_or_default().into()).unwrap()
    }
}
