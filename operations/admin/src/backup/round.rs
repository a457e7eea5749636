//! Copies all ledgers of a cluster into a backup once. A single run and a continuous backup share this.
//!
//! `_system` is copied first, and decides which ledgers exist, and which were rotated, dropped or have expired. Control ledgers follow,
//! and their erasures up to the copied checkpoints are applied to all others. The backup therefore proves why each value is missing, and
//! holds none whose erasure it records. If a trail erases a value that is copied later in the same round, the round fails.
//!
//! A backup can prove an erasure in a rotated ledger if it holds both the rotation and the erasure.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use prost::Message as _;
use quorate_archive::{ArchiveError, Manifest, TrailErasure, Writer};
use quorate_client::{
    CertifiedCheckpoint, CheckpointOptions, Client, DroppedLedger, Error, Ledger, LogIndex, Policy, Query,
    ReadOptions, TreeSize,
};
use quorate_core::name::LedgerName;
use quorate_core::system::access::LEDGER_PREFIX;
use quorate_core::system::dropped::{DROPPED_PREFIX, DropRecord, EXPIRED_PREFIX};
use quorate_core::system::hardening::{HARDENING_KEY, HardeningRecord};
use quorate_core::trail::StandIn;
use quorate_trail::{Erasures, Trail, names};

use super::copy::{CHECKPOINT_WITHIN, Kind, LedgerCopy, Progress, Target, copy_to, joined_policy};
use super::error::{BackupError, Unreached};

/// How many checkpoints are requested at a time.
const CONCURRENT_REQUESTS: usize = 16;

/// What rounds remember of the cluster.
pub(super) struct Rounds {
    client: Client,
    registry: Registry,
    trails: Trails,
    /// The dropped ledgers that the last round could not bring up to date. Rounds do not try again while they are listed here.
    pub(super) unreached: Vec<Unreached>,
}

/// The ledgers at one size of `_system`.
#[derive(Default)]
struct Registry {
    size: TreeSize,
    ledgers: Vec<(LedgerName, Ledger)>,
    dropped: Vec<(DroppedLedger, Ledger)>,
    expired: BTreeSet<LedgerName>,
    has_signed_writes: bool,
}

/// What a round has written, but not committed.
pub(super) struct Copied {
    /// The ledgers that the nodes hold, with `_system` first.
    pub(super) ledgers: Vec<LedgerCopy>,
    pub(super) policy: Policy,
}

impl Rounds {
    pub(super) fn new(client: &Client) -> Self {
        Self {
            client: client.clone(),
            registry: Registry::default(),
            trails: Trails::default(),
            unreached: Vec::new(),
        }
    }

    /// The ledgers that the nodes held in the last round, without `_system`.
    pub(super) fn ledgers(&self) -> impl ExactSizeIterator<Item = &Ledger> + Clone {
        self.registry.ledgers.iter().map(|(_, ledger)| ledger)
    }

    /// The dropped ledgers that the last round has brought up to date.
    pub(super) fn dropped(&self) -> impl Iterator<Item = &LedgerName> {
        let names = self.registry.dropped.iter().map(|(dropped, _)| dropped.name());
        names.filter(|name| self.unreached.iter().all(|it| it.ledger != **name))
    }

    /// The current checkpoint of every ledger that the nodes hold, with `_system` first. A ledger that has not changed since the
    /// backup `before` usually keeps the cosignatures that it has there, and needs no call of its own.
    pub(super) async fn targets(&mut self, before: Option<&Manifest>) -> Result<Vec<Target>, BackupError> {
        let system = current(LedgerName::system(), self.client.ledger(LedgerName::SYSTEM)).await?;
        if self.registry.size != system.certified.checkpoint().size {
            self.registry = Registry::read(&self.client, &system.certified).await?;
        }
        let live = || self.registry.ledgers.iter().map(|(name, _)| name);
        let dropped = self.registry.dropped.iter().map(|(dropped, _)| dropped.name());
        let names = live().chain(dropped).cloned().collect();
        let archived =
            live().filter_map(|name| Some((name.clone(), before?.ledger(name)?.note.clone()))).collect();
        Box::pin(self.client.prepare_ledgers(names)).await?;
        let unchanged = Box::pin(self.client.confirm_checkpoints(archived)).await?;
        let target = async |(name, ledger): (LedgerName, Ledger)| match unchanged.get(&name).cloned() {
            Some(certified) => Ok(Target { name, ledger, certified, kind: Kind::Growing }),
            None => current(name, ledger).await,
        };
        let requests = stream::iter(self.registry.ledgers.clone()).map(target);
        let mut targets: Vec<Target> = requests.buffer_unordered(CONCURRENT_REQUESTS).try_collect().await?;
        targets.sort_by(|one, other| one.name.cmp(&other.name));
        targets.insert(0, system);
        Ok(targets)
    }

