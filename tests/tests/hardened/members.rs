//! Membership changes and moves.

use quorate_tests::{cluster::Cluster, shell::Shell};

use super::support::{NOT_LISTED, hardened, issue_operator, principal};
use crate::credentials::support::{ok, operator, says};

#[test]
fn nodes_are_added_replaced_and_removed() {
    let mut cluster = hardened(3);
    let (bob, _) = principal(&cluster, "bob", "--role operator");
    let client = Shell::of(&cluster).with("QUORATE_TRUST_DIR", "client-trust");
    says(&issue_operator(&cluster, "second"), "member remove 3", 1, NOT_LISTED);
    assert_eq!(cluster.new_node(), 4);
    cluster.forget(3);
    says(&bob, "member replace 3 --by 4 --if-epoch 9 -o json", 1, "epoch_changed");
    ok(&bob, "member replace 3 --by 4");
    ok(&bob, "member replace 3 --by 4");
    assert_eq!(cluster.new_node(), 5);
    ok(&operator(&cluster), "member promote 5");
    for command in ["member transfer 1", "member drain 2", "member drain 2 --undo", "member remove 1"] {
        ok(&bob, command);
    }
    let members = cluster.members();
    let states: Vec<_> =
        members["members"].as_array().unwrap().iter().map(|node| node["state"].clone()).collect();
    assert_eq!(states, ["removed", "member", "removed", "member", "member"]);
    ok(&client, "put k v");
}

fn recorded_addresses(cluster: &Cluster) -> usize {
    let members = cluster.members().to_string();
    cluster.nodes.values().filter(|node| members.contains(&node.client.to_string())).count()
}

#[test]
fn a_move_is_recorded_only_when_an_administrator_signs_it() {
    let mut cluster = hardened(3);
    cluster.terminate(3);
    let address = cluster.give_other_ports(3);
    cluster.start_node(3);
    ok(&operator(&cluster), &format!("member move --node {address}"));
    assert_eq!(recorded_addresses(&cluster), 3);

    cluster.kill_all();
    let addresses = [1, 2, 3].map(|id| cluster.give_other_ports(id));
    let command = format!("member move --node {}", addresses.join(" --node "));
    says(&operator(&cluster), &format!("{command} --stopped node-1 node-2 node-3"), 0, "without --stopped");
    cluster.start_all();
    ok(&operator(&cluster), "put k v");
    assert_eq!(recorded_addresses(&cluster), 0);
    ok(&operator(&cluster), &command);
    assert_eq!(recorded_addresses(&cluster), 3);
}
