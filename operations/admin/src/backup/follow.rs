//! Keeps a backup up to date, in rounds.
//!
//! Contract: after a round succeeds, the backup holds every write that was acknowledged before the round began. A round that finds
//! nothing new writes nothing. A round that fails while it writes drops its [`Writer`], so the next one recovers as it would after a
//! crash.
//!
//! Its metrics and its readiness are for [`quorate_net::http::serve_monitoring`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::try_join_all;
use quorate_archive::{ArchiveError, Published, Recipients, Storage, Writer};
use quorate_base::service::Backoff;
use quorate_base::time::clock::Stopwatch;
use quorate_client::{Client, Error, TreeSize, TrustStore};
use quorate_core::name::LedgerName;
use quorate_net::http::{HttpSource, MetricsText, ProbeAnswer};
use tokio::sync::watch;

use super::create::epoch_proofs;
use super::error::{BackupError, Unreached};
use super::round::{Copied, Rounds};

/// For how many ledgers a round asks every node. They take turns, so that the calls of a round do not multiply with the ledgers.
const COMPARED_PER_ROUND: usize = 4;

/// A round starts no further merge after this many bytes, so that merging delays new writes only briefly.
const MERGE_BYTES: u64 = 16 << 20;

/// How often files are removed that an earlier writer's late requests have left, retention locks are renewed, and archives that could
/// not be read are tried again.
const SWEEP_INTERVAL: Duration = Duration::from_secs(300);

/// The time from the start of one round to the start of the next.
const INTERVAL: Duration = Duration::from_secs(2);
const RETRIES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
/// How often a failure that persists is reported.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// What the caller of [`Follower::run`] may want to log.
#[derive(Debug)]
pub enum Event<'a> {
    /// The first round has succeeded, and added this many leaves.
    Started {
        /// The number of leaves.
        added: u64,
        /// As [`Backup::lacking`](super::Backup::lacking).
        lacking: &'a [Unreached],
    },
    /// A round has failed, and will be repeated.
    Retrying(BackupError),
    /// A later round has succeeded after such a failure.
    Recovered,
}

