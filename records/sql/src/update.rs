//! Brings a copy up to the latest certified checkpoint of each of its ledgers, oldest first.
//!
//! A task reads and verifies a log and converts it to batches of rows, while the caller's task writes the previous batch.
//!
//! A replica omits a value that was erased, but the operation that erased it comes later in the log, perhaps after the checkpoint.
//! Such a row is written without its value, and the update does not succeed until the copy holds that erasure too.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use quorate_base::time::clock::Stopwatch;
use quorate_client::report::as_checkpoint;
use quorate_client::{CertifiedCheckpoint, Ledger, LogIndex};
use quorate_core::report::text;
use quorate_trail::Member;
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::cell::Cell;
use crate::error::Error;
use crate::index::{self, Writer};
use crate::mirror::{Mirror, Target};
use crate::schema::{Format, IS_UNACCOUNTED, in_ledgers};
use crate::scope::Scope;
use crate::source::{Coverage, Source};
use crate::status::Inventory;
use crate::{batch, documents, migration, stand_ins};

/// How often, and after which pause, the log is read again for an erasure that was applied but not yet certified.
const ERASURE_ATTEMPTS: u32 = 5;
const ERASURE_PAUSE: Duration = Duration::from_millis(500);
/// A rotated ledger should not grow, but an earlier release can thaw it, and a replica can present an old checkpoint as the last.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);
const CONCURRENT_CHECKS: usize = 16;

/// The result of an update, and the document `mirror`.
#[derive(Debug, Clone, Serialize)]
pub struct Updated {
    /// The number of operations that were added.
    #[serde(serialize_with = "text")]
    pub operations: u64,
    /// The checkpoint of the newest ledger, which the copy now equals. If that ledger was dropped and its archive was not needed,
    /// this is a checkpoint of `_system`, which records its final root.
    #[serde(serialize_with = "as_checkpoint")]
    pub checkpoint: Arc<CertifiedCheckpoint>,
    /// Whether erased values remain in the SQLite file because another process is reading it. The next update tries again.
    #[serde(skip)]
    pub holds_erased: bool,
    /// The ledgers that are now complete.
    #[serde(flatten)]
    pub coverage: Coverage,
    /// The ledgers before those of which the copy has only a part, because their archives cannot be read.
    #[serde(skip)]
    pub unfinished: Vec<String>,
}

/// The state of one update.
struct Run<'a> {
    inventory: Inventory,
    scope: Scope,
    progress: &'a dyn Fn(u64, u64),
    operations: u64,
    unfinished: Vec<String>,
}

