//! Makes a restored ledger refuse what the lost end of its history refused.
//!
//! It compares the verdicts of the two histories, and does not replay writes. It only withdraws artifacts and deletes trusted records,
//! so no source can make it confer trust, and repeating it writes nothing more.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{Error as ClientError, Hash, LogIndex, Precondition, Transaction};
use quorate_verdict::gate::VexDocument;
use quorate_verdict::is_of_type;
use quorate_verdict::rule::{
    AdvisoryRange, Contents, Document, LostArtifact, LostFacts, Origin, Profile, Review,
};
use quorate_verdict::{Artifact, Outcome, Record, Status, Verdict};

use super::advisories::{Additions, batches};
use super::change::Change;
use super::handle::Notary;
use super::lookup::Lookup;
use crate::error::Error;

/// The artifacts that are examined, or whose records are deleted, at a time.
const BATCH: usize = 500;

/// What [`Notary::reapply`] has written, or would write.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Reapplied {
    /// The artifacts that are untrusted or unsupported again.
    pub withdrawn: Vec<Withdrawn>,
    /// The artifacts whose records are deleted, because the lost history had ended one of their approvals.
    pub unapproved: Vec<Hash>,
    /// The version ranges that are in force again.
    pub ranges: Vec<AdvisoryRange>,
    /// The number of exceptions, approvals of releases and public reasons that are ended, because the lost history had ended or changed them.
    pub ended_exceptions: usize,
    /// What cannot be reapplied without the risk of conferring trust. Each is a sentence for the administrator.
    pub manual: Vec<String>,
    /// The SBOMs and attestations that stay lost. None of them lists a withdrawn component for an artifact that passes.
    pub lost_documents: usize,
}

/// An artifact that is withdrawn again.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Withdrawn {
    /// The artifact, named by its digest or package URL.
    pub artifact: Artifact,
    /// Its status.
    pub status: Status,
    /// Why the lost history refused it.
    pub reason: String,
}

impl Reapplied {
    /// Whether it changes nothing in the ledger.
    pub const fn writes_nothing(&self) -> bool {
        self.withdrawn.is_empty()
            && self.unapproved.is_empty()
            && self.ranges.is_empty()
            && self.ended_exceptions == 0
    }
}

impl Notary {
    /// Reapplies the refusals of a lost history. With `dry_run`, the ledger need not exist, and the result can list artifacts that
    /// the other withdrawals will cover.
    pub async fn reapply(&self, lost: &LostFacts, dry_run: bool) -> Result<Reapplied, Error> {
        let mut done = Reapplied::default();
        for batch in batches(&lost.ranges.ranges) {
            done.ranges.extend(self.restate(batch, dry_run).await?);
        }
        for keys in lost.ranges.exceptions.chunks(BATCH) {
            done.ended_exceptions += self.end_inherited(keys, lost.cut_off, dry_run).await?;
        }
        // The lost withdrawals come first. Most other refusals follow from them, and then need no record of their own.
        let withdrawn: Vec<_> = lost.artifacts.iter().filter(|it| it.withdrawal.is_some()).collect();
        for batch in withdrawn.chunks(BATCH) {
            let profiles = self.current_profiles(batch, dry_run).await?;
            let missing = batch
                .iter()
                .zip(&profiles)
                .filter_map(|(it, now)| Comparison(it).lost_withdrawal(now.as_ref()));
            done.withdrawn.extend(self.withdraw(missing.collect(), dry_run).await?);
        }
        let planned: BTreeSet<_> =
            done.withdrawn.iter().filter(|_| dry_run).map(|it| it.artifact.sha256).collect();
        let others: Vec<_> =
            lost.artifacts.iter().filter(|it| !planned.contains(&it.artifact.sha256)).collect();
        for batch in others.chunks(BATCH) {
            let profiles = self.current_profiles(batch, dry_run).await?;
            let mut missing = Vec::new();
            let mut deletions = Transaction::new();
            for (it, now) in batch.iter().zip(&profiles) {
                done.add_documents(it, now.as_ref(), lost.cut_off);
                if let Some(withdrawn) = Comparison(it).lost_refusal(now.as_ref()) {
                    missing.push(withdrawn);
                } else if let Some(now) =
                    now.as_ref().filter(|now| Comparison(it).has_ended_approval(&now.review, lost.cut_off))
                {
                    // The condition keeps a concurrent untrust as the current value, which earlier releases read.
                    let revision = now.review.own.written.map(|(_, revision)| revision);
                    let key = it.artifact.key();
                    deletions = deletions
                        .precondition(Precondition::RevisionEquals(key.clone().into(), revision))
                        .delete(key);
                    done.unapproved.push(it.artifact.sha256);
                }
            }
            done.withdrawn.extend(self.withdraw(missing, dry_run).await?);
            if !dry_run && !deletions.is_empty() {
                self.ledger.commit(deletions).await?;
            }
        }
        let unattributed = |key| {
            format!("the lost writes to {key} may have caused refusals: check what depends on that key")
        };
        done.manual.extend(lost.unattributed.iter().map(unattributed));
        Ok(done)
    }

