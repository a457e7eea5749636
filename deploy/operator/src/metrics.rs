//! The metrics that alerts need of the resources' status. A replica that does not lead has no samples.

use std::fmt::Display;

use kube::ResourceExt as _;
use kube::runtime::reflector::Store;
use quorate_net::http::{HttpSource, MetricsText, ProbeAnswer};

use crate::api::backup::QuorateScheduledBackup;
use crate::api::cluster::QuorateCluster;

const CONDITION: &str = "quorate_operator_cluster_condition";
const MEMBERS: &str = "quorate_operator_cluster_members";
const HEALTHY: &str = "quorate_operator_cluster_healthy_members";
const BACKUP_CONDITION: &str = "quorate_operator_backup_condition";
const BACKUP: &str = "quorate_operator_backup_success_timestamp_seconds";

pub(crate) struct Metrics {
    pub(crate) clusters: Store<QuorateCluster>,
    pub(crate) schedules: Store<QuorateScheduledBackup>,
}

impl HttpSource for Metrics {
    /// A replica that waits for the Lease is ready too.
    fn ready(&self) -> ProbeAnswer {
        ProbeAnswer::Good
    }

    fn metrics(&self) -> String {
        let clusters = self.clusters.state();
        let schedules = self.schedules.state();
        let mut text = MetricsText::default();
        text.metric([CONDITION, "gauge", "1 for the present status of each condition of a QuorateCluster."]);
        for cluster in &clusters {
            for it in cluster.status.iter().flat_map(|status| &status.conditions) {
                sample(
                    &mut text,
                    &**cluster,
                    &[("condition", it.kind.as_str()), ("status", it.status.as_str())],
                    1,
                );
            }
        }
        text.metric([MEMBERS, "gauge", "The number of members that a QuorateCluster asks for."]);
        for cluster in &clusters {
            sample(&mut text, &**cluster, &[], cluster.spec.members);
        }
        text.metric([
            HEALTHY,
            "gauge",
            "The number of voting members that are known to be ready and caught up.",
        ]);
        for cluster in &clusters {
            sample(
                &mut text,
                &**cluster,
                &[],
                cluster.status.as_ref().map_or(0, |status| status.healthy_voters),
            );
        }
        text.metric([
            BACKUP_CONDITION,
            "gauge",
            "1 for the present status of each condition of a QuorateScheduledBackup.",
        ]);
        for schedule in &schedules {
            for it in schedule.status.iter().flat_map(|status| &status.conditions) {
                let labels = [
                    ("condition", it.kind.as_str()),
                    ("status", it.status.as_str()),
                    ("reason", it.reason.as_str()),
                ];
                sample(&mut text, &**schedule, &labels, 1);
            }
        }
        text.metric([BACKUP, "gauge", "When a QuorateScheduledBackup last succeeded. 0: never."]);
        for schedule in &schedules {
            let time = schedule.status.as_ref().and_then(|status| status.last_successful_time.as_ref());
            sample(&mut text, &**schedule, &[], time.map_or(0, |time| time.0.as_second()));
        }
        text.finish()
    }
}

/// Adds a sample that is labelled with the namespace and the name of a resource.
fn sample(text: &mut MetricsText, of: &impl kube::Resource, labels: &[(&str, &str)], value: impl Display) {
    let namespace = of.namespace().unwrap_or_default();
    let name = of.name_any();
    let mut all = vec![("namespace", namespace.as_str()), ("name", name.as_str())];
    all.extend_from_slice(labels);
    text.sample(&all, value);
}
