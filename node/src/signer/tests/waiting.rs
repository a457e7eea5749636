//! A call is woken when its cosignatures are there, in whatever order they came, and not before.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Wake, Waker},
    time::Duration,
};

use futures::{
    FutureExt as _,
    future::{self, BoxFuture},
};
use prost::Message as _;
use quorate_core::{
    checkpoint::Checkpoint,
    hash::sha256,
    name::LedgerName,
    position::{Epoch, Micros, NodeId, TreeSize},
};
use quorate_ledger::{outcome::NewCheckpoint, registry::COSIGNERS_KEY};
use quorate_proto::peer::v1 as pb;

use crate::{
    clock::Clock,
    consensus::PeerAnswer,
    context::NodeContext,
    evidence::EvidenceFiles,
    signer::{
        Outbox, OwnKey, Requirement, SignedRoot, Signer, deferral::Deferral, signer::to_wire,
        signing_guard::Statement,
    },
    state_machine::CheckpointSink as _,
    store::{
        log::{LogConfig, LogStore},
        state::{
            StateStore, StoredCosignature,
            testing::{
                Rig, START, apply_to, birth, block,
                founders::{founded, key},
                options, origin, put, request,
            },
        },
    },
    sync::lock,
};

/// A majority, as a call without a policy asks for it, and as the client library does.
const MAJORITY: [usize; 2] = [0, 2];

/// Peers who say nothing but what a test has them say.
struct Silent;

impl Outbox for Silent {
    fn send(&self, _: Vec<pb::Cosignature>) {}

    fn pause_batching(&self) {}

    fn ask(&self, _: NodeId, _: LedgerName, _: TreeSize, _: bool) -> PeerAnswer<Vec<pb::Cosignature>> {
        future::pending().boxed()
    }
}

/// A fourth node, which does not sign.
pub(super) struct Learner {
    pub(super) signer: Signer,
    _rig: Rig,
}

impl Learner {
    async fn start() -> Self {
        Self::with_peers(Arc::new(Silent)).await
    }

    pub(super) async fn with_peers(peers: Arc<dyn Outbox>) -> Self {
        let mut rig = founded();
        rig.store().flush().unwrap();
        rig.close();
        let state = Arc::new(StateStore::open(&rig.path(), rig.identity, options()).unwrap());
        let path = rig.home.path().join("log");
        LogStore::create(&path, rig.identity).unwrap();
        let log = LogStore::open(&path, rig.identity, LogConfig::default()).unwrap();
        let clock = Clock::manual(Micros::new(START)).0;
        let node = NodeContext { id: NodeId::new(4), ..NodeContext::of_test(state, clock) };
        let (evidence, key) = (EvidenceFiles::open(rig.home.path()), OwnKey::InProcess(Box::new(key(4))));
        let (signer, checkpoints) =
            Signer::open(&node, log, evidence, key, [7; 32].into(), Vec::new(), peers).unwrap();
        signer.start(checkpoints);
        let learner = Self { signer, _rig: rig };
        learner.enter(&learner.apply("first")).await;
        learner
    }

    /// Applies a block that creates a ledger, and gives the checkpoint of `_system`. The signer is not told.
    pub(super) fn apply(&self, name: &str) -> NewCheckpoint {
        let block = block(START, [birth(&origin(), name)]);
        apply_to(&self.signer.0.context.state, &block, None).unwrap().outcome.checkpoints.remove(0)
    }

    /// Returns when the signer knows that this node has computed the checkpoint.
    pub(super) async fn enter(&self, checkpoint: &NewCheckpoint) {
        self.signer.checkpoint(checkpoint.clone());
        while lock(&self.signer.0.cosignatures).head_size(&checkpoint.ledger) < checkpoint.size {
            assert_eq!(self.signer.0.context.health.fault(), None);
            tokio::task::yield_now().await;
        }
    }

    fn hear(&self, node: u8, checkpoint: &NewCheckpoint) {
        let message = to_wire(&checkpoint.ledger, checkpoint.size, &signed(node, checkpoint));
        self.signer.receive(NodeId::new(node.into()), vec![message]);
    }

