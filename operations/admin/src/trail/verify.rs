//! Verifies that no ledger of a trail is missing or altered.
//!
//! `_system` lists the ledgers, and holds the final root of each one that was dropped. Every archive is recomputed and compared with
//! that root, and every ledger must hold a link to its predecessor's final checkpoint.

use std::collections::{BTreeMap, BTreeSet};

use quorate_archive::{ArchiveError, Block, Export};
use quorate_client::{DroppedLedger, Error, Ledger, LogIndex, Micros, OpKind, ReadOptions, TreeSize};
use quorate_core::report::text;
use quorate_keys::registry::TRAIL_LINK;
use quorate_trail::{Erasures, EventRef, Link, Member, Trail};
use serde::{Serialize, Serializer};

use super::checks::find;
use super::error::TrailError;
use super::rotate::interrupted;
use super::show::Tenure;
use crate::backup::{Archives, BackupError};
use crate::retention::Destruction;

/// The document `trail_verification`.
#[derive(Debug, Clone, Serialize)]
pub struct Verification {
    /// The name of the trail.
    pub trail: String,
    /// Whether no ledger has a problem.
    pub verified: bool,
    /// The ledgers that have expired, or were rotated too early.
    pub skipped: Vec<String>,
    /// The others, oldest first.
    pub ledgers: Vec<VerifiedLedger>,
}

/// The result for one ledger of a trail.
#[derive(Debug, Clone, Serialize)]
pub struct VerifiedLedger {
    /// Its name and its period.
    #[serde(flatten)]
    pub tenure: Tenure,
    /// Its proven size.
    #[serde(serialize_with = "text")]
    pub size: TreeSize,
    /// Where its archive was looked for, if it was dropped.
    pub archive: Option<String>,
    /// How many erased values it still holds.
    #[serde(serialize_with = "text")]
    pub pending_erasures: usize,
    /// What is wrong with it.
    pub problems: Vec<Problem>,
}

/// What is wrong with a ledger of a trail.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Problem {
    #[error("its archive is missing: {0}")]
    Missing(String),
    #[error("its archive is altered: {0}")]
    Altered(String),
    #[error("it was thawed and written after its rotation, so readers of the trail may have missed events")]
    Grown,
    #[error("its successor {0} does not commit to its final checkpoint")]
    Unlinked(String),
    #[error("its archive cannot be read: {0}")]
    Unreadable(String),
    #[error("it is thawed, although it was rotated; `quorate trail maintain` freezes it again")]
    Thawed,
    #[error("its rotation is not complete yet; `quorate trail maintain` completes it")]
    Interrupted,
}

impl Problem {
    /// Whether data is lost or changed. Otherwise the ledger could not be verified.
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Missing(_) | Self::Altered(_) | Self::Grown | Self::Unlinked(_))
    }
}

impl Serialize for Problem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let kind = match self {
            Self::Missing(_) => "missing",
            Self::Altered(_) => "altered",
            Self::Grown => "grown",
            Self::Unlinked(_) => "unlinked",
            Self::Unreadable(_) => "unreadable",
            Self::Thawed => "thawed",
            Self::Interrupted => "interrupted",
        };
        serializer.collect_map([("kind", kind), ("message", &self.to_string())])
    }
}

/// Verifies the ledgers that were current at or after `since` and have not expired, oldest first. `on_ledger` is told of each before it is verified. File
/// operations block the calling thread.
pub async fn verify(
    trail: &Trail,
    since: Option<Micros>,
    access: &Archives,
    mut on_ledger: impl FnMut(&str),
) -> Result<Verification, TrailError> {
    let erasures = Erasures::read(trail).await?;
    let destruction = Destruction::read(trail.client()).await?;
    let ledgers = trail.client().list_ledgers().await?;
    // This is read first, so that a rotation that completes meanwhile does not look like one without a link.
    let is_interrupted = interrupted(trail).await?.is_some();
    let mut results: Vec<VerifiedLedger> = Vec::new();
    let mut expected: Option<Link> = None;
    for member in trail.members_between(since, None) {
        if find(&ledgers, member.ledger.name()).is_some_and(|ledger| ledger.is_expired) {
            expected = None;
            continue;
        }
        on_ledger(member.ledger.name());
        let Examined { result, end, links } =
            Box::pin(examine(member, (&erasures, destruction), access)).await?;
        if let (Some(previous), Some(link), Some(links)) = (results.last_mut(), expected.replace(end), links)
        {
            if is_interrupted && member.rotation.is_none() {
                previous.problems.push(Problem::Interrupted);
            } else if !links.contains(&link) {
                previous.problems.push(Problem::Unlinked(result.tenure.name.clone()));
            }
        }
        results.push(result);
    }
    let examined: BTreeSet<_> = results.iter().map(|result| result.tenure.name.as_str()).collect();
    let names = trail.members().iter().map(|member| member.ledger.name());
    Ok(Verification {
        trail: trail.name().to_owned(),
        verified: results.iter().all(|result| result.problems.is_empty()),
        skipped: names.filter(|name| !examined.contains(name)).map(str::to_owned).collect(),
        ledgers: results,
    })
}

struct Examined {
    result: VerifiedLedger,
    /// The link that its successor must hold.
    end: Link,
    /// The links that it holds. `None` if its archive is unusable, which is reported already.
    links: Option<Vec<Link>>,
}

