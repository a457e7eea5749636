//! The faults of `jepsen/`, made in the simulation.

use std::{fs, time::Duration};

use quorate_client::Client;
use quorate_jepsen::{
    fault::Fault,
    history::Recorder,
    liveness::{checks::RESUME_WITHIN, scenarios, writes},
    schedule::{Kind, Step},
    workload::clients::Clients,
};
use quorate_ledger::registry::NodeState;
use turmoil::Result;

use crate::{
    disk::End,
    kernel::{self, one_in, random},
    machine::name,
    operator,
    testbed::Simulated,
    world::{LATENCY, World},
};

/// Those that can be simulated. The damage is always that the whole directory is lost.
const KINDS: [Kind; 18] = [
    Kind::CrashOne,
    Kind::CrashMajority,
    Kind::CrashAll,
    Kind::Stop,
    Kind::CutPair,
    Kind::CutOneWay,
    Kind::Isolate,
    Kind::Bridge,
    Kind::Ring,
    Kind::Lose,
    Kind::Delay,
    Kind::Clock,
    Kind::SlowSync,
    Kind::PowerCutOne,
    Kind::PowerCutMajority,
    Kind::PowerCutAll,
    Kind::Damage,
    Kind::Leave,
];

/// The kinds for one seed. Scenarios are long and would displace the faults, so consecutive seeds share them out.
pub(crate) fn kinds(seed: u64, nodes: u64) -> Vec<Kind> {
    let scenarios: &[Kind] = match seed % 4 {
        0 => &[Kind::LargestTransaction, Kind::SlowLinks],
        1 => &[Kind::Idle],
        2 => &[Kind::SlowFollower],
        _ => &[],
    };
    // Three nodes only have to refuse the change, so the rarer clusters of five always get it.
    let change = (nodes > 3 || scenarios.is_empty()).then_some(&Kind::ChangeWhileDown);
    KINDS.iter().chain(scenarios).chain(change).copied().collect()
}

/// Runs the liveness scenario of a step.
pub(crate) fn scenario(world: &mut World, client: &Client, recorder: &Recorder, step: &Step) -> Result {
    eprintln!("{:?} {:?}", kernel::elapsed(), step.kinds);
    // A leader whose clock still drifts is right to hand over, even while the cluster is idle.
    world.machines.values().for_each(|machine| machine.troubles().drifts_since = None);
    let what = scenarios::run(&mut Simulated { world, client }, step, recorder)?;
    eprintln!("{:?} {what}", kernel::elapsed());
    pass_with_write(world, client, step.rest)
}

/// Makes the faults of a step, and puts them right. Both happen while calls of all clients are under way.
pub(crate) fn take(world: &mut World, client: &Client, clients: &Clients, step: &Step) -> Result {
    begin_calls(world, clients)?;
    let mut order = step.order.clone();
    if step.leader_first
        && let Some(place) = order.iter().position(|id| Some(*id) == world.leader())
    {
        order.swap(0, place);
    }
    let faults: Vec<Fault> =
        step.kinds.iter().map(|kind| kind.fault(&order, step.strength, step.seed)).collect();
    eprintln!("{:?} {faults:?} for {:?}", kernel::elapsed(), step.lasts);
    faults.iter().try_for_each(|fault| begin(world, client, fault))?;
    match step.leaves_majority() {
        true => pass_with_write(world, client, step.lasts)?,
        false => world.pass(step.lasts)?,
    }
    begin_calls(world, clients)?;
    faults.iter().rev().try_for_each(|fault| heal(world, client, fault))?;
    pass_with_write(world, client, step.rest)
}

/// Lets this time pass, or more until a write is certified.
fn pass_with_write(world: &mut World, client: &Client, time: Duration) -> Result {
    let took = writes::small(&mut Simulated { world, client }, RESUME_WITHIN)?;
    world.pass(time.saturating_sub(took))
}

/// Leaves them at any point between being sent and being answered.
fn begin_calls(world: &mut World, clients: &Clients) -> Result {
    clients.wake();
    world.pass(random(Duration::ZERO..LATENCY * 5))
}

