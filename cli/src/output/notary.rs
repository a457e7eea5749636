//! Presents the progress, notices and records of `quorate-notary`.

use std::sync::{Mutex, MutexGuard, PoisonError};

use indicatif::ProgressBar;
use quorate_client::{LogIndex, Revision};
use quorate_notary::rule::{Slot, Withdrawal};
use quorate_notary::{Artifacts, Kind, Notice, Observer, Record, Stage, Status, Verdict};

use super::{Output, json, text};

/// Shows progress bars and notices on stderr.
pub(crate) struct Reporter {
    output: Output,
    bar: Mutex<ProgressBar>,
}

impl Reporter {
    pub(crate) fn new(output: Output) -> Self {
        Self { output, bar: Mutex::new(ProgressBar::hidden()) }
    }

    fn bar(&self) -> MutexGuard<'_, ProgressBar> {
        self.bar.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for Reporter {
    fn start(&self, stage: Stage, total: usize) {
        let label = match stage {
            Stage::Hashing => "hashing",
            Stage::Reading => "reading",
            Stage::Writing(Status::Trusted) => "notarizing",
            Stage::Writing(_) => "recording",
        };
        *self.bar() = self.output.progress_bar(label, total);
    }

    fn advance(&self, count: usize) {
        self.bar().inc(count as u64);
    }

    fn finish(&self) {
        self.bar().finish_and_clear();
    }

    fn notice(&self, notice: &Notice) {
        if is_warning(notice) {
            self.output.warn(&message(notice))
        } else {
            self.output.hint(&message(notice))
        }
    }
}

/// The `warnings` field of a JSON or YAML result.
pub(crate) fn warnings(artifacts: &Artifacts) -> Vec<String> {
    artifacts.notices().iter().filter(|notice| is_warning(notice)).map(message).collect()
}

fn is_warning(notice: &Notice) -> bool {
    !matches!(notice, Notice::Skipped(_) | Notice::ComponentsKept(_))
}

fn message(notice: &Notice) -> String {
    match notice {
        Notice::UnversionedPackage(url) => format!("{url} has no version, and does not stand for all versions"),
        Notice::UnusedExclude(pattern) => {
            format!("--exclude '{pattern}' left nothing out: no file or directory has this name or path")
        }
        Notice::NotExcluded(path) => format!(
            "{} is not left out: it was given as an argument, perhaps by shell expansion of a *; --exclude applies only \
             inside directories",
            path.display()
        ),
        Notice::Skipped(skipped) => skipped.to_string(),
        Notice::EmptySbom(path) => format!("the SBOM {} lists no component", path.display()),
        Notice::MissingIndex(directory) => {
            format!("the repository has no index in {}, so its packages are left out", text::line(directory))
        }
        Notice::ComponentsKept(count) => {
            format!("already recorded, and left unchanged: {}", text::count(*count, "component"))
        }
        Notice::ComponentNotTrusted { component, verdict } => format!(
            "{} stays {}; `quorate notarize hash:{} --retrust` trusts it again",
            text::line(&component.name),
            if matches!(verdict, Verdict::Unknown | Verdict::Invalid) {
                "without a valid record"
            } else {
                verdict.word()
            },
            component.key()
        ),
        Notice::UnnamedComponent { sbom, component } => format!(
            "{}: a component has no name, package URL or SHA-256, so no untrust can match it: {}",
            text::line(sbom),
            text::line(component)
        ),
        Notice::StillWithdrawn { name, withdrawal } => still_withdrawn(&text::line(name), withdrawal),
        Notice::AliasDropped { name, withdrawal } => format!(
            "{} is no longer linked to {}, which stays {}",
            text::line(name),
            text::line(&withdrawal.identity.to_string()),
            withdrawal.verdict.word()
        ),
        Notice::AdvisoryKept { id, selected } => format!(
            "{} stays in force, because it is also an advisory of {}; withdraw that too, or the advisory by its own ID",
            text::line(id),
            text::line(selected)
        ),
        Notice::AliasesUnread(name) => format!(
            "{} is untrusted, but its history is too large to be read, so a check under another of its names may miss that; \
             remove the excess with `quorate retract`, and repeat this command",
            text::line(name)
        ),
        Notice::NotRepaired(key) => {
            format!("the history of {} is too large to be read, so its earlier value was not restored", text::line(key))
        }
        Notice::FirstRange => "this is the ledger's first version range, and clients of earlier releases do not see ranges: add \
             requires = [\"ranges\"] to each gate policy, which makes their gates refuse everything until they are upgraded"
            .to_owned(),
    }
}

fn still_withdrawn(name: &str, withdrawal: &Withdrawal) -> String {
    let Withdrawal { identity, slot, verdict } = withdrawal;
    let (verdict, identity) = (verdict.word(), text::line(&identity.to_string()));
    match slot {
        Slot::Record(key) => {
            format!(
                "{name} stays {verdict} as {identity}; `quorate notarize hash:{key} --retrust` lifts that"
            )
        }
        _ if withdrawal.is_by_range() => {
            format!(
                "{name} stays {verdict}: a version range covers {identity}; `quorate explain ARTIFACT` names its advisory"
            )
        }
        Slot::Digest(_) | Slot::Name(_) => format!(
            "{name} stays {verdict}: the alias entry {slot} was erased or overwritten; notarizing it with --retrust resets the entry"
        ),
    }
}

impl json::Artifact {
    /// A record, with the position at which it was written.
    pub(crate) fn of_record(record: &Record, index: LogIndex, revision: Revision) -> Self {
        Self {
            name: record.name.clone(),
            artifact: Kind::from_word(&record.kind).map_or("other", Kind::word),
            sha256: record.hash.clone(),
            status: record.status.word(),
            claimed_signer: record.claimed_signer().map(str::to_owned),
            index: Some(index.to_string()),
            revision: Some(revision.to_string()),
            receipt: None,
        }
    }
}

/// The author, and what that rests on, for people.
pub(crate) fn author(author: Option<&str>, signed_by: Option<&str>) -> String {
    let author = author.map_or_else(|| "not shown".to_owned(), text::line);
    match signed_by {
        Some(key) => format!("{author} (signed with the key {key})"),
        None => format!("{author} (unverified, reported by the leader)"),
    }
}

/// What follows the [`author`] of a transaction.
pub(crate) const fn declaration(is_declared_unsigned: bool) -> &'static str {
    if is_declared_unsigned { ", declared unsigned" } else { "" }
}
