//! Runs gates for `authenticate --gate` and `gate`, and turns their decisions into output and an exit code.

use std::path::{Path, PathBuf};

use quorate_gate::{ConfigError, Decision, Enforcement, Error, Gate, GatePolicy, Refusal, Rule, break_glass};
use quorate_notary::{Artifacts, Outcome, Requirements};
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::evidence;
use crate::output::json::Checkpoint;
use crate::output::text;
use crate::process::block_on;
use crate::session::Session;

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct BreakGlassArgs {
    /// In an emergency, pass everything that the gate cannot prove to be untrusted. The reason and the artifacts are appended
    /// to break-glass.jsonl in the trust store's directory
    #[arg(long, env = "QUORATE_BREAK_GLASS", hide_env_values = true, value_name = "REASON")]
    break_glass: Option<String>,
}

/// The decisions of one command so far.
pub(crate) struct Checks {
    break_glass: Option<String>,
    rows: Vec<Row>,
    checkpoints: Vec<Checkpoint>,
}

/// The document `gate`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    allowed: bool,
    break_glass: Option<&'a str>,
    artifacts: &'a [Row],
    checkpoints: &'a [Checkpoint],
}

#[derive(Debug, Serialize)]
struct Row {
    name: String,
    sha256: Option<String>,
    ledger: Option<String>,
    status: &'static str,
    allowed: bool,
    mode: &'static str,
    reused: bool,
    refusals: Vec<Refusal>,
    #[serde(skip)]
    enforcement: Enforcement,
}

impl From<ConfigError> for CliError {
    fn from(error: ConfigError) -> Self {
        Self::usage(
            error,
            "docs/gates.md describes gate policies, and docs/packages.md the list of repositories",
        )
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => error.into(),
            Error::Notary(error) => error.into(),
            Error::Sigstore(error) => error.into(),
            Error::Stale { .. } => Self::unverified(error, "run `quorate doctor`"),
        }
    }
}

/// Unlike [`online`](crate::session::online), this does not close the session. A gate flushes the client itself and turns a failure
/// into refusals, which report mode and break-glass must be able to override.
pub(crate) fn with_session(
    global: &Global,
    checks: impl AsyncFnOnce(&Session) -> Result<(), CliError>,
) -> Result<(), CliError> {
    block_on(async { checks(&Session::open(global).await?).await })
}

/// Where results are kept for an outage. It is inside the trust store, which only this user can write to.
pub(crate) fn results_directory(global: &Global) -> Option<PathBuf> {
    Some(global.settings().ok()?.trust_path().ok()?.join("gate-results"))
}

/// The policy in a file, or else the one that options stand for.
pub(crate) fn policy(
    global: &Global,
    file: Option<&Path>,
    options: &Requirements,
) -> Result<GatePolicy, CliError> {
    let Some(file) = file else {
        let policy = options.policy();
        return Ok(GatePolicy { max_age: global.max_age.unwrap_or(policy.max_age), ..policy });
    };
    Ok(quorate_gate::read_policy(file)?)
}

/// Refuses settings that a gate would have to ignore.
pub(crate) fn check_settings(global: &Global, policy: &GatePolicy) -> Result<(), CliError> {
    if global.no_verify {
        return Err(CliError::usage("a verdict rests only on verified responses", "omit --no-verify"));
    }
    match policy.ledger().zip(global.ledger.as_deref()) {
        Some((own, given)) if own != given => Err(CliError::usage(
            format!("the gate policy names the ledger {own}, but --ledger (or QUORATE_LEDGER) is {given}"),
            "name the ledger in one place",
        )),
        _ => Ok(()),
    }
}

impl Checks {
    pub(crate) fn new(args: &BreakGlassArgs) -> Self {
        let break_glass = args.break_glass.clone().filter(|reason| !reason.trim().is_empty());
        Self { break_glass, rows: Vec::new(), checkpoints: Vec::new() }
    }

