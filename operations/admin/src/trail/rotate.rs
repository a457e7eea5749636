//! Rotates a trail.
//!
//! Every step follows from the cluster's state. **If we crash** before the freeze, at most an empty ledger is left, which the next
//! rotation uses. The freeze is the cut-over, and [`repair`] completes what follows it.

use quorate_client::{Error, Ledger, LedgerInfo, ReadOptions};
use quorate_keys::registry::TRAIL_ROTATED;
use quorate_trail::{Trail, complete_rotations, names};
use serde::Serialize;

use super::checks::{
    find, refuse_frozen, refuse_notary_records, refuse_pending_restore, refuse_unextended_access,
};
use super::create::create_ledger;
use super::error::TrailError;
use crate::access::is_unwritten;

/// What a rotation has changed, and the document `trail_rotation`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Rotation {
    /// The name of the trail.
    pub trail: String,
    /// The ledger that takes writes.
    pub current: String,
    /// The ledger that was frozen, unless no rotation was started.
    pub rotated: Option<String>,
    /// The ledgers whose interrupted rotations were completed.
    pub completed: Vec<String>,
    /// The rotated ledgers that had been thawed, and are frozen again.
    pub refrozen: Vec<String>,
}

impl Rotation {
    fn of_repair(trail: &Trail, completed: Vec<String>, refrozen: Vec<String>) -> Self {
        let current = trail.current().name().to_owned();
        Self { trail: trail.name().to_owned(), current, rotated: None, completed, refrozen }
    }
}

/// Whether [`rotate`] accepts a ledger that holds records of the notary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotaryRecords {
    /// They are an error.
    Refuse,
    /// They stay behind in the frozen ledger.
    Ignore,
}

/// Rotates the current ledger, and adds its successor to `trail`. If an earlier rotation was interrupted, this only completes that.
pub async fn rotate(trail: &mut Trail, records: NotaryRecords) -> Result<Rotation, TrailError> {
    let mut rotation = Box::pin(repair(trail)).await?;
    if rotation.completed.is_empty() {
        Box::pin(advance(trail, records, &mut rotation)).await?;
    }
    Ok(rotation)
}

/// Completes interrupted rotations, and freezes rotated ledgers that were thawed. Fails while a restore awaits acceptance.
pub(super) async fn repair(trail: &Trail) -> Result<Rotation, TrailError> {
    let client = trail.client();
    refuse_pending_restore(client).await?;
    let ledgers = client.list_ledgers().await?;
    let mut refrozen = Vec::new();
    for (name, successor) in thawed(trail, &ledgers).await? {
        client.admin().freeze(name, &names::rotation_reason(successor), None).await?;
        refrozen.push(name.to_owned());
    }
    // A freeze that an operator wrote by hand can name a ledger that does not exist.
    for member in trail.members().iter().filter(|member| find(&ledgers, member.ledger.name()).is_none()) {
        create_ledger(client, member.ledger.name()).await?;
    }
    Ok(Rotation::of_repair(trail, Box::pin(complete_rotations(trail)).await?, refrozen))
}

/// What [`repair`] would change.
pub(super) async fn plan_repair(trail: &Trail) -> Result<Rotation, TrailError> {
    refuse_pending_restore(trail.client()).await?;
    let thawed = thawed(trail, &trail.client().list_ledgers().await?).await?;
    let completed = interrupted(trail).await?.into_iter().map(str::to_owned).collect();
    Ok(Rotation::of_repair(trail, completed, thawed.into_iter().map(|(name, _)| name.to_owned()).collect()))
}

/// The last rotated ledger, if its rotation is incomplete.
pub(super) async fn interrupted(trail: &Trail) -> Result<Option<&str>, Error> {
    let [.., previous, _] = trail.members() else { return Ok(None) };
    let name = previous.ledger.name();
    let mark = trail.control().get(TRAIL_ROTATED.key(name), ReadOptions::new().linearizable()).await?;
    Ok(mark.written.is_none().then_some(name))
}

/// The rotated ledgers that accept writes, each with its successor.
async fn thawed<'a>(trail: &'a Trail, ledgers: &[LedgerInfo]) -> Result<Vec<(&'a str, &'a str)>, Error> {
    let mut thawed = Vec::new();
    for member in trail.members() {
        let name = member.ledger.name();
        // The listing may be older than a concurrent rotation, so the history decides.
        if let Some(rotation) = &member.rotation
            && !find(ledgers, name).is_some_and(LedgerInfo::is_frozen)
            && trail.client().freeze_history(name).await?.last().is_some_and(|last| !last.frozen)
        {
            thawed.push((name, rotation.successor.as_str()));
        }
    }
    Ok(thawed)
}

/// Rotates the current ledger of a trail that was [repaired](repair), and adds its successor to `trail`. If another process rotates
/// that ledger first, its rotation is the result. No role is ever granted.
pub(super) async fn advance(
    trail: &mut Trail,
    records: NotaryRecords,
    rotation: &mut Rotation,
) -> Result<(), TrailError> {
    let ledger = trail.current().clone();
    let position = trail.members().len();
    let frozen = Box::pin(cut_over(trail, records)).await;
    // Only the proven record counts: a freeze may succeed without a response, or be acknowledged without being executed.
    let refreshed = trail.refresh().await;
    if trail.members().len() <= position {
        frozen?;
        refreshed?;
        return Err(TrailError::NotRotated(ledger.name().to_owned()));
    }
    Box::pin(complete_rotations(trail)).await?;
    rotation.rotated = Some(ledger.name().to_owned());
    rotation.current = trail.current().name().to_owned();
    Ok(())
}

/// Checks everything that a rotation requires, and returns the revision of the current ledger's freeze record.
pub(super) async fn check(trail: &Trail, records: NotaryRecords) -> Result<u64, TrailError> {
    refuse_unextended_access(trail).await?;
    // Positions could not be carried over, so file followers would stop.
    refuse_frozen(&trail.control()).await?;
    if records == NotaryRecords::Refuse {
        refuse_notary_records(trail.current()).await?;
    }
    refuse_frozen(trail.current()).await
}

async fn cut_over(trail: &Trail, records: NotaryRecords) -> Result<(), TrailError> {
    let revision = check(trail, records).await?;
    let reason = names::rotation_reason(&create_successor(trail).await?);
    trail.client().admin().freeze(trail.current().name(), &reason, Some(revision)).await?;
    Ok(())
}

/// Skips names that are in use, since writers can create ledgers and fill them.
async fn create_successor(trail: &Trail) -> Result<String, TrailError> {
    let (_, current) = names::split(trail.current().name());
    for number in current + 1..=current + names::MAX_STEP {
        let name = names::member(trail.name(), number)?;
        if create_ledger(trail.client(), &name).await? || is_unused(&trail.client().ledger(&name)).await? {
            return Ok(name);
        }
        // A concurrent rotation has put this ledger to use. The caller finds that out.
        if trail.clone().refresh().await? {
            return Err(TrailError::NotRotated(trail.current().name().to_owned()));
        }
    }
    Err(TrailError::NoFreeName(trail.name().to_owned()))
}

async fn is_unused(ledger: &Ledger) -> Result<bool, Error> {
    Ok(ledger.client().freeze_history(ledger.name()).await?.is_empty() && is_unwritten(ledger).await?)
}
