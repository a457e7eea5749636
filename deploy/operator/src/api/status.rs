//! What the operator reports in its resources.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::clock;

/// How the cluster is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ClusterStatus {
    /// Ready: everything is as specified. Available: a majority follows one leader. RootsConsistent: all show one history.
    /// Spread: a majority survives the loss of any one zone or machine.
    pub(crate) conditions: Vec<Condition>,
    /// The metadata.generation that this status describes.
    pub(crate) observed_generation: Option<i64>,
    /// Pod of the leader.
    pub(crate) leader: Option<String>,
    /// Number of members that vote.
    #[schemars(with = "i32")]
    pub(crate) voters: usize,
    /// How many of them are known to be ready and caught up.
    #[schemars(with = "i32")]
    pub(crate) healthy_voters: usize,
    /// The members, and those that are joining or leaving.
    pub(crate) members: Vec<MemberStatus>,
    /// Volumes of former members. They hold data and old signing keys, and stay until you delete them.
    pub(crate) retired_volumes: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MemberStatus {
    /// Its node id, which is never used again.
    #[schemars(with = "i64")]
    pub(crate) id: u64,
    /// Name of its Pod and its volume.
    pub(crate) name: String,
    /// Leader, Follower, Invited, Learner or Leaving; Unknown while no leader answers.
    pub(crate) role: String,
    /// Whether it is ready and has caught up.
    pub(crate) healthy: bool,
    /// Whether it was taken out of service because it showed another history.
    pub(crate) fenced: bool,
    /// The zone of its machine.
    pub(crate) zone: Option<String>,
    /// Where clients reach it.
    pub(crate) address: Option<String>,
    /// The release that it says it runs.
    pub(crate) version: Option<String>,
    /// Entries of the leader's log that it has yet to apply.
    #[schemars(with = "Option<i64>")]
    pub(crate) lag: Option<u64>,
    /// Since when the leader has not heard it and its Pod was not ready, or its Pod has been stuck in Terminating.
    pub(crate) down_since: Option<Time>,
    /// What is wrong with it.
    pub(crate) problem: Option<String>,
}

/// How far the backup is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BackupStatus {
    /// Complete: the backup is written.
    pub(crate) conditions: Vec<Condition>,
    /// The metadata.generation that this status describes.
    pub(crate) observed_generation: Option<i64>,
}

/// How the runs went.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ScheduleStatus {
    /// Ready: runs are scheduled, and the last one did not fail or stall.
    pub(crate) conditions: Vec<Condition>,
    /// The metadata.generation that this status describes.
    pub(crate) observed_generation: Option<i64>,
    /// When the last successful run ended.
    pub(crate) last_successful_time: Option<Time>,
    /// The last run, if it was deleted because it had no running Pod.
    pub(crate) stalled_run: Option<StalledRun>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct StalledRun {
    /// When its Job was created.
    pub(crate) created: Time,
    /// What kept it from running.
    pub(crate) message: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Condition {
    /// What it is about.
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// True, False or Unknown.
    pub(crate) status: String,
    /// Why, in one word.
    pub(crate) reason: String,
    /// Why, for people.
    pub(crate) message: String,
    /// When the status last changed.
    last_transition_time: Time,
    /// The metadata.generation that it is about.
    observed_generation: Option<i64>,
}

impl Condition {
    pub(crate) fn new(kind: &str, holds: Option<bool>, reason: &str, message: &str) -> Self {
        Self {
            kind: kind.to_owned(),
            status: holds.map_or("Unknown", |holds| if holds { "True" } else { "False" }).to_owned(),
            reason: reason.to_owned(),
            message: message.trim().to_owned(),
            last_transition_time: Time(clock::now()),
            observed_generation: None,
        }
    }

    /// This condition as the successor of those reported `before`.
    pub(crate) fn after(mut self, before: &[Self], generation: Option<i64>) -> Self {
        if let Some(same) = before.iter().find(|old| old.kind == self.kind && old.status == self.status) {
            self.last_transition_time = same.last_transition_time.clone();
        }
        Self { observed_generation: generation, ..self }
    }
}
