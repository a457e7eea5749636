//! What each round keeps up besides the members. A part that fails holds up neither the others nor the plan.
//!
//! One part is the Deployment for `spec.gateway`. Its Service is reconciled with the cluster's other Services.

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service};
use kube::ResourceExt as _;
use quorate_client::NodeId;
use quorate_client::quorate_core::system::access::credential_id;
use serde_json::{Value, json};

use super::access;
use super::connection::{Connection, address};
use super::images::Images;
use super::observe::{Leader, Observation};
use crate::api::cluster::{Gateway, QuorateCluster};
use crate::authority::public_key;
use crate::kubernetes::{Kubernetes, revision};
use crate::objects::gateway::{Versions, deployment, name};
use crate::objects::names::{FENCED, FOUNDER, SERVING};
use crate::objects::{jobs, member, network};
use crate::plan::state::{Id, Roots, Volume};

/// Annotation of a volume: `spec.storage.size` when it was last applied. The server rewrites sizes, such as 1024Mi to 1Gi.
const SIZE: &str = "quorate.dev/size";

pub(super) struct Upkeep<'a> {
    pub(super) kube: &'a Kubernetes,
    pub(super) cluster: &'a QuorateCluster,
    pub(super) connection: &'a Connection,
    pub(super) seen: &'a Observation,
}

impl Upkeep<'_> {
    /// Returns what failed.
    pub(super) async fn run(&self) -> Vec<anyhow::Error> {
        let Self { kube, cluster, seen, .. } = self;
        let mut results = vec![
            self.fence().await.context("fencing"),
            self.record_images().await.context("spec.version"),
            self.services().await,
            self.keep_if(cluster.spec.network_policy, &network::policy(cluster)).await,
            self.keep_if(cluster.spec.backup.is_some(), &jobs::schedule(cluster))
                .await
                .context("spec.backup"),
            self.grow_volumes().await.context("spec.storage.size"),
            kube.delete(&member::founder(cluster, &[])).await,
            member::pod(cluster, FOUNDER, cluster.image()).map(drop),
        ];
        if let Some(leader) = &seen.leader {
            results.push(access::apply(kube, cluster, &leader.signing).await.context("spec.access"));
            if seen.verdict.roots == Roots::Equal {
                results.push(self.ledgers(leader).await.context("spec.ledgers"));
                results.push(self.client_settings(leader).await);
            }
        }
        results.push(apply_gateway(kube, cluster).await.context("spec.gateway"));
        results.into_iter().filter_map(Result::err).collect()
    }

    async fn keep_if(&self, is_wanted: bool, object: &Value) -> Result<()> {
        if is_wanted { self.kube.apply(object).await } else { self.kube.delete(object).await }
    }

    /// The annotation of the volume is the decision. The rest follows it, also when somebody removes it.
    async fn fence(&self) -> Result<()> {
        let Observation { inventory, verdict, .. } = self.seen;
        for id in &verdict.suspects {
            let annotation = json!({"metadata": {"annotations": {FENCED: verdict.message}}});
            self.kube.merge::<PersistentVolumeClaim>(&self.cluster.child(id), annotation).await?;
        }
        for (id, pod) in &inventory.pods {
            let is_fenced = match inventory.volume(*id) {
                Some(Volume::InUse) => verdict.suspects.contains(id),
                Some(Volume::Fenced) => true,
                Some(Volume::Retired) | None => continue,
            };
            let serving = (!is_fenced).to_string();
            if pod.labels().get(SERVING) != Some(&serving) {
                self.kube
                    .merge::<Pod>(&pod.name_any(), json!({"metadata": {"labels": {SERVING: serving}}}))
                    .await?;
                self.drain(*id, is_fenced).await?;
            }
        }
        Ok(())
    }

    /// Clients find a leader without any Service, so a fenced member must not lead. One that stopped itself does not.
    async fn drain(&self, id: Id, drain: bool) -> Result<()> {
        if self.seen.statuses().get(&id).is_some_and(|status| status.fault.is_empty()) {
            self.connection
                .direct(&self.cluster.host(id))
                .await?
                .admin()
                .drain(NodeId::new(id), drain)
                .await?;
        }
        Ok(())
    }

    async fn record_images(&self) -> Result<()> {
        let (images, statuses) = (Images::new(self.cluster, &self.seen.inventory), self.seen.statuses());
        for (id, pod) in &self.seen.inventory.pods {
            images.record(self.kube, *id, pod, statuses.get(id).map(|status| status.fault.as_str())).await?;
        }
        Ok(())
    }

    async fn services(&self) -> Result<()> {
        let wanted = network::services(self.cluster, &self.seen.inventory.active());
        for service in &wanted {
            self.kube.apply(service).await?;
        }
        for found in self.kube.list::<Service>(&[]).await? {
            let is_owned = found
                .owner_references()
                .iter()
                .any(|owner| Some(&owner.uid) == self.cluster.metadata.uid.as_ref());
            if is_owned && wanted.iter().all(|service| service["metadata"]["name"] != found.name_any()) {
                self.kube.delete(&json!(found)).await?;
            }
        }
        for (id, reached) in &self.seen.addresses {
            let Some(host) = self.cluster.external_host(Some(*id)) else { break };
            ensure!(
                *reached == address(&host),
                "spec.expose: member {id} does not answer at {host} yet; that name has to lead to the Service {}-external",
                self.cluster.child(id)
            );
        }
        Ok(())
    }

    async fn grow_volumes(&self) -> Result<()> {
        let size = &self.cluster.spec.storage.size;
        for (id, volume) in &self.seen.inventory.volumes {
            let is_bound =
                volume.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Bound"));
            let is_used = self.seen.inventory.volume(*id) == Some(Volume::InUse);
            if is_bound && is_used && volume.annotations().get(SIZE) != Some(size) {
                let patch = json!({
                    "metadata": {"annotations": {SIZE: size}},
                    "spec": {"resources": {"requests": {"storage": size}}},
                });
                self.kube.merge::<PersistentVolumeClaim>(&volume.name_any(), patch).await?;
            }
        }
        Ok(())
    }

    async fn ledgers(&self, leader: &Leader) -> Result<()> {
        if self.cluster.spec.ledgers.iter().all(|name| self.seen.has_ledger(name)) {
            return Ok(());
        }
        access::create_ledgers(self.cluster, &leader.verifying).await
    }

    /// The policy names the present cosigners, proven from the founder on: new clients never trust a former member's key.
    async fn client_settings(&self, leader: &Leader) -> Result<()> {
        // Clients follow a scale-down only if their policy names the key that approved it.
        let operator = credential_id(&public_key(&self.connection.credentials.operator.certificate)?);
        let policy = leader.verifying.policy().with_administrators([operator]);
        // A client that began with an even number would need more than a majority from then on. The policy before leads here, too.
        if policy.witnesses().len().is_multiple_of(2) {
            return Ok(());
        }
        let host = self.cluster.external_host(None).unwrap_or_else(|| self.cluster.service_host());
        let data = json!({
            "endpoints": format!("https://{}", address(&host)),
            "authority.crt": self.connection.credentials.authority,
            "policy": policy.to_string(),
        });
        let metadata = self.cluster.owned(&self.cluster.child("client"), None);
        self.kube
            .apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}))
            .await
    }
}

/// Fails until the rollout is complete, so that the condition Ready covers the gateway.
async fn apply_gateway(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<()> {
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
