//! The running containers that fail their gate, as a listing and as Kubernetes Events.

use std::time::SystemTime;

use quorate_base::time::rfc3339;
use quorate_client::to_micros;
use quorate_core::display::{count, line, shorten};
use quorate_core::hash::sha256;
use quorate_gate::Refusal;
use serde::Serialize;
use serde_json::{Value, json};

/// The API server limits the message of an Event to 1,024 bytes.
const MAX_NOTE_BYTES: usize = 1_000;

/// The result of the last recheck.
#[derive(Debug, Clone, Default)]
pub(super) struct Findings {
    /// When every gate and the API server were last reached; `None` before that.
    pub(super) checked_at: Option<SystemTime>,
    pub(super) pods: usize,
    pub(super) containers: Vec<Finding>,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Finding {
    pub(super) namespace: String,
    pub(super) pod: String,
    #[serde(skip)]
    pub(super) uid: String,
    pub(super) container: String,
    pub(super) gate: String,
    pub(super) image: String,
    /// The digests that were checked, in hex. `quorate impact` finds the image's record by them.
    pub(super) digests: Vec<String>,
    /// At least one, the most severe first.
    pub(super) refusals: Vec<Refusal>,
}

/// A warning about an object.
pub(super) struct Event {
    pub(super) namespace: String,
    /// It depends only on the content, so that all gateways together create the Event once.
    pub(super) name: String,
    involved: Value,
    reason: &'static str,
    message: String,
}

impl Finding {
    /// The label of its metric.
    pub(super) fn verdict(&self) -> &'static str {
        match &self.refusals[0] {
            refusal if refusal.outcome == quorate_notary::Outcome::Untrusted => "untrusted",
            refusal if refusal.rule.is_failure() => "unchecked",
            _ => "refused",
        }
    }

    pub(super) fn event(&self) -> Event {
        let Self { namespace, pod, uid, container, refusals, .. } = self;
        let reason = match self.verdict() {
            "untrusted" => "ImageUntrusted",
            "unchecked" => "ImageUnchecked",
            _ => "ImageRefused",
        };
        let involved =
            json!({"apiVersion": "v1", "kind": "Pod", "namespace": namespace, "name": pod, "uid": uid});
        Event::new(namespace, involved, reason, format!("{container}: {}", refusals[0]))
    }
}

impl Event {
    pub(super) fn new(namespace: &str, involved: Value, reason: &'static str, mut message: String) -> Self {
        message.truncate(message.floor_char_boundary(MAX_NOTE_BYTES));
        let name = format!("quorate-{}", sha256(&[involved.to_string().as_bytes(), message.as_bytes()]));
        Self { namespace: namespace.to_owned(), name, involved, reason, message }
    }

    pub(super) fn to_object(&self, now: SystemTime) -> Value {
        let now = rfc3339(to_micros(now));
        json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": self.name},
            "involvedObject": self.involved,
            "type": "Warning",
            "reason": self.reason,
            "message": self.message,
            "source": {"component": "quorate-admission"},
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        })
    }
}

impl Findings {
    fn time(&self) -> Option<String> {
        self.checked_at.map(|time| rfc3339(to_micros(time)))
    }

    pub(super) fn to_json(&self) -> Value {
        json!({"checked_at": self.time(), "pods": self.pods.to_string(), "containers": self.containers})
    }

    /// One line for each container, and a summary.
    pub(super) fn to_text(&self) -> String {
        let mut text = String::new();
        for finding @ Finding { namespace, pod, container, refusals, .. } in &self.containers {
            let more =
                if refusals.len() > 1 { format!(" ({} more)", refusals.len() - 1) } else { String::new() };
            let place = line(&format!("{namespace}/{pod} {container}"));
            let refusal = shorten(&refusals[0].to_string(), MAX_NOTE_BYTES);
            text.push_str(&format!("{} {place}: {refusal}{more}\n", finding.verdict()));
        }
        let (failing, pods) = (count(self.containers.len(), "container"), count(self.pods, "Pod"));
        let time = self.time().unwrap_or_else(|| "never".to_owned());
        format!("{text}{failing} flagged in {pods}; last complete check: {time}\n")
    }
}
