//! The request in an `AdmissionReview` of `admission.k8s.io/v1`, and the change to a workload that it describes.

use serde::Deserialize;
use serde_json::Value;

use super::kubernetes::Api;
use super::workload::{PodSpec, size_of};
use crate::problem::Problem;

#[derive(Deserialize)]
struct Review {
    request: Request,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Request {
    pub(super) uid: String,
    pub(super) namespace: String,
    kind: Kind,
    #[serde(default)]
    resource: Resource,
    object: Value,
    #[serde(default)]
    old_object: Value,
    #[serde(default)]
    user_info: Value,
}

#[derive(Deserialize)]
struct Kind {
    kind: String,
}

#[derive(Default, Deserialize)]
struct Resource {
    resource: String,
}

/// What a request does to the Pods of a workload.
pub(super) struct Change {
    pub(super) spec: PodSpec,
    /// Empty if the object is created.
    pub(super) old_spec: PodSpec,
    /// The number of Pods that the workload asks for afterwards.
    pub(super) size: u64,
    pub(super) scales_down: bool,
}

impl Request {
    pub(super) fn parse(body: &[u8]) -> Result<Self, Problem> {
        serde_json::from_slice::<Review>(body).map(|review| review.request).map_err(malformed)
    }

    pub(super) fn kind(&self) -> &str {
        &self.kind.kind
    }

    pub(super) fn is_pod(&self) -> bool {
        self.kind() == "Pod"
    }

    pub(super) fn is_scale(&self) -> bool {
        self.kind() == "Scale"
    }

    /// Whether a controller has copied this workload's template from its own, as for the ReplicaSet of a Deployment.
    pub(super) fn is_copy(&self) -> bool {
        let owners = self.object["metadata"]["ownerReferences"].as_array();
        !self.is_pod() && owners.into_iter().flatten().any(|it| it["controller"] == true)
    }

    pub(super) fn describe(&self) -> String {
        let user = self.user_info["username"].as_str().unwrap_or_default();
        format!("{} {}/{} of {user}", self.kind(), self.namespace, self.name())
    }

    fn name(&self) -> &str {
        let metadata = &self.object["metadata"];
        metadata["name"].as_str().or(metadata["generateName"].as_str()).unwrap_or_default()
    }

    pub(super) async fn change(&self, api: &Api) -> Result<Change, Problem> {
        let scaled = if self.is_scale() { Some(self.scaled_workload(api).await) } else { None };
        self.change_of(scaled.as_ref())
    }

    /// A `Scale` has no images of its own, so they are read from `scaled`.
    pub(super) fn change_of(&self, scaled: Option<&Value>) -> Result<Change, Problem> {
        let spec = |object| PodSpec::of(self.kind(), scaled.unwrap_or(object)).map_err(malformed);
        let size = size_of(self.kind(), &self.object);
        Ok(Change {
            spec: spec(&self.object)?,
            old_spec: spec(&self.old_object)?,
            size,
            scales_down: !self.is_pod()
                && !self.old_object.is_null()
                && size < size_of(self.kind(), &self.old_object),
        })
    }

    /// `kubectl scale` and autoscalers send only a number. The workload is needed only for a warning, so it is null on failure.
    async fn scaled_workload(&self, api: &Api) -> Value {
        let path = ["namespaces", &self.namespace, &self.resource.resource, self.name()];
        let workload = match self.resource.resource.as_str() {
            "replicationcontrollers" => api.get(&path).await,
            "deployments" | "replicasets" | "statefulsets" => api.get_from_apps(&path).await,
            _ => return Value::Null,
        };
        workload.unwrap_or_else(|error| {
            api.telemetry
                .warn_sparingly(&format!("the images of a scaled workload are not checked: {error}"));
            Value::Null
        })
    }
}

fn malformed(error: serde_json::Error) -> Problem {
    Problem::invalid(format!("expected an AdmissionReview of a workload: {error}"))
}
