//! `/livez`, and `/metrics` with what alerts need of the resources' status. A replica that does not lead has no samples.

use std::convert::Infallible;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::{Response, StatusCode, header, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use kube::ResourceExt as _;
use kube::runtime::reflector::Store;
use tokio::net::TcpListener;

use crate::api::backup::QuorateScheduledBackup;
use crate::api::cluster::QuorateCluster;
use crate::api::status::Condition;

const CONDITION: &str = "quorate_operator_cluster_condition";
const MEMBERS: &str = "quorate_operator_cluster_members";
const HEALTHY: &str = "quorate_operator_cluster_healthy_members";
const BACKUP_CONDITION: &str = "quorate_operator_backup_condition";
const BACKUP: &str = "quorate_operator_backup_success_timestamp_seconds";

#[derive(Clone)]
pub(crate) struct Metrics {
    pub(crate) clusters: Store<QuorateCluster>,
    pub(crate) schedules: Store<QuorateScheduledBackup>,
}

impl Metrics {
    pub(crate) async fn serve(self, listener: TcpListener) {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                // Out of file descriptors, until idle connections have timed out.
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            };
            let metrics = self.clone();
            let service = service_fn(move |request| {
                std::future::ready(Ok::<_, Infallible>(metrics.answer(request.uri().path())))
            });
            tokio::spawn(
                http1::Builder::new()
                    .timer(TokioTimer::new())
                    .serve_connection(TokioIo::new(stream), service),
            );
        }
    }

    fn answer(&self, path: &str) -> Response<String> {
        let (status, text) = match path {
            "/livez" => (StatusCode::OK, "ok\n".to_owned()),
            "/metrics" => (StatusCode::OK, self.text()),
            _ => (StatusCode::NOT_FOUND, "there are /livez and /metrics\n".to_owned()),
        };
        let mut response = Response::new(text);
        *response.status_mut() = status;
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, header::HeaderValue::from_static("text/plain; version=0.0.4"));
        response
    }

    fn text(&self) -> String {
        let (clusters, schedules) = (self.clusters.state(), self.schedules.state());
        let mut text = gauge(CONDITION, "1 for the present status of each condition of a QuorateCluster.");
        for cluster in &clusters {
            for condition in cluster.status.iter().flat_map(|status| &status.conditions) {
                let (of, kind, status) = (labels(&**cluster), &condition.kind, &condition.status);
                text += &format!("{CONDITION}{{{of},condition={kind:?},status={status:?}}} 1\n");
            }
        }
        text += &gauge(MEMBERS, "The number of members that a QuorateCluster asks for.");
        for cluster in &clusters {
            text += &format!("{MEMBERS}{{{}}} {}\n", labels(&**cluster), cluster.spec.members);
        }
        text += &gauge(HEALTHY, "The number of voting members that are known to be ready and caught up.");
        for cluster in &clusters {
            let healthy = cluster.status.as_ref().map_or(0, |status| status.healthy_voters);
            text += &format!("{HEALTHY}{{{}}} {healthy}\n", labels(&**cluster));
        }
        text += &gauge(
            BACKUP_CONDITION,
            "1 for the present status of each condition of a QuorateScheduledBackup.",
        );
        for schedule in &schedules {
            for Condition { kind, status, reason, .. } in
                schedule.status.iter().flat_map(|status| &status.conditions)
            {
                let of = labels(&**schedule);
                text += &format!(
                    "{BACKUP_CONDITION}{{{of},condition={kind:?},status={status:?},reason={reason:?}}} 1\n"
                );
            }
        }
        text += &gauge(BACKUP, "When a QuorateScheduledBackup last succeeded. 0: never.");
        for schedule in &schedules {
            let time = schedule.status.as_ref().and_then(|status| status.last_successful_time.as_ref());
            text += &format!(
                "{BACKUP}{{{}}} {}\n",
                labels(&**schedule),
                time.map_or(0, |time| time.0.as_second())
            );
        }
        text
    }
}

fn gauge(name: &str, help: &str) -> String {
    format!("# HELP {name} {help}\n# TYPE {name} gauge\n")
}

fn labels(object: &impl kube::Resource) -> String {
    format!("namespace={:?},name={:?}", object.namespace().unwrap_or_default(), object.name_any())
}
