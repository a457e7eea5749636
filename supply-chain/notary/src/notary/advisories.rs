//! States, lists and lifts the version ranges of advisories, finds advisories by any of their names, and remembers the
//! vulnerabilities that imports follow.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{Committed, Error as ClientError, PutOptions, Transaction};
use quorate_core::hash::sha256;
use quorate_keys::registry::{ADVISORY, RANGE, SELECTION};
use quorate_verdict::rule::{
    AdvisoryRange, Decision, Facts, Lifts, Names, Selected, SelectionChange, StatedRange,
};
use quorate_verdict::{Artifact, Identity, Kind, Package, PackageRange, Record, Status};

use super::handle::{BATCH, Notary};
use super::lookup::Lookup;
use super::replay::transaction_key;
use super::write::Recorded;
use crate::error::{AdvisoryError, Error};
use crate::observer::Notice;

const MAX_ID_BYTES: usize = 128;
/// A transaction takes no further range once it has this many bytes of them. Its index repeats them.
const MAX_BYTES: usize = 512 << 10;

/// The ranges that one transaction adds, by ledger key.
#[derive(Default)]
pub(super) struct Additions<'a>(BTreeMap<String, Vec<&'a AdvisoryRange>>);

impl<'a> Additions<'a> {
    pub(super) fn of(ranges: impl IntoIterator<Item = &'a AdvisoryRange>) -> Self {
        let mut additions = Self::default();
        for stated in ranges {
            additions
                .0
                .entry(AdvisoryRange::key(stated.range.package()).to_string())
                .or_default()
                .push(stated);
        }
        additions
    }

    /// Each value holds only what it adds, so writers need neither read these keys nor conflict on them.
    pub(super) fn transaction(&self) -> Transaction {
        let options = PutOptions::new().content_type(Record::CONTENT_TYPE).amendment();
        self.0.values().fold(Transaction::new(), |transaction, ranges| {
            transaction.put_reserved(
                AdvisoryRange::key(ranges[0].range.package()),
                encode(ranges),
                options.clone(),
            )
        })
    }
}

impl Notary {
    /// The ranges that the advisories with this id or alias have ever had, oldest first. It is empty if the ledger does not know it.
    ///
    /// This reads all ranges of the ledger, because a principal that may not write the advisory's index can add one to any package.
    pub async fn advisory(&self, name: &str) -> Result<Vec<StatedRange>, Error> {
        Ok(self.scan_advisories(name, &self.advisories_called(name).await?).await?.0)
    }

    /// The ranges of an advisory in the packages that its index names. Unlike [`Notary::advisory`], this takes only a few reads.
    pub async fn indexed_advisory(&self, id: &str) -> Result<Vec<StatedRange>, Error> {
        Lookup::new(self).quiet().complete(|facts| facts.advisory(id)).await
    }

    /// Passes all ranges of the ledger to `each`, a page at a time, including those that are lifted.
    pub async fn ranges(&self, each: impl FnMut(Vec<StatedRange>)) -> Result<(), Error> {
        self.scan_ranges(|_| true, each).await.map(drop)
    }

    /// The ranges that name a package, at any version, including those that are lifted.
    pub async fn ranges_of(&self, package: &Package) -> Result<Vec<StatedRange>, Error> {
        let keys = [AdvisoryRange::key(package).to_string()];
        let mut ranges = Lookup::new(self).quiet().complete(|facts| facts.ranges(&keys)).await?;
        ranges.retain(|it| package.matches_any_version(it.stated.range.package()));
        Ok(ranges)
    }

    /// Lifts all ranges of the advisories with this id or alias, and returns them, or `None` if the ledger does not know the name.
    /// Imports stop following a vulnerability of that name. It confers no trust, and needs the right to lift.
    ///
    /// An advisory that also blocks another selected vulnerability is lifted only under its own id: see [`Notice::AdvisoryKept`].
    pub async fn withdraw_advisory(
        &self,
        name: &str,
        reason: &str,
    ) -> Result<Option<Vec<StatedRange>>, Error> {
        let called = self.advisories_called(name).await?;
        let (mut ranges, read) = self.scan_advisories(name, &called).await?;
        // Withdrawing one record of a vulnerability must not end the search for its other records.
        let is_record = ranges.iter().any(|it| it.stated.advisory.eq_ignore_ascii_case(name));
        let (ended, others): (Vec<_>, Vec<_>) = (self.selected().await?.into_iter())
            .partition(|it| it.names.has_id(name) || (!is_record && it.names.is_called(name)));
        if ranges.is_empty() && ended.is_empty() {
            return Ok(None);
        }
        ranges.retain(|it| it.lifted_at.is_none());
        for names in &called {
            if let Some(other) = names.also_blocks(name, others.iter())
                && ranges.extract_if(.., |it| it.stated.advisory == names.id).count() > 0
            {
                self.observer
                    .notice(&Notice::AdvisoryKept { id: names.id.clone(), selected: other.to_owned() });
            }
        }
        if ranges.is_empty() && ended.is_empty() {
            return Ok(Some(ranges));
        }
        let lifts = Lifts::Before(ranges.last().map_or(read, |last| read.max(last.index.get() + 1)));
        let ids: BTreeSet<_> = ranges.iter().map(|it| it.stated.advisory.clone()).collect();
        let mut transaction = ids.into_iter().fold(Transaction::new(), |transaction, advisory| {
            put_decision(
                transaction,
                &Decision { advisory, lifts, reason: reason.to_owned(), ..Decision::default() },
            )
        });
        if !ended.is_empty() {
            let ends = ended.into_iter().map(|it| it.names.id).collect();
            transaction = put_selection(transaction, &SelectionChange { ends, ..SelectionChange::default() });
        }
        let committed = self.commit_lift(transaction, name).await?;
        ranges.iter_mut().for_each(|it| it.lifted_at = Some(committed.index));
        Ok(Some(ranges))
    }

