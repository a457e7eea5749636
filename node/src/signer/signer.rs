//! The signer itself: cosigns the checkpoints of the blocks that were applied here, and acts on what its own
//! and others' signatures show.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use quorate_core::{
    key::{CosignerKey, LogKey, VerifierKey},
    name::LedgerName,
    position::{Epoch, Micros, NodeId, TreeSize},
};
use quorate_ledger::{outcome::NewCheckpoint, registry::CosignerSet, view::LedgerHead};
use quorate_proto::peer::v1 as pb;
use tokio::sync::{Mutex as AsyncMutex, Notify, mpsc, watch};
use tower::BoxError;
use zeroize::Zeroizing;

use super::{
    batching::{Batching, MAX_BATCH, on_signatures},
    certification::{CosignerKeys, Disagreement, SignedRoot},
    cosignatures::{Change, Cosignatures},
    deferral::Deferral,
    external_key::ExternalKey,
    signing_guard::{CheckpointToSign, SigningFault, SigningGuard, Statement, check_state, epoch_statements},
    signing_time::SigningTime,
    snapshot_signers::{KnownSigners, check_snapshot},
    waiters::{Waiters, Wanted},
    witness_cosignatures::WitnessCosignatures,
};
use crate::{
    blocks::snapshot_metadata,
    consensus::PeerAnswer,
    context::NodeContext,
    evidence::EvidenceFiles,
    state_machine::{CheckpointSink, head_checkpoints},
    store::{
        faults::StoreFault,
        log::LogStore,
        state::{ReadView, StoredCosignature},
    },
    sync::lock,
};

/// How long the signatures of a snapshot's heads are waited for.
const SNAPSHOT_SIGNED_IN: Duration = Duration::from_secs(10);

/// How often to look how far the replay after a start has come.
const REPLAY_LOOK: Duration = Duration::from_millis(100);

/// The way to the other members. Nothing but [`Outbox::ask`] waits.
pub trait Outbox: Send + Sync + 'static {
    /// Sends this node's cosignatures to every other member. What a slow one cannot take is dropped: it asks for it
    /// later.
    fn send(&self, cosignatures: Vec<pb::Cosignature>);

    /// Tells every other member that somebody waits here for certificates.
    fn pause_batching(&self);

    /// Asks a member for its own cosignatures from a size on; with `refresh` it signs the newest checkpoint again first.
    fn ask(
        &self,
        node: NodeId,
        ledger: LedgerName,
        from: TreeSize,
        refresh: bool,
    ) -> PeerAnswer<Vec<pb::Cosignature>>;
}

/// This node's cosigner key.
#[derive(Debug)]
pub enum OwnKey {
    InProcess(Box<CosignerKey>),
    External(Arc<ExternalKey>),
}

/// The signer of a node. Cheap to clone.
#[derive(Clone)]
pub struct Signer(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub(super) context: NodeContext,
    pub(super) evidence: EvidenceFiles,
    pub(super) outbox: Arc<dyn Outbox>,
    pub(super) key: OwnKey,
    log: LogStore,
    log_secret: Zeroizing<[u8; 32]>,
    log_keys: Mutex<BTreeMap<LedgerName, Arc<LogKey>>>,
    /// Leads to [`Signer::start`].
    to_sign: mpsc::UnboundedSender<NewCheckpoint>,
    batching: Batching,
    time: SigningTime,
    /// Signs one batch at a time, so that records become durable in order.
    guard: AsyncMutex<SigningGuard>,
    pub(super) cosignatures: Mutex<Cosignatures>,
    /// No other lock is taken while it is held.
    pub(super) deferral: Mutex<Deferral>,
    /// Notified when `deferral` has released statements.
    pub(super) released: Notify,
    pub(super) witnesses: WitnessCosignatures,
    /// Held by whoever has the signatures of a ledger renewed for all who wait for that.
    pub(super) renewing: Mutex<BTreeMap<LedgerName, Arc<AsyncMutex<()>>>>,
    /// The latest renewal round of each ledger: its monotonic start, and a channel that closes when it ends.
    pub(super) rounds: Mutex<BTreeMap<LedgerName, (Duration, watch::Receiver<()>)>>,
    /// The largest size that was certified since somebody first waited for one, by ledger.
    pub(super) certified: Mutex<BTreeMap<LedgerName, watch::Sender<TreeSize>>>,
    /// Counts changes that somebody may wait for.
    pub(super) changes: watch::Sender<u64>,
    /// Locked before `cosignatures`, where both are.
    pub(super) waiters: Waiters,
}