    /// Acts as if many ledgers were being written. That lasts, because the clock stands still.
    fn defer_signatures(&self) {
        let (ledger, root) = (LedgerName::new("busy").unwrap(), sha256(&[b"busy"]));
        let mut deferral = lock(&self.signer.0.deferral);
        *deferral = Deferral::new(Some(0));
        for size in [1, 2].map(TreeSize::new) {
            let statement = Statement { ledger: ledger.clone(), size, root, time: 5, begins_epoch: false };
            deferral.offer(vec![statement], self.signer.0.context.clock.monotonic());
        }
    }

    /// Waits for a majority, and returns how many cosignatures the note has.
    async fn count_cosigners(&self, NewCheckpoint { ledger, size, root, .. }: &NewCheckpoint) -> usize {
        let (required, hour) = (Requirement::default(), Duration::from_secs(3_600));
        self.signer.wait_for_cosignatures(ledger, *size, *root, &required, hour).await.unwrap().times.len()
    }

    fn wait<'a>(&'a self, checkpoint: &'a NewCheckpoint, cosigners: usize) -> Call<'a> {
        let NewCheckpoint { ledger, size, root, .. } = checkpoint;
        Call::waiting(async move {
            let (required, hour) = (Requirement::nodes(cosigners), Duration::from_secs(3_600));
            let note = self.signer.wait_for_cosignatures(ledger, *size, *root, &required, hour).await;
            assert!(note.unwrap().times.len() >= cosigners.max(2));
        })
    }
}

pub(super) fn signed(node: u8, &NewCheckpoint { ref ledger, size, root, .. }: &NewCheckpoint) -> SignedRoot {
    let checkpoint = Checkpoint { origin: origin().ledger(ledger).to_string(), size, root };
    let made = key(node).cosign(&checkpoint, 5).unwrap();
    SignedRoot { root, time: made.time, signature: made.signature }
}

/// Polled by hand, so that a test sees whether it was woken.
struct Call<'a> {
    future: BoxFuture<'a, ()>,
    woken: Arc<Woken>,
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl<'a> Call<'a> {
    fn waiting(future: impl Future<Output = ()> + Send + 'a) -> Self {
        let mut call = Self { future: future.boxed(), woken: Arc::default() };
        assert!(!call.poll());
        call
    }

    fn poll(&mut self) -> bool {
        self.future.poll_unpin(&mut Context::from_waker(&Waker::from(Arc::clone(&self.woken)))).is_ready()
    }

    fn was_woken(&self) -> bool {
        self.woken.0.swap(false, Ordering::Relaxed)
    }

    fn is_answered(&mut self) -> bool {
        self.was_woken() && self.poll()
    }
}

#[tokio::test]
async fn signatures_that_are_too_few_or_of_another_checkpoint_wake_nobody() {
    let node = Learner::start().await;
    let (other, wanted) = (node.apply("a"), node.apply("b"));
    let (mut calls, mut for_all) = (MAJORITY.map(|count| node.wait(&wanted, count)), node.wait(&wanted, 3));
    node.enter(&other).await;
    (1..=3).for_each(|signer| node.hear(signer, &other));
    node.enter(&wanted).await;
    node.hear(1, &wanted);
    assert!(!calls.iter().any(Call::was_woken));
    node.hear(2, &wanted);
    assert!(calls.iter_mut().all(Call::is_answered));
    assert!(!for_all.was_woken());
    node.hear(3, &wanted);
    assert!(for_all.is_answered());
}

#[tokio::test]
async fn signatures_that_came_before_the_block_answer_a_call() {
    let node = Learner::start().await;
    let wanted = node.apply("a");
    (1..=3).for_each(|signer| node.hear(signer, &wanted));
    let mut calls = MAJORITY.map(|count| node.wait(&wanted, count));
    node.enter(&wanted).await;
    assert!(calls.iter_mut().all(Call::is_answered));
}

