//! The document `gate`: what one or several policies have decided, as every interface reports it.
#![expect(
    missing_docs,
    reason = "docs/reference/documents.md describes the fields, and a test compares them with it"
)]

use quorate_client::report::Checkpoint;
use quorate_notary::Artifacts;
use quorate_verdict::gate::{Decision, Enforcement, Refusal};
use serde::{Serialize, Serializer};

use crate::error::Error;
use crate::gate::{Gate, Report};

/// The decisions so far.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Summary {
    pub allowed: bool,
    pub break_glass: Option<String>,
    pub artifacts: Vec<Decided>,
    pub checkpoints: Vec<Checkpoint>,
}

/// A decision, and its effect.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Decided {
    pub name: String,
    pub sha256: Option<String>,
    pub ledger: Option<String>,
    pub status: &'static str,
    pub allowed: bool,
    #[serde(serialize_with = "word")]
    pub mode: Enforcement,
    pub reused: bool,
    pub refusals: Vec<Refusal>,
}

fn word<S: Serializer>(mode: &Enforcement, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(mode.word())
}

impl Summary {
    /// A reason for `break_glass` that is blank counts as none.
    pub fn new(break_glass: Option<String>) -> Self {
        let break_glass = break_glass.filter(|reason| !reason.trim().is_empty());
        Self { allowed: true, break_glass, artifacts: Vec::new(), checkpoints: Vec::new() }
    }

    /// What happens to the refusals of this gate.
    pub const fn enforcement(&self, gate: &Gate) -> Enforcement {
        gate.policy().enforcement(self.break_glass.is_some())
    }

    /// Adds the result of a check. An override must have been [recorded](crate::break_glass::record) before.
    pub fn add(&mut self, gate: &Gate, report: Report) {
        self.checkpoints.extend(report.checkpoint.as_deref().map(Checkpoint::of));
        for decision in report.decisions {
            self.push(decision, Some(gate.ledger()), self.enforcement(gate));
        }
    }

    /// Adds an artifact that no policy covers. Break-glass does not apply, because the mistake is on this machine.
    pub fn refuse(&mut self, refusal: Refusal) {
        self.push(Decision::refused(refusal), None, Enforcement::Enforce);
    }

    /// The refusals that take effect.
    pub fn stopping(&self) -> impl Iterator<Item = &Refusal> {
        self.artifacts.iter().flat_map(|it| it.refusals.iter().filter(|refusal| refusal.stops(it.mode)))
    }

    pub(crate) fn push(&mut self, decision: Decision, ledger: Option<&str>, mode: Enforcement) {
        self.allowed &= decision.passes(mode);
        self.artifacts.push(Decided {
            status: decision.verdict().word(),
            allowed: decision.passes(mode),
            name: decision.name,
            sha256: decision.sha256.map(|digest| digest.to_string()),
            ledger: ledger.map(str::to_owned),
            mode,
            reused: decision.is_reused,
            refusals: decision.refusals,
        });
    }
}

impl Gate {
    /// Like [`Gate::check`], for a caller to whom a failure to evaluate the policy is an error in every mode.
    pub async fn summarize(&self, artifacts: &Artifacts) -> Result<Summary, Error> {
        if self.policy().record_decisions {
            return Err(Error::CannotRecord);
        }
        let report = self.check(artifacts).await;
        if let Some(error) = report.failure {
            return Err(error);
        }
        let mut summary = Summary::new(None);
        summary.add(self, report);
        Ok(summary)
    }
}