impl Signer {
    /// A signer that signs nothing yet, and what it is to begin with: the heads of all ledgers, then what is applied.
    /// `witnesses` are the keys of the outside witnesses that this node asks.
    ///
    /// # Errors
    /// When the record of what this node signed is unreadable, or the state contradicts it.
    pub fn open(
        context: &NodeContext,
        log: LogStore,
        evidence: EvidenceFiles,
        key: OwnKey,
        log_secret: Zeroizing<[u8; 32]>,
        witnesses: Vec<VerifierKey>,
        outbox: Arc<dyn Outbox>,
    ) -> Result<(Self, mpsc::UnboundedReceiver<NewCheckpoint>), SigningFault> {
        let view = context.state.view();
        check_state(&log, &view)?;
        let guard = SigningGuard::open(log.clone());
        let founders = context.cluster.members.values().map(|member| (member.id, member.cosigner.clone()));
        let (to_sign, checkpoints) = mpsc::unbounded_channel();
        let signer = Self(Arc::new(Inner {
            context: context.clone(),
            evidence,
            outbox,
            key,
            log,
            log_secret,
            log_keys: Mutex::default(),
            to_sign,
            batching: Batching::new(context.clock.clone()),
            time: SigningTime::new(context.clock.clone()),
            guard: AsyncMutex::new(guard?),
            cosignatures: Mutex::new(Cosignatures::new(founders.collect())),
            deferral: Mutex::new(Deferral::new(context.limits.eager_ledgers)),
            released: Notify::new(),
            witnesses: WitnessCosignatures::new(witnesses),
            renewing: Mutex::default(),
            rounds: Mutex::default(),
            certified: Mutex::default(),
            changes: watch::Sender::new(0),
            waiters: Waiters::default(),
        }));
        for head in head_checkpoints(&view)? {
            signer.checkpoint(head);
        }
        Ok((signer, checkpoints))
    }

    /// Starts signing. Only once nothing speaks against this node's files any more.
    pub fn start(&self, checkpoints: mpsc::UnboundedReceiver<NewCheckpoint>) {
        tokio::spawn(self.clone().sign_all(checkpoints));
        tokio::spawn(self.clone().sign_released());
        tokio::spawn(self.clone().save_regularly());
        tokio::spawn(self.clone().ask_for_missing());
        tokio::spawn(self.clone().fetch_awaited());
        tokio::spawn(self.clone().sign_epochs_again());
        if let OwnKey::External(key) = &self.0.key {
            let (key, signer) = (Arc::clone(key), self.clone());
            tokio::spawn(async move {
                key.run(&signer.0.context, |statement, signature| signer.publish(&[(statement, signature)]))
                    .await;
            });
        }
    }

    /// Signs what this node stated about the beginnings of epochs before it started: its key may have been away then, or all
    /// nodes may have crashed before they flushed the signatures.
    async fn sign_epochs_again(self) {
        let statements = match epoch_statements(&self.0.log) {
            Ok(statements) => statements,
            Err(fault) => return self.0.context.health.fail(fault.to_string()),
        };
        for statement in statements {
            while lock(&self.0.cosignatures).head_size(&statement.ledger) < statement.size {
                tokio::time::sleep(REPLAY_LOOK).await;
            }
            if self.0.context.health.is_good() {
                self.sign_statements(vec![statement]);
            }
        }
    }

    /// Somebody waits for a certificate, or will when the request that is about to be made is applied: for a second,
    /// this node and the others do not wait for more checkpoints before they sign.
    pub fn pause_batching(&self) {
        if self.0.batching.pause() {
            self.0.outbox.pause_batching();
        }
    }

    /// Somebody waits at another member.
    pub fn pause_batching_for_peer(&self) {
        self.0.batching.pause_for_peer();
    }

    async fn sign_all(self, mut checkpoints: mpsc::UnboundedReceiver<NewCheckpoint>) {
        let mut arrived = Vec::new();
        while checkpoints.recv_many(&mut arrived, MAX_BATCH).await > 0 {
            match self.gather(&mut arrived, &mut checkpoints).await {
                Some(batch) => self.sign(&batch).await,
                None => return,
            }
        }
    }

