//! The options of a gateway's admission control.

use std::collections::BTreeMap;
use std::env;
use std::path::PathBuf;

use quorate_gateway::WebhookCredential;

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct AdmissionArgs {
    /// Serve Kubernetes admission webhooks for this gate policy at /admission/NAME/, where NAME is the file's name without its
    /// extension; may be repeated
    #[arg(long, value_name = "FILE", group = "interfaces")]
    pub(crate) admission: Vec<PathBuf>,

    /// Admit everything in this namespace, as in kube-system and the gateway's own; may be repeated
    #[arg(long, value_name = "NAMESPACE", requires = "admission")]
    pub(crate) admission_exempt: Vec<String>,

    /// Require the API server to send one of the bearer tokens in this file, one on each line; it is reloaded when it changes
    #[arg(long, value_name = "FILE", requires = "admission")]
    admission_token_file: Option<PathBuf>,

    /// Instead, require the API server to call the secret paths in the webhook configurations of this name
    #[arg(long, value_name = "NAME", requires = "admission", conflicts_with = "admission_token_file")]
    admission_webhooks: Option<String>,

    /// Require one of the tokens in this file for the listing of Pods [default: the file of --admission-token-file]
    #[arg(long, value_name = "FILE", requires = "admission")]
    pub(crate) admission_listing_token_file: Option<PathBuf>,

    /// Read images through the mirrors in this directory of containerd's hosts.toml files, or in this registries.conf; may be repeated
    #[arg(long, value_name = "PATH", requires = "admission")]
    pub(crate) registry_mirrors: Vec<PathBuf>,

    /// URL of the Kubernetes API server [default: that of the Pod's cluster]
    #[arg(long, value_name = "URL", requires = "admission")]
    kubernetes_url: Option<String>,

    /// Directory with the files token, ca.crt and namespace of the gateway's service account
    #[arg(long, value_name = "DIR", default_value = "/var/run/secrets/kubernetes.io/serviceaccount")]
    pub(crate) kubernetes_credentials: PathBuf,
}

impl AdmissionArgs {
    /// `None` outside a Pod, unless it is given.
    pub(crate) fn api_server(&self) -> Option<String> {
        self.kubernetes_url.clone().or_else(|| {
            let (host, port) =
                (env::var("KUBERNETES_SERVICE_HOST").ok()?, env::var("KUBERNETES_SERVICE_PORT").ok()?);
            Some(if host.contains(':') {
                format!("https://[{host}]:{port}")
            } else {
                format!("https://{host}:{port}")
            })
        })
    }

    pub(crate) fn webhook_credential(&self) -> Option<WebhookCredential> {
        let token_file = self.admission_token_file.clone().map(WebhookCredential::TokenFile);
        token_file.or_else(|| self.admission_webhooks.clone().map(WebhookCredential::PathsOf))
    }

    /// The policy files by the names of their gates, or the file whose name is unusable.
    pub(crate) fn files(&self) -> Result<BTreeMap<String, &PathBuf>, &PathBuf> {
        let mut files = BTreeMap::new();
        for path in &self.admission {
            let is_name = |name: &&str| name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
            let name = path.file_stem().and_then(|it| it.to_str()).filter(is_name).ok_or(path)?;
            if files.insert(name.to_owned(), path).is_some() {
                return Err(path);
            }
        }
        Ok(files)
    }
}
