//! The simulated cluster as a testbed for the liveness scenarios of `jepsen/`.

use std::time::Duration;

use quorate_client::{Client, Ledger};
use quorate_jepsen::{
    link::Link,
    liveness::testbed::{Checked, LEDGER, Retention, Scale, Testbed},
};
use quorate_ledger::registry::NodeState;
use quorate_node::consensus::Payload;

use crate::{
    bandwidth,
    disk::End,
    machine::{self, MESSAGE_BYTES, name},
    operator,
    world::{LATENCY, World},
};

pub(crate) struct Simulated<'a> {
    pub(crate) world: &'a mut World,
    pub(crate) client: &'a Client,
}

impl Testbed for Simulated<'_> {
    const SCALE: Scale = Scale {
        message_bytes: MESSAGE_BYTES,
        entry_bytes: 32 << 10,
        follower_link: Link::new(20, 1),
        purged_bytes: 0,
    };

    fn machines(&self) -> Vec<u64> {
        self.world.all()
    }

    fn leader(&self) -> Option<u64> {
        self.world.leader()
    }

    fn term(&self) -> u64 {
        let machines = self.world.machines.values();
        let terms =
            machines.filter_map(|one| Some(one.observer.borrow().as_ref()?.consensus.status().borrow().term));
        terms.max().unwrap_or_default()
    }

    fn log_bytes(&self, machine: u64) -> Checked<u64> {
        let observer = self.world.machines[&machine].observer.borrow();
        let log = observer.as_ref().ok_or("the node does not run")?.consensus.log();
        let entries = log.read(0, u64::MAX, usize::MAX).map_err(finding)?;
        let sizes = entries.iter().map(|entry| match &entry.payload {
            Payload::Block(bytes) => bytes.len() as u64,
            _ => 0,
        });
        Ok(sizes.sum())
    }

    fn pass(&mut self, time: Duration) -> Checked {
        self.world.pass(time).map_err(finding)
    }

    fn call<F: Future + 'static>(&mut self, client: impl FnOnce(Ledger) -> F) -> Checked<F::Output> {
        self.world.call("a liveness check", client(self.client.ledger(LEDGER))).map_err(finding)
    }

    fn shape(&mut self, links: Option<(&[u64], Link)>) {
        let (all, sim) = (self.machines(), &self.world.sim);
        let (some, link) = links.unzip();
        for one in some.unwrap_or(&all) {
            for other in all.iter().filter(|other| *other != one) {
                let [one, other] = [one, other].map(|machine| sim.lookup(name(*machine)));
                let latency = link.map(|link| link.round_trip / 2);
                sim.set_link_latency(one, other, latency.unwrap_or_default());
                sim.set_link_max_message_latency(one, other, latency.unwrap_or(LATENCY));
                bandwidth::limit(one, other, link);
            }
        }
    }

    fn retain(&mut self, retention: Option<Retention>) {
        self.world.machines.values().for_each(|one| machine::retain(&mut one.config.borrow_mut(), retention));
    }

    fn kill(&mut self, machine: u64) {
        self.world.end(machine, End::Killed);
    }

    fn start(&mut self, machine: u64) {
        self.world.start(machine);
    }

    fn request_removal(&mut self, machine: u64) -> Checked {
        let (admin, node) = (self.client.admin(), operator::node(self.world, machine));
        self.world.machines[&machine].is_excused.set(true);
        let result =
            self.world.call("a removal", async move { admin.remove(node, 0).await }).map_err(finding)?;
        let is_refused = matches!(result, Err(quorate_client::Error::Rejected(_)));
        self.world.machines[&machine].is_excused.set(!is_refused);
        Ok(())
    }

    fn remove(&mut self, machine: u64) -> Checked {
        operator::remove(self.world, self.client, machine).map_err(finding)
    }

    fn add(&mut self, machine: u64) -> Checked {
        let new = operator::add(self.world, self.client, machine).map_err(finding)?;
        operator::wait_until(self.world, new, NodeState::Member).map_err(finding)
    }
}

fn finding(error: impl ToString) -> String {
    error.to_string()
}