    /// Copies the result of the last [`Rounds::targets`], and the dropped ledgers. It merges small segments up to `merge_bytes`.
    pub(super) async fn copy(
        &mut self,
        writer: &mut Writer,
        mut targets: Vec<Target>,
        mut merge_bytes: u64,
        progress: &mut impl FnMut(Progress),
    ) -> Result<Copied, BackupError> {
        targets.sort_by_key(|target| (!target.name.is_registry(), !Trails::is_control(&target.name)));
        let mut ledgers = Vec::new();
        for target in targets {
            let name = target.name.clone();
            let erasures = self.trails.erasures_in(&self.client, &name, self.registry.size).await?;
            let copied = copy_to(writer, target, erasures, &mut merge_bytes, progress).await;
            let copy = copied.map_err(|error| dropped_meanwhile(error, &name))?;
            self.trails.note_copied(&self.client, &copy).await?;
            ledgers.push(copy);
        }
        ledgers.sort_by_key(|copy| (!copy.name.is_registry(), copy.name.clone()));
        let mut policies: Vec<_> = ledgers.iter().map(|copy| copy.policy.clone()).collect();
        let mut notes: Vec<_> = ledgers.iter().map(|copy| copy.certified.note().clone()).collect();
        self.unreached.retain(|it| !self.registry.expired.contains(&it.ledger));
        for (dropped, ledger) in &self.registry.dropped {
            let name = dropped.name();
            let erasures = self.trails.erasures_in(&self.client, name, self.registry.size).await?;
            let policy = ledger.policy().await?;
            let is_given_up = self.unreached.iter().any(|it| it.ledger == *name);
            if is_given_up || is_up_to_date(writer, dropped, erasures, &policy) {
                writer.keep_dropped(name, erasures)?;
            } else {
                match Box::pin(copy_dropped(writer, (dropped, ledger), erasures, progress)).await {
                    Ok(copy) => notes.push(copy.certified.note().clone()),
                    Err(error @ BackupError::Client(Error::Unavailable { .. })) => return Err(error),
                    // One missing archive must not keep all other ledgers from being backed up.
                    Err(error) => {
                        writer.keep_dropped(name, erasures)?;
                        let has_copy = writer.before().is_some_and(|before| before.ledger(name).is_some());
                        self.unreached.push(Unreached {
                            ledger: name.clone(),
                            reason: error.to_string(),
                            has_copy,
                        });
                    }
                }
            }
            policies.push(policy);
        }
        self.registry.expired.iter().for_each(|name| writer.expire(name));
        let policy = joined_policy(&policies)?;
        if notes.into_iter().any(|note| policy.certify(note).is_err()) {
            let why = io::Error::other(
                "the cosigners changed while the ledgers were copied; run the command again",
            );
            return Err(ArchiveError::io("update", "the backup")(why).into());
        }
        Ok(Copied { ledgers, policy })
    }

    /// Fails if the last round has left a dropped ledger behind. As in the verification of a backup, a cluster without signed writes
    /// may have ledgers that the backup lacks entirely, because releases that left them out can still run it.
    pub(super) fn check_complete(&self) -> Result<(), BackupError> {
        if self.unreached.iter().any(|it| it.has_copy || self.registry.has_signed_writes) {
            return Err(BackupError::Incomplete(self.unreached.clone()));
        }
        Ok(())
    }
}

fn dropped_meanwhile(error: BackupError, ledger: &LedgerName) -> BackupError {
    match error {
        BackupError::Client(error) if error.is_dropped() => BackupError::DroppedMeanwhile(ledger.to_string()),
        error => error,
    }
}

/// Whether the backup has all of a dropped ledger, without erased values, and signed by the current members.
fn is_up_to_date(
    writer: &Writer,
    dropped: &DroppedLedger,
    erasures: &[TrailErasure],
    policy: &Policy,
) -> bool {
    writer.before().and_then(|before| before.ledger(dropped.name())).is_some_and(|copy| {
        copy.checkpoint().root == dropped.root()
            && erasures.iter().all(|(_, at)| *at < copy.erasures_applied)
            && policy.certify(copy.note.clone()).is_ok()
    })
}

/// The client reads the ledger's archive only for entries that the backup lacks, or has encrypted with an erased value.
async fn copy_dropped(
    writer: &mut Writer,
    (dropped, ledger): (&DroppedLedger, &Ledger),
    erasures: &[TrailErasure],
    progress: &mut impl FnMut(Progress),
) -> Result<LedgerCopy, BackupError> {
    let certified =
        ledger.checkpoint(CheckpointOptions::at_size(dropped.size()).wait(CHECKPOINT_WITHIN)).await?;
    let target =
        Target { name: dropped.name().clone(), ledger: ledger.clone(), certified, kind: Kind::Dropped };
    copy_to(writer, target, erasures, &mut 0, progress).await
}

async fn current(name: LedgerName, ledger: Ledger) -> Result<Target, BackupError> {
    let certified = ledger.current_checkpoint(ReadOptions::new()).await;
    let certified = certified.map_err(|error| dropped_meanwhile(error.into(), &name))?;
    let kind = if name.is_registry() { Kind::Fixed } else { Kind::Growing };
    Ok(Target { name, ledger, certified, kind })
}