async fn examine(
    member: &Member,
    (erasures, destruction): (&Erasures, Destruction),
    access: &Archives,
) -> Result<Examined, Error> {
    let ledger = &member.ledger;
    let name = ledger.name();
    let dropped = ledger.dropped().await?;
    let end = match &dropped {
        Some(dropped) => Link { ledger: name.to_owned(), size: dropped.size(), root: dropped.root() },
        None => {
            ledger.newest_of_all(None).await?;
            Link::to(name, ledger.current_checkpoint(ReadOptions::new().linearizable()).await?.checkpoint())
        }
    };
    let mut result = VerifiedLedger {
        tenure: Tenure::of(member),
        size: end.size,
        archive: None,
        pending_erasures: 0,
        problems: Box::pin(thaws(member, dropped.as_deref(), end.size)).await?,
    };
    let Some(dropped) = dropped else {
        result.pending_erasures =
            destruction.held(erasures, name, member.rotation.as_ref().map(|it| it.time));
        return Ok(Examined { result, end, links: Some(links_in(ledger).await?) });
    };
    result.archive = Some(dropped.location().to_owned());
    let contents = access.export_of(&dropped).map_err(problem_of).and_then(|(location, export)| {
        result.archive = Some(location.to_string());
        verify_archive(export, &dropped, erasures)
    });
    let contents = contents.map_err(|problem| result.problems.push(problem)).ok();
    result.pending_erasures = contents.as_ref().map_or(0, |contents| contents.pending_erasures);
    Ok(Examined { result, end, links: contents.map(|contents| contents.links) })
}

async fn links_in(ledger: &Ledger) -> Result<Vec<Link>, Error> {
    Ok(Box::pin(Link::read_all(ledger)).await?.into_iter().map(|(_, link)| link).collect())
}

/// Any writer can add a link that matches a ledger that has grown, so growth is found by the time of the first thaw instead.
async fn thaws(
    member: &Member,
    dropped: Option<&DroppedLedger>,
    size: TreeSize,
) -> Result<Vec<Problem>, Error> {
    let Some(rotation) = &member.rotation else { return Ok(Vec::new()) };
    let changes = member.ledger.client().freeze_history(member.ledger.name()).await?;
    let Some(thaw) = changes.iter().find(|change| change.index > rotation.index) else {
        return Ok(Vec::new());
    };
    let has_grown = match dropped {
        Some(dropped) => dropped.commit().time >= thaw.time,
        None => size.contains(member.ledger.first_index_since(thaw.time).await?),
    };
    let is_thawed = changes.last().is_some_and(|last| !last.frozen);
    Ok(has_grown.then_some(Problem::Grown).into_iter().chain(is_thawed.then_some(Problem::Thawed)).collect())
}

/// What the blocks of an archive show, besides their roots.
#[derive(Default)]
struct Contents {
    links: Vec<Link>,
    pending_erasures: usize,
    /// The puts without a value at a place that an erasure of another put names.
    unexplained: BTreeSet<(LogIndex, Vec<u8>)>,
}

fn verify_archive(export: Export, dropped: &DroppedLedger, erasures: &Erasures) -> Result<Contents, Problem> {
    let mut erased: BTreeMap<_, Vec<&EventRef>> = BTreeMap::new();
    for (event, _) in erasures.in_ledger(dropped.name().as_str()) {
        erased.entry((event.index, event.position)).or_default().push(event);
    }
    let export = export.erased_elsewhere(erased.keys().copied().collect());
    let mut contents = Contents::default();
    // The root in `_system` vouches for the archive, so the nodes that signed it may have left long ago.
    let frozen = export.frozen(export.policy(), |ledger, block| {
        if ledger == dropped.name() {
            contents.add(block, &erased);
        }
    });
    let frozen = frozen.and_then(|frozen| export.check_statement(&frozen).map(|()| frozen));
    let frozen = frozen.map_err(|error| problem_of(error.into()))?;
    let name = frozen.ledger().name();
    let checkpoint = frozen.ledger().certified().checkpoint();
    if (name, checkpoint.size, checkpoint.root) != (dropped.name(), dropped.size(), dropped.root()) {
        return Err(Problem::Altered(format!(
            "it holds another log, of ledger {name} at size {}",
            checkpoint.size
        )));
    }
    match contents.unexplained.first() {
        Some((index, _)) => {
            Err(Problem::Altered(format!("transaction {index} lacks a value that was never erased")))
        }
        None => Ok(contents),
    }
}

impl Contents {
    fn add(&mut self, block: &Block, erased: &BTreeMap<(LogIndex, u32), Vec<&EventRef>>) {
        for transaction in block.transactions() {
            let operations = transaction.operations().iter().zip(transaction.contents());
            for (position, (operation, content)) in (0..).zip(operations) {
                let key = &operation.key;
                if let (OpKind::Erase, Some(written)) = (operation.kind, operation.prev_index) {
                    self.unexplained.remove(&(written, key.clone()));
                }
                if key == TRAIL_LINK.prefix().as_bytes() {
                    self.links.extend(content.and_then(|content| Link::decode(&content.value)));
                }
                let Some(events) = erased.get(&(transaction.index(), position)) else { continue };
                let is_erased = events.iter().any(|event| event.matches(key, &operation.value_digest));
                self.pending_erasures += usize::from(is_erased && content.is_some());
                if !is_erased && content.is_none() && operation.kind == OpKind::Put {
                    self.unexplained.insert((transaction.index(), key.clone()));
                }
            }
        }
    }
}

fn problem_of(error: BackupError) -> Problem {
    let message = error.to_string();
    match error {
        BackupError::Archive(ArchiveError::Absent { .. } | ArchiveError::NotAnArchive { .. }) => {
            Problem::Missing(message)
        }
        BackupError::Archive(error) if error.is_refusal() => Problem::Altered(message),
        _ => Problem::Unreadable(message),
    }
}
