//! The ledger `_audit` in whole clusters.

use std::time::Duration;

use quorate_tests::{clock::now, cluster::Cluster, shell::Shell};
use serde_json::{Value, json};

use crate::access::{add, closed, done, refused, restored};

fn values(shell: &Shell, command: &[&str]) -> Vec<(String, Value)> {
    let listing = done(shell.run(command.iter().chain(&["-l", "_audit", "-o", "json"]))).document();
    let text = |bytes: &Value| bytes["utf8"].as_str().unwrap().to_owned();
    let items = listing.get("writes").unwrap_or(&listing["items"]).as_array().unwrap().iter();
    items.map(|item| (text(&item["key"]), text(&item["value"]).parse().unwrap())).collect()
}

/// Waits for these actions, each as `by action outcome`: outcomes may be written after the answer.
#[track_caller]
fn has_actions(shell: &Shell, expected: &[&str]) -> Vec<(String, Value)> {
    let start = now();
    loop {
        let records = values(shell, &["scan", "--prefix", "actions/"]);
        let line = |record: &Value| {
            ["by", "action", "outcome"].map(|field| record[field].as_str().unwrap()).join(" ")
        };
        let lines: Vec<_> = records.iter().map(|(_, record)| line(record)).collect();
        if lines == expected {
            return records;
        }
        assert!(now() - start < Duration::from_secs(20), "{lines:#?}");
    }
}

fn a_follower(cluster: &Cluster) -> u64 {
    cluster.members()["leader"].as_str().unwrap().parse::<u64>().unwrap() % 3 + 1
}

#[test]
fn actions_are_recorded_before_they_are_done_and_outlive_a_restore() {
    let cluster = closed();
    let (first, operator) = (Shell::of(&cluster), Shell::of(&cluster).operator());
    let alice = done(operator.run("access add alice --role operator".split(' '))).stdout;
    let alice = first.clone().with("QUORATE_API_KEY", alice);
    let follower = a_follower(&cluster).to_string();
    done(first.run(["put", "secret-key", "secret-value"]));
    done(operator.run("erase secret-key --revision 1 --i-understand secret-key".split(' ')));
    done(alice.run(["ledger", "freeze", "default", "--reason", "\"quoted\"\nand more"]));
    done(alice.run(["member", "drain", &follower]));
    done(alice.run(["member", "transfer"]));
    assert_ne!(operator.run("erase secret-key --revision 2 --i-understand secret-key".split(' ')).code, 0);
    let expected = [
        "operator access done",
        "operator erase done",
        "alice freeze done",
        "alice drain done",
        "alice transfer done",
        "operator erase ledger_frozen",
    ];
    let records = has_actions(&operator, &expected);
    assert_eq!(records[2].1["details"], json!({ "ledger": "default", "reason": "\"quoted\"\nand more" }));
    assert!(records[3].0.ends_with(&format!("/node-{follower}")), "{}", records[3].0);
    assert!(
        records
            .iter()
            .all(|(_, record)| record["key_id"].is_string() && !record.to_string().contains("secret"))
    );
    let revisions = values(&operator, &["history", &records[2].0]);
    assert_eq!(
        revisions.iter().map(|(_, record)| &record["outcome"]).collect::<Vec<_>>(),
        ["done", "unknown"]
    );

    refused(&alice.run("scan -l _audit -o json".split(' ')), "not_permitted");
    refused(&operator.run("put k v -l _audit -o json".split(' ')), "system_ledger");
    let audited = done(first.run("audit --dir audit --once --all-ledgers -o json".split(' '))).document();
    assert_eq!(audited["ledgers"][0]["ledger"], "_audit");

    let restored = restored(&cluster);
    let operator = Shell::of(&restored).operator();
    done(operator.run("ledger thaw default --reason again".split(' ')));
    has_actions(&operator, &[expected.as_slice(), &["operator thaw done"]].concat());
}

#[test]
fn an_action_is_recorded_although_its_caller_stops_waiting() {
    let mut cluster = closed();
    let operator = Shell::of(&cluster).operator();
    add(&operator, "ci", "writer", "default");
    has_actions(&operator, &["operator access done"]);
    // The remaining follower deposes the leader at once, and then waits for a successor that cannot be elected.
    let follower = a_follower(&cluster);
    let [other, leader] = [follower % 3 + 1, (follower + 1) % 3 + 1];
    cluster.kill(other);
    cluster.kill(leader);
    assert_ne!(operator.run(["member", "depose", &leader.to_string(), "--timeout", "3s"]).code, 0);
    cluster.start_node(other);
    cluster.start_node(leader);
    cluster.wait_ready();
    has_actions(&operator, &["operator access done", "operator depose unknown"]);
}

#[test]
fn a_follower_has_its_denials_written_before_it_stops() {
    let mut cluster = closed();
    let operator = Shell::of(&cluster).operator();
    let key = add(&operator, "ci", "writer", "default");
    let follower = a_follower(&cluster);
    let endpoint = format!("https://{}", cluster.nodes[&follower].client);
    let ci = Shell::of(&cluster).with("QUORATE_API_KEY", key).with("QUORATE_ENDPOINTS", endpoint);
    (0..3).for_each(|_| refused(&ci.run(["get", "k", "-o", "json"]), "not_permitted"));
    assert_eq!(cluster.terminate(follower), Some(0));
    let records = values(&operator, &["scan", "--prefix", "denials/"]);
    let own = records.iter().filter(|(key, _)| key.ends_with(&format!("/node-{follower}")));
    let rows = own.flat_map(|(_, record)| record["denied"].as_array().unwrap());
    let of_ci: Vec<_> = rows.filter(|row| row["principal"] == "ci").collect();
    assert_eq!(of_ci, [&json!({ "principal": "ci", "call": "Get", "reason": "not_permitted", "count": 3 })]);
}

#[test]
fn the_trail_begins_with_an_erasure_or_with_access_control_and_never_ends() {
    for (first, action) in
        [("access close --yes", "access"), ("erase k --revision 1 --i-understand k", "erase")]
    {
        let cluster = Cluster::start(1);
        let operator = Shell::of(&cluster).operator();
        add(&operator, "before", "reader", "*");
        done(operator.run(["put", "k", "v"]));
        assert_eq!(operator.run(["scan", "-l", "_audit"]).code, 4);
        done(operator.run(first.split(' ')));
        let mut expected = vec![format!("operator {action} done")];
        if action == "access" {
            done(operator.run(["access", "open"]));
            expected.push("operator access done".to_owned());
        }
        add(&operator, "after", "reader", "*");
        expected.push("operator access done".to_owned());
        has_actions(&operator, &expected.iter().map(String::as_str).collect::<Vec<_>>());
    }
}