#[tokio::test]
async fn a_spare_signature_is_served_only_once_verified_and_not_to_a_waiting_call() {
    let node = Learner::start().await;
    node.enter(&node.apply("a")).await;
    node.defer_signatures();
    for (key, is_genuine, later) in [("genuine", true, 3), ("forged", false, 2)] {
        let block = block(START, [request("a", key, [put(b"k", b"v")])]);
        let wanted =
            apply_to(&node.signer.0.context.state, &block, None).unwrap().outcome.checkpoints.remove(0);
        node.enter(&wanted).await;
        let mut waiting = Call::waiting(node.count_cosigners(&wanted).map(|count| assert_eq!(count, 2)));
        (1..=2).for_each(|signer| node.hear(signer, &wanted));
        let third = to_wire(&wanted.ledger, wanted.size, &signed(if is_genuine { 3 } else { 1 }, &wanted));
        node.signer.receive(NodeId::new(3), vec![third]);
        assert!(waiting.is_answered());
        assert_eq!(node.count_cosigners(&wanted).await, later, "{key}");
    }
}

#[tokio::test]
async fn a_node_that_signs_another_root_holds_up_no_call_and_no_subscription() {
    let node = Learner::start().await;
    let wanted = node.apply("a");
    node.enter(&wanted).await;
    node.hear(3, &NewCheckpoint { root: sha256(&[b"another history"]), ..wanted.clone() });
    node.hear(1, &wanted);
    let mut calls = MAJORITY.map(|count| node.wait(&wanted, count));
    let mut subscription =
        Call::waiting(node.signer.wait_for_larger_certified(&wanted.ledger, TreeSize::ZERO));
    node.hear(2, &wanted);
    assert_eq!((calls.each_mut().map(Call::is_answered), subscription.is_answered()), ([true; 2], true));
}

#[tokio::test]
async fn signatures_that_go_only_to_the_store_answer_a_call() {
    let node = Learner::start().await;
    let old = node.apply("a");
    node.enter(&node.apply("b")).await;
    let mut calls = MAJORITY.map(|count| node.wait(&old, count));
    for (signer, is_enough) in [(1, false), (2, true)] {
        let SignedRoot { time, signature, .. } = signed(signer, &old);
        let stored = StoredCosignature { node: NodeId::new(signer.into()), time_s: time, signature };
        node.signer.save_cosignature(&old.ledger, old.size, stored).unwrap();
        assert_eq!(calls.each_mut().map(Call::is_answered), [is_enough; 2]);
    }
}

#[tokio::test]
async fn a_snapshot_waits_until_the_change_of_epoch_before_it_is_certified() {
    let node = Learner::start().await;
    let state = &node.signer.0.context.state;
    let set = put(COSIGNERS_KEY, &state.view().cluster().registry.next_set().encode_to_vec());
    let block = block(START, [request("_system", "next epoch", vec![set])]);
    let change = apply_to(state, &block, None).unwrap().outcome.checkpoints.remove(0);
    node.enter(&change).await;
    let mut snapshot = Call::waiting(node.signer.certificates(Vec::new()).map(|notes| drop(notes.unwrap())));
    (1..=2).for_each(|signer| node.hear(signer, &change));
    assert!(snapshot.is_answered());
}

/// Clients need this checkpoint to follow any later change, and the nodes that signed it may have left.
#[tokio::test]
async fn the_beginning_of_the_first_epoch_stays_certified_when_it_is_replayed() {
    let node = Learner::start().await;
    let (state, later) = (&node.signer.0.context.state, node.apply("a"));
    let view = state.view();
    let (system, size) = (view.system().unwrap(), view.epoch_size(Epoch::new(1)).unwrap().unwrap());
    let (root, sets) = (system.root_at(size).unwrap().unwrap(), view.certifiers(system, size).unwrap());
    let beginning = NewCheckpoint { size, root, sets: sets.to_vec(), ..later.clone() };
    let stored = [1, 2].map(|signer| {
        let SignedRoot { time, signature, .. } = signed(signer, &beginning);
        StoredCosignature { node: NodeId::new(signer.into()), time_s: time, signature }
    });
    state.put_cosignatures(system.id(), size, &stored).unwrap();
    node.signer.checkpoint(beginning);
    node.enter(&later).await;
    assert!(node.signer.is_certified(&later.ledger, size, root).await);
}