impl Registry {
    async fn read(client: &Client, system: &CertifiedCheckpoint) -> Result<Self, BackupError> {
        let (registered, drops, expired) = futures::try_join!(
            records_under(LEDGER_PREFIX, client, system),
            records_under(DROPPED_PREFIX, client, system),
            records_under(EXPIRED_PREFIX, client, system),
        )?;
        let hardening = client.ledger(LedgerName::SYSTEM).get(HARDENING_KEY, as_of(system)).await?.value;
        let has_signed_writes =
            hardening.is_some_and(|it| HardeningRecord::decode(it.value).is_ok_and(|it| it.signed_writes));
        let open = |name: &LedgerName| client.ledger(name.as_str()).single_ledger();
        let live = registered.into_keys().filter(|name| !drops.contains_key(name));
        let ledgers = live.map(|name| (name.clone(), open(&name))).collect();
        let mut dropped = Vec::new();
        for (name, record) in drops.iter().filter(|(name, _)| !expired.contains_key(name)) {
            let record = DropRecord::decode(record.as_slice()).ok().and_then(|record| record.validate().ok());
            dropped.push((record.ok_or_else(|| BackupError::DropRecord(name.to_string()))?, open(name)));
        }
        Ok(Self {
            size: system.checkpoint().size,
            ledgers,
            dropped,
            expired: expired.into_keys().collect(),
            has_signed_writes,
        })
    }
}

fn as_of(certified: &CertifiedCheckpoint) -> ReadOptions {
    ReadOptions::new().at(certified.checkpoint().size.last_index().unwrap_or_default())
}

/// The records with this prefix in `_system` at a checkpoint, by the ledger that their keys name.
async fn records_under(
    prefix: &[u8],
    client: &Client,
    certified: &CertifiedCheckpoint,
) -> Result<BTreeMap<LedgerName, Vec<u8>>, BackupError> {
    let scan = client.ledger(LedgerName::SYSTEM).scan(Query::Prefix(prefix.to_vec()), as_of(certified));
    let mut records = BTreeMap::new();
    for entry in scan.page_size(1_000).all().await? {
        let name = String::from_utf8_lossy(&entry.key[prefix.len()..]);
        let name = LedgerName::new(&name)
            .map_err(|source| BackupError::Registry { name: name.to_string(), source })?;
        records.insert(name, entry.value.map(|value| value.value.to_vec()).unwrap_or_default());
    }
    Ok(records)
}

/// What has been read of the control ledgers. It grows with their copies.
#[derive(Default)]
pub(super) struct Trails {
    /// By the name of the control ledger: its erasures, and the size of its copy.
    controls: BTreeMap<String, (Erasures, TreeSize)>,
    /// The erasures within those copies, by the ledger that they concern.
    by_ledger: BTreeMap<String, Vec<TrailErasure>>,
    /// The log index in `_system` at which each of those ledgers was rotated.
    rotations: BTreeMap<String, LogIndex>,
}

impl Trails {
    pub(super) fn is_control(ledger: &LedgerName) -> bool {
        names::of_control(ledger.as_str()).is_some()
    }

    /// Reads the new erasures of a ledger that was copied, if it is a control ledger.
    pub(super) async fn note_copied(&mut self, client: &Client, copy: &LedgerCopy) -> Result<(), Error> {
        let Some(trail) = names::of_control(copy.name.as_str()) else { return Ok(()) };
        let size = copy.certified.checkpoint().size;
        let (erasures, copied) = self.controls.entry(copy.name.to_string()).or_default();
        if *copied == size {
            return Ok(());
        }
        Box::pin(erasures.update(&Trail::single(&client.ledger(trail)))).await?;
        *copied = size;
        self.by_ledger.retain(|ledger, _| names::split(ledger).0 != trail);
        for (event, at) in
            erasures.iter().filter(|(event, at)| size.contains(*at) && names::split(&event.ledger).0 == trail)
        {
            self.by_ledger.entry(event.ledger.clone()).or_default().push((StandIn::clone(event), at));
        }
        Ok(())
    }

    /// The erasures that apply to a ledger in a backup whose `_system` has this size.
    pub(super) async fn erasures_in(
        &mut self,
        client: &Client,
        ledger: &LedgerName,
        system: TreeSize,
    ) -> Result<&[TrailErasure], Error> {
        let Some(erasures) = self.by_ledger.get(ledger.as_str()) else { return Ok(&[]) };
        if !self.rotations.contains_key(ledger.as_str()) {
            // Its successors are copied next, and probably have erasures too.
            let mut rotated = ledger.to_string();
            for rotation in Box::pin(client.rotations_from(ledger.as_str())).await? {
                self.rotations.insert(std::mem::replace(&mut rotated, rotation.successor), rotation.index);
            }
        }
        let is_rotated = self.rotations.get(ledger.as_str()).is_some_and(|index| system.contains(*index));
        Ok(if is_rotated { erasures } else { &[] })
    }
}
