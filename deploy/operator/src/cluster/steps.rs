//! Carries out one step of the plan, with its precondition.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use quorate_client::{Client, MovedNode, NodeId};
use ring::rand::{SystemRandom, generate};
use serde_json::json;

use super::certificates;
use super::images::Images;
use super::observe::Observation;
use crate::api::cluster::QuorateCluster;
use crate::kubernetes::Kubernetes;
use crate::objects::member;
use crate::objects::names::{CLIENT_PORT, HTTP_PORT, PEER_PORT, RETIRED};
use crate::plan::state::Id;
use crate::plan::step::Step;

/// The longest that a cluster allows. A Pod may wait long for a machine, and each new invitation leaves a volume behind.
const INVITATION: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Returns whether anything was done. `staying` gives the members that a new Pod keeps away from.
pub(super) async fn take(
    kube: &Kubernetes,
    cluster: &QuorateCluster,
    seen: &Observation,
    step: &Step,
    staying: impl Fn(Id) -> BTreeSet<Id>,
) -> Result<bool> {
    let pod = |id| member::pod(cluster, id, Images::new(cluster, &seen.inventory).of(id));
    let leader = || seen.leader.as_ref().context("no leader answers");
    let admin = || leader().map(|leader| leader.signing.admin());
    match *step {
        Step::Done | Step::Wait(_) => return Ok(false),
        Step::Invite => invite(kube, cluster, &leader()?.signing).await?,
        Step::DropInvitation(_) => kube.delete(&json!(seen.inventory.invitation)).await?,
        Step::CreateVolume(id) => kube.create(&member::volume(cluster, id)).await?,
        Step::CreatePod(id) => {
            kube.create_with(&pod(id)?, |pod| member::place(cluster, pod, &staying(id))).await?
        }
        Step::Restart { id, ref uid } => {
            kube.validate(pod(id)?).await.context("its next Pod would be refused")?;
            return kube.evict(&cluster.child(id), uid).await;
        }
        Step::TransferLeadership(id) => {
            leader()?.direct.admin().transfer_leadership(Some(NodeId::new(id))).await.map(drop)?
        }
        Step::Promote { id, epoch } => admin()?.promote(NodeId::new(id), epoch).await.map(drop)?,
        Step::Replace { old, new, epoch } => {
            admin()?.replace(NodeId::new(old), NodeId::new(new), epoch).await.map(drop)?
        }
        Step::Remove { id, epoch } => admin()?.remove(NodeId::new(id), epoch).await.map(drop)?,
        Step::RecordAddress { id, epoch } => {
            let client_address = seen.addresses.get(&id).context("it does not answer")?.clone();
            let moved = MovedNode {
                node_id: id,
                client_address,
                peer_address: format!("{}:{PEER_PORT}", cluster.host(id)),
            };
            admin()?.move_nodes(vec![moved], epoch).await?;
        }
        Step::Retire(id) => retire(kube, cluster, seen, id).await?,
    }
    Ok(true)
}

/// Writes the file that `quorate member invite` would, without certificates: the Pod has those in Secrets of their own. If we
/// crash before it is kept, an id stays unused.
async fn invite(kube: &Kubernetes, cluster: &QuorateCluster, client: &Client) -> Result<()> {
    let name = cluster.child("invitation");
    let mut kept = json!({"apiVersion": "v1", "kind": "Secret", "metadata": cluster.owned(&name, None)});
    let secret: [u8; 32] = generate(&SystemRandom::new()).map_err(|_| anyhow!("no random bytes"))?.expose();
    // Each invitation stays in `_system` permanently, so none is asked for that could not be kept.
    kube.dry_run(&kept).await?;
    let invited = quorate_cluster::membership::reserve(client, secret, INVITATION).await?;
    let id = invited.node_id;
    let peers: Vec<_> =
        invited.peers.iter().map(|peer| json!({"id": peer.node_id, "address": peer.address})).collect();
    let mut file = json!({
        "format": 1,
        "node_id": id,
        "expires_at": invited.expires_at,
        "host": cluster.host(id),
        "listen": "0.0.0.0",
        "client_port": CLIENT_PORT,
        "peer_port": PEER_PORT,
        "http_port": HTTP_PORT,
        "secret": hex::encode(secret),
        "cluster_file": invited.cluster_file,
        "peer": peers,
    });
    // Earlier releases reject the field.
    if invited.hardened {
        file["hardened"] = true.into();
    }
    kept["metadata"] = cluster.owned(&name, Some(id));
    kept["stringData"] = json!({id.to_string(): toml::to_string(&file)?});
    kube.create(&kept).await
}

/// If we crash before the end, the Pod or the volume makes the plan ask again.
async fn retire(kube: &Kubernetes, cluster: &QuorateCluster, seen: &Observation, id: Id) -> Result<()> {
    certificates::delete(kube, cluster, id).await?;
    if seen.inventory.volumes.contains_key(&id) {
        let label = json!({"metadata": {"labels": {RETIRED: "true"}}});
        kube.merge::<PersistentVolumeClaim>(&cluster.child(id), label).await?;
    }
    match seen.inventory.pods.get(&id) {
        Some(pod) => kube.delete(&json!(pod)).await,
        None => Ok(()),
    }
}
