//! Runs gates for `authenticate --gate` and `gate`, and turns their decisions into output and an exit code.

use std::path::{Path, PathBuf};

use quorate_gate::{Decided, Enforcement, Error, Gate, GatePolicy, Refusal, Rule, Summary, break_glass};
use quorate_notary::{Artifacts, Outcome, Requirements};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::evidence;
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
    pub(crate) summary: Summary,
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

/// The exit code for the worst verdict of a command.
pub(crate) const fn exit(outcome: Outcome, is_detailed: bool) -> Exit {
    match (outcome, is_detailed) {
        (Outcome::Passed, _) => Exit::Done,
        (_, false) => Exit::NotFound,
        (Outcome::Untrusted, true) => Exit::Untrusted,
        (Outcome::Unknown, true) => Exit::Unknown,
        (Outcome::Unsupported, true) => Exit::Unsupported,
    }
}

impl Checks {
    pub(crate) fn new(args: &BreakGlassArgs) -> Self {
        Self { summary: Summary::new(args.break_glass.clone()) }
    }

    pub(crate) async fn check(
        &mut self,
        global: &Global,
        session: &Session,
        policy: GatePolicy,
        artifacts: &Artifacts,
    ) -> Result<(), CliError> {
        check_settings(global, &policy)?;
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
        if let Some(reason) = &self.summary.break_glass
            && self.summary.enforcement(&gate) == Enforcement::BreakGlass
            && !overridden.is_empty()
        {
            let directory = global.settings()?.trust_path()?;
            break_glass::record(&directory, reason, gate.ledger(), &overridden)?;
            let log = directory.join(break_glass::LOG);
            session.output.warn(&format!("break-glass is in use, and is recorded in {}", log.display()));
        }
        self.summary.add(&gate, report);
        Ok(())
    }

    pub(crate) fn finish(&self, global: &Global, detailed_exit_codes: bool) -> Result<Exit, CliError> {
        let exit = exit_of(&self.summary, detailed_exit_codes);
        match global.output().result("gate", &self.summary, text_of) {
            // That error has exit code 0, and a closed pipe must not open the gate.
            Ok(_) | Err(CliError::ReaderGone) => Ok(exit),
            Err(error) => Err(error),
        }
    }
}

/// A false response matters most, and a proven verdict more than the lack of one.
pub(crate) fn exit_of(summary: &Summary, is_detailed: bool) -> Exit {
    let has = |rule| summary.stopping().any(|it| it.rule == rule);
    let is_verdict = |it: &&Refusal| !it.rule.is_failure() || it.rule == Rule::Unreadable;
    match summary.stopping().filter(is_verdict).map(|it| it.outcome).max() {
        _ if has(Rule::Unverified) || has(Rule::MaxAge) => Exit::Unverified,
        // A refusal must never end with the code 0.
        Some(Outcome::Passed) => exit(Outcome::Unknown, is_detailed),
        Some(outcome) => exit(outcome, is_detailed),
        None if has(Rule::Failed) => Exit::Error,
        None if has(Rule::Unavailable) => Exit::Unavailable,
        None => Exit::Done,
    }
}

/// The refusals, and a line that counts the artifacts.
pub(crate) fn text_of(summary: &Summary) -> String {
    let mut text = String::new();
    let rows = &summary.artifacts;
    for row in rows {
        for refusal in &row.refusals {
            let word = match row.mode {
                _ if refusal.stops(row.mode) => "refused",
                Enforcement::BreakGlass => "break-glass",
                Enforcement::Enforce | Enforcement::Report => "report only",
            };
            text.push_str(&format!("{word}: {refusal}\n"));
        }
    }
    let number = |is: fn(&Decided) -> bool| rows.iter().filter(|row| is(row)).count();
    let notes = [
        (number(|row| !row.allowed), "refused"),
        (number(|row| row.allowed && !row.refusals.is_empty()), "allowed despite the policy"),
        (number(|row| row.reused), "allowed by an earlier result, because the cluster is unreachable"),
        (number(|row| row.refusals.is_empty() && !row.reused), "allowed"),
    ];
    let notes = notes.iter().filter(|(number, _)| *number > 0);
    let notes: Vec<_> = notes.map(|(number, note)| format!("{} {note}", text::thousands(*number))).collect();
    format!("{text}Quorate checked {}: {}\n", text::count(rows.len(), "artifact"), notes.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{self, CHECKPOINT, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let mut document = Summary::new(None);
        document.refuse(Refusal::new(Rule::Untrusted, "a", "why", "what"));
        document.checkpoints.push(golden::checkpoint());
        let expected = format!(
            r#"{{"schema": 1,"kind": "gate","allowed": false,"break_glass": null,"artifacts": [{{"name": "a","sha256": null,"ledger": null,"status": "untrusted","allowed": false,"mode": "enforce","reused": false,"refusals": [{{"rule": "untrusted","artifact": "a","reason": "why","next": "what","verdict": "untrusted"}}]}}],"checkpoints": [{{{CHECKPOINT}}}]}}"#
        );
        assert_eq!(compact("gate", &document), expected);
    }
}
