//! Responds to one call of a webhook.
//!
//! Contract: the response is ready by the call's deadline, whatever the Kubernetes API, a registry or the ledger does. Only the
//! images that a request adds can refuse it. Those that a workload keeps produce warnings, and its Pods are checked later.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use quorate_core::display::{line, shorten};
use quorate_gate::{Enforcement, Outbox, Refusal, Rule};
use quorate_notary::RegistryImage;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use tokio::time::timeout_at;

use super::deadlines::Deadlines;
use super::images::{Check, ImageGate, Verdict};
use super::kubernetes::Api;
use super::paths::Scope;
use super::reader::PullSecrets;
use super::review::{Change, ImageUse, Request, spec_pointer};
use crate::problem::Problem;

/// A response names at most this many refusals, each in at most this many characters.
const MAX_REFUSALS: usize = 5;
const MAX_REFUSAL: usize = 800;
/// A warning is not worth more of the user's time.
const WARNING_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Pin,
    Check,
    BreakGlass,
}

/// One call of a webhook.
pub(super) struct Call<'a> {
    pub(super) step: Step,
    pub(super) scope: Scope,
    pub(super) gate_name: &'a str,
    pub(super) images: &'a ImageGate,
    pub(super) outbox: &'a Arc<Outbox>,
    pub(super) api: &'a Api,
    pub(super) exempt: &'a BTreeSet<String>,
    pub(super) deadlines: Deadlines,
}