    /// Gathers the checkpoints that are signed together. `None` when nothing is to be signed any more.
    async fn gather(
        &self,
        arrived: &mut Vec<NewCheckpoint>,
        checkpoints: &mut mpsc::UnboundedReceiver<NewCheckpoint>,
    ) -> Option<Vec<CheckpointToSign>> {
        let mut batch = Vec::new();
        let due = self.0.batching.wait();
        tokio::pin!(due);
        loop {
            self.enter(arrived, &mut batch)?;
            if batch.len() >= MAX_BATCH {
                return Some(batch);
            }
            tokio::select! {
                biased;
                () = &mut due => return Some(batch),
                taken = checkpoints.recv_many(arrived, MAX_BATCH - batch.len()) => if taken == 0 {
                    return Some(batch);
                },
            }
        }
    }

    /// Notes what this node computed, and adds to the batch what it has to sign. `None` when nothing is to be signed
    /// any more.
    fn enter(&self, arrived: &mut Vec<NewCheckpoint>, batch: &mut Vec<CheckpointToSign>) -> Option<()> {
        let NodeContext { id, cluster, health, .. } = &self.0.context;
        if !health.is_good() {
            return None;
        }
        let to_sign =
            |ledger, size, root| CheckpointToSign { ledger, size, root, refresh: false, begins_epoch: false };
        for NewCheckpoint { ledger, size, root, sets, .. } in arrived.drain(..) {
            let in_force = self.keys_of(&sets).map_err(|fault| health.fail(fault.to_string())).ok()?;
            // A node that does not count signs nothing.
            let counts = in_force.iter().any(|set| set.contains(*id));
            let origin = cluster.origin.ledger(&ledger);
            let change = lock(&self.0.cosignatures).computed(&ledger, &origin, size, root, in_force);
            self.act_on(&ledger, change);
            let begins_epoch = self
                .begins_epoch(&ledger, size, &sets)
                .map_err(|fault| health.fail(fault.to_string()))
                .ok()?;
            // After a replay, the checkpoint in memory hides the stored one, and its signers may have left since.
            if begins_epoch {
                self.reload_cosignatures(size).map_err(|fault| health.fail(fault.to_string())).ok()?;
            }
            if counts {
                batch.push(CheckpointToSign { begins_epoch, ..to_sign(ledger, size, root) });
            }
        }
        let again = lock(&self.0.cosignatures).adopt_newest_set();
        again.iter().for_each(|(ledger, ..)| self.announce_certified(ledger));
        if lock(&self.0.cosignatures).newest_set().contains(*id) {
            batch.extend(again.into_iter().map(|(ledger, size, root)| to_sign(ledger, size, root)));
        }
        // The signatures of the others may be here already, and no further one may come.
        self.note_change();
        Some(())
    }

    /// Whether the newest of the sets that certify a checkpoint begins with it. The first epoch has no set before it, and clients
    /// need the proof of its beginning as much as that of any other.
    fn begins_epoch(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        sets: &[Arc<CosignerSet>],
    ) -> Result<bool, StoreFault> {
        let Some(newest) = sets.last().filter(|_| ledger.is_registry()) else { return Ok(false) };
        Ok(self.0.context.state.view().epoch_size(Epoch::new(newest.epoch))? == Some(size))
    }

    /// Signs, keeps and sends. A node with a fault signs nothing any more, whoever asks.
    pub(super) async fn sign(&self, batch: &[CheckpointToSign]) {
        let NodeContext { clock, health, .. } = &self.0.context;
        let mut guard = self.0.guard.lock().await;
        if !health.is_good() {
            return;
        }
        match guard.promise(batch, self.now_s()).await {
            Ok(statements) => {
                let promised = statements.len();
                let statements = lock(&self.0.deferral).offer(statements, clock.monotonic());
                if statements.len() < promised {
                    metrics::counter!("quorate_signer_deferred_total")
                        .increment((promised - statements.len()) as u64);
                }
                let signer = self.clone();
                on_signatures(statements.len(), move || signer.sign_statements(statements)).await;
            }
            Err(fault) => health.fail(fault.to_string()),
        }
    }

