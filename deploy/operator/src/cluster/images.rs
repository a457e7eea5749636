//! The image of each member: that of the specification, unless it has turned out to be too old for the data.
//!
//! Released nodes cannot be asked which formats and features they support, and a tag says nothing about it. But a node that cannot
//! read its data says so and changes nothing. So a rollout tries one member, as it always does. If that member refuses, it goes back
//! to the image that it ran before, and the others keep theirs. The annotations of the volumes hold this state.

use anyhow::Result;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;
use serde_json::json;

use super::inventory::Inventory;
use crate::api::cluster::QuorateCluster;
use crate::kubernetes::Kubernetes;
use crate::objects::names::{IMAGE, PREVIOUS_IMAGE, REFUSED_IMAGE};
use crate::plan::state::{Id, Volume};
use crate::pod_status;

pub(super) struct Images<'a> {
    cluster: &'a QuorateCluster,
    inventory: &'a Inventory,
    wanted: String,
}

/// A member could not run the image of the specification.
struct Refusal<'a> {
    id: Id,
    error: &'a str,
    /// The image that it ran before.
    fallback: &'a String,
}

impl<'a> Images<'a> {
    pub(super) fn new(cluster: &'a QuorateCluster, inventory: &'a Inventory) -> Self {
        Self { cluster, inventory, wanted: cluster.image() }
    }

    pub(super) fn of(&self, id: Id) -> String {
        match self.refusal() {
            None => self.wanted.clone(),
            Some(refusal) if self.error(id).is_some() => {
                self.fallback(id).unwrap_or(refusal.fallback).clone()
            }
            Some(refusal) => self.annotation(id, IMAGE).unwrap_or(refusal.fallback).clone(),
        }
    }

    /// Why the image of the specification is not rolled out.
    pub(super) fn refused(&self) -> Option<String> {
        let Refusal { id, error, fallback } = self.refusal()?;
        Some(format!(
            "{} is too old for the data of member {id}, which goes back to {fallback}: set spec.version to that or a later \
             release. The node reported: {error}",
            self.wanted
        ))
    }

    /// Records what a member's Pod shows. `fault` is what its node reports, if it is running.
    pub(super) async fn record(
        &self,
        kube: &Kubernetes,
        id: Id,
        pod: &Pod,
        fault: Option<&str>,
    ) -> Result<()> {
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let running =
            containers.filter(|container| container.name == "quorate").find_map(|node| node.image.as_ref());
        // A webhook may have rewritten the image. The Pods of earlier releases have no annotation.
        let image = pod.annotations().get(IMAGE).or(running);
        let mut changes = serde_json::Map::new();
        let last = self.annotation(id, IMAGE);
        if pod_status::has_started(pod) && image != last {
            changes.extend([(IMAGE.to_owned(), json!(image)), (PREVIOUS_IMAGE.to_owned(), json!(last))]);
        }
        let problem = pod_status::problem(pod).unwrap_or_default();
        let error = too_old(&problem).or_else(|| too_old(fault?));
        if self.error(id).is_none() {
            let refused =
                error.filter(|_| image == Some(&self.wanted)).map(|error| format!("{} {error}", self.wanted));
            if refused.as_ref() != self.annotation(id, REFUSED_IMAGE) {
                changes.insert(REFUSED_IMAGE.to_owned(), json!(refused));
            }
        }
        if changes.is_empty() || self.inventory.volume(id) != Some(Volume::InUse) {
            return Ok(());
        }
        kube.merge::<PersistentVolumeClaim>(
            &self.cluster.child(id),
            json!({"metadata": {"annotations": changes}}),
        )
        .await
    }

    fn refusal(&self) -> Option<Refusal<'a>> {
        let mut ids = self.inventory.active().into_iter();
        ids.find_map(|id| Some(Refusal { id, error: self.error(id)?, fallback: self.fallback(id)? }))
    }

    /// The error with which this member refused the image of the specification.
    fn error(&self, id: Id) -> Option<&'a str> {
        self.annotation(id, REFUSED_IMAGE)?.strip_prefix(&self.wanted)?.strip_prefix(' ')
    }

    fn fallback(&self, id: Id) -> Option<&'a String> {
        [IMAGE, PREVIOUS_IMAGE]
            .into_iter()
            .filter_map(|key| self.annotation(id, key))
            .find(|image| **image != self.wanted)
    }

    fn annotation(&self, id: Id, key: &str) -> Option<&'a String> {
        self.inventory.volumes.get(&id)?.annotations().get(key)
    }
}

/// The line in which a node says that a newer release wrote its storage, its `_system` ledger or its cluster.toml.
fn too_old(error: &str) -> Option<&str> {
    error.lines().rfind(|line| {
        line.contains("was written in format")
            || line.contains("that this version does not know")
            // An unknown field in quorate.toml is a mistake in spec.config, which another image would not correct.
            || (line.contains("unknown field") && error.contains("cluster.toml"))
    })
}
