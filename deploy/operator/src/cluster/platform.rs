//! Defaults that depend on the Kubernetes distribution.

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;

use crate::api::cluster::QuorateCluster;
use crate::api::pods::Ids;
use crate::kubernetes::Kubernetes;

/// The entry of the ConfigMap CLUSTER-identity which says that the platform chose the user that owns the members' files.
pub(super) const ASSIGNED_USER: &str = "assigned-user";

/// OpenShift assigns each namespace a range of users, and refuses Pods that ask for another.
pub(crate) async fn assigns_users(client: &Client) -> Result<bool> {
    let groups = client.list_api_groups().await.context("the API groups cannot be listed")?.groups;
    Ok(groups.iter().any(|group| group.name == "security.openshift.io"))
}

/// Reads a cluster, with these defaults filled in.
pub(crate) async fn read(
    kube: &Kubernetes,
    assigns_users: bool,
    name: &str,
) -> Result<Option<QuorateCluster>> {
    let Some(mut cluster) = kube.get::<QuorateCluster>(name).await? else { return Ok(None) };
    if assigns_users && cluster.spec.pods.security_context.is_none() {
        // A cluster that was granted the image's user keeps it, because that user owns its files.
        let identity = kube.get::<ConfigMap>(&cluster.child("identity")).await?;
        if identity.is_none_or(|identity| identity.data.unwrap_or_default().contains_key(ASSIGNED_USER)) {
            cluster.spec.pods.security_context = Some(Ids::default());
        }
    }
    Ok(Some(cluster))
}
