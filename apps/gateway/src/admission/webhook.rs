//! Answers an `AdmissionReview` of `admission.k8s.io/v1`.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use quorate_core::display::{line, shorten};
use quorate_gate::{Enforcement, Refusal, Rule};
use quorate_notary::RegistryImage;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::images::ImageGate;
use super::kubernetes::Api;
use super::secrets::PullSecrets;
use super::workload::{ImageUse, PodSpec, spec_pointer};
use crate::problem::Problem;

/// A response names at most this many refusals, each in at most this many characters.
const MAX_REFUSALS: usize = 5;
const MAX_REFUSAL: usize = 800;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Pin,
    Check,
    BreakGlass,
}

#[derive(Deserialize)]
struct Review {
    request: Request,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    uid: String,
    kind: Kind,
    namespace: String,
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

/// One call of a webhook.
pub(super) struct Call<'a> {
    pub(super) step: Step,
    pub(super) gate_name: &'a str,
    pub(super) images: &'a ImageGate,
    pub(super) api: &'a Api,
    pub(super) exempt: &'a BTreeSet<String>,
    /// When to stop waiting for a registry.
    pub(super) deadline: Instant,
}

impl Call<'_> {
    pub(super) async fn respond(&self, body: &[u8]) -> Result<Value, Problem> {
        let malformed =
            |error| Problem::invalid(format!("expected an AdmissionReview of a workload: {error}"));
        let Review { request } = serde_json::from_slice(body).map_err(malformed)?;
        let [spec, old] =
            [&request.object, &request.old_object].map(|it| PodSpec::of(&request.kind.kind, it));
        let (spec, old) = (spec.map_err(malformed)?, old.map_err(malformed)?);
        let uses = spec.images_since(&old);
        let secrets = PullSecrets::new(self.api, &request.namespace, &spec);
        let mut response = match self.step {
            _ if uses.is_empty() || self.exempt.contains(&request.namespace) => json!({"allowed": true}),
            Step::Pin => self.pin(&request, &uses, &secrets).await,
            Step::Check | Step::BreakGlass => self.check(&request, &uses, &secrets).await,
        };
        response["uid"] = request.uid.into();
        Ok(json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}))
    }

    fn enforcement(&self) -> Enforcement {
        self.images.gate.policy().enforcement(self.step == Step::BreakGlass)
    }

    /// A tag that cannot be resolved stays as it is, and the check reports why.
    async fn pin(&self, request: &Request, uses: &[ImageUse<'_>], secrets: &PullSecrets<'_>) -> Value {
        // A controller compares the template of its ReplicaSet or Job with its own. If they differed, it would create more.
        let owners = request.object["metadata"]["ownerReferences"].as_array();
        let is_copy = !request.is_pod() && owners.into_iter().flatten().any(|it| it["controller"] == true);
        if is_copy || self.enforcement() == Enforcement::Report {
            return json!({"allowed": true});
        }
        let pins: Vec<_> =
            uses.iter().map(|image| self.pin_one(&request.kind.kind, image, secrets)).collect();
        let patch: Vec<Value> = join_all(pins).await.into_iter().flatten().collect();
        if patch.is_empty() {
            return json!({"allowed": true});
        }
        json!({"allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(json!(patch).to_string())})
    }

    async fn pin_one(&self, kind: &str, image: &ImageUse<'_>, secrets: &PullSecrets<'_>) -> Option<Value> {
        let tag = RegistryImage::parse(image.reference).ok().filter(|it| it.digest().is_none())?;
        let digest = timeout_at(self.deadline, self.images.reader.resolve(&tag, secrets)).await.ok()?.ok()?;
        let path = format!("{}{}", spec_pointer(kind), image.pointer());
        Some(json!({"op": "replace", "path": path, "value": format!("{}@sha256:{digest}", image.reference)}))
    }

    async fn check(&self, request: &Request, uses: &[ImageUse<'_>], secrets: &PullSecrets<'_>) -> Value {
        let references = Vec::from_iter(uses.iter().map(|it| it.reference).collect::<BTreeSet<_>>());
        let decisions = self.images.admit(&references, secrets, self.deadline).await;
        let is_reused = decisions.iter().any(|it| it.is_reused);
        let mut refusals: Vec<_> = decisions.into_iter().flat_map(|it| it.refusals).collect();
        let enforcement = self.enforcement();
        // The kubelet resolves a tag later, and could get another image. A template is safe, because its Pods are checked.
        if refusals.is_empty() && request.is_pod() && enforcement != Enforcement::Report {
            refusals.extend(references.iter().filter(|it| !it.contains('@')).map(|tag| {
                let next = "name it by digest, or check the mutating webhook";
                Refusal::new(Rule::Unreadable, tag, "its tag was not pinned to a digest", next)
            }));
        }
        let (stopping, reported): (Vec<_>, Vec<_>) = refusals.iter().partition(|it| it.stops(enforcement));
        let result = match enforcement {
            _ if !stopping.is_empty() => "refused",
            _ if reported.is_empty() && is_reused => "reused",
            _ if reported.is_empty() => "allowed",
            Enforcement::BreakGlass => "break_glass",
            Enforcement::Enforce | Enforcement::Report => "reported",
        };
        self.api.telemetry.admission(self.gate_name, result);
        let lines = summary(if stopping.is_empty() { &reported } else { &stopping });
        let mut response = json!({"allowed": stopping.is_empty(), "auditAnnotations": {"result": result}});
        if !stopping.is_empty() {
            response["status"] = json!({"code": 403, "reason": "Forbidden", "message": lines.join("\n")});
        } else if !reported.is_empty() {
            let note = if enforcement == Enforcement::Report { "report only" } else { "break-glass" };
            self.api.telemetry.warn(&line(&format!("{note}: {}: {}", request.describe(), lines.join("; "))));
            response["auditAnnotations"]["refusals"] = lines.join("; ").into();
            response["warnings"] = lines.iter().map(|it| format!("{note}: {it}")).collect();
        }
        response
    }
}

impl Request {
    fn is_pod(&self) -> bool {
        self.kind.kind == "Pod"
    }

    fn describe(&self) -> String {
        let metadata = &self.object["metadata"];
        let name = metadata["name"].as_str().or(metadata["generateName"].as_str()).unwrap_or_default();
        let user = self.user_info["username"].as_str().unwrap_or_default();
        format!("{} {}/{name} of {user}", self.kind.kind, self.namespace)
    }
}

fn summary(refusals: &[&Refusal]) -> Vec<String> {
    let lines = refusals.iter().take(MAX_REFUSALS).map(|it| shorten(&it.to_string(), MAX_REFUSAL));
    let more = refusals.len().saturating_sub(MAX_REFUSALS);
    lines
        .chain((more > 0).then(|| format!("and {more} more; `quorate authenticate --gate` lists all")))
        .collect()
}
