//! Applies the rule to a history whose end a restore has lost, for every artifact on which that end has a bearing.
//!
//! The history may be far larger than memory, so it is read once for each round of [`Needs`], and only what they name is kept.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::{Hash, sha256};
use quorate_core::mark::{Authority, Mark};
use quorate_core::position::{LogIndex, Micros};
use quorate_core::seal::is_amendment;
use quorate_keys::registry::{
    ADVISORY, ATTESTATION, ATTESTATION_DOCUMENT, EXCEPTION, RANGE, RELEASE, RETRACTIONS, SBOM,
};

use super::advisory::{AdvisoryRange, Decision, StatedRange};
use super::aliases::Aliases;
use super::facts::Facts;
use super::history::{Content, Write};
use super::needs::Needs;
use super::parsed_file::ParsedFile;
use super::profile::Profile;
use super::retraction::{Retraction, Retractions};
use super::slot::Slot;
use crate::artifact::{Artifact, Kind};
use crate::identity::{Identity, deduplicate};
use crate::record::{Record, Status};
use crate::stored_file::StoredFile;

/// One operation of a verified log.
#[derive(Debug, Clone, Copy)]
pub struct LoggedOperation<'a> {
    /// Its transaction.
    pub index: LogIndex,
    /// The time of that transaction.
    pub time: Micros,
    /// The authority of that transaction's puts that have no mark.
    pub unmarked: Authority,
    /// The operation.
    pub operation: &'a Operation,
    /// The value and the encoded attributes of a put, unless they are erased.
    pub content: Option<(&'a Bytes, &'a Bytes)>,
}

/// A ledger's verified log, including the part that was lost.
pub trait LostLog {
    /// Why it could not be read.
    type Error;

    /// The index of the first leaf that the restored ledger lacks.
    fn cut_off(&self) -> LogIndex;

