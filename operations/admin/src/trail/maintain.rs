//! Rotates, archives and drops the ledgers of a trail by a schedule.
//!
//! The schedule comes from the caller, and never from a ledger, where a writer could change it. Every step follows from the cluster's
//! state, so **if we crash**, the next run continues.

use std::path::PathBuf;
use std::time::Duration;

use quorate_archive::ArchiveError;
use quorate_archive_s3::Location;
use quorate_base::time::clock;
use quorate_client::report::as_time;
use quorate_client::{Client, Micros, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_core::system::access::LEDGER_PREFIX;
use quorate_trail::{Erasures, Member, Trail};
use serde::Serialize;

use super::checks::find;
use super::error::TrailError;
use super::rotate::{NotaryRecords, Rotation, advance, check, plan_repair, repair};
use super::schedule::Period;
use crate::backup::{Archives, BackupError, below};
use crate::retention::{ArchiveErasures, Destruction, apply_erasures, retire};

/// What [`maintain`] is to do.
pub struct Schedule {
    /// How long a ledger stays current.
    pub every: Period,
    /// `None` keeps every ledger on the nodes.
    pub archiving: Option<Archiving>,
    /// The keys of encrypted archives.
    pub access: Archives,
    /// The archives of ledgers that were rotated before this time were deleted on purpose.
    pub since: Option<Micros>,
    /// Whether to report what is due without changing anything.
    pub dry_run: bool,
}

/// When and where rotated ledgers are archived, before they are dropped.
#[derive(Debug, Clone)]
pub struct Archiving {
    /// Each archive is stored under `<cluster's short id>/<ledger>` here, because a restored cluster may reuse a ledger's name.
    pub to: Location,
    /// How long a ledger stays on the nodes after its rotation, unless they hold erased values of it. `None` is for ever.
    pub keep: Option<Duration>,
    /// Where an archive for an object store is prepared.
    pub work_dir: PathBuf,
}

/// What [`maintain`] did, or would do in a dry run, and the document `trail_maintenance`.
#[derive(Default, Serialize)]
pub struct Maintained {
    /// What was repaired and rotated.
    #[serde(flatten)]
    pub rotation: Rotation,
    /// Whether nothing was changed.
    pub dry_run: bool,
    /// When the next rotation is due.
    #[serde(serialize_with = "as_time")]
    pub next_rotation: Micros,
    /// The ledgers that were archived and dropped.
    pub dropped: Vec<Dropped>,
    /// Whether archiving was left to another run, which holds the lock.
    pub busy: bool,
    /// The state of the erasures in rotated ledgers. `None` if it was not examined.
    pub archives: Option<ArchiveErasures>,
    /// The steps that failed. The others were still carried out.
    #[serde(skip)]
    pub failures: Vec<(Step, TrailError)>,
}

/// A ledger that was archived and dropped.
#[derive(Debug, Serialize)]
pub struct Dropped {
    /// Its name.
    pub ledger: String,
    /// The location of its archive.
    pub archive: String,
}

/// A part of [`maintain`] that can fail on its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Rotating this ledger.
    Rotate(String),
    /// Archiving and dropping this ledger.
    Archive(String),
    /// Reading the erasures, or removing their values from archives.
    Erase,
}

/// Repairs and rotates a trail, archives and drops its old ledgers, and removes erased values from their archives. `on_archive` is
/// told of each ledger before it is archived. File operations block the calling thread.
pub async fn maintain(
    trail: &mut Trail,
    schedule: &Schedule,
    on_archive: impl FnMut(&str),
) -> Result<Maintained, TrailError> {
    // A timer with the wrong key must fail at once, and not only at the end of the month.
    trail.client().list_access().await?;
    let rotation = match schedule.dry_run {
        true => Box::pin(plan_repair(trail)).await?,
        false => Box::pin(repair(trail)).await?,
    };
    let mut done = Maintained { rotation, dry_run: schedule.dry_run, ..Maintained::default() };
    done.next_rotation = schedule.every.end(start_of_current(trail).await?);
    if done.next_rotation <= clock::now() {
        let current = trail.current().name().to_owned();
        if let Err(error) = Box::pin(rotate_current(trail, schedule, &mut done)).await {
            done.failures.push((Step::Rotate(current), error));
        }
    }
    if let Some(archiving) = &schedule.archiving {
        Box::pin(archive_due(trail, schedule, archiving, &mut done, on_archive)).await?;
    }
    if !schedule.dry_run && !done.busy {
        let rotated = trail.members_between(schedule.since, None).filter(|member| member.rotation.is_some());
        let ledgers: Vec<_> = rotated.map(|member| member.ledger.name().to_owned()).collect();
        match Box::pin(apply_erasures(trail, &ledgers, &schedule.access)).await {
            Ok(erasures) => done.archives = Some(erasures),
            Err(error) => done.failures.push((Step::Erase, error.into())),
        }
    }
    Ok(done)
}