    pub(super) fn sign_statements(&self, statements: Vec<Statement>) {
        let NodeContext { cluster, health, .. } = &self.0.context;
        let key = match &self.0.key {
            OwnKey::InProcess(key) => key,
            OwnKey::External(key) => return key.submit(statements),
        };
        let signed = statements.iter().map(|one| {
            key.cosign(&one.checkpoint(&cluster.origin), one.time).map(|made| (one, made.signature))
        });
        match signed.collect::<Result<Vec<_>, _>>() {
            Ok(signed) => self.publish(&signed),
            Err(error) => health.fail(error.to_string()),
        }
    }

    /// Keeps and sends this node's own signatures.
    fn publish(&self, signed: &[(&Statement, [u8; 64])]) {
        let NodeContext { id, health, .. } = &self.0.context;
        let mut messages = Vec::with_capacity(signed.len());
        for &(&Statement { ref ledger, size, root, time, begins_epoch }, signature) in signed {
            let root = SignedRoot { root, time, signature };
            messages.push(to_wire(ledger, size, &root));
            let (change, is_in_memory) = {
                let mut cosignatures = lock(&self.0.cosignatures);
                (
                    cosignatures.add_own(ledger, *id, size, root),
                    cosignatures.checkpoint(ledger, size).is_some(),
                )
            };
            self.act_on(ledger, change);
            let stored = StoredCosignature { node: *id, time_s: time, signature };
            if (begins_epoch || !is_in_memory)
                && let Err(fault) = self.save_cosignature(ledger, size, stored)
            {
                return health.fail(fault.to_string());
            }
        }
        if !messages.is_empty() {
            self.0.outbox.send(messages);
            self.note_signatures(
                signed.iter().map(|(statement, _)| (statement.ledger.clone(), statement.size)),
            );
        }
    }

    /// Acts on what a new root or signature changed. True when somebody may wait for it.
    pub(super) fn act_on(&self, ledger: &LedgerName, change: Change) -> bool {
        match change {
            Change::None => false,
            Change::Added => true,
            Change::Contradiction(evidence) => {
                self.0.evidence.keep(&evidence);
                false
            }
            Change::Certified => {
                self.announce_certified(ledger);
                true
            }
            Change::Disagreement(disagreement) => {
                self.report(ledger, &disagreement);
                // The disagreement may be an earlier signature's, and this one may have made a majority.
                self.announce_certified(ledger);
                true
            }
        }
    }

    /// Wakes those who wait for a larger certified size.
    fn announce_certified(&self, ledger: &LedgerName) {
        let size = self.certified_size(ledger);
        if let Some(announced) = lock(&self.0.certified).get(ledger) {
            // Another thread may have overtaken this one.
            announced.send_modify(|announced| *announced = size.max(*announced));
        }
    }

    /// Keeps the evidence that roots differ, and stops this node if it is the one that is wrong.
    fn report(&self, ledger: &LedgerName, disagreement: &Disagreement) {
        let Disagreement { size, ours, theirs, nodes, outvoted } = disagreement;
        metrics::counter!("quorate_root_mismatch_total").increment(1);
        let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        let nodes = nodes.join(", ");
        tracing::error!(%ledger, %size, %ours, %theirs, nodes, "signed roots differ");
        let evidence = lock(&self.0.cosignatures).evidence_of_disagreement(ledger, *size);
        evidence.iter().for_each(|evidence| self.0.evidence.keep(evidence));
        if *outvoted {
            self.0.context.health.fail(format!(
                "diverged: ledger {ledger} at size {size} has the root {ours} here, and nodes {nodes} signed \
                 {theirs}; keep this node's files for examination and replace it by a new node"
            ));
        }
    }

    /// Has to follow each new root and signature, in memory or in the store.
    pub(super) fn note_change(&self) {
        self.0.changes.send_modify(|count| *count = count.wrapping_add(1));
        self.0.waiters.wake_unless(|wanted| self.lacks(wanted));
    }

    /// Like [`Self::note_change`], when only these checkpoints have new signatures. With many ledgers, nearly every call waits for a
    /// checkpoint of its own, and checking all of them after each message would be expensive.
    pub(super) fn note_signatures(&self, checkpoints: impl IntoIterator<Item = (LedgerName, TreeSize)>) {
        self.0.changes.send_modify(|count| *count = count.wrapping_add(1));
        self.0.waiters.wake_at_unless(checkpoints, |wanted| self.lacks(wanted));
    }

    fn lacks(&self, Wanted { ledger, size, required }: &Wanted) -> bool {
        lock(&self.0.cosignatures).lacks(ledger, *size, required)
    }

