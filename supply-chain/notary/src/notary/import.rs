//! Imports advisories from a feed. Each advisory changes in one transaction, and repeating an import writes nothing.

use futures::StreamExt as _;
use quorate_client::{Error as ClientError, Micros, Precondition, Transaction};
use quorate_verdict::rule::{Advisory, AdvisoryChange, Decision, Importer, Update};

use super::advisories::{Additions, check_id, check_stored_form, encode, put_decision};
use super::handle::{IN_FLIGHT, Notary};
use super::lookup::Lookup;
use crate::error::{AdvisoryError, Error};

/// A transaction takes no further advisory beyond this many writes...
const MAX_WRITES: usize = 1_000;
/// ...or this many bytes of values.
const MAX_BYTES: usize = 1 << 20;
/// A record from the future would make every later version look older.
const MAX_CLOCK_SKEW_MICROS: u64 = 3_600_000_000;
const MAX_ATTEMPTS: usize = 16;

/// Options for [`Notary::import`].
#[derive(Debug, Clone, Copy, Default)]
pub struct ImportOptions {
    /// Reports the changes without writing them. It does not find out whether the caller may lift.
    pub dry_run: bool,
    /// Lifts ranges even if the ledger's [`RetrustPolicy`] is explicit.
    pub retrust: bool,
}

/// The result of [`Notary::import`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Imported {
    /// By id. Advisories that the ledger already has in this version are omitted.
    pub changes: Vec<(String, AdvisoryChange)>,
    /// The number of transactions that were committed.
    pub transactions: usize,
}

/// What a ledger remembers of the imports of an advisory.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct AdvisoryState {
    /// The date of the latest version that a principal with the right to lift has imported.
    pub modified: Option<Micros>,
    /// See [`Advisory::ecosystems`].
    pub ecosystems: Vec<String>,
}

/// The advisories of one transaction.
#[derive(Default)]
struct Batch<'a> {
    updates: Vec<(&'a Advisory, Update)>,
    writes: usize,
    bytes: usize,
}

impl Notary {
    /// The state of each advisory, in the order of the ids.
    pub async fn advisory_states(&self, ids: &[&str]) -> Result<Vec<AdvisoryState>, Error> {
        let known = Lookup::new(self).quiet().complete(|facts| facts.last_imports(ids)).await?;
        let state = |last: Decision| AdvisoryState { modified: last.modified, ecosystems: last.ecosystems };
        Ok(known.into_iter().map(|last| last.map(state).unwrap_or_default()).collect())
    }

    /// Makes the ledger follow these versions of advisories, whose ids must be distinct. It never confers trust.
    ///
    /// Everything that it reads stays in memory until it returns, so pass a large feed a few thousand advisories at a time.
    pub async fn import(&self, advisories: &[Advisory], options: ImportOptions) -> Result<Imported, Error> {
        let mut imported = Imported::default();
        let mut authority = if options.retrust { Importer::Lift } else { Importer::Record };
        let mut pending: Vec<&Advisory> = advisories.iter().collect();
        for attempt in 1..=MAX_ATTEMPTS {
            let mut lookup = Lookup::new(self).quiet();
            let batches = plan(&mut lookup, &std::mem::take(&mut pending), authority, &mut imported).await?;
            let commit = async |batch: &Batch<'_>| match options.dry_run {
                true => Ok(()),
                false => self.ledger.commit(batch.transaction(&lookup)).await.map(drop),
            };
            let commits: Vec<_> = batches.iter().map(commit).collect();
            let results: Vec<_> = futures::stream::iter(commits).buffered(IN_FLIGHT).collect().await;
            for (batch, result) in batches.into_iter().zip(results) {
                match result {
                    Ok(()) => {
                        imported.transactions += usize::from(!options.dry_run);
                        batch.updates.into_iter().for_each(|(it, update)| imported.add(it, update.change));
                        continue;
                    }
                    Err(error) if attempt == MAX_ATTEMPTS => return Err(error.into()),
                    Err(error) if batch.decides() && (error.is_sealed() || error.needs_signature()) => {
                        authority = Importer::Add;
                    }
                    // Another importer was faster.
                    Err(ClientError::Rejected(rejection)) if rejection.precondition.is_some() => {}
                    Err(error) => return Err(error.into()),
                }
                pending.extend(batch.updates.into_iter().map(|(advisory, _)| advisory));
            }
            if pending.is_empty() {
                break;
            }
        }
        imported.changes.sort_by(|(one, _), (other, _)| one.cmp(other));
        Ok(imported)
    }
}

/// Groups the writes into transactions. Advisories that need none are reported at once.
async fn plan<'a>(
    lookup: &mut Lookup,
    advisories: &[&'a Advisory],
    authority: Importer,
    imported: &mut Imported,
) -> Result<Vec<Batch<'a>>, Error> {
    let updates = lookup.complete(|facts| facts.updates(advisories, authority)).await?;
    let now = quorate_base::time::clock::now();
    let mut batches = Vec::<Batch<'_>>::new();
    for (&advisory, update) in advisories.iter().zip(updates) {
        let writes = update.ranges.len() + usize::from(update.decision.is_some());
        match stored_size(advisory, &update, now) {
            Err(error) => imported.add(advisory, Some(AdvisoryChange::Invalid(error.to_string()))),
            Ok(_) if writes == 0 => imported.add(advisory, update.change),
            Ok(bytes) => {
                let has_room =
                    |it: &mut Batch<'_>| it.writes + writes <= MAX_WRITES && it.bytes + bytes <= MAX_BYTES;
                let mut batch = batches.pop_if(has_room).unwrap_or_default();
                batch.writes += writes;
                batch.bytes += bytes;
                batch.updates.push((advisory, update));
                batches.push(batch);
            }
        }
    }
    Ok(batches)
}

fn stored_size(advisory: &Advisory, update: &Update, now: Micros) -> Result<usize, AdvisoryError> {
    check_id(&advisory.id)?;
    if advisory.modified.get() > now.get() + MAX_CLOCK_SKEW_MICROS {
        return Err(AdvisoryError::InFuture);
    }
    check_stored_form(&update.ranges, update.decision.as_ref().map_or(0, |it| encode(it).len()))
}

impl Batch<'_> {
    fn decisions(&self) -> impl Iterator<Item = &Decision> {
        self.updates.iter().filter_map(|(_, update)| update.decision.as_ref())
    }

    fn decides(&self) -> bool {
        self.decisions().next().is_some()
    }

    fn transaction(&self, read: &Lookup) -> Transaction {
        let additions = Additions::of(self.updates.iter().flat_map(|(_, update)| &update.ranges));
        self.decisions().fold(additions.transaction(), |transaction, decision| {
            let key = Decision::key(&decision.advisory).to_string();
            let revision = read.revisions.get(&key).copied();
            put_decision(transaction, decision)
                .precondition(Precondition::RevisionEquals(key.into(), revision))
        })
    }
}

impl Imported {
    fn add(&mut self, advisory: &Advisory, change: Option<AdvisoryChange>) {
        self.changes.extend(change.map(|change| (advisory.id.clone(), change)));
    }
}
