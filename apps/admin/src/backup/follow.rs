//! Keeps a backup up to date, in rounds.
//!
//! Contract: after a round succeeds, the backup holds every write that was acknowledged before the round began. A round that finds
//! nothing new writes nothing. A round that fails while it writes drops its [`Writer`], so the next one recovers as it would after a
//! crash.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_archive::{ArchiveError, Published, Recipients, Storage, Writer};
use quorate_client::{CertifiedCheckpoint, Client, Error, Ledger, ReadOptions, TreeSize, TrustStore};
use quorate_core::dropped::DROPPED_PREFIX;
use quorate_core::name::LedgerName;
use quorate_time::clock::Stopwatch;

use super::copy::{Target, copy_to, joined_policy};
use super::create::{REGISTRY, epoch_proofs, names_under};
use super::error::BackupError;

/// How many checkpoints are requested at a time.
const CONCURRENT_REQUESTS: usize = 16;

/// For how many ledgers a round asks every node. They take turns, so that the calls of a round do not multiply with the ledgers.
const COMPARED_PER_ROUND: usize = 4;

/// A round starts no further merge after this many bytes, so that merging delays new writes only briefly.
const MERGE_BYTES: u64 = 16 << 20;

/// How often files are removed that an earlier writer's late requests have left, and retention locks are renewed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(300);

/// A continuous backup. It holds the backup's lock between rounds. Writes to the storage block the calling thread.
pub struct Follower {
    client: Client,
    trust: Arc<dyn TrustStore>,
    storage: Arc<dyn Storage>,
    recipients: Option<Recipients>,
    registry: Registry,
    /// How many ledgers have had their turn to be compared.
    turns: usize,
    /// `None` after a failed write.
    open: Option<OpenBackup>,
}

/// The ledgers at one size of `_system`.
#[derive(Default)]
struct Registry {
    size: Option<TreeSize>,
    ledgers: Vec<(LedgerName, Ledger)>,
    dropped: BTreeSet<LedgerName>,
}

struct OpenBackup {
    writer: Writer,
    /// What `writer` has committed last.
    committed: Option<Contents>,
    swept: Stopwatch,
}

/// What decides whether a round has anything to write.
#[derive(PartialEq, Eq)]
struct Contents {
    sizes: Vec<TreeSize>,
    epochs: Option<Vec<u8>>,
}

impl Follower {
    /// Locks the backup in `storage`, which may be empty. `trust` must be the trust store of `client`.
    pub fn open(
        client: Client,
        trust: Arc<dyn TrustStore>,
        storage: Arc<dyn Storage>,
        recipients: Option<Recipients>,
    ) -> Result<Self, BackupError> {
        let mut follower =
            Self { client, trust, storage, recipients, registry: Registry::default(), turns: 0, open: None };
        follower.open = Some(follower.open_backup()?);
        Ok(follower)
    }