    /// Returns the ranges that were not in force.
    async fn restate(&self, ranges: &[AdvisoryRange], dry_run: bool) -> Result<Vec<AdvisoryRange>, Error> {
        let keys: BTreeSet<_> =
            ranges.iter().map(|it| AdvisoryRange::key(it.range.package()).to_string()).collect();
        let keys = Vec::from_iter(keys);
        let now = or_absent(Lookup::new(self).quiet().complete(|facts| facts.ranges(&keys)).await, dry_run)?;
        // The date matters, because it decides which imports can lift a range.
        let identity =
            |it: &AdvisoryRange| (it.advisory.clone(), it.range.clone(), it.status.word(), it.modified);
        let mut in_force: BTreeSet<_> =
            now.iter().flatten().filter(|it| it.lifted_at.is_none()).map(|it| identity(&it.stated)).collect();
        let missing: Vec<_> = ranges.iter().filter(|it| in_force.insert(identity(it))).cloned().collect();
        if !dry_run && !missing.is_empty() {
            self.commit_indexed(&Additions::of(&missing), None).await?;
        }
        Ok(missing)
    }

    /// Deletes those of these exceptions that were granted before the cut-off, and returns their number.
    async fn end_inherited(&self, keys: &[String], cut_off: LogIndex, dry_run: bool) -> Result<usize, Error> {
        let current = or_absent(self.read_current(keys, &()).await, dry_run)?.unwrap_or_default();
        let inherited = current
            .entries
            .into_iter()
            .filter(|(_, it)| it.value.as_ref().is_some_and(|it| it.index < cut_off));
        let deletions = inherited.fold(Transaction::new(), |transaction, (key, _)| transaction.delete(key));
        let count = deletions.len();
        if !dry_run && count > 0 {
            self.ledger.commit(deletions).await?;
        }
        Ok(count)
    }

    /// Each artifact is looked up without the aliases of the lost history, as a later check would.
    async fn current_profiles(
        &self,
        batch: &[&LostArtifact],
        dry_run: bool,
    ) -> Result<Vec<Option<Profile>>, Error> {
        let bare = |it: &&LostArtifact| {
            let mut artifact = it.artifact.clone();
            artifact.aliases.retain(|alias| alias.key() == Some(artifact.sha256));
            artifact
        };
        let artifacts: Vec<_> = batch.iter().map(bare).collect();
        Ok(match or_absent(self.examine(&artifacts).await, dry_run)? {
            Some(profiles) => profiles.into_iter().map(Some).collect(),
            None => vec![None; batch.len()],
        })
    }

