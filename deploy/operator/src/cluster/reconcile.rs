//! One round for one cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kube::ResourceExt as _;
use kube::runtime::controller::Action;
use kube::runtime::events::EventType;
use serde_json::json;

use super::connection::{Connection, Credentials};
use super::found::{self, Identity};
use super::hardening::{self, Hardening};
use super::inventory::Inventory;
use super::observe::{Leader, Observation};
use super::report::{Report, unseen};
use super::upkeep::Upkeep;
use super::{certificates, platform, steps};
use crate::api::cluster::QuorateCluster;
use crate::api::status::ClusterStatus;
use crate::context::Context;
use crate::kubernetes::Kubernetes;
use crate::objects::names::{CLUSTER, in_use};
use crate::objects::network;
use crate::plan::next::{min_available, next, staying};
use crate::plan::state::Desired;
use crate::plan::step::{Step, Wait};

/// Until the next round, unless a Pod or the specification changes first: after a step, while waiting, and otherwise.
const AFTER_STEP: Duration = Duration::from_millis(200);
const WAITING: Duration = Duration::from_secs(2);
const IDLE: Duration = Duration::from_secs(10);

pub(crate) async fn reconcile(cached: Arc<QuorateCluster>, context: Arc<Context>) -> Result<Action> {
    let kube = Kubernetes::new(&context.client, &*cached, &cached.name_any());
    let cluster = platform::read(&kube, context.assigns_users, &cached.name_any()).await?;
    let Some(cluster) = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()) else {
        return Ok(Action::await_change());
    };
    let round = Round { kube: &kube, cluster: &cluster, context: &context };
    let (mut status, pause) = round
        .run()
        .await
        .unwrap_or_else(|error| (unseen(&cluster, "Retrying", &format!("{error:#}")), WAITING));
    let before = cluster.status.clone().unwrap_or_default();
    status.conditions = context.announce(&cluster, &before.conditions, status.conditions).await;
    status.observed_generation = cluster.metadata.generation;
    if status != before {
        kube.set_status(&cluster, json!(status)).await?;
    }
    Ok(Action::requeue(pause))
}

struct Round<'a> {
    kube: &'a Kubernetes,
    cluster: &'a QuorateCluster,
    context: &'a Context,
}

impl Round<'_> {
    async fn run(&self) -> Result<(ClusterStatus, Duration)> {
        let Self { kube, cluster, .. } = *self;
        if let Some(identity) = Identity::load(kube, cluster).await? {
            return self.maintain(identity).await;
        }
        if cluster.spec.paused {
            let (reason, message) = Step::Wait(Wait::Paused).describe();
            return Ok((unseen(cluster, reason, &message), IDLE));
        }
        certificates::create_authority(kube, cluster).await?;
        let reason = if cluster.spec.restore.is_some() { "Restoring" } else { "Founding" };
        Ok((unseen(cluster, reason, &found::advance(kube, cluster).await?), WAITING))
    }

    async fn maintain(&self, identity: Identity) -> Result<(ClusterStatus, Duration)> {
        let Self { kube, cluster, context } = *self;
        let spec = &cluster.spec;
        let inventory = Inventory::read(kube, cluster).await?;
        ensure!(
            !inventory.active().is_empty(),
            "this cluster was founded before, and no member has a volume: restore a backup under another name, or begin \
             anew with `kubectl delete pvc,configmap,secret -l {CLUSTER}={}`",
            cluster.name_any()
        );
        let mut failures = Vec::new();
        if !spec.paused {
            match certificates::provide(kube, cluster, &identity, &inventory.active()).await {
                Ok(Some(message)) => {
                    context.event(cluster, EventType::Warning, "NewAuthority", &message).await
                }
                Ok(None) => {}
                Err(error) => failures.push(error),
            }
        }
        let expects_hardening =
            identity.was_created_hardened || hardening::is_expected(kube, cluster).await?;
        let connection = self.connect(identity).await.map_err(|error| failures.pop().unwrap_or(error))?;
        let seen = Observation::make(cluster, inventory, &connection, expects_hardening).await;
        let state = seen.for_plan(cluster);
        let replace = spec.replace.iter().copied().collect();
        let desired = Desired { members: spec.members.try_into()?, replace, paused: spec.paused };
        let step = next(&desired, &state);
        let (reason, message) = step.describe();

        // Before the step, which needs a listed key.
        if !matches!(step, Step::Wait(Wait::Paused | Wait::RootsDiffer)) {
            failures.extend(self.harden(&connection, &seen).await.context("hardening").err());
        }
        // Evictions rely on the budget, so no step is taken without it.
        if let Some(min_available) = min_available(&state).filter(|_| !spec.paused) {
            kube.apply(&network::budget(cluster, min_available)).await?;
        }
        let mut pause = if matches!(step, Step::Done | Step::Wait(Wait::Paused)) { IDLE } else { WAITING };
        // Before the upkeep, while what was seen is fresh.
        match steps::take(kube, cluster, &seen, &step, |id| staying(&desired, &state, id)).await {
            Ok(true) => {
                context.event(cluster, EventType::Normal, reason, &message).await;
                pause = AFTER_STEP;
            }
            Ok(false) => {}
            Err(error) => failures.push(error.context(message)),
        }
        if !spec.paused {
            failures.extend(Upkeep { kube, cluster, connection: &connection, seen: &seen }.run().await);
        }
        Ok((Report { cluster, seen: &seen, state: &state }.status(&step, &failures), pause))
    }

    async fn harden(&self, connection: &Connection, seen: &Observation) -> Result<()> {
        let Self { kube, cluster, context } = *self;
        let Some(Leader { members, signing: client, records: Some(records), .. }) = &seen.leader else {
            return Ok(());
        };
        let leader_host = cluster.host(members.leader);
        let hardening =
            Hardening { kube, cluster, connection, inventory: &seen.inventory, client, leader_host, records };
        if let Some(message) = Box::pin(hardening.apply()).await? {
            context.event(cluster, EventType::Warning, "RecoveryKey", &message).await;
        }
        Ok(())
    }

    async fn connect(&self, identity: Identity) -> Result<Arc<Connection>> {
        let name = self.cluster.child("operator");
        let secret = match self.kube.get(&in_use(&name)).await? {
            Some(copy) => copy,
            // A cluster that has been paused since an earlier release has no copies.
            None => self
                .kube
                .get(&name)
                .await?
                .with_context(|| format!("the certificate {name} is not issued yet"))?,
        };
        let credentials = Credentials::new(identity, &secret)?;
        let uid = self.cluster.uid().unwrap_or_default();
        let mut connections = self.context.connections.lock().await;
        if connections.get(&uid).is_none_or(|known| known.credentials != credentials) {
            connections.insert(uid.clone(), Arc::new(Connection::new(credentials)));
        }
        Ok(Arc::clone(&connections[&uid]))
    }
}
