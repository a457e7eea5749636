//! What all rounds share, and how they tell of what happens: as Events and in the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::runtime::events::EventType;
use kube::{Client, ResourceExt as _};
use serde_json::json;
use tokio::sync::Mutex;

use crate::api::status::Condition;
use crate::clock;
use crate::cluster::connection::Connection;
use crate::kubernetes::{Kubernetes, MANAGER, Object};

/// Reasons of conditions that somebody should look at.
const WARNINGS: [&str; 7] =
    ["RootsDiffer", "Failed", "Stalled", "Retrying", "DowngradeRefused", "SameZone", "SameMachine"];
/// The longest note of an Event, bytes.
const NOTE_BYTES: usize = 1024;

pub(crate) struct Context {
    pub(crate) client: Client,
    /// The name of this process among the operator's replicas.
    pub(crate) instance: String,
    /// Whether the platform chooses the user of a Pod.
    pub(crate) assigns_users: bool,
    /// By the uid of the QuorateCluster.
    pub(crate) connections: Mutex<BTreeMap<String, Arc<Connection>>>,
}

impl Context {
    /// Each is an Event of its own. The library's recorder would count the restarts of all members as those of the first.
    pub(crate) async fn event(&self, object: &impl Object, kind: EventType, reason: &str, message: &str) {
        match kind {
            EventType::Normal => tracing::info!(reason, what = message),
            EventType::Warning => tracing::warn!(reason, what = message),
        }
        let event = json!({
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"generateName": format!("{}-", object.name_any())},
            "regarding": object.object_ref(&()),
            "eventTime": format!("{:.6}", clock::now()),
            "type": format!("{kind:?}"),
            "action": "Reconcile",
            "reason": reason,
            "note": message[..message.floor_char_boundary(NOTE_BYTES)],
            "reportingController": MANAGER,
            "reportingInstance": self.instance,
        });
        if let Err(error) = Kubernetes::new(&self.client, object, &object.name_any()).create(&event).await {
            tracing::warn!(%error, "an Event was not recorded");
        }
    }

    /// Makes `now` the successors of the conditions `before`, with an Event for each that has turned bad.
    pub(crate) async fn announce(
        &self,
        object: &impl Object,
        before: &[Condition],
        now: Vec<Condition>,
    ) -> Vec<Condition> {
        for new in &now {
            let is_known = before.iter().any(|old| old.kind == new.kind && old.reason == new.reason);
            if !is_known && WARNINGS.contains(&new.reason.as_str()) {
                self.event(object, EventType::Warning, &new.reason, &new.message).await;
            }
        }
        now.into_iter().map(|new| new.after(before, object.meta().generation)).collect()
    }
}
