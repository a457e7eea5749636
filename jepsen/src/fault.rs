//! What goes wrong with nodes and between them, and how it is put right again.

use std::{fmt, process::Stdio, time::Duration};

use quorate_tests::{process, strace::Faulty};

use crate::{damage::damage, delay::Delayed, liar::Liar, network::Network, nodes::Nodes, states::State};

const SYNCS: &str = "fdatasync,fsync";
/// How long a disk lies before it loses power.
const LYING: Duration = Duration::from_secs(2);
/// Something that goes wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// Nodes are killed (SIGKILL).
    Crash(Vec<u64>),
    /// A node is stopped in good order (SIGTERM).
    Stop(u64),
    /// Nodes freeze (SIGSTOP): their kernels still accept connections.
    Freeze(Vec<u64>),
    /// Nothing arrives on these ways between two nodes. Clients reach all of them.
    Cut(Vec<(u64, u64)>),
    /// So many packets of a hundred to and from a node are lost.
    Lose(u64, u32),
    /// Packets to a node take longer: by the first time, and by up to the second by chance, so that they overtake each other.
    Delay(u64, Duration, Duration),
    /// The clock of a node jumps by so many microseconds.
    Clock(u64, i64),
    /// The clock of a node gains so many hundredths of the time that passes.
    Drift(u64, i64),
    /// Each sync of a node's log takes so much longer.
    SlowSync(u64, Duration),
    /// The syncs of each thread of a node fail, from this one on. What they should have written is lost.
    FailingSync(u64, u32),
    /// The syncs of a node do nothing; then it loses power, and comes back without what it had promised.
    LyingSync(u64),
    /// Another program leaves so many MiB of a node's disk free.
    FullDisk(u64, u64),
    /// Machines lose power, and with it everything that was not synced.
    PowerCut(Vec<u64>),
    /// A node is killed, and comes back with a file damaged as this seed says.
    Damage(u64, u64),
    /// An operator removes a node from the cluster. Afterwards a new one is added.
    Leave(u64),
    /// A node is killed, and a process with its keys tells this lie to whoever calls it.
    Lie(u64, &'static str),
    /// A node is stopped in good order, and comes back with the present release.
    Upgrade(u64),
}

/// A fault that has begun. [`Begun::heal`] ends it.
#[derive(Debug)]
#[must_use]
pub struct Begun {
    fault: Fault,
    /// Ends with what holds it up.
    held: Option<Held>,
    /// What was done to which file.
    damage: Option<String>,
}

#[derive(Debug)]
enum Held {
    #[expect(dead_code, reason = "only dropped")]
    Packets(Delayed),
    #[expect(dead_code, reason = "only dropped")]
    Calls(Faulty),
    #[expect(dead_code, reason = "only dropped")]
    Command(tokio::process::Child),
    #[expect(dead_code, reason = "only dropped")]
    Liar(Liar),
}

impl Fault {
    /// Makes it go wrong.
    pub fn begin(self, nodes: &mut Nodes) -> Begun {
        let (mut held, mut done) = (None, None);
        match &self {
            Self::Crash(ids) => ids.iter().for_each(|id| nodes.cluster.kill(*id)),
            Self::Stop(id) | Self::Upgrade(id) => drop(nodes.cluster.terminate(*id)),
            Self::Freeze(ids) => signal(nodes, ids, "STOP"),
            Self::Cut(ways) => network(nodes).cut(ways),
            Self::Lose(id, percent) => network(nodes).lose(*id, *percent),
            Self::Delay(id, delay, jitter) => {
                held = Some(Held::Packets(Delayed::begin(*id, *delay, *jitter)))
            }
            Self::Clock(id, ahead_us) => nodes.set_clock(*id, *ahead_us, 0),
            Self::Drift(id, percent) => nodes.set_clock(*id, 0, *percent),
            Self::SlowSync(id, delay) => {
                let fault = format!("delay_exit={}", delay.as_micros());
                held = Some(Held::Calls(Faulty::attach(&nodes.cluster, *id, "fdatasync", &fault)));
            }
            Self::FailingSync(id, first) => {
                let fault = format!("error=EIO:when={first}+");
                held = Some(Held::Calls(Faulty::attach(&nodes.cluster, *id, SYNCS, &fault)));
            }
            Self::LyingSync(id) => {
                let _lying = Faulty::attach(&nodes.cluster, *id, SYNCS, "retval=0");
                std::thread::sleep(LYING);
                cut_power(nodes, &[*id]);
                // What a majority has lost is lost, so the others must have what it acknowledged before it votes again.
                std::thread::sleep(LYING);
                power_up(nodes, &[*id]);
            }
            Self::FullDisk(id, free_mib) => nodes.disks[id].fill(*free_mib),
            Self::PowerCut(ids) => cut_power(nodes, ids),
            Self::Damage(id, seed) => {
                nodes.cluster.kill(*id);
                done = Some(damage(&nodes.folder(*id).join("data"), *seed).expect("files of ours"));
                nodes.start_node(*id);
            }
            Self::Leave(id) => {
                let mut remove = tokio::process::Command::from(nodes.operator.command(&nodes.removal(*id)));
                remove.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
                held = Some(Held::Command(remove.spawn().expect("the quorate binary can be run")));
            }
            Self::Lie(id, lie) => {
                nodes.cluster.kill(*id);
                held = Some(Held::Liar(Liar::start(nodes, *id, lie)));
            }
        }
        Begun { fault: self, held, damage: done }
    }