    pub(crate) const fn is_break_glass(&self) -> bool {
        self.break_glass.is_some()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Adds an artifact that no policy covers. Break-glass does not apply, because the mistake is on this machine.
    pub(crate) fn refuse(&mut self, decision: Decision) {
        self.rows.push(Row::new(decision, None, Enforcement::Enforce));
    }

    pub(crate) async fn check(
        &mut self,
        global: &Global,
        session: &Session,
        policy: GatePolicy,
        artifacts: &Artifacts,
    ) -> Result<(), CliError> {
        check_settings(global, &policy)?;
        let enforcement = policy.enforcement(self.break_glass.is_some());
        let gate =
            Gate::new(&session.client, policy, &session.ledger_name, results_directory(global).as_deref());
        let report = gate.check(artifacts).await;
        if let Some(error) = &report.unsaved {
            session.output.warn(&format!("the results cannot be saved for an outage: {error}"));
        }
        if let Some(Error::Client(error)) = &report.failure
            && let Some(file) = error.evidence().and_then(|it| evidence::keep_or_print(global, it))
        {
            session.output.warn(&crate::error::evidence_advice(&file));
        }
        let overridden: Vec<_> = report.decisions.iter().filter(|it| !it.refusals.is_empty()).collect();
        if let Some(reason) = &self.break_glass
            && enforcement == Enforcement::BreakGlass
            && !overridden.is_empty()
        {
            let directory = global.settings()?.trust_path()?;
            break_glass::record(&directory, reason, gate.ledger(), &overridden)?;
            let log = directory.join(break_glass::LOG);
            session.output.warn(&format!("break-glass is in use, and is recorded in {}", log.display()));
        }
        self.checkpoints.extend(report.checkpoint.as_deref().map(Checkpoint::of));
        let ledger = || Some(gate.ledger().to_owned());
        self.rows.extend(report.decisions.into_iter().map(|it| Row::new(it, ledger(), enforcement)));
        Ok(())
    }

    pub(crate) fn finish(&self, global: &Global, detailed_exit_codes: bool) -> Result<Exit, CliError> {
        let exit = self.exit(detailed_exit_codes);
        let document = Document {
            allowed: exit == Exit::Done,
            break_glass: self.break_glass.as_deref(),
            artifacts: &self.rows,
            checkpoints: &self.checkpoints,
        };
        match global.output().result("gate", &document, |_| self.text()) {
            // That error has exit code 0, and a closed pipe must not open the gate.
            Ok(_) | Err(CliError::ReaderGone) => Ok(exit),
            Err(error) => Err(error),
        }
    }

    /// A false response matters most, and a proven verdict more than the lack of one.
    fn exit(&self, is_detailed: bool) -> Exit {
        let stopping =
            || self.rows.iter().flat_map(|row| row.refusals.iter().filter(|it| it.stops(row.enforcement)));
        let has = |rule| stopping().any(|it| it.rule == rule);
        let is_verdict = |it: &&Refusal| !it.rule.is_failure() || it.rule == Rule::Unreadable;
        match stopping().filter(is_verdict).map(|it| it.outcome).max() {
            _ if has(Rule::Unverified) || has(Rule::MaxAge) => Exit::Unverified,
            Some(_) if !is_detailed => Exit::NotFound,
            Some(Outcome::Untrusted) => Exit::Untrusted,
            Some(Outcome::Unsupported) => Exit::Unsupported,
            Some(Outcome::Unknown | Outcome::Passed) => Exit::Unknown,
            None if has(Rule::Failed) => Exit::Error,
            None if has(Rule::Unavailable) => Exit::Unavailable,
            None => Exit::Done,
        }
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for row in &self.rows {
            for refusal in &row.refusals {
                let word = match row.enforcement {
                    _ if refusal.stops(row.enforcement) => "refused",
                    Enforcement::BreakGlass => "break-glass",
                    Enforcement::Enforce | Enforcement::Report => "report only",
                };
                text.push_str(&format!("{word}: {refusal}\n"));
            }
        }
        let number = |is: fn(&Row) -> bool| self.rows.iter().filter(|row| is(row)).count();
        let notes = [
            (number(|row| !row.allowed), "refused"),
            (number(|row| row.allowed && !row.refusals.is_empty()), "allowed despite the policy"),
            (number(|row| row.reused), "allowed by an earlier result, because the cluster is unreachable"),
            (number(|row| row.refusals.is_empty() && !row.reused), "allowed"),
        ];
        let notes = notes.iter().filter(|(number, _)| *number > 0);
        let notes: Vec<_> =
            notes.map(|(number, note)| format!("{} {note}", text::thousands(*number))).collect();
        format!("{text}Quorate checked {}: {}\n", text::count(self.rows.len(), "artifact"), notes.join(", "))
    }
}

impl Row {
    fn new(decision: Decision, ledger: Option<String>, enforcement: Enforcement) -> Self {
        Self {
            status: decision.verdict().word(),
            allowed: decision.passes(enforcement),
            name: decision.name,
            sha256: decision.sha256.map(|digest| digest.to_string()),
            ledger,
            mode: enforcement.word(),
            reused: decision.is_reused,
            refusals: decision.refusals,
            enforcement,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{self, CHECKPOINT, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let decision = Decision::refused(Refusal::new(Rule::Untrusted, "a", "why", "what"));
        let artifacts = &[Row::new(decision, golden::some("default"), Enforcement::Report)];
        let document =
            Document { allowed: true, break_glass: None, artifacts, checkpoints: &[golden::checkpoint()] };
        let expected = format!(
            r#"{{"schema": 1,"kind": "gate","allowed": true,"break_glass": null,"artifacts": [{{"name": "a","sha256": null,"ledger": "default","status": "untrusted","allowed": true,"mode": "report","reused": false,"refusals": [{{"rule": "untrusted","artifact": "a","reason": "why","next": "what","verdict": "untrusted"}}]}}],"checkpoints": [{{{CHECKPOINT}}}]}}"#
        );
        assert_eq!(compact("gate", &document), expected);
    }
}