    /// Runs one round, and returns what it changed. It may be called again after an error that [is transient](is_transient).
    pub async fn update(&mut self) -> Result<Option<Published>, BackupError> {
        let targets = self.checkpoints().await?;
        let sizes = targets.iter().map(|target| target.certified.checkpoint().size).collect();
        let epochs = epoch_proofs(&self.client, self.trust.as_ref()).await?;
        let contents = Contents { sizes, epochs };
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.open_backup()?,
        };
        let is_first = open.committed.is_none();
        let published = if open.committed.as_ref() == Some(&contents) {
            open.writer.check_present()?;
            None
        } else {
            let stored = open.committed.as_ref().and_then(|committed| committed.epochs.as_ref());
            if let Some(epochs) = contents.epochs.as_ref().filter(|epochs| Some(*epochs) != stored) {
                open.writer.keep_epochs(epochs.clone());
            }
            let (published, sizes) = self.write(&mut open.writer, targets).await?;
            open.committed = Some(Contents { sizes, ..contents });
            Some(published)
        };
        let is_due = open.swept.elapsed() >= SWEEP_INTERVAL;
        if is_due {
            open.writer.sweep()?;
            open.swept = Stopwatch::start();
        }
        // A failure leaves the writer intact, so the backup goes on until the next attempt.
        let retained = if is_due || is_first { open.writer.retain() } else { Ok(()) };
        self.open = Some(open);
        Ok(retained.map(|()| published)?)
    }

    /// Releases the lock, and marks the backup as finished unless a write was interrupted.
    pub fn close(self) -> Result<(), BackupError> {
        if let Some(OpenBackup { mut writer, committed: Some(_), .. }) = self.open {
            writer.sweep()?;
            writer.close()?;
        }
        Ok(())
    }

    fn open_backup(&self) -> Result<OpenBackup, ArchiveError> {
        let storage = Arc::clone(&self.storage);
        let writer = Writer::open_for(storage, self.client.cluster(), self.recipients.clone())?;
        Ok(OpenBackup { writer, committed: None, swept: Stopwatch::start() })
    }

    /// The current checkpoint of every ledger, in the order of the manifest.
    async fn checkpoints(&mut self) -> Result<Vec<Target>, BackupError> {
        self.compare_nodes().await?;
        let system = current(LedgerName::system(), self.client.ledger(LedgerName::SYSTEM)).await?;
        if self.registry.size != Some(system.certified.checkpoint().size) {
            self.registry = Registry::read(&self.client, &system.certified).await?;
        }
        let requests =
            stream::iter(self.registry.ledgers.clone()).map(|(name, ledger)| current(name, ledger));
        let mut targets: Vec<Target> = requests.buffered(CONCURRENT_REQUESTS).try_collect().await?;
        targets.insert(0, system);
        Ok(targets)
    }

    /// Keeps one node that serves an old checkpoint from holding the backup back. If another has a newer one, the client goes on
    /// reading there, in every ledger.
    async fn compare_nodes(&mut self) -> Result<(), BackupError> {
        let system = self.client.ledger(LedgerName::SYSTEM);
        let ledgers = self.registry.ledgers.iter().map(|(_, ledger)| ledger).chain([&system]);
        let count = self.registry.ledgers.len() + 1;
        let due = ledgers.cycle().skip(self.turns % count).take(COMPARED_PER_ROUND.min(count));
        let compared = try_join_all(due.map(|ledger| ledger.newest_of_all(None))).await;
        self.turns = self.turns.wrapping_add(COMPARED_PER_ROUND);
        match compared {
            Ok(_) => Ok(()),
            // Nodes that stop between two calls leave a proof missing too.
            Err(error) if error.is_untrusted() && error.evidence().is_none() => {
                Err(ArchiveError::io("update", self.storage.path(""))(std::io::Error::other(
                    error.to_string(),
                ))
                .into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Copies and commits all ledgers, and returns the sizes that they have in the backup.
    async fn write(
        &self,
        writer: &mut Writer,
        targets: Vec<Target>,
    ) -> Result<(Published, Vec<TreeSize>), BackupError> {
        let mut merge_bytes = MERGE_BYTES;
        let mut copies = Vec::new();
        for target in targets {
            copies.push(copy_to(writer, target, &mut merge_bytes, &mut |_| {}).await?);
        }
        self.registry.dropped.iter().for_each(|name| writer.leave_out(name));
        let [system, others @ ..] = copies.as_slice() else { unreachable!("_system is always a target") };
        let policy = joined_policy(system, others)?;
        if copies.iter().any(|copy| policy.certify(copy.certified.note().clone()).is_err()) {
            let why = std::io::Error::other("the cosigners changed while the ledgers were copied");
            return Err(ArchiveError::io("update", self.storage.path(""))(why).into());
        }
        let sizes = copies.iter().map(|copy| copy.certified.checkpoint().size).collect();
        Ok((writer.commit(&policy)?, sizes))
    }
}

impl Registry {
    async fn read(client: &Client, system: &CertifiedCheckpoint) -> Result<Self, BackupError> {
        let dropped = names_under(DROPPED_PREFIX, client, system).await?;
        let registered = names_under(REGISTRY, client, system).await?;
        let ledgers =
            registered.difference(&dropped).map(|name| (name.clone(), client.ledger(name.as_str())));
        Ok(Self { size: Some(system.checkpoint().size), ledgers: ledgers.collect(), dropped })
    }
}

async fn current(name: LedgerName, ledger: Ledger) -> Result<Target, Error> {
    let certified = ledger.current_checkpoint(ReadOptions::new()).await?;
    Ok(Target { may_advance: !name.is_registry(), name, ledger, certified })
}

/// Whether a later round can succeed without a change to the command. A denial counts, because credentials are reloaded.
#[must_use]
pub fn is_transient(error: &BackupError) -> bool {
    match error {
        BackupError::Client(error) => !error.is_untrusted() && !matches!(error, Error::Config(_)),
        BackupError::Archive(error) => {
            matches!(error, ArchiveError::Io { .. } | ArchiveError::Busy { .. } | ArchiveError::Behind { .. })
        }
        _ => false,
    }
}