impl Mirror {
    /// Copies the ledgers of `source` up to their latest certified checkpoints, and applies the trail's erasures. `progress` gets the
    /// size of the copy and that of the ledger, for one ledger after the other.
    ///
    /// # Errors
    /// [`Error`]. The batches that were committed before the error remain valid.
    pub async fn update(
        &mut self,
        source: &mut Source,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Updated, Error> {
        self.database.lock().await?;
        let updated = Box::pin(self.update_locked(source, progress)).await?;
        self.database.unlock().await?;
        Ok(updated)
    }

    pub(crate) async fn update_locked(
        &mut self,
        source: &mut Source,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Updated, Error> {
        let mut inventory = self.inventory_or_create().await?;
        if !index::is_current(&mut self.database, inventory.size()).await? {
            self.database.begin_write().await?;
            documents::rebuild_index(&mut self.database, inventory.size()).await?;
            self.database.run("COMMIT").await?;
            inventory = Inventory::read(&mut self.database).await?;
        }
        source.trail.refresh().await?;
        source.enclosing(&inventory).await?;
        let scope = Scope::read(&mut self.database, self.needed).await?;
        let mut run = Run { inventory, scope, progress, operations: 0, unfinished: Vec::new() };
        let copied = Box::pin(self.copy_with_erasures(source, &mut run)).await;
        // The flag was committed with the erasures, so a crash before this point only postpones the purge. A missing archive can
        // stay missing, and must not postpone it.
        let may_purge = matches!(copied, Ok(_) | Err(Error::Archive { .. }));
        // This also completes a copy whose first update was interrupted.
        if may_purge && let Some((_, create)) = self.database.dialect().postpone_index() {
            self.database.run(&create).await?;
        }
        if may_purge && run.inventory.needs_purge && self.database.purge()? {
            self.database.run("UPDATE copy_status SET needs_purge = 0").await?;
            run.inventory.needs_purge = false;
        }
        Ok(Updated {
            checkpoint: source.or_system(copied?).await?,
            operations: run.operations,
            holds_erased: run.inventory.needs_purge,
            coverage: source.coverage(),
            unfinished: run.unfinished,
        })
    }

    /// Creates or converts the tables if necessary. The caller must hold the lock.
    pub(crate) async fn inventory_or_create(&mut self) -> Result<Inventory, Error> {
        if !self.database.has_copy().await? {
            self.database.begin_write().await?;
            self.database.create().await?;
            self.needed.write(&mut self.database).await?;
            Inventory::empty().write(&mut self.database, None).await?;
            self.database.run("COMMIT").await?;
        }
        let mut inventory = Inventory::read(&mut self.database).await?;
        if inventory.format != Format::CURRENT {
            migration::migrate(&mut self.database, &mut inventory).await?;
        }
        Ok(inventory)
    }

    /// Repeats the copying until an erasure accounts for every missing value.
    async fn copy_with_erasures(
        &mut self,
        source: &Source,
        run: &mut Run<'_>,
    ) -> Result<Option<Arc<CertifiedCheckpoint>>, Error> {
        let query = format!(
            "SELECT log_index, ledger FROM operations WHERE {IS_UNACCOUNTED} AND {} ORDER BY log_index LIMIT 1",
            in_ledgers(&source.coverage().ledgers)
        );
        let (mut waiting_for, mut attempts) = (Vec::new(), 0);
        loop {
            if Arc::make_mut(&mut self.erasures).update(&source.trail).await? {
                stand_ins::apply(&mut self.database, &mut run.inventory, &self.erasures).await?;
            }
            let checkpoint = self.copy_ledgers(source, run).await?;
            let place = self.database.rows(&query, &[]).await?.concat();
            let Some(index) = place.first().and_then(Cell::as_u64) else { return Ok(checkpoint) };
            attempts = if waiting_for == place { attempts + 1 } else { 0 };
            if attempts == ERASURE_ATTEMPTS {
                return Err(Error::Withheld(LogIndex::new(index)));
            }
            waiting_for = place;
            self.settled.clear();
            tokio::time::sleep(ERASURE_PAUSE * attempts).await;
        }
    }

    /// Returns the checkpoint of the newest ledger.
    async fn copy_ledgers(
        &mut self,
        source: &Source,
        run: &mut Run<'_>,
    ) -> Result<Option<Arc<CertifiedCheckpoint>>, Error> {
        self.settle(source.trail.members(), &run.inventory).await;
        let (earlier, selected) = source.split();
        run.unfinished.clear();
        // The rest of a ledger that the copy has begun may erase some of its values.
        for member in earlier {
            if run.inventory.ledgers.contains_key(member.ledger.name()) {
                match self.copy_ledger(member, run).await {
                    Err(Error::Archive { ledger, .. }) => run.unfinished.push(ledger),
                    copied => drop(copied?),
                }
            }
        }
        let mut checkpoint = None;
        for member in selected {
            checkpoint = self.copy_ledger(member, run).await?;
        }
        Ok(checkpoint)
    }

    /// Finds the rotated ledgers that need no update. A trail has many, so they are checked concurrently.
    async fn settle(&mut self, members: &[Member], inventory: &Inventory) {
        if self.settled_age.elapsed() > RECHECK_INTERVAL {
            (self.settled, self.settled_age) = (Default::default(), Stopwatch::start());
        }
        let rotated =
            members.iter().filter(|it| it.rotation.is_some() && !self.settled.contains(it.ledger.name()));
        let checks = rotated.filter_map(|member| {
            let status = inventory.ledgers.get(member.ledger.name())?;
            // The update of a ledger that fails this check reports the error.
            Some(async move {
                let proven = status.prove(&member.ledger).await.ok()?;
                status.reaches(proven.as_deref()).then(|| status.ledger.clone())
            })
        });
        let whole: Vec<_> = futures::stream::iter(checks).buffer_unordered(CONCURRENT_CHECKS).collect().await;
        self.settled.extend(whole.into_iter().flatten());
    }

    /// Returns the checkpoint that the copy has reached, unless it needed none.
    async fn copy_ledger(
        &mut self,
        member: &Member,
        run: &mut Run<'_>,
    ) -> Result<Option<Arc<CertifiedCheckpoint>>, Error> {
        let name = member.ledger.name();
        if member.rotation.is_some() && self.settled.contains(name) {
            return Ok(None);
        }
        let copied = async {
            let checkpoint = run.inventory.status(name).prove(&member.ledger).await?;
            if let Some(checkpoint) = &checkpoint {
                self.copy_leaves(&member.ledger, checkpoint, run).await?;
            }
            Ok::<_, Error>(checkpoint)
        };
        Box::pin(copied).await.map_err(|error| error.in_ledger(name))
    }

    async fn copy_leaves(
        &mut self,
        ledger: &Ledger,
        certified: &CertifiedCheckpoint,
        run: &mut Run<'_>,
    ) -> Result<(), Error> {
        let (goal, mut status) = (certified.checkpoint(), run.inventory.status(ledger.name()));
        if status.tree.size() == goal.size {
            return Ok(());
        }
        if run.inventory.size().get() == 0
            && let Some((drop, _)) = self.database.dialect().postpone_index()
        {
            self.database.run(drop).await?;
        }
        let (sender, mut batches) = mpsc::channel(1);
        let range = (status.tree.size().next_index(), goal.size.next_index());
        // Dropping the set cancels the reader.
        let mut reader = JoinSet::new();
        reader.spawn(batch::read(ledger.clone(), range, run.scope, Arc::clone(&self.erasures), sender));
        let mut index = Writer::default();
        while let Some(batch) = batches.recv().await {
            status.tree.extend(batch.hashes.iter().copied());
            status.origin.clone_from(&goal.origin);
            status.checkpoint = (status.tree.size() == goal.size).then(|| certified.note().to_string());
            run.inventory.ledgers.insert(status.ledger.clone(), status.clone());
            batch.write(&mut self.database, ledger.name(), &mut run.inventory, &mut index).await?;
            run.operations += batch.operations.len() as u64;
            (run.progress)(status.tree.size().get(), goal.size.get());
        }
        reader.join_all().await.into_iter().collect::<Result<(), _>>()?;
        // The reader's proofs are against a checkpoint of its own.
        status.prove_prefix(ledger, certified).await
    }

    /// Updates the copy in `target` after every `interval`, until an error is not an [outage](Error::is_outage).
    ///
    /// `report` is told only what is new: an outage, the first update after it or after a rotation, and a change of
    /// [`Updated::holds_erased`].
    pub async fn follow<E: From<Error>>(
        self,
        target: &Target,
        mut source: Source,
        interval: Duration,
        mut report: impl FnMut(Result<Updated, Error>) -> Result<(), E>,
    ) -> Result<Infallible, E> {
        let mut open = Some(self);
        let mut held_erased = false;
        let mut last_failure = String::new();
        loop {
            let was_connected = open.is_some();
            let ledgers = source.trail.members().len();
            tokio::time::sleep(if was_connected { interval } else { RECONNECT_PAUSE }).await;
            let attempt = async {
                let mut mirror = match open.take() {
                    Some(mirror) => mirror,
                    None => Self::open(target).await?,
                };
                let updated = mirror.update(&mut source, &|_, _| {}).await?;
                Ok::<_, Error>((mirror, updated))
            };
            match attempt.await {
                Ok((mirror, updated)) => {
                    open = Some(mirror);
                    let was_rotated = source.trail.members().len() > ledgers;
                    if !was_connected || was_rotated || updated.holds_erased != held_erased {
                        held_erased = updated.holds_erased;
                        report(Ok(updated))?;
                    }
                }
                Err(error) if !error.is_outage() => return Err(error.into()),
                Err(error) => {
                    // The database may fail for another reason when it is back, such as a new CA. The cluster's errors always differ.
                    let is_database = !matches!(error, Error::Client(_));
                    let failure = format!("{error:?}");
                    if was_connected || (is_database && failure != last_failure) {
                        report(Err(error))?;
                    }
                    last_failure = failure;
                }
            }
        }
    }
}

const RECONNECT_PAUSE: Duration = Duration::from_secs(1);
