//! Changes of members, by the calls that `quorate member` and `quorate join` make.

use std::{path::Path, time::Duration};

use quorate_client::Client;
use quorate_config::invitation::{Invitation, Terms};
use quorate_core::position::{Micros, NodeId};
use quorate_ledger::registry::NodeState;
use quorate_node::join::join;
use quorate_runtime::clock::Clock;
use turmoil::Result;

use crate::{disk::End, kernel::random, machine, world::World};

/// The node on a machine.
pub(crate) fn node(world: &World, machine: u64) -> NodeId {
    NodeId::new(world.machines[&machine].config.borrow().node.id)
}

/// Removes the node on a machine, and waits until the change is complete.
pub(crate) fn remove(world: &mut World, client: &Client, machine: u64) -> Result {
    let (admin, old) = (client.admin(), node(world, machine));
    world.machines[&machine].is_excused.set(true);
    world.insist("a removal", async move || admin.remove(old, 0).await)?;
    wait_until(world, old, NodeState::Removed)
}

/// Starts the promotion of a new node on the machine of a removed one.
pub(crate) fn add(world: &mut World, client: &Client, machine: u64) -> Result<NodeId> {
    let (admin, new) = (client.admin(), reinstall(world, client, machine)?);
    world.insist("a promotion", async move || admin.promote(new, 0).await)?;
    Ok(new)
}

/// Has a new node on a machine join, in place of the one that was there.
pub(crate) fn reinstall(world: &mut World, client: &Client, machine: u64) -> Result<NodeId> {
    world.end(machine, End::Killed);
    let admin = client.admin();
    let (secret, invited) = world.insist("an invitation", async move || {
        let secret = [(); 32].map(|()| random(0..=u8::MAX));
        Ok((secret, admin.invite(secret, Duration::ZERO).await?))
    })?;
    let terms = Terms {
        node: machine::plan(machine, invited.node_id),
        cluster_file: invited.cluster_file,
        peers: invited.peers.into_iter().map(|peer| (peer.node_id, peer.address)).collect(),
        expires_at: Micros::new(invited.expires_at),
    };
    let mut invitation = Invitation::new(terms, &secret, None, Clock::system().now())?;
    invitation.hardened = invited.hardened;
    let folder = world.folder.join(format!("node-{}", invited.node_id));
    let joining = async move {
        join(&invitation, &folder, Path::new("data"), None, &Clock::system(), |_| {}).await.map(|_| folder)
    };
    let folder = world.call("a node to join", joining)??;
    world.machines[&machine].config.replace(machine::configuration(&folder)?);
    world.machines[&machine].is_excused.set(false);
    world.start(machine);
    Ok(node(world, machine))
}

/// Waits until the leader has this record of a node, and counts its vote if it is a member.
pub(crate) fn wait_until(world: &mut World, node: NodeId, state: NodeState) -> Result {
    world.wait_for(&format!("node {node} to be {}", state.name()), |world| {
        let leader = world.machines[&world.leader()?].observer.borrow();
        let leader = leader.as_ref()?;
        let membership = leader.consensus.status().borrow().membership.clone();
        let is_settled =
            membership.configs.len() == 1 && membership.is_voter(node.get()) == (state == NodeState::Member);
        (is_settled && leader.node.state.view().cluster().registry.node(node)?.standing() == state)
            .then_some(())
    })
}
