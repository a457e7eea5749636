//! Carries out a confirmed erasure, and reports it.

use quorate_admin::backup::Archives;
use quorate_admin::retention::{
    ArchiveErasures, Executed, SAMPLE, Scope, Selected, TrailPlan, apply_erasures,
};

use super::archives;
use crate::error::{CliError, Exit};
use crate::output::json::about;
use crate::output::{Table, text};
use crate::process::StopSignal;
use crate::session::Session;

const RESUME: &str = "repeat the command to erase the rest";

/// A plan, with the ledgers that it was made for.
pub(super) struct Erasure<'a> {
    pub(super) session: &'a Session,
    pub(super) scope: &'a Scope,
    pub(super) plan: &'a TrailPlan,
}

impl Erasure<'_> {
    /// Erases the values, and then removes those of rotated ledgers from their archives, including any that an earlier run left there.
    pub(super) async fn apply(&self, access: &Archives) -> Result<Exit, CliError> {
        let output = self.session.output;
        let rotated = self.execute().await?.rotated;
        let spinner = output.spinner().with_message("rewriting archives");
        let archives = Box::pin(apply_erasures(self.scope.trail(), &rotated, access)).await;
        spinner.finish_and_clear();
        let archives = archives.map_err(|error| CliError::Partly {
            done: "the erasures are recorded, but archives may still hold the values".to_owned(),
            next: "repeat the command to rewrite them".to_owned(),
            source: Box::new(error.into()),
        })?;
        self.report(Some(archives.clone()))?;
        if self.plan.count() > 0 && archives.on_nodes.is_empty() {
            output.hint(
                "the nodes are now destroying them: `quorate status` shows which still hold erased values",
            );
        }
        if archives.is_complete() {
            return Ok(Exit::Done);
        }
        output.warn(
            "the erasure is recorded, and readers of the trail no longer show these values, but they are not destroyed everywhere; \
             `quorate trail maintain` or the same command tries again (docs/operations/erasure.md)",
        );
        Ok(Exit::Error)
    }

    async fn execute(&self) -> Result<Executed, CliError> {
        let mut signal = StopSignal::listen()?;
        let mut erased = 0;
        let bar = self.session.output.progress_bar("erasing", self.plan.count());
        let stop = async {
            signal.received().await;
        };
        let count = |batch: usize| {
            erased += batch;
            bar.inc(batch as u64);
        };
        let result = Box::pin(self.plan.execute(stop, count)).await;
        bar.finish_and_clear();
        let source = match result {
            Ok(executed) if !executed.is_stopped => return Ok(executed),
            Ok(_) => CliError::other("stopped by a signal"),
            Err(error) => error.into(),
        };
        // The advice for a single write, to repeat its idempotency key, does not apply, nor does that for a refused selection.
        let (exit, advice) = source.exit();
        let advice = advice.filter(|_| exit != Exit::Unavailable && source.client().is_some());
        Err(CliError::Partly {
            done: format!(
                "at least {} of {} were erased",
                text::thousands(erased),
                text::count(self.plan.count(), "value")
            ),
            next: advice.unwrap_or_else(|| RESUME.to_owned()),
            source: Box::new(source),
        })
    }

    /// `archives` is `None` in a dry run.
    pub(super) fn report(&self, archives: Option<ArchiveErasures>) -> Result<Exit, CliError> {
        let report = self.plan.report(archives);
        self.session.output.result("erasure", &about("ledger", &self.session.ledger_name, &report), |_| {
            let summary = match (self.plan.count(), report.dry_run) {
                (0, _) => "nothing to erase: no value matches that is not erased already\n".to_owned(),
                (_, true) => format!("{}would erase {}\n", self.sample(), self.describe()),
                (_, false) => format!("erased {}\n", self.describe()),
            };
            summary + &archives::lines(&report.archives)
        })
    }

    pub(super) fn describe(&self) -> String {
        let Self { session, scope, plan } = self;
        let current = plan.current.filter(|current| *current > 0);
        let current =
            current.map(|current| format!(" (including {})", text::count(current, "current value")));
        let values = text::count(plan.count(), "value");
        let keys = text::count(plan.keys, "key");
        let kind = if scope.has_several() { "trail" } else { "ledger" };
        format!("{values} of {keys} in the {kind} {}{}", session.ledger_name, current.unwrap_or_default())
    }

    pub(super) fn sample(&self) -> String {
        let mut with_ledgers = Table::new(["KEY", "REVISION", "LEDGER"]);
        let mut without = Table::new(["KEY", "REVISION"]);
        for (ledger, Selected { target, .. }) in self.plan.values().take(SAMPLE) {
            with_ledgers.row([&text::key(&target.key), &target.revision.to_string(), ledger]);
            without.row([&text::key(&target.key), &target.revision.to_string()]);
        }
        let table = if self.scope.has_several() { with_ledgers.to_string() } else { without.to_string() };
        match self.plan.count().saturating_sub(SAMPLE) {
            0 => table,
            more => format!("{table}and {} more; --out FILE lists all\n", text::thousands(more)),
        }
    }
}
