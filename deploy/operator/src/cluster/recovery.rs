//! The Secret with the recovery key of a hardened cluster.

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use crate::api::cluster::QuorateCluster;
use crate::authority::{self, Pair};
use crate::kubernetes::Kubernetes;
use crate::objects::names::RECOVERY;

/// Returns the Secret, which is created unless an administrator has supplied it. Only for a cluster that has no recovery key yet.
pub(super) async fn provide(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<Secret> {
    let name = cluster.child(RECOVERY);
    if kube.get::<Secret>(&name).await?.is_none() {
        kube.create(&kept_secret(cluster, RECOVERY, &authority::recovery()?)).await?;
    }
    kube.get(&name).await?.with_context(|| format!("the Secret {name} was deleted before it was used"))
}

/// A TLS Secret that outlives the QuorateCluster.
pub(super) fn kept_secret(cluster: &QuorateCluster, suffix: &str, pair: &Pair) -> Value {
    let bytes = |text: &str| k8s_openapi::ByteString(text.into());
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "kubernetes.io/tls",
        "metadata": cluster.kept(&cluster.child(suffix), None),
        // Unlike `stringData`, this can be compared with the stored Secret, which is then written only if it differs.
        "data": {"tls.crt": bytes(&pair.certificate), "tls.key": bytes(&pair.key)},
    })
}
