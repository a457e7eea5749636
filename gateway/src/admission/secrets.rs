//! The pull secrets of a Pod. They are read for each request that has to ask a registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_notary::PullSecret;
use serde::Deserialize;
use tokio::sync::OnceCell;

use super::kubernetes::Api;
use super::paths::Scope;
use super::workload::{Named, PodSpec};

pub(super) struct PullSecrets<'a> {
    api: &'a Api,
    namespace: String,
    names: Vec<Named>,
    service_account: String,
    /// Whether the caller may use the secrets of this namespace, and what was read with them.
    is_in_scope: bool,
    read: OnceCell<Read>,
}

struct Read {
    secrets: Arc<[PullSecret]>,
    /// The names of those that the webhook may not read.
    withheld: Vec<String>,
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
    pub(super) fn new(api: &'a Api, scope: &Scope, namespace: &str, spec: &PodSpec) -> Self {
        let account = Some(spec.service_account_name.as_str()).filter(|name| !name.is_empty());
        Self {
            api,
            namespace: namespace.to_owned(),
            names: spec.image_pull_secrets.clone(),
            service_account: account.unwrap_or("default").to_owned(),
            is_in_scope: match scope {
                Scope::All => true,
                Scope::Namespace(own) => own == namespace,
                Scope::None => false,
            },
            read: OnceCell::new(),
        }
    }

    /// The namespace that owns what is read with these secrets, or `None` if the caller may use none.
    pub(super) fn owner(&self) -> Option<&str> {
        self.is_in_scope.then_some(self.namespace.as_str())
    }

    pub(super) async fn get(&self) -> Arc<[PullSecret]> {
        Arc::clone(&self.read.get_or_init(|| self.read_all()).await.secrets)
    }

    pub(super) fn are_withheld(&self) -> bool {
        self.read.get().is_some_and(|it| !it.withheld.is_empty())
    }

    /// What to do if a registry has denied access.
    pub(super) fn advice(&self) -> String {
        let value = format!("the chart's value admission.pullSecrets.{}", self.namespace);
        match self.read.get().map(|it| it.withheld.join(", ")).filter(|names| !names.is_empty()) {
            Some(names) => {
                format!("the webhook may not read the Pod's imagePullSecrets; add {names} to {value}")
            }
            None => format!("check the name and the Pod's imagePullSecrets, and that {value} lists them"),
        }
    }

    /// Like the kubelet, this skips a secret that it cannot read. The image may be public, and otherwise the registry refuses.
    async fn read_all(&self) -> Read {
        let mut names = self.names.clone();
        // Kubernetes gives a Pod without secrets those of its service account. A template does not have them yet.
        if names.is_empty() && self.is_in_scope {
            let path = ["namespaces", &self.namespace, "serviceaccounts", &self.service_account];
            names = self.api.get::<ServiceAccount>(&path).await.unwrap_or_default().image_pull_secrets;
        }
        let (mut secrets, mut withheld) = (Vec::new(), Vec::new());
        for Named { name } in names.into_iter().filter(|it| !it.name.is_empty()) {
            let path = ["namespaces", &self.namespace, "secrets", &name];
            let secret =
                if self.is_in_scope { self.api.get_if_granted::<Secret>(&path).await } else { Ok(None) };
            match secret {
                Ok(Some(secret)) => secrets.extend(secret.parse()),
                Ok(None) => withheld.push(name),
                Err(error) => {
                    self.api.telemetry.warn_sparingly(&format!("a pull secret is not used: {error}"))
                }
            }
        }
        Read { secrets: secrets.into(), withheld }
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
