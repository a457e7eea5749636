//! Reconciles the Deployment for `spec.gateway`. Its Service is reconciled with the cluster's other Services.

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt as _;

use crate::api::cluster::{Gateway, QuorateCluster};
use crate::kubernetes::{Kubernetes, revision};
use crate::objects::gateway::{Versions, deployment, name};

/// Fails until the rollout is complete, so that the condition Ready covers the gateway.
pub(super) async fn apply(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<()> {
    let Some(gateway) = &cluster.spec.gateway else {
        return kube.delete(&deployment(cluster, &Gateway::default(), &Versions::default())).await;
    };
    let api_key = match &gateway.sigstore {
        Some(sigstore) => key_secret(kube, cluster, &sigstore.principal).await?.resource_version(),
        None => None,
    };
    let settings = kube.get::<ConfigMap>(&cluster.child("client")).await?.and_then(|settings| settings.data);
    let authorities = settings.and_then(|settings| settings.get("authority.crt").map(|pem| revision(pem)));
    kube.apply(&deployment(cluster, gateway, &Versions { api_key, authorities })).await?;
    let name = name(cluster);
    ensure!(
        kube.get(&name).await?.is_some_and(|found| is_rolled_out(found, gateway.replicas)),
        "the Deployment {name} is not ready: if this lasts, check the events and logs of its Pods"
    );
    Ok(())
}

async fn key_secret(kube: &Kubernetes, cluster: &QuorateCluster, principal: &str) -> Result<Secret> {
    kube.get(&cluster.key_secret(principal)).await?.with_context(|| {
        format!(
            "sigstore.principal {principal} has no API key yet: it must be listed in spec.access.principals"
        )
    })
}

fn is_rolled_out(found: Deployment, replicas: i32) -> bool {
    let status = found.status.unwrap_or_default();
    let counts = [status.replicas, status.updated_replicas, status.available_replicas];
    status.observed_generation == found.metadata.generation
        && counts.iter().all(|count| count.unwrap_or(0) == replicas)
}
