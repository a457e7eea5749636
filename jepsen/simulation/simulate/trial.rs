//! One seed: clients ask, faults come and go, everything heals, and the judge of `jepsen/` reads the history.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{Hash as _, Hasher as _},
    path::Path,
    sync::Arc,
    time::Duration,
};

use futures::TryStreamExt as _;
use quorate_client::{Client, LogIndex, LogRecord, Micros, ReadOptions, Transaction};
use quorate_core::name::LedgerName;
use quorate_jepsen::{
    history::Recorder,
    judge::{accused, all, coverage, replicas::Agreed},
    liveness::testbed::LEDGER,
    schedule::{Kind, schedule},
    workload::{clients::Clients, subscribers::Subscriber},
};
use quorate_runtime::clock::Clock;
use quorate_store::state::LedgerView;
use quorate_tests::{audit, oracle};
use serde::{Deserialize, Serialize};
use turmoil::Result;

use crate::{
    kernel::{self, one_in, random},
    nemesis, readiness,
    world::World,
};

/// A run in which nothing was wrong.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Passed {
    pub(crate) seed: u64,
    pub(crate) seconds: u64,
    pub(crate) operations: u64,
    pub(crate) faults: BTreeMap<String, u64>,
    /// Of every state of every node and every answer, with their times.
    pub(crate) digest: String,
}

pub(crate) fn run(seed: u64, length: Duration, only: &[Kind], folder: &Path) -> Result<Passed> {
    let nodes = if one_in(4) { 5 } else { 3 };
    // Never dropped: the process ends with the run.
    let world = Box::leak(Box::new(World::new(nodes, !seed.is_multiple_of(3), folder)?));
    nemesis::interrupt(world)?;
    world.wait_for("the founding", settled)?;
    let client = world.client(&world.all())?;
    let mut connections = vec![client.clone(); 2];
    for id in world.all() {
        connections.push(world.client(&[id])?);
    }
    let (count, recorder) = (connections.len(), Arc::new(Recorder::default()));
    let (pause, noting, first) = (pause(), Arc::clone(&recorder), client.clone());
    let (clients, subscriber) = world.call("the first writes", async move {
        first.create_ledger(LEDGER).await.expect("a healthy cluster");
        (
            Clients::start(connections, seed, ReadOptions::new(), pause, &noting).await,
            Subscriber::start(&first),
        )
    })?;

    let mut kinds = if only.is_empty() { nemesis::kinds(seed, nodes) } else { only.to_vec() };
    kinds.retain(|kind| kind.is_possible(nodes, true));
    let mut steps = Vec::new();
    for step in schedule(seed, nodes, &kinds, length).into_iter().take_while(|_| kernel::elapsed() < length) {
        let request = (step.kinds.iter().any(|kind| kind.loses_a_node()) || one_in(4)).then(request);
        let first = request.clone().map(|request| commit(world, &client, request)).transpose()?;
        if step.is_scenario() {
            world.wait_for("all nodes to catch up", settled)?;
            nemesis::scenario(world, &client, &recorder, &step)?;
        } else {
            nemesis::take(world, &client, &clients, &step)?;
        }
        readiness::wait_for_all(world)?;
        let again = request.map(|request| commit(world, &client, request)).transpose()?;
        if again != first {
            return Err(format!("a known request's answer never changes: {first:?}, then {again:?}").into());
        }
        recompute(world, step.order[0])?;
        nobody_is_accused(world)?;
        steps.push(step);
    }

    let healed_at = recorder.time();
    world.wait_for("every client to be served", |_| {
        (recorder.served_since(healed_at).len() == count).then_some(())
    })?;
    world.call("the last calls", clients.stop())?;
    let agreed = agreed(world)?;
    world.wait_for("the subscriber", |_| (subscriber.next() >= agreed.records.len() as u64).then_some(()))?;
    let operations = recorder.take();
    if let Some(problem) = all::problems(&agreed, &operations, &[subscriber.stop()]).into_iter().next() {
        return Err(problem.into());
    }
    format!("{operations:?}").hash(&mut world.digest);
    Ok(Passed {
        seed,
        seconds: kernel::elapsed().as_secs(),
        operations: operations.len() as u64,
        faults: coverage::happened(&steps),
        digest: format!("{:016x}", world.digest.finish()),
    })
}

/// How long clients rest, unless a fault begins or ends. A call in a quiet moment costs as much, and shows less.
fn pause() -> Duration {
    Duration::from_millis(if one_in(16) { random(100..1_000) } else { random(2_000..10_000) })
}

fn request() -> Transaction {
    let now = Clock::system().now().get();
    let not_after = Micros::new(now + 600 * Micros::PER_SECOND);
    Transaction::new().put("key", "value").idempotency_key(now.to_string()).not_after(not_after)
}

fn commit(world: &mut World, client: &Client, request: Transaction) -> Result<LogIndex> {
    let ledger = client.ledger(LEDGER);
    Ok(world.insist("a write", async move || ledger.commit(request.clone()).await)?.index)
}

/// The invariants of one store: *log index gap-free*, *revision r has the prev_index of r − 1*, and both roots recomputed.
fn recompute(world: &World, id: u64) -> Result {
    let observer = world.machines[&id].observer.borrow();
    Ok(observer.as_ref().map_or(Ok(()), |observer| observer.node.state.recompute())?)
}

/// No simulated disk lies, so no node has a reason to contradict itself.
fn nobody_is_accused(world: &World) -> Result {
    let found =
        world.machines.values().find_map(|machine| accused::problem(&machine.data(), &BTreeSet::new()));
    found.map_or(Ok(()), |evidence| Err(format!("evidence against an honest node: {evidence}").into()))
}

/// The ledger `default`, once all nodes follow a leader and have applied all that any of them has in its log.
fn settled(world: &World) -> Option<Arc<LedgerView>> {
    let view = world.machines[&world.leader()?].observer.borrow().as_ref()?.node.state.view();
    for machine in world.machines.values() {
        let observer = machine.observer.borrow();
        let observer = observer.as_ref()?;
        if [observer.consensus.log().bounds().last, observer.node.state.view().applied().last]
            != [view.applied().last; 2]
        {
            return None;
        }
    }
    view.ledger(&LedgerName::new("default").ok()?).cloned()
}

/// The log, recomputed by the oracle of the tests. New clients read it, so each node has to prove all epochs.
fn agreed(world: &mut World) -> Result<Agreed> {
    let ledger = world.wait_for("all nodes to catch up", settled)?;
    for id in world.all() {
        recompute(world, id)?;
        let ledger = world.client(&[id])?.ledger("default");
        world.insist("a read of a new client", async move || ledger.get("key", ReadOptions::new()).await)?;
    }
    let reader = world.client(&world.all())?.ledger("default");
    let records: Vec<LogRecord> = world.insist("the log", async move || {
        reader.transactions(LogIndex::new(0), None, true).try_collect().await
    })?;
    let leaves =
        ledger.records(LogIndex::new(0))?.map(|record| Ok(record?.leaf)).collect::<Result<Vec<_>>>()?;
    audit::states(&leaves, &records)?;
    Ok(Agreed { records, roots: oracle::log_roots(&oracle::leaf_hashes(&leaves)) })
}