/// A continuous backup. It holds the backup's lock between rounds. Writes to the storage block the calling thread.
pub struct Follower {
    client: Client,
    trust: Arc<dyn TrustStore>,
    storage: Arc<dyn Storage>,
    recipients: Option<Recipients>,
    rounds: Rounds,
    /// How many ledgers have had their turn to be compared.
    turns: usize,
    /// `None` after a failed write.
    open: Option<OpenBackup>,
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
            Self { rounds: Rounds::new(&client), client, trust, storage, recipients, turns: 0, open: None };
        follower.open = Some(follower.open_backup()?);
        Ok(follower)
    }

    /// Runs rounds until one has begun after `stop` became true, and then releases the lock. Returns the transient error of that round,
    /// if it has failed: the backup is then valid, but may lack the latest writes.
    pub async fn run(
        mut self,
        metrics: &Metrics,
        mut stop: watch::Receiver<bool>,
        mut report: impl AsyncFnMut(Event<'_>),
    ) -> Result<Option<BackupError>, BackupError> {
        let mut backoff = RETRIES;
        let mut warned: Option<Stopwatch> = None;
        loop {
            let is_last = *stop.borrow();
            let is_first = metrics.lag().is_none();
            let started = Stopwatch::start();
            let pause = match self.update().await {
                Ok(published) => {
                    let added = published.map_or(0, |published| published.added);
                    metrics.succeeded(started, added);
                    if is_first {
                        report(Event::Started { added, lacking: &self.rounds.unreached }).await;
                    } else if warned.is_some() {
                        report(Event::Recovered).await;
                    }
                    warned = None;
                    backoff.reset();
                    INTERVAL.saturating_sub(started.elapsed())
                }
                Err(error @ BackupError::Client(Error::Denied { .. })) if is_first => return Err(error),
                Err(error) if !is_transient(&error) => return Err(error),
                Err(error) if is_last => return self.close().map(|()| Some(error)),
                Err(error) => {
                    metrics.failed();
                    if warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
                        report(Event::Retrying(error)).await;
                        warned = Some(Stopwatch::start());
                    }
                    backoff.next_delay()
                }
            };
            if is_last {
                return self.close().map(|()| None);
            }
            tokio::time::timeout(pause, stop.wait_for(|stop| *stop)).await.ok();
        }
    }

    /// Runs one round, and returns what it changed. It may be called again after an error that [is transient](is_transient).
    async fn update(&mut self) -> Result<Option<Published>, BackupError> {
        self.compare_nodes().await?;
        let before = self.open.as_ref().and_then(|open| open.writer.before());
        let targets = self.rounds.targets(before).await?;
        let sizes = targets.iter().map(|target| target.certified.checkpoint().size).collect();
        let epochs = epoch_proofs(&self.client, self.trust.as_ref()).await?;
        let contents = Contents { sizes, epochs };
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.open_backup()?,
        };
        let is_first = open.committed.is_none();
        let is_due = open.swept.elapsed() >= SWEEP_INTERVAL;
        let tries_again = (is_due || is_first) && !std::mem::take(&mut self.rounds.unreached).is_empty();
        let published = if !tries_again && open.committed.as_ref() == Some(&contents) {
            open.writer.check_present()?;
            None
        } else {
            let stored = open.committed.as_ref().and_then(|committed| committed.epochs.as_ref());
            if let Some(epochs) = contents.epochs.as_ref().filter(|epochs| Some(*epochs) != stored) {
                open.writer.keep_epochs(epochs.clone());
            }
            let Copied { ledgers, policy } =
                Box::pin(self.rounds.copy(&mut open.writer, targets, MERGE_BYTES, &mut |_| {})).await?;
            let published = open.writer.commit(&policy)?;
            let sizes = ledgers.iter().map(|copy| copy.certified.checkpoint().size).collect();
            open.committed = Some(Contents { sizes, ..contents });
            Some(published)
        };
        if is_due {
            open.writer.sweep()?;
            open.swept = Stopwatch::start();
        }
        // A failure leaves the writer intact, so the backup goes on until the next attempt.
        let retained = if is_due || is_first { open.writer.retain() } else { Ok(()) };
        self.open = Some(open);
        retained?;
        self.rounds.check_complete().map(|()| published)
    }

    /// Releases the lock, and marks the backup as finished unless a write was interrupted.
    fn close(self) -> Result<(), BackupError> {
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

    /// Keeps one node that serves an old checkpoint from holding the backup back. If another has a newer one, the client goes on
    /// reading there, in every ledger.
    async fn compare_nodes(&mut self) -> Result<(), BackupError> {
        let system = self.client.ledger(LedgerName::SYSTEM);
        let ledgers = self.rounds.ledgers().chain([&system]);
        let count = self.rounds.ledgers().len() + 1;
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
}

/// Whether a later round can succeed without a change to the command. A denial counts, because credentials are reloaded.
fn is_transient(error: &BackupError) -> bool {
    match error {
        BackupError::Client(error) => !error.is_untrusted() && !matches!(error, Error::Config(_)),
        BackupError::Archive(error) => {
            matches!(error, ArchiveError::Io { .. } | ArchiveError::Busy { .. } | ArchiveError::Behind { .. })
        }
        BackupError::DroppedMeanwhile(_) | BackupError::Incomplete(_) => true,
        _ => false,
    }
}

/// The lag up to which a backup is ready.
const READY_LAG: Duration = Duration::from_secs(10);

/// Name, Prometheus type and meaning of each metric of a continuous backup.
pub const METRICS: [[&str; 3]; 3] = [
    [
        "quorate_backup_lag_seconds",
        "gauge",
        "A continuous backup holds every write that was acknowledged this long ago; +Inf until its first update",
    ],
    ["quorate_backup_leaves_total", "counter", "Leaves that a continuous backup has added since it started"],
    ["quorate_backup_failures_total", "counter", "Updates of a continuous backup that failed"],
];

/// The state of a continuous backup. The lag is computed when it is read, so it also grows while a round hangs.
#[derive(Debug, Default)]
pub struct Metrics(Mutex<State>);

#[derive(Debug, Default, Clone, Copy)]
struct State {
    /// The start of the last round that succeeded.
    complete_until: Option<Stopwatch>,
    leaves: u64,
    failures: u64,
}

impl Metrics {
    /// Records a round that began at `started` and added this many leaves.
    pub fn succeeded(&self, started: Stopwatch, leaves: u64) {
        let mut state = self.state();
        state.complete_until = Some(started);
        state.leaves = state.leaves.saturating_add(leaves);
    }

    /// Records a round that failed.
    pub fn failed(&self) {
        let mut state = self.state();
        state.failures = state.failures.saturating_add(1);
    }

    /// How far the backup may be behind the cluster; `None` until a round has succeeded.
    pub fn lag(&self) -> Option<Duration> {
        self.state().complete_until.map(Stopwatch::elapsed)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HttpSource for Metrics {
    fn ready(&self) -> ProbeAnswer {
        match self.lag() {
            Some(lag) if lag <= READY_LAG => ProbeAnswer::Good,
            Some(lag) => ProbeAnswer::Bad(format!("the backup is {} s behind", lag.as_secs())),
            None => ProbeAnswer::Bad("the backup has not been updated yet".to_owned()),
        }
    }

    fn metrics(&self) -> String {
        let State { leaves, failures, .. } = *self.state();
        let lag = self.lag().map_or_else(|| "+Inf".to_owned(), |lag| format!("{:.3}", lag.as_secs_f64()));
        let mut text = MetricsText::default();
        for (metric, value) in METRICS.into_iter().zip([lag, leaves.to_string(), failures.to_string()]) {
            text.metric(metric).sample(&[], value);
        }
        text.finish()
    }
}