    pub(super) async fn commit_lift(&self, transaction: Transaction, id: &str) -> Result<Committed, Error> {
        match self.ledger.commit(transaction).await {
            Err(error) if error.is_sealed() => Err(AdvisoryError::LiftDenied(id.to_owned()).into()),
            result => Ok(result?),
        }
    }

    /// The ranges of the advisory `id` and of the `others`, oldest first, and the log size up to which they are complete.
    async fn scan_advisories(&self, id: &str, others: &[Names]) -> Result<(Vec<StatedRange>, u64), Error> {
        let mut ranges = Vec::new();
        let is_wanted = |it: &str| it == id || others.iter().any(|names| names.id == it);
        let read = self.scan_ranges(is_wanted, |page| ranges.extend(page)).await?;
        ranges.sort_by_key(|it| it.index);
        Ok((ranges, read))
    }

    /// Returns the log size up to which it has passed every range; 0 if reads are not verified.
    async fn scan_ranges(
        &self,
        is_wanted: impl Fn(&str) -> bool,
        each: impl FnMut(Vec<StatedRange>),
    ) -> Result<u64, Error> {
        self.survey(RANGE.prefix(), |facts, keys| facts.ranges_of(keys, &is_wanted), each).await
    }

    /// Writes ranges that were typed by hand. They are written even if they are in force, so that they depend on no other
    /// principal's write, which could be retracted.
    pub(super) async fn state_ranges(
        &self,
        ranges: Vec<(Artifact, AdvisoryRange)>,
        recorded: &mut Recorded,
        idempotency_key: Option<&[u8]>,
    ) -> Result<(), Error> {
        let (artifacts, ranges): (Vec<_>, Vec<_>) = ranges.into_iter().unzip();
        let total = recorded.places.len() + ranges.len();
        let mut digests = artifacts.iter().map(|artifact| artifact.sha256);
        for batch in batches(&ranges) {
            let additions = Additions::of(batch);
            let key = idempotency_key.map(|key| transaction_key(key, recorded.places.len()));
            let incomplete =
                |error| Error::Incomplete { recorded: recorded.places.len(), total, source: Box::new(error) };
            let committed = self.commit_indexed(&additions, key.as_deref()).await.map_err(incomplete)?;
            let revisions: BTreeMap<_, _> = additions.0.keys().zip(committed.revisions.clone()).collect();
            for (stated, digest) in batch.iter().zip(&mut digests) {
                let revision = revisions[&AdvisoryRange::key(stated.range.package()).to_string()];
                recorded.places.insert(digest, (committed.index, revision));
            }
            recorded.add_transaction(committed);
        }
        recorded.artifacts.extend(artifacts);
        recorded.ranges = ranges;
        Ok(())
    }

    /// Commits ranges together with the index that leads from their ids to them.
    pub(super) async fn commit_indexed(
        &self,
        additions: &Additions<'_>,
        idempotency_key: Option<&[u8]>,
    ) -> Result<Committed, Error> {
        let mut by_id = BTreeMap::<&str, BTreeSet<&PackageRange>>::new();
        for stated in additions.0.values().flatten() {
            by_id.entry(&stated.advisory).or_default().insert(&stated.range);
        }
        let indexed = by_id.into_iter().fold(additions.transaction(), |transaction, (id, ranges)| {
            let ranges = ranges.into_iter().cloned().collect();
            put_decision(transaction, &Decision { advisory: id.to_owned(), ranges, ..Decision::default() })
        });
        let commit = |transaction| {
            self.ledger.commit(idempotency_key.into_iter().fold(transaction, Transaction::idempotency_key))
        };
        Ok(match commit(indexed).await {
            // A principal that may not lift, and a login in a hardened cluster, can untrust, but cannot write a privileged key. A
            // repetition has no index either.
            Err(error)
                if error.is_sealed()
                    || error.needs_signature()
                    || matches!(error, ClientError::IdempotencyKeyReused { .. }) =>
            {
                commit(additions.transaction()).await?
            }
            result => result?,
        })
    }