async fn rotate_current(
    trail: &mut Trail,
    schedule: &Schedule,
    done: &mut Maintained,
) -> Result<(), TrailError> {
    let start = if schedule.dry_run {
        check(trail, NotaryRecords::Refuse).await?;
        done.rotation.rotated = Some(trail.current().name().to_owned());
        clock::now()
    } else {
        // A ledger whose rotation fails halfway must not be dropped, so the trail advances only on success.
        let mut advanced = trail.clone();
        advance(&mut advanced, NotaryRecords::Refuse, &mut done.rotation).await?;
        *trail = advanced;
        start_of_current(trail).await?
    };
    done.next_rotation = schedule.every.end(start);
    Ok(())
}

/// When the current ledger's predecessor was rotated, or when the first ledger was created.
async fn start_of_current(trail: &Trail) -> Result<Micros, TrailError> {
    if let Some(since) = trail.members().last().and_then(|member| member.since) {
        return Ok(since);
    }
    let system = trail.client().ledger(LedgerName::SYSTEM);
    let history = system.history([LEDGER_PREFIX, trail.name().as_bytes()].concat());
    let writes = Box::pin(history.options(ReadOptions::new().linearizable()).oldest_first().all()).await?;
    writes.first().and_then(|write| write.time).ok_or_else(|| TrailError::NotCreated(trail.name().to_owned()))
}

/// Each drop waits until a point in time, after which the ledger's last write cannot be retried. Those waits therefore overlap.
async fn archive_due(
    trail: &Trail,
    schedule: &Schedule,
    archiving: &Archiving,
    done: &mut Maintained,
    mut on_archive: impl FnMut(&str),
) -> Result<(), TrailError> {
    let client = trail.client();
    let erasures = Erasures::read(trail).await?;
    let destruction = Destruction::read(client).await?;
    let ledgers = client.list_ledgers().await?;
    let is_due = |member: &&Member| {
        let name = member.ledger.name();
        let Some(rotation) = &member.rotation else { return false };
        let age = Duration::from_micros(clock::now().since(rotation.time).unwrap_or_default());
        find(&ledgers, name).is_some_and(|info| info.archive.is_none())
            && (archiving.keep.is_some_and(|keep| age >= keep)
                || destruction.held(&erasures, name, Some(rotation.time)) > 0)
    };
    let due: Vec<&str> = trail.members().iter().filter(is_due).map(|member| member.ledger.name()).collect();
    let directory = below(&archiving.to, short_id(client));
    if due.is_empty() || schedule.dry_run {
        done.dropped = due
            .iter()
            .map(|name| Dropped { ledger: (*name).to_owned(), archive: below(&directory, name).to_string() })
            .collect();
        return Ok(());
    }

    // Two runs would share their work directories. No ledger of a user begins with an underscore.
    let lock = directory.open().map_err(BackupError::from);
    let _lock = match lock.and_then(|storage| Ok(storage.lock(&format!("_{}.lock", trail.name()))?)) {
        Ok(lock) => lock,
        Err(BackupError::Archive(ArchiveError::Busy { .. })) => {
            done.busy = true;
            return Ok(());
        }
        Err(error) => {
            done.failures.push((Step::Archive(due[0].to_owned()), error.into()));
            return Ok(());
        }
    };
    for name in due {
        on_archive(name);
        let to = below(&directory, name);
        match Box::pin(retire(client, name, (&to, &archiving.work_dir), &schedule.access, |_| {})).await {
            Ok(archive) => {
                done.dropped.extend(archive.map(|archive| Dropped { ledger: name.to_owned(), archive }))
            }
            Err(error) => done.failures.push((Step::Archive(name.to_owned()), error.into())),
        }
    }
    Ok(())
}

fn short_id(client: &Client) -> &str {
    client.cluster().as_str().rsplit('/').next().unwrap_or_default()
}