    /// The keys of these sets, which were checked when they were applied.
    pub(super) fn keys_of(&self, sets: &[Arc<CosignerSet>]) -> Result<Vec<Arc<CosignerKeys>>, StoreFault> {
        let keys = lock(&self.0.cosignatures).keys_of(sets);
        keys.map_err(|problem| StoreFault::damaged("_system", problem))
    }

    /// The largest size of a ledger that is certified; zero when there is none.
    pub fn certified_size(&self, ledger: &LedgerName) -> TreeSize {
        lock(&self.0.cosignatures).certified_size(ledger)
    }

    /// The nodes that have not cosigned the newest checkpoint of a ledger. If all have, this node has yet to get to a newer one.
    pub(crate) fn missing_cosigners(&self, ledger: &LedgerName) -> Vec<NodeId> {
        let mut cosignatures = lock(&self.0.cosignatures);
        let size = cosignatures.head_size(ledger);
        let missing = cosignatures.checkpoint(ledger, size).map(|head| head.missing()).unwrap_or_default();
        if missing.is_empty() { vec![self.0.context.id] } else { missing.into_iter().collect() }
    }

    /// How many cosignatures are a majority of the newest cosigner set.
    pub fn majority(&self) -> usize {
        lock(&self.0.cosignatures).newest_set().majority()
    }

    pub(crate) fn time(&self) -> &SigningTime {
        &self.0.time
    }

    /// The time with which a signature would be dated now.
    pub(super) fn now_s(&self) -> u64 {
        self.0.time.now(|| {
            let view = self.0.context.state.view();
            view.ledgers().iter().map(|ledger| ledger.head().time).max().unwrap_or(Micros::new(0))
        })
    }

    pub(crate) fn witnesses(&self) -> &WitnessCosignatures {
        &self.0.witnesses
    }

    /// The cluster's log secret, for a node that joins.
    pub(crate) fn log_secret(&self) -> Zeroizing<[u8; 32]> {
        self.0.log_secret.clone()
    }

    pub fn log_key(&self, ledger: &LedgerName) -> Arc<LogKey> {
        let mut keys = lock(&self.0.log_keys);
        let derive =
            || Arc::new(LogKey::derive(&self.0.log_secret, &self.0.context.cluster.origin.ledger(ledger)));
        Arc::clone(keys.entry(ledger.clone()).or_insert_with(derive))
    }
}

impl CheckpointSink for Signer {
    fn checkpoint(&self, checkpoint: NewCheckpoint) {
        if self.0.to_sign.send(checkpoint).is_err() {
            // Only after a fault, or at the end of the process.
            tracing::debug!("the signer has ended");
        }
    }

    fn is_awaited(&self) -> bool {
        self.0.batching.is_paused()
    }

    fn accepts(&self, snapshot: &ReadView, notes: &[String]) -> Result<(), BoxError> {
        let NodeContext { cluster, state, .. } = &self.0.context;
        let founders = Arc::clone(lock(&self.0.cosignatures).founders());
        let known = KnownSigners { founders, set: state.view().cluster().registry.cosigners().cloned() };
        check_snapshot(&self.0.log, &cluster.origin, known, snapshot, notes)?;
        snapshot_metadata::check(cluster, snapshot)
    }

    fn certificates(&self, heads: Vec<Arc<LedgerHead>>) -> BoxFuture<'static, Result<Vec<String>, BoxError>> {
        let signer = self.clone();
        async move {
            signer.wait_for_epoch_change(SNAPSHOT_SIGNED_IN).await?;
            let notes = heads.iter().map(|head| async {
                let (size, root) = (head.frontier.size(), head.frontier.root());
                let certified = signer.wait_for_certified(&head.name, size, root, SNAPSHOT_SIGNED_IN).await;
                certified.map(|certified| certified.note.to_string())
            });
            Ok(futures::future::try_join_all(notes).await?)
        }
        .boxed()
    }
}

pub(super) fn to_wire(ledger: &LedgerName, size: TreeSize, signed: &SignedRoot) -> pb::Cosignature {
    pb::Cosignature {
        ledger: ledger.as_str().to_owned(),
        size: size.get(),
        root: signed.root.as_bytes().to_vec().into(),
        time_s: signed.time,
        signature: signed.signature.to_vec().into(),
        witness: None,
    }
}
