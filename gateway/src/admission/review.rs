//! The request in an `AdmissionReview` of `admission.k8s.io/v1`, and the change to a workload that it describes:
//! the images of a Pod, or of the Pod template in a workload.

use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::kubernetes::Api;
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
    #[serde(default)]
    pub(super) dry_run: Option<bool>,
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

/// The fields of a Pod's specification that concern its images.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct PodSpec {
    #[serde(deserialize_with = "list")]
    containers: Vec<Container>,
    #[serde(deserialize_with = "list")]
    init_containers: Vec<Container>,
    #[serde(deserialize_with = "list")]
    ephemeral_containers: Vec<Container>,
    #[serde(deserialize_with = "list")]
    volumes: Vec<Volume>,
    #[serde(deserialize_with = "list")]
    pub(super) image_pull_secrets: Vec<Named>,
    pub(super) service_account_name: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Named {
    pub(super) name: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Container {
    name: String,
    image: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Volume {
    name: String,
    image: Option<ImageVolume>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ImageVolume {
    reference: String,
}

/// One place where a specification names an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ImageUse<'a> {
    /// The field of the specification: `containers`, `initContainers`, `ephemeralContainers` or `volumes`.
    pub(super) list: &'static str,
    position: usize,
    /// The name of the container or volume.
    pub(super) name: &'a str,
    pub(super) reference: &'a str,
}

/// The JSON pointer of the Pod specification in an object of this kind.
pub(super) fn spec_pointer(kind: &str) -> &'static str {
    match kind {
        "Pod" => "/spec",
        "CronJob" => "/spec/jobTemplate/spec/template/spec",
        _ => "/spec/template/spec",
    }
}

/// The number of Pods that an object of this kind asks for. The chart's match conditions compute the same.
fn size_of(kind: &str, object: &Value) -> u64 {
    let spec = &object["spec"];
    if spec["suspend"] == true {
        return 0;
    }
    // A Scale omits a zero.
    spec["replicas"].as_u64().or(spec["parallelism"].as_u64()).unwrap_or(u64::from(kind != "Scale"))
}

impl PodSpec {
    /// An object without a template has no images.
    pub(super) fn of(kind: &str, object: &Value) -> Result<Self, serde_json::Error> {
        object.pointer(spec_pointer(kind)).map_or_else(|| Ok(Self::default()), Self::deserialize)
    }

    pub(super) fn images(&self) -> Vec<ImageUse<'_>> {
        let mut images = Vec::new();
        for (list, containers) in [
            ("initContainers", &self.init_containers),
            ("containers", &self.containers),
            ("ephemeralContainers", &self.ephemeral_containers),
        ] {
            for (position, Container { name, image }) in containers.iter().enumerate() {
                images.push(ImageUse { list, position, name, reference: image });
            }
        }
        for (position, Volume { name, image }) in self.volumes.iter().enumerate() {
            images.extend(image.iter().map(|it| ImageUse {
                list: "volumes",
                position,
                name,
                reference: &it.reference,
            }));
        }
        images
    }

    /// The images that an update leaves in their places, and those that it adds or changes.
    pub(super) fn kept_and_added(&self, old: &Self) -> (Vec<ImageUse<'_>>, Vec<ImageUse<'_>>) {
        let old = old.images();
        let is_kept = |new: &ImageUse<'_>| new.predecessors(&old).any(|it| it == new.reference);
        self.images().into_iter().partition(is_kept)
    }
}

impl ImageUse<'_> {
    /// The reference in `old` that is this one with a digest. Applying a manifest again replaces it with the bare tag.
    pub(super) fn earlier_pin<'a>(&self, old: &[ImageUse<'a>]) -> Option<&'a str> {
        self.predecessors(old).find(|it| it.split_once('@').is_some_and(|(tag, _)| tag == self.reference))
    }

    /// The references that the same container or volume has in `old`.
    fn predecessors<'a>(&self, old: &[ImageUse<'a>]) -> impl Iterator<Item = &'a str> {
        old.iter().filter(|it| it.list == self.list && it.name == self.name).map(|it| it.reference)
    }

    /// The JSON pointer of the reference, below the specification.
    pub(super) fn pointer(&self) -> String {
        let field = if self.list == "volumes" { "image/reference" } else { "image" };
        format!("/{}/{}/{field}", self.list, self.position)
    }
}

/// Go encodes an empty list as `null`.
pub(super) fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}
