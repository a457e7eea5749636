//! The pull secrets of a Pod. They are read for each request that has to ask a registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_notary::PullSecret;
use serde::Deserialize;
use tokio::sync::OnceCell;

use super::kubernetes::Api;
use super::workload::{Named, PodSpec};

pub(super) struct PullSecrets<'a> {
    api: &'a Api,
    namespace: String,
    names: Vec<Named>,
    service_account: String,
    read: OnceCell<Arc<[PullSecret]>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ServiceAccount {
    image_pull_secrets: Vec<Named>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Secret {
    #[serde(rename = "type")]
    kind: String,
    data: BTreeMap<String, String>,
}

impl<'a> PullSecrets<'a> {
    pub(super) fn new(api: &'a Api, namespace: &str, spec: &PodSpec) -> Self {
        let account = Some(spec.service_account_name.as_str()).filter(|name| !name.is_empty());
        Self {
            api,
            namespace: namespace.to_owned(),
            names: spec.image_pull_secrets.clone(),
            service_account: account.unwrap_or("default").to_owned(),
            read: OnceCell::new(),
        }
    }

    pub(super) async fn get(&self) -> Arc<[PullSecret]> {
        Arc::clone(self.read.get_or_init(|| self.read_all()).await)
    }

    /// Like the kubelet, this skips a secret that it cannot read. The image may be public, and otherwise the registry refuses.
    async fn read_all(&self) -> Arc<[PullSecret]> {
        let mut names = self.names.clone();
        // Kubernetes gives a Pod without secrets those of its service account. A template does not have them yet.
        if names.is_empty() {
            let path = ["namespaces", &self.namespace, "serviceaccounts", &self.service_account];
            names = self.api.get::<ServiceAccount>(&path).await.unwrap_or_default().image_pull_secrets;
        }
        let mut secrets = Vec::new();
        for Named { name } in names.iter().filter(|it| !it.name.is_empty()) {
            match self.api.get::<Secret>(&["namespaces", &self.namespace, "secrets", name]).await {
                Ok(secret) => secrets.extend(secret.parse()),
                Err(error) => {
                    self.api.telemetry.warn_sparingly(&format!("a pull secret is not used: {error}"))
                }
            }
        }
        secrets.into()
    }
}

impl Secret {
    fn parse(&self) -> Option<PullSecret> {
        let key = match self.kind.as_str() {
            "kubernetes.io/dockerconfigjson" => ".dockerconfigjson",
            "kubernetes.io/dockercfg" => ".dockercfg",
            _ => return None,
        };
        PullSecret::parse(&STANDARD.decode(self.data.get(key)?).ok()?)
    }
}