    /// Whether it needs nodes with networks of their own.
    pub const fn needs_network(&self) -> bool {
        matches!(self, Self::Cut(_) | Self::Lose(..) | Self::Delay(..))
    }
}

impl Begun {
    /// The node for which it is right to give up.
    pub const fn may_stop(&self) -> Option<u64> {
        match self.fault {
            Fault::FailingSync(id, _)
            | Fault::LyingSync(id)
            | Fault::FullDisk(id, 0)
            | Fault::Damage(id, _) => Some(id),
            _ => None,
        }
    }

    /// In words, with what has become of a node that may give up.
    pub fn describe(&self, nodes: &Nodes) -> String {
        let damage = self.damage.as_ref().map(|damage| format!(": {damage}"));
        let state = self.may_stop().map(|id| format!(" ({:?})", State::of(nodes.cluster.nodes[&id].http)));
        format!("{}{}{}", self.fault, damage.unwrap_or_default(), state.unwrap_or_default().to_lowercase())
    }

    /// Puts it right, as the runbook says. A node whose disk cannot be trusted is replaced, whether it has noticed that or not.
    ///
    /// # Errors
    /// A change of members that the cluster does not carry out, or a release that serves what it cannot understand.
    pub fn heal(self, nodes: &mut Nodes) -> Result<(), String> {
        drop(self.held);
        match &self.fault {
            Fault::Crash(ids) => ids.iter().for_each(|id| nodes.start_node(*id)),
            // A client may hold evidence that it has not been able to submit yet.
            Fault::Lie(id, lie) if crate::liar::SIGNED_LIES.contains(lie) => nodes.replace(*id)?,
            Fault::Stop(id) | Fault::Lie(id, _) => nodes.start_node(*id),
            Fault::Freeze(ids) => signal(nodes, ids, "CONT"),
            Fault::Cut(_) => network(nodes).join(),
            Fault::Lose(..) => network(nodes).lose_nothing(),
            Fault::Clock(id, _) | Fault::Drift(id, _) => nodes.set_clock(*id, 0, 0),
            Fault::Delay(..) | Fault::SlowSync(..) => {}
            Fault::FailingSync(id, _) => {
                cut_power(nodes, &[*id]);
                power_up(nodes, &[*id]);
            }
            Fault::FullDisk(id, free_mib) => {
                nodes.disks[id].empty();
                if *free_mib == 0 {
                    nodes.cluster.kill(*id);
                    nodes.start_node(*id);
                }
            }
            Fault::PowerCut(ids) => power_up(nodes, ids),
            Fault::LyingSync(id) | Fault::Damage(id, _) => nodes.replace(*id)?,
            Fault::Leave(id) => nodes.remove(*id).and_then(|()| nodes.add(*id))?,
            Fault::Upgrade(id) => nodes.upgrade(*id),
        }
        Ok(())
    }
}

/// The processes stand still first, so that none learns of it from its disk.
fn cut_power(nodes: &mut Nodes, ids: &[u64]) {
    let running: Vec<u64> = ids.iter().copied().filter(|id| nodes.cluster.runs(*id)).collect();
    signal(nodes, &running, "STOP");
    ids.iter().for_each(|id| nodes.disks[id].cut_power());
    ids.iter().for_each(|id| nodes.cluster.kill(*id));
}

fn power_up(nodes: &mut Nodes, ids: &[u64]) {
    for id in ids {
        nodes.disks[id].power_up();
        nodes.start_node(*id);
    }
}

/// All ways between some nodes and the others.
pub fn between(some: &[u64], others: &[u64]) -> Vec<(u64, u64)> {
    some.iter().flat_map(|one| others.iter().flat_map(|other| [(*one, *other), (*other, *one)])).collect()
}

fn signal(nodes: &Nodes, ids: &[u64], signal: &str) {
    ids.iter().filter_map(|id| nodes.cluster.running(*id)).for_each(|pid| process::send(pid, signal));
}

fn network(nodes: &Nodes) -> &Network {
    nodes.machines.network.as_ref().expect("nodes with networks of their own")
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(ids) => write!(f, "crash {ids:?}"),
            Self::Stop(id) => write!(f, "stop {id}"),
            Self::Freeze(ids) => write!(f, "freeze {ids:?}"),
            Self::Cut(ways) => write!(f, "cut {ways:?}"),
            Self::Lose(id, percent) => write!(f, "lose {percent} % at {id}"),
            Self::Delay(id, delay, jitter) => write!(f, "delay {delay:?} to {:?} at {id}", *delay + *jitter),
            Self::Clock(id, ahead_us) => write!(f, "clock of {id} by {ahead_us} us"),
            Self::Drift(id, percent) => write!(f, "clock of {id} gains {percent} %"),
            Self::SlowSync(id, delay) => write!(f, "syncs of {id} take {delay:?}"),
            Self::FailingSync(id, first) => write!(f, "syncs of {id} fail from number {first} on"),
            Self::LyingSync(id) => write!(f, "syncs of {id} did nothing before a power cut"),
            Self::FullDisk(id, free_mib) => write!(f, "disk of {id} has {free_mib} MiB free"),
            Self::PowerCut(ids) => write!(f, "power cut {ids:?}"),
            Self::Damage(id, _) => write!(f, "damage at {id}"),
            Self::Leave(id) => write!(f, "{id} leaves"),
            Self::Lie(id, lie) => write!(f, "{id} lies: {lie}"),
            Self::Upgrade(id) => write!(f, "upgrade {id}"),
        }
    }
}
