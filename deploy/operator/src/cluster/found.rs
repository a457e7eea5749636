//! Founding: a Pod makes the first member on its volume, and reports the cluster's id and policies as its termination
//! message. They are kept in a ConfigMap, and the cluster is founded once that exists.

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use quorate_client::Policy;
use serde_json::json;

use super::platform::ASSIGNED_USER;
use super::recovery;
use super::rotation::pair;
use crate::api::cluster::QuorateCluster;
use crate::authority::public_key;
use crate::kubernetes::{Kubernetes, is_made_from};
use crate::objects::member;
use crate::objects::names::{FOUNDER, MEMBER, member_of};
use crate::plan::state::Phase;
use crate::pod_status;

/// The entry of the ConfigMap which says that the cluster was created hardened.
const HARDENED: &str = "hardened";

/// What never changes about a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Identity {
    /// 32 hex digits.
    pub(super) id: String,
    /// Those of `default` and `_system`, with the founder as the only cosigner.
    pub(super) policies: [String; 2],
    /// False for a cluster that an earlier release created, even if it has been hardened since.
    pub(super) was_created_hardened: bool,
}

impl Identity {
    pub(super) async fn load(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<Option<Self>> {
        let name = cluster.child("identity");
        let Some(map) = kube.get::<ConfigMap>(&name).await? else { return Ok(None) };
        let data = map.data.unwrap_or_default();
        let field =
            |key: &str| data.get(key).cloned().with_context(|| format!("the ConfigMap {name} has no {key}"));
        let origin = field("origin")?;
        ensure!(
            origin == cluster.spec.origin,
            "the ConfigMap {name} is of an earlier cluster with the origin {origin}: create the QuorateCluster with that \
             origin to continue it, or under another name"
        );
        Ok(Some(Self {
            id: field("id")?,
            policies: [field("default.policy")?, field("_system.policy")?],
            was_created_hardened: data.contains_key(HARDENED),
        }))
    }

    /// Reads what `found.sh` reports.
    fn parse(report: &str) -> Option<Self> {
        let [settings, default, system] = report.split("\n---\n").collect::<Vec<_>>().try_into().ok()?;
        let policies = [format!("{default}\n"), system.to_owned()];
        let are_whole = policies.iter().all(|policy| Policy::parse(policy).is_ok());
        let was_created_hardened = settings.lines().any(|line| line == "[hardening]");
        are_whole.then_some(Self {
            id: settings.split('"').nth(1)?.to_owned(),
            policies,
            was_created_hardened,
        })
    }
}

/// The public recovery key for a new cluster. That key then lists the operator certificate, which needs the cluster's id and so
/// cannot be issued earlier.
async fn recovery_key(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<Vec<u8>> {
    let recovery = pair(&recovery::provide(kube, cluster).await?)
        .context("a new cluster needs the private recovery key until it is ready")?;
    public_key(&recovery.certificate)
}

/// Takes the next step of founding, and says how far it is.
pub(super) async fn advance(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<String> {
    let volumes: Vec<PersistentVolumeClaim> = kube.list(&[MEMBER]).await?;
    ensure!(
        volumes.iter().all(|volume| member_of(volume) == Some(FOUNDER)),
        "there are volumes of an earlier cluster, and its ConfigMap {} is missing: put it back, or choose another name",
        cluster.child("identity")
    );
    if volumes.is_empty() {
        kube.create(&member::volume(cluster, FOUNDER)).await?;
    }
    let name = cluster.child("founder");
    let wanted = member::founder(cluster, &recovery_key(kube, cluster).await?);
    let waiting = format!("waiting for the Pod {name}");
    let Some(pod) = kube.get::<Pod>(&name).await? else {
        kube.create(&wanted).await?;
        return Ok(waiting);
    };
    match pod_status::result(&pod, "found") {
        // A Pod of an earlier QuorateCluster with this name may report on a volume that is gone.
        _ if !is_made_from(&pod, &wanted) => kube.delete(&json!(pod)).await?,
        Some(report) => {
            let Identity { id, policies: [default, system], was_created_hardened } = Identity::parse(report)
                .with_context(|| format!("the Pod {name} reported no cluster: {report}"))?;
            ensure!(
                default.contains(&format!("log {}/", cluster.spec.origin)),
                "the volume {} holds an earlier cluster with another origin: delete it, or choose another name",
                cluster.child(FOUNDER)
            );
            let mut data = json!({"id": id, "origin": cluster.spec.origin, "default.policy": default, "_system.policy": system});
            if was_created_hardened {
                data[HARDENED] = "true".into();
            }
            if cluster.spec.pods.security_context.is_some_and(|ids| ids.run_as_user.is_none()) {
                data[ASSIGNED_USER] = "true".into();
            }
            let metadata = cluster.kept(&cluster.child("identity"), None);
            kube.create(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "immutable": true, "data": data}))
                .await?;
        }
        None if pod_status::phase(&pod) == Phase::Ended => kube.delete(&json!(pod)).await?,
        None => {}
    }
    Ok(pod_status::problem(&pod).map_or(waiting.clone(), |problem| format!("{waiting}: {problem}")))
}