    /// Passes every operation to `each`, in log order.
    fn read(&self, each: &mut dyn FnMut(LoggedOperation<'_>)) -> Result<(), Self::Error>;
}

/// What a lost history held about artifacts.
#[derive(Debug, Default)]
pub struct LostFacts {
    /// See [`LostLog::cut_off`].
    pub cut_off: LogIndex,
    /// The artifacts that the lost part concerns.
    pub artifacts: Vec<LostArtifact>,
    /// The version ranges and exceptions that it concerns.
    pub ranges: LostRanges,
    /// The keys whose lost writes may have caused refusals, but name no artifact by its SHA-256.
    pub unattributed: BTreeSet<String>,
}

/// What a lost history held about one artifact.
#[derive(Debug)]
pub struct LostArtifact {
    /// It has the aliases that the history stored for it.
    pub artifact: Artifact,
    /// The facts at the end of the history.
    pub profile: Profile,
    /// The most severe withdrawal among the lost records, even if it was lifted. A lift is an approval, and is lost like any other.
    pub withdrawal: Option<(Status, LogIndex)>,
    /// Whether a lost transaction deleted its record.
    pub was_deleted: bool,
}

/// What a first reading of the log finds.
#[derive(Default)]
struct Survey {
    /// In a ledger without any record, a key that looks like that of an artifact is the user's own.
    has_records: bool,
    touched: BTreeSet<Hash>,
    ranges: TouchedRanges,
    withdrawals: BTreeMap<Hash, (Status, LogIndex)>,
    deleted: BTreeSet<Hash>,
    unattributed: BTreeSet<String>,
    retractions: Vec<Write>,
}

impl LostFacts {
    /// Reads the log a few times, and examines the artifacts that its lost part concerns.
    pub fn read<L: LostLog>(log: &L) -> Result<Self, L::Error> {
        let cut_off = log.cut_off();
        let mut survey = Survey::default();
        log.read(&mut |logged| survey.add(logged, cut_off))?;
        survey.add_retracted(log)?;
        let Survey { has_records, touched, mut ranges, withdrawals, deleted, mut unattributed, .. } = survey;
        if ranges.has_decisions() {
            log.read(&mut |logged| {
                ranges.add_decided(&logged.operation.key, logged.content.map(|(value, _)| &**value))
            })?;
        }
        let mut facts = Facts::default();
        let ranges = complete(log, &mut facts, |facts| ranges.conclude(facts, cut_off))?;
        unattributed.extend(ranges.unreadable.iter().cloned());
        if !has_records {
            return Ok(Self { cut_off, ranges, unattributed, artifacts: Vec::new() });
        }
        let bare: Vec<_> = touched.into_iter().map(Artifact::from_hash).collect();
        complete(log, &mut facts, |facts| facts.judge(&bare))?;
        let artifacts: Vec<_> =
            bare.iter().map(|artifact| facts.with_stored_aliases(artifact.sha256)).collect();
        let profiles = complete(log, &mut facts, |facts| facts.examine(&artifacts))?;
        let lost = |(artifact, profile): (Artifact, Profile)| LostArtifact {
            withdrawal: withdrawals.get(&artifact.sha256).copied(),
            was_deleted: deleted.contains(&artifact.sha256),
            artifact,
            profile,
        };
        let artifacts = artifacts.into_iter().zip(profiles).map(lost).collect();
        Ok(Self { cut_off, artifacts, ranges, unattributed })
    }
}

impl Survey {
    fn add(&mut self, logged: LoggedOperation<'_>, cut_off: LogIndex) {
        let LoggedOperation { index, operation, content, .. } = logged;
        let Ok(key) = str::from_utf8(&operation.key) else { return };
        if key == RETRACTIONS.prefix() {
            logged.add_to(&mut self.retractions);
        }
        let record = || Record::read(&operation.key, content?.0);
        if index < cut_off {
            self.has_records = self.has_records || (key.len() == 64 && record().is_some());
            return;
        }
        self.touch(key);
        let is_rewritten = operation.revision.get() > 1 && operation.kind != OpKind::Erase;
        match Slot::parse(key) {
            Some(Slot::Record(key)) if operation.kind == OpKind::Delete => drop(self.deleted.insert(key)),
            Some(Slot::Record(key)) => {
                let Some(Record { status, .. }) = record() else { return };
                self.has_records = true;
                if status == Status::Untrusted {
                    self.withdrawals.insert(key, (status, index));
                } else if status == Status::Unsupported {
                    self.withdrawals.entry(key).or_insert((status, index));
                }
            }
            Some(Slot::Name(_)) if content.is_some_and(|(value, _)| Aliases::read(value).is_none()) => {
                self.unattributed.insert(key.to_owned());
            }
            None if is_rewritten
                && [SBOM, ATTESTATION_DOCUMENT].iter().any(|it| key.starts_with(it.prefix())) =>
            {
                self.unattributed.insert(key.to_owned());
            }
            _ => {}
        }
    }

    /// Notes the artifact about which a key states facts.
    fn touch(&mut self, key: &str) {
        self.ranges.touch(key);
        match (Slot::parse(key), key.strip_prefix(ATTESTATION.prefix())) {
            (Some(Slot::Record(digest) | Slot::Digest(digest)), _) => drop(self.touched.insert(digest)),
            (_, Some(rest)) => {
                self.has_records = true;
                match rest.split('/').next().and_then(|subject| Hash::from_hex(subject).ok()) {
                    Some(digest) => drop(self.touched.insert(digest)),
                    None => drop(self.unattributed.insert(key.to_owned())),
                }
            }
            _ => {}
        }
    }

    /// A lost retraction changes what earlier transactions and retractions mean.
    fn add_retracted<L: LostLog>(&mut self, log: &L) -> Result<(), L::Error> {
        let history = std::mem::take(&mut self.retractions);
        let kept = history.partition_point(|write| write.index < log.cut_off());
        if kept == history.len() {
            return Ok(());
        }
        let before = Retractions::new(&history[..kept]);
        let after = Retractions::new(&history);
        if after.unreadable.is_some_and(|index| index >= log.cut_off()) {
            self.unattributed.insert(RETRACTIONS.prefix().to_owned());
        }
        let undone = history[..kept].iter().filter(|write| after.covers(write.index));
        let changed = undone.chain(&history[kept..]);
        let retractions =
            changed.filter_map(|write| serde_json::from_slice::<Retraction>(write.value()?).ok());
        retractions.flat_map(|retraction| retraction.facts).for_each(|fact| self.touch(&fact.key));
        log.read(&mut |LoggedOperation { index, operation, .. }| {
            if before.covers(index) != after.covers(index)
                && let Ok(key) = str::from_utf8(&operation.key)
            {
                self.touch(key);
            }
        })
    }
}

fn complete<L: LostLog, T>(
    log: &L,
    facts: &mut Facts,
    conclude: impl Fn(&Facts) -> Result<T, Needs>,
) -> Result<T, L::Error> {
    loop {
        match conclude(facts) {
            Ok(result) => return Ok(result),
            Err(needs) => supply(log, facts, needs)?,
        }
    }
}

fn supply<L: LostLog>(log: &L, facts: &mut Facts, needs: Needs) -> Result<(), L::Error> {
    let Needs { keys, subjects, files, transactions, .. } = needs;
    // Every write has its authority already, so these are asked for only to name their authors in messages.
    transactions.into_iter().for_each(|index| facts.add_transaction(index, None, Authority::None));
    let parts = files.keys().flat_map(StoredFile::keys);
    let mut histories: BTreeMap<String, Vec<Write>> =
        keys.iter().cloned().chain(parts).map(|key| (key, Vec::new())).collect();
    let mut attestations: BTreeMap<String, BTreeSet<String>> =
        subjects.into_iter().map(|subject| (subject, BTreeSet::new())).collect();
    log.read(&mut |logged| {
        let Ok(key) = str::from_utf8(&logged.operation.key) else { return };
        if let Some(history) = histories.get_mut(key) {
            logged.add_to(history);
        }
        let subject = key.strip_prefix(ATTESTATION.prefix()).and_then(|rest| rest.split('/').next());
        if let Some(listed) = subject.and_then(|subject| attestations.get_mut(subject)) {
            listed.insert(key.to_owned());
        }
    })?;
    for file in files.into_keys() {
        let part = |key: String| histories.get(&key)?.last()?.value().cloned();
        let bytes = file.keys().map_while(part).collect::<Vec<_>>().concat();
        let is_intact = sha256(&[&bytes]).to_string() == file.sha256;
        facts.add_file(ParsedFile::new(file, if is_intact { &bytes } else { &[] }));
    }
    for key in keys {
        facts.add_history(&key, histories.remove(&key).unwrap_or_default());
    }
    attestations.iter().for_each(|(subject, keys)| facts.add_attestations(subject, keys));
    Ok(())
}

impl LoggedOperation<'_> {
    /// A value with an expiry counts as expired, because the time at which it is used is unknown.
    fn add_to(self, history: &mut Vec<Write>) {
        let Self { index, time, unmarked, operation, content } = self;
        let content = match (operation.kind, content) {
            (OpKind::Put, Some((value, attributes))) => Content::Put {
                // A copy, because the value may keep a whole file of the log in memory.
                value: Bytes::copy_from_slice(value),
                is_amendment: is_amendment(attributes),
                has_lapsed: operation.expires_at.is_some(),
                authority: Some(Mark::of(attributes).map_or(unmarked, Mark::authority)),
            },
            (OpKind::Put, None) => Content::Erased { at: index },
            (OpKind::Delete, _) => Content::Delete,
            (OpKind::Erase, _) => {
                if let Some(erased) = history.iter_mut().find(|write| write.revision == operation.revision) {
                    erased.content = Content::Erased { at: index };
                }
                return;
            }
        };
        history.push(Write { index, revision: operation.revision, time: Some(time), content });
    }
}

impl Facts {
    /// The artifact with this key. It has no name but its digest or package URL, because a later erasure may cover the rest.
    fn with_stored_aliases(&self, key: Hash) -> Artifact {
        let view = &self.view;
        let links = view.records.get(&key).map(|record| record.links.as_slice());
        let known_as = view.aliases.get(&Slot::Digest(key)).map(|entry| entry.aliases.known_as.as_slice());
        let mut aliases = [links.unwrap_or_default(), known_as.unwrap_or_default()].concat();
        deduplicate(&mut aliases);
        let package = aliases.iter().find_map(|alias| match alias {
            Identity::Package(package) if package.key() == key => Some(package.clone()),
            _ => None,
        });
        let artifact =
            package.map_or_else(|| Artifact::from_hash(key), |it| Artifact::from_package(it, Kind::Package));
        Artifact { aliases, ..artifact }
    }
}

/// The keys that a lost transaction wrote, or whose writes a lost retraction concerns.
#[derive(Debug, Default)]
struct TouchedRanges {
    ranges: BTreeSet<String>,
    decisions: BTreeSet<String>,
    exceptions: BTreeSet<String>,
}

/// What a lost history held about version ranges.
#[derive(Debug, Default)]
pub struct LostRanges {
    /// Those in force at the end, and those that were lost even if they were lifted. A lift is lost like any other approval.
    pub ranges: Vec<AdvisoryRange>,
    /// The keys of the exceptions, approvals of releases and public reasons that may have been ended.
    pub exceptions: Vec<String>,
    /// The keys with a value that may have been a range.
    unreadable: Vec<String>,
}

impl TouchedRanges {
    fn touch(&mut self, key: &str) {
        // Like an exception, the approval of a release must not outlast a lost change to it.
        if key.starts_with(RELEASE.prefix()) {
            self.exceptions.insert(key.to_owned());
        }
        let families =
            [(RANGE, &mut self.ranges), (ADVISORY, &mut self.decisions), (EXCEPTION, &mut self.exceptions)];
        if let Some((_, keys)) = families.into_iter().find(|(family, _)| key.starts_with(family.prefix())) {
            keys.insert(key.to_owned());
        }
    }