    async fn withdraw(&self, all: Vec<Withdrawn>, dry_run: bool) -> Result<Vec<Withdrawn>, Error> {
        let reasons: BTreeMap<_, _> = all.iter().map(|it| (it.artifact.sha256, &it.reason)).collect();
        for status in [Status::Untrusted, Status::Unsupported] {
            let artifacts: Vec<_> =
                all.iter().filter(|it| it.status == status).map(|it| it.artifact.clone()).collect();
            if dry_run || artifacts.is_empty() {
                continue;
            }
            let encode = |artifact: &Artifact, current: Option<Record>| {
                let reason = [(
                    Record::REASON.to_owned(),
                    format!("reapplied after a restore: {}", reasons[&artifact.sha256]),
                )];
                match current {
                    // It may have been untrusted since it was examined.
                    Some(record) if record.status == Status::Untrusted => record,
                    Some(record) => record.given_to(artifact).with_status(status, "", &reason),
                    None => Record::new(artifact, status, "", &reason),
                }
                .to_bytes()
            };
            self.write(artifacts.into(), Change::Record { status, encode: &encode, retrust: false }.into())
                .await?;
        }
        Ok(all)
    }
}

/// A ledger that was created after the backup does not exist yet.
fn or_absent<T>(result: Result<T, Error>, may_be_absent: bool) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Client(ClientError::NotFound { .. })) if may_be_absent => Ok(None),
        result => result.map(Some),
    }
}

/// Compares what the lost history held about an artifact with the restored ledger.
struct Comparison<'a>(&'a LostArtifact);

impl Comparison<'_> {
    fn withdrawn(&self, severity: Outcome, reason: String) -> Withdrawn {
        let status = if severity == Outcome::Unsupported { Status::Unsupported } else { Status::Untrusted };
        Withdrawn { artifact: self.0.artifact.clone(), status, reason }
    }

    fn lost_withdrawal(&self, now: Option<&Profile>) -> Option<Withdrawn> {
        let (status, index) = self.0.withdrawal?;
        let severity = Verdict::from(status).outcome();
        let is_missing = now.is_none_or(|now| withdrawal(now.review.own.verdict) < severity);
        is_missing.then(|| {
            self.withdrawn(severity, format!("the lost transaction {index} recorded it as {}", status.word()))
        })
    }

    /// A refusal that followed from a lost alias, document or retraction. Storing that fact again could satisfy a gate's
    /// requirement, so the artifact is withdrawn instead.
    ///
    /// The facts under the artifact's own key are also compared on their own. They count for artifacts that only its bytes connect
    /// with it, such as another image of an index, and which its other refusals do not reach.
    fn lost_refusal(&self, now: Option<&Profile>) -> Option<Withdrawn> {
        let then = &self.0.profile;
        let own_now = now.map_or(Outcome::Passed, |now| withdrawal(now.review.own.verdict));
        let identity_now = now.map_or(Outcome::Passed, |now| by_identity(&now.review));
        let alias = then.review.withdrawal.as_ref().and_then(|it| it.withdrawn_as.as_ref());
        let alias = alias.map_or_else(|| "an alias".to_owned(), ToString::to_string);
        let mut refusals = vec![
            (
                withdrawal(then.review.own.verdict),
                own_now,
                "a lost transaction erased its record, or retracted its lift".to_owned(),
            ),
            (by_identity(&then.review), identity_now, format!("the lost history refused it as {alias}")),
        ];
        for (only_own, covered) in [(true, own_now), (false, identity_now)] {
            let worst = |profile: &Profile| {
                let documents = profile.all_documents().filter(|it| !only_own || self.leads_to(profile, it));
                documents.filter_map(by_document).max()
            };
            let covered = now.and_then(worst).map_or(covered, |(severity, _)| severity.max(covered));
            refusals.extend(worst(then).map(|(severity, reason)| (severity, covered, reason)));
        }
        let lost = refusals.into_iter().filter(|(severity, covered, _)| severity > covered);
        let (severity, _, reason) = lost.min_by_key(|(severity, ..)| Reverse(*severity))?;
        Some(self.withdrawn(severity, reason))
    }

    /// Whether a document is stated under the artifact's own digest.
    fn owns(&self, document: &Document) -> bool {
        document.key.contains(&self.0.artifact.key())
    }

    /// Whether a document is the artifact's own, or is nested in one of its own.
    fn leads_to(&self, profile: &Profile, document: &Document) -> bool {
        let Some(first) = document.path.first() else { return self.owns(document) };
        profile.documents.iter().any(|root| root.index == first.index && self.owns(root))
    }

    /// Whether the restored ledger counts an approval that the lost history had deleted, overwritten or retracted.
    fn has_ended_approval(&self, now: &Review, cut_off: LogIndex) -> bool {
        let then = &self.0.profile.review;
        let still_counted = |index| {
            then.own.verdict == Verdict::Trusted
                && then.background.records.iter().any(|record| record.index == index)
        };
        now.own.verdict == Verdict::Trusted
            && now
                .background
                .records
                .iter()
                .any(|record| record.index < cut_off && !still_counted(record.index))
    }
}