fn begin(world: &mut World, client: &Client, fault: &Fault) -> Result {
    match *fault {
        Fault::Crash(ref machines) => end(world, machines, || End::Killed)?,
        Fault::PowerCut(ref machines) => end(world, machines, power_cut)?,
        Fault::Stop(id) => world.machines[&id].ask_to_stop(),
        Fault::Cut(ref ways) => {
            // What is held arrives late, as TCP would send it again. What is dropped ends its connection.
            let holds = one_in(2);
            for (from, to) in ways.iter().copied() {
                match holds && ways.contains(&(to, from)) {
                    true => world.sim.hold(name(from), name(to)),
                    false => world.sim.partition_oneway(name(from), name(to)),
                }
            }
        }
        Fault::Lose(id, _) => {
            others(world, id).for_each(|other| world.sim.set_link_fail_rate(name(id), other, 0.02))
        }
        Fault::Delay(id, least, more) => set_latency(world, id, (least + more) * 4),
        Fault::Clock(id, _) if one_in(4) => {
            world.machines[&id].troubles().drifts_since = Some(kernel::elapsed())
        }
        Fault::Clock(id, ahead_us) => {
            let mut troubles = world.machines[&id].troubles();
            (troubles.clock_ahead_us, troubles.drifts_since) = (ahead_us, None);
        }
        Fault::SlowSync(id, delay) => world.machines[&id].troubles().sync_delay = delay,
        Fault::Damage(id, _) => {
            world.end(id, End::Killed);
            fs::remove_dir_all(world.machines[&id].data())?;
            world.machines[&id].is_excused.set(true);
            world.start(id);
        }
        Fault::Leave(id) => {
            let (admin, node) = (client.admin(), operator::node(world, id));
            world.machines[&id].is_excused.set(true);
            drop(world.spawn(async move { admin.remove(node, 0).await }));
            interrupt(world)?;
        }
        _ => return Err(format!("{fault:?} cannot be simulated").into()),
    }
    Ok(())
}

fn heal(world: &mut World, client: &Client, fault: &Fault) -> Result {
    match *fault {
        Fault::Crash(ref machines) | Fault::PowerCut(ref machines) => restart(world, machines)?,
        Fault::Stop(id) => {
            world.wait_for("a node to stop", |world| {
                world.machines[&id].process.borrow().is_none().then_some(())
            })?;
            world.start(id);
        }
        Fault::Cut(ref ways) => ways.iter().for_each(|(from, to)| world.sim.release(name(*from), name(*to))),
        Fault::Lose(id, _) => {
            others(world, id).for_each(|other| world.sim.set_link_fail_rate(name(id), other, 0.0))
        }
        Fault::Delay(id, ..) => set_latency(world, id, LATENCY),
        // A drift lasts until the clock is next set.
        Fault::Clock(id, _) => world.machines[&id].troubles().clock_ahead_us = 0,
        Fault::SlowSync(id, _) => world.machines[&id].troubles().sync_delay = Duration::ZERO,
        Fault::Damage(id, _) => {
            let (admin, old) = (client.admin(), operator::node(world, id));
            let new = operator::reinstall(world, client, id)?;
            world.insist("a replacement", async move || admin.replace(old, new, 0).await)?;
            interrupt(world)?;
            operator::wait_until(world, old, NodeState::Removed)?;
        }
        Fault::Leave(id) => {
            operator::remove(world, client, id)?;
            let new = operator::add(world, client, id)?;
            interrupt(world)?;
            operator::wait_until(world, new, NodeState::Member)?;
        }
        _ => {}
    }
    Ok(())
}

/// Every other time, some machines lose power in the middle of what has just begun.
pub(crate) fn interrupt(world: &mut World) -> Result {
    if one_in(2) {
        return Ok(());
    }
    world.pass(Duration::from_millis(random(0..300)))?;
    let some: Vec<u64> = world.all().into_iter().filter(|_| !one_in(3)).collect();
    eprintln!("{:?} PowerCut({some:?}) for a moment", kernel::elapsed());
    end(world, &some, power_cut)?;
    restart(world, &some)
}

fn power_cut() -> End {
    End::PowerCut { kept: if one_in(2) { 0 } else { random(0..=100) } }
}

/// Ends processes together, or each in one of its next syncs.
fn end(world: &mut World, machines: &[u64], how: fn() -> End) -> Result {
    if one_in(2) {
        machines.iter().for_each(|id| world.machines[id].troubles().doom = Some((how(), random(0..8))));
        world.pass(Duration::from_secs(1))?;
    }
    machines.iter().for_each(|id| world.end(*id, how()));
    Ok(())
}

/// Now and then a machine loses power again while its node recovers or catches up.
fn restart(world: &mut World, machines: &[u64]) -> Result {
    machines.iter().for_each(|id| world.start(*id));
    if let Some(id) = machines.first().copied().filter(|_| one_in(4)) {
        world.machines[&id].troubles().doom = Some((power_cut(), random(0..80)));
        world.pass(Duration::from_secs(2))?;
        world.machines[&id].troubles().doom = None;
        world.start(id);
    }
    Ok(())
}

fn others(world: &World, id: u64) -> impl Iterator<Item = String> + use<> {
    world.all().into_iter().filter(move |other| *other != id).map(name)
}

fn set_latency(world: &World, id: u64, longest: Duration) {
    others(world, id).for_each(|other| world.sim.set_link_max_message_latency(name(id), other, longest));
}