    fn has_decisions(&self) -> bool {
        !self.decisions.is_empty()
    }

    /// Adds the key of a write if it states a range of a touched advisory. Retracting or erasing a lift brings that range back.
    fn add_decided(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(key) = str::from_utf8(key).ok().filter(|key| key.starts_with(RANGE.prefix())) else {
            return;
        };
        let is_decided =
            |it: &AdvisoryRange| self.decisions.contains(&Decision::key(&it.advisory).to_string());
        if !self.ranges.contains(key)
            && value.and_then(AdvisoryRange::read_all).is_some_and(|all| all.iter().any(is_decided))
        {
            self.ranges.insert(key.to_owned());
        }
    }

    fn conclude(&self, facts: &Facts, cut_off: LogIndex) -> Result<LostRanges, Needs> {
        let exceptions = Vec::from_iter(self.exceptions.iter().cloned());
        if self.ranges.is_empty() {
            return Ok(LostRanges { exceptions, ..LostRanges::default() });
        }
        facts.with_ranges(|known, needs| {
            let stated = self.ranges.iter().flat_map(|key| known.stated(key.clone(), |_| true, needs));
            let counts = |it: &StatedRange| it.lifted_at.is_none() || it.index >= cut_off;
            LostRanges {
                ranges: stated.filter(counts).map(|it| it.stated).collect(),
                exceptions,
                unreadable: self.ranges.iter().filter(|key| known.is_unreadable(key)).cloned().collect(),
            }
        })
    }
}