impl Reapplied {
    fn add_documents(&mut self, lost: &LostArtifact, now: Option<&Profile>, cut_off: LogIndex) {
        let key = lost.artifact.sha256;
        let then = &lost.profile.documents;
        let now_documents = now.map_or(&[][..], |now| &now.documents);
        let is_in = |all: &[Document], document: &Document| all.iter().any(|it| it.origin == document.origin);
        let is_own = |document: &&Document| Comparison(lost).owns(document);
        self.lost_documents += then.iter().filter(is_own).filter(|it| !is_in(now_documents, it)).count();
        if now.is_some_and(|now| now.review.is_untrusted()) || lost.profile.review.is_untrusted() {
            return;
        }
        for document in now_documents.iter().filter(is_own) {
            if document.origin != Origin::Erased && document.index < cut_off && !is_in(then, document) {
                let command = document.retract_command(key);
                self.manual
                    .push(format!("{} was retracted, and counts again: run `{command}`", document.name()));
            }
        }
        let is_vex = |it: &&Document| matches!(&it.contents, Contents::Other(predicate) if is_of_type(&predicate.kind, VexDocument::TYPE));
        for document in then.iter().filter(is_own).filter(is_vex).filter(|it| !is_in(now_documents, it)) {
            self.manual.push(format!(
                "{} of {key} was lost, and may have ended a VEX statement: store it again",
                document.name()
            ));
        }
        // A key without a value cannot be deleted, but its deletion had also ended earlier signatures.
        if lost.was_deleted && now.is_none_or(|now| now.review.own.written.is_none()) {
            self.manual
                .push(format!("the record of {key} was deleted: if it has a Sigstore signature, untrust it"));
        }
    }
}

/// How severely a verdict withdraws an artifact. The mere absence of a record does not.
fn withdrawal(verdict: Verdict) -> Outcome {
    if verdict.is_withdrawn() { verdict.outcome() } else { Outcome::Passed }
}

fn by_identity(review: &Review) -> Outcome {
    let under_alias = review.withdrawal.as_ref().map_or(Outcome::Passed, |it| it.verdict.outcome());
    withdrawal(review.own.verdict).max(under_alias)
}

/// How severely an SBOM or an attestation counts against its artifact, and why.
fn by_document(document: &Document) -> Option<(Outcome, String)> {
    let name = document.name();
    match &document.contents {
        Contents::Sbom(components) => {
            let worst = components.reviews.iter().max_by_key(|review| by_identity(review))?;
            Some((
                by_identity(worst),
                format!("{name} lists the withdrawn component {}", worst.decisive().key),
            ))
        }
        Contents::Other(_) => None,
        Contents::Unparsable(_) => Some((Outcome::Unknown, format!("{name} cannot be parsed"))),
        Contents::Lost(problem) => Some((Outcome::Untrusted, format!("{name} {problem}"))),
    }
}
