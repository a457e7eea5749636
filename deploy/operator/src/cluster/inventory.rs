//! What Kubernetes has of a cluster's members.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::ResourceExt as _;

use super::spread::{self, Location};
use crate::api::cluster::QuorateCluster;
use crate::kubernetes::{Kubernetes, Object};
use crate::objects::names::{FENCED, MEMBER, RETIRED, member_of};
use crate::plan::state::{Id, Phase, Volume};
use crate::pod_status;

pub(super) struct Inventory {
    pub(super) invitation: Option<Secret>,
    pub(super) volumes: BTreeMap<Id, PersistentVolumeClaim>,
    pub(super) pods: BTreeMap<Id, Pod>,
    /// An error does not stop the round, because only the report needs these.
    pub(super) locations: Result<BTreeMap<Id, Location>>,
}

async fn by_member<K: Object>(kube: &Kubernetes) -> Result<BTreeMap<Id, K>> {
    let objects = kube.list(&[MEMBER]).await?;
    Ok(objects.into_iter().filter_map(|object| Some((member_of(&object)?, object))).collect())
}

impl Inventory {
    pub(super) async fn read(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<Self> {
        let mut volumes = by_member::<PersistentVolumeClaim>(kube).await?;
        volumes.retain(|_, volume| volume.metadata.deletion_timestamp.is_none());
        let pods = by_member(kube).await?;
        Ok(Self {
            volumes,
            locations: spread::locate(kube, cluster, &pods).await,
            pods,
            invitation: kube.get(&cluster.child("invitation")).await?,
        })
    }

    pub(super) fn volume(&self, id: Id) -> Option<Volume> {
        Some(match self.volumes.get(&id)? {
            volume if volume.labels().contains_key(RETIRED) => Volume::Retired,
            volume if volume.annotations().contains_key(FENCED) => Volume::Fenced,
            _ => Volume::InUse,
        })
    }

    /// The nodes that run or may be started.
    pub(super) fn active(&self) -> Vec<Id> {
        let volumes = self.volumes.keys().filter(|id| self.volume(**id) != Some(Volume::Retired));
        let pods = self.pods.keys().filter(|id| self.phase(**id) != Some(Phase::Terminating));
        volumes.chain(pods).copied().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The nodes that may answer. When a kubelet dies, its Pods stay in Terminating while their processes run on. Former members
    /// are left out, or each round would wait for a machine that is gone.
    pub(super) fn running(&self, cluster: &QuorateCluster) -> Vec<Id> {
        let was_member =
            |id: Id| cluster.status.iter().flat_map(|status| &status.members).any(|member| member.id == id);
        let may_run = |id: &Id| match self.phase(*id) {
            Some(Phase::Ready | Phase::Unready) => true,
            Some(Phase::Terminating) => {
                self.volume(*id).map_or_else(|| was_member(*id), |volume| volume != Volume::Retired)
            }
            Some(Phase::Waiting | Phase::Ended) | None => false,
        };
        self.pods.keys().copied().filter(may_run).collect()
    }

    pub(super) fn phase(&self, id: Id) -> Option<Phase> {
        self.pods.get(&id).map(pod_status::phase)
    }

    pub(super) fn is_stuck(&self, id: Id) -> bool {
        self.pods.get(&id).is_some_and(pod_status::is_stuck)
    }

    pub(super) fn zone(&self, id: Id) -> Option<String> {
        self.locations.as_ref().ok()?.get(&id)?.zone.clone()
    }
}