impl Call<'_> {
    pub(super) async fn respond(&self, body: &[u8]) -> Result<Value, Problem> {
        let request = Request::parse(body)?;
        self.require_scope(&request)?;
        let mut response = json!({"allowed": true});
        // Only a request to scale can run out of time here, and that is never refused.
        if !self.exempt.contains(&request.namespace)
            && let Ok(change) = timeout_at(self.deadlines.registry, request.change(self.api)).await
        {
            let change = change?;
            let secrets = PullSecrets::new(self.api, &self.scope, &request.namespace, &change.spec);
            response = match self.step {
                Step::Pin => self.pin(&request, &change, &secrets).await,
                Step::Check | Step::BreakGlass => self.check(&request, &change, &secrets).await,
            };
        }
        response["uid"] = request.uid.into();
        Ok(json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}))
    }

    /// A `Scale` makes the webhook read a workload and name its images, and no webhook with a narrow scope receives one.
    fn require_scope(&self, request: &Request) -> Result<(), Problem> {
        let is_covered = match &self.scope {
            Scope::All => true,
            Scope::Namespace(own) => *own == request.namespace && !request.is_scale(),
            Scope::None => !request.is_scale(),
        };
        let detail = "the scope of this path does not cover the request";
        is_covered
            .then_some(())
            .ok_or_else(|| Problem::new(StatusCode::FORBIDDEN, "permission_denied", detail))
    }

    fn enforcement(&self) -> Enforcement {
        self.images.policy().enforcement(self.step == Step::BreakGlass)
    }

    /// A tag that cannot be resolved stays as it is, and the check reports why.
    async fn pin(&self, request: &Request, change: &Change, secrets: &PullSecrets<'_>) -> Value {
        let mut response = json!({"allowed": true});
        // A controller compares the template of its ReplicaSet or Job with its own. If they differed, it would create more.
        if request.is_copy() || self.enforcement() == Enforcement::Report {
            return response;
        }
        let (_, added) = change.spec.kept_and_added(&change.old_spec);
        let old = change.old_spec.images();
        let pins = added.iter().map(|image| async {
            match image.earlier_pin(&old) {
                Some(pinned) => Some(pinned.to_owned()),
                None => self.resolve(request, image.reference, secrets).await,
            }
        });
        let pins: Vec<_> = pins.collect();
        let mut patch = Vec::new();
        let mut warnings = BTreeSet::new();
        for (image, pinned) in added.iter().zip(join_all(pins).await) {
            let Some(pinned) = pinned else { continue };
            if image.earlier_pin(&old).is_some() {
                warnings.insert(line(&format!(
                    "{pinned} stays pinned; to follow a moved tag, name its new digest"
                )));
            }
            let path = format!("{}{}", spec_pointer(request.kind()), image.pointer());
            patch.push(json!({"op": "replace", "path": path, "value": pinned}));
        }
        if !patch.is_empty() {
            response["patchType"] = "JSONPatch".into();
            response["patch"] = STANDARD.encode(json!(patch).to_string()).into();
        }
        add_warnings(&mut response, warnings);
        response
    }

    async fn resolve(&self, request: &Request, reference: &str, secrets: &PullSecrets<'_>) -> Option<String> {
        // An injector finds its placeholder by name.
        if !request.is_pod() && self.images.is_exempt(reference) {
            return None;
        }
        let tag = RegistryImage::parse(reference).ok().filter(|it| it.digest().is_none())?;
        let digest = timeout_at(self.deadlines.response, self.images.reader.resolve(&tag, secrets));
        Some(format!("{reference}@sha256:{}", digest.await.ok()?.ok()?))
    }

    async fn check(&self, request: &Request, change: &Change, secrets: &PullSecrets<'_>) -> Value {
        let (mut kept, mut added) = change.spec.kept_and_added(&change.old_spec);
        if change.scales_down {
            // The mutating webhook may have failed to restore a digest.
            let old = change.old_spec.images();
            kept.extend(added.extract_if(.., |image| image.earlier_pin(&old).is_some()));
        }
        if request.is_pod() || change.size == 0 {
            kept.clear();
        }
        let (kept, added) = (references(&kept), references(&added));
        let check =
            Check { gate: self.images, secrets, is_template: !request.is_pod(), deadlines: self.deadlines };
        let advice = Check { deadlines: self.deadlines.min(Deadlines::within(WARNING_TIMEOUT)), ..check };
        let (mut verdict, of_kept) = tokio::join!(check.run(&added), advice.run(&kept));
        // The kubelet resolves a tag later, and could get another image. A template is safe, because its Pods are checked.
        if request.is_pod() && self.enforcement() != Enforcement::Report {
            let next = "name it by digest, or check the mutating webhook and the speed of the registry";
            for &tag in added.iter().filter(|it| !it.contains('@')) {
                if verdict.of(tag).next().is_none() {
                    let refusal =
                        Refusal::new(Rule::Unreadable, tag, "its tag was not pinned to a digest", next);
                    verdict.refusals.push((tag, refusal));
                }
            }
        }
        let mut response =
            if added.is_empty() { json!({"allowed": true}) } else { self.decide(request, change, &verdict) };
        if !added.is_empty() && request.dry_run != Some(true) {
            let is_break_glass = response["auditAnnotations"]["result"] == "break_glass";
            self.record(request, &added, &verdict, is_break_glass).await;
        }
        if response["allowed"] == true {
            add_warnings(&mut response, self.warnings_about_pods(&of_kept));
        }
        response
    }

    /// Decides on the images that a request adds.
    fn decide(&self, request: &Request, change: &Change, verdict: &Verdict<'_>) -> Value {
        let enforcement = self.enforcement();
        // No outage stops scaling down, and nothing stops scaling to zero.
        let is_waived = |it: &Refusal| change.scales_down && (change.size == 0 || it.rule.is_failure());
        let (stopping, reported): (Vec<_>, Vec<_>) =
            verdict.all().partition(|it| it.stops(enforcement) && !is_waived(it));
        let result = match enforcement {
            _ if !stopping.is_empty() => "refused",
            _ if reported.is_empty() && verdict.is_reused => "reused",
            _ if reported.is_empty() => "allowed",
            Enforcement::BreakGlass => "break_glass",
            Enforcement::Enforce | Enforcement::Report => "reported",
        };
        self.api.telemetry.admission(self.gate_name, result);
        let mut response = json!({"allowed": stopping.is_empty(), "auditAnnotations": {"result": result}});
        if !stopping.is_empty() {
            response["status"] =
                json!({"code": 403, "reason": "Forbidden", "message": summary(stopping).join("\n")});
        } else if !reported.is_empty() {
            let note = match enforcement {
                Enforcement::Enforce => "scaling down",
                Enforcement::BreakGlass => "break-glass",
                Enforcement::Report => "report only",
            };
            let lines = summary(reported);
            self.api.telemetry.warn(&line(&format!("{note}: {}: {}", request.describe(), lines.join("; "))));
            response["auditAnnotations"]["refusals"] = lines.join("; ").into();
            add_warnings(&mut response, lines.iter().map(|it| format!("{note}: {it}")));
        }
        response
    }

    /// A failure changes no decision, because the API server's audit log has it too, and a full disk must not stop a cluster.
    async fn record(&self, request: &Request, images: &[&str], verdict: &Verdict<'_>, is_break_glass: bool) {
        if !is_break_glass && !self.images.policy().record_decisions {
            return;
        }
        let images: Vec<(String, Vec<Refusal>)> =
            images.iter().map(|&image| (image.to_owned(), verdict.of(image).cloned().collect())).collect();
        let (outbox, ledger) = (Arc::clone(self.outbox), self.images.ledger().to_owned());
        let (user, mode) = (request.describe(), self.enforcement());
        // The response waits until the record is on disk, but the other requests of this worker must not.
        let written = spawn_blocking(move || {
            let artifacts =
                images.iter().map(|(image, refusals)| (image.as_str(), None, refusals.iter().collect()));
            let check = quorate_gate::Check {
                ledger: &ledger,
                user: Some(&user),
                break_glass: is_break_glass.then_some("the namespace has the break-glass label"),
                mode,
                artifacts: artifacts.collect(),
            };
            outbox.add(&check).map_err(|error| error.to_string())
        });
        if let Err(error) = written.await.unwrap_or_else(|error| Err(error.to_string())) {
            self.api.telemetry.warn_sparingly(&format!("a decision was not recorded: {error}"));
        }
    }

    fn warnings_about_pods(&self, kept: &Verdict<'_>) -> Vec<String> {
        let enforcement = self.enforcement();
        let is_report = enforcement == Enforcement::Report;
        let relevant: Vec<_> = kept.all().filter(|it| is_report || it.stops(enforcement)).collect();
        let note = if is_report {
            "report only"
        } else if relevant.iter().all(|it| it.rule.is_failure()) {
            // A Pod's check has more time, and the failure may be over by then.
            "new Pods may be refused"
        } else {
            "new Pods will be refused"
        };
        summary(relevant).iter().map(|it| format!("{note}: {it}")).collect()
    }
}

fn references<'a>(images: &[ImageUse<'a>]) -> Vec<&'a str> {
    Vec::from_iter(images.iter().map(|it| it.reference).collect::<BTreeSet<_>>())
}

fn add_warnings(response: &mut Value, warnings: impl IntoIterator<Item = String>) {
    for warning in warnings {
        match &mut response["warnings"] {
            Value::Array(earlier) => earlier.push(warning.into()),
            absent => *absent = json!([warning]),
        }
    }
}

/// The most severe refusals, as lines.
fn summary(mut refusals: Vec<&Refusal>) -> Vec<String> {
    refusals.sort_by_key(|it| (Reverse(it.outcome), &it.artifact));
    let lines = refusals.iter().take(MAX_REFUSALS).map(|it| shorten(&it.to_string(), MAX_REFUSAL));
    let more = refusals.len().saturating_sub(MAX_REFUSALS);
    lines
        .chain((more > 0).then(|| format!("and {more} more; `quorate authenticate --gate` lists all")))
        .collect()
}