    /// The vulnerabilities that imports follow by name.
    pub async fn selected(&self) -> Result<Vec<Selected>, Error> {
        Lookup::new(self).quiet().complete(Facts::selected).await
    }

    /// Makes later imports follow these vulnerabilities. Returns whether the caller may do that: it needs the right to lift.
    pub async fn select(&self, selects: Vec<Selected>) -> Result<bool, Error> {
        let change = SelectionChange { selects, ..SelectionChange::default() };
        match self.ledger.commit(put_selection(Transaction::new(), &change)).await {
            Err(error) if error.is_sealed() || error.needs_signature() => Ok(false),
            result => Ok(result.map(|_| true)?),
        }
    }

    /// The advisories that have `name` as their id or as an alias. This reads the decisions of all advisories.
    pub(super) async fn advisories_called(&self, name: &str) -> Result<Vec<Names>, Error> {
        let mut found = Vec::new();
        let keep = |names: Vec<Names>| found.extend(names.into_iter().filter(|it| it.is_called(name)));
        self.survey(ADVISORY.prefix(), Facts::names, keep).await?;
        Ok(found)
    }
}

/// The range that withdrawing an artifact states, unless it is withdrawn by a record of its own.
pub(super) fn range_of(
    artifact: &Artifact,
    status: Status,
    attributes: &[(String, String)],
) -> Result<Option<AdvisoryRange>, AdvisoryError> {
    let attribute =
        |name| attributes.iter().rev().find(|(it, _)| it == name).map(|(_, value)| value.as_str());
    let id = attribute(Record::ADVISORY);
    id.map(check_id).transpose()?;
    let (Kind::Package, Identity::Package(package)) = (artifact.kind, artifact.identity()) else {
        return Ok(None);
    };
    let range = match (package.range()?, id) {
        (Some(range), _) => range,
        (None, Some(_)) => PackageRange::only(&package)?,
        (None, None) => return Ok(None),
    };
    let advisory = id.map_or_else(|| default_id(&range, status), str::to_owned);
    let reason =
        attribute(Record::REASON).unwrap_or_default().chars().take(AdvisoryRange::MAX_REASON_CHARS).collect();
    let stated = AdvisoryRange { advisory, range, status, modified: None, vulnerability: false, reason };
    check_stored_form(std::slice::from_ref(&stated), 0)?;
    Ok(Some(stated))
}

fn default_id(range: &PackageRange, status: Status) -> String {
    let hash = sha256(&[status.word().as_bytes(), &encode(range)]).to_string();
    format!("RANGE-{}", &hash[..12])
}

/// An id appears in the commands that messages suggest, so it holds nothing that a shell interprets.
pub(super) fn check_id(id: &str) -> Result<(), AdvisoryError> {
    let is_plain = id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:/".contains(&byte));
    let is_valid =
        is_plain && id.len() <= MAX_ID_BYTES && id.starts_with(|c: char| c.is_ascii_alphanumeric());
    if is_valid { Ok(()) } else { Err(AdvisoryError::InvalidId(id.chars().take(MAX_ID_BYTES).collect())) }
}

/// Splits ranges into transactions.
pub(super) fn batches(ranges: &[AdvisoryRange]) -> impl Iterator<Item = &[AdvisoryRange]> {
    let mut rest = ranges;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = |stated: &&AdvisoryRange| {
            let has_room = bytes < MAX_BYTES;
            bytes += encode(stated).len();
            has_room
        };
        let count = rest.iter().take(BATCH).take_while(fits).count();
        rest.split_off(..count).filter(|batch| !batch.is_empty())
    })
}

/// Returns the size of the stored form. A value that readers reject would make every version of the package invalid.
pub(super) fn check_stored_form(
    ranges: &[AdvisoryRange],
    other_bytes: usize,
) -> Result<usize, AdvisoryError> {
    let value = encode(&ranges);
    if ranges.len() > AdvisoryError::MAX_RANGES || value.len() + other_bytes > AdvisoryError::MAX_BYTES {
        return Err(AdvisoryError::TooLarge);
    }
    match AdvisoryRange::read_all(&value) {
        Some(read) if read == ranges => Ok(value.len() + other_bytes),
        _ => Err(AdvisoryError::NotStorable),
    }
}

pub(super) fn put_decision(transaction: Transaction, decision: &Decision) -> Transaction {
    let options = PutOptions::new().content_type(Record::CONTENT_TYPE);
    transaction.put_reserved(Decision::key(&decision.advisory), encode(decision), options)
}

pub(super) fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("an advisory contains only strings and numbers")
}

fn put_selection(transaction: Transaction, change: &SelectionChange) -> Transaction {
    let value = serde_json::to_vec(change).expect("a selection contains only strings");
    transaction.put_reserved(SELECTION.key(""), value, PutOptions::new().content_type(Record::CONTENT_TYPE))
}
