//! Clients follow to a set that needs fewer signatures only with an administrator's approval, or with a new policy.

use std::{
    io::{self, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::Duration,
};

use quorate_core::policy::Policy;
use quorate_tests::{
    clock,
    cluster::Cluster,
    shell::{Ran, Shell},
};

#[track_caller]
fn succeed(shell: &Shell, command: &str) -> Ran {
    let ran = shell.run(command.split(' '));
    assert_eq!(ran.code, 0, "{command}: {}", ran.stderr);
    ran
}

#[track_caller]
fn assert_needs_new_policy(shell: &Shell, command: &str) {
    let ran = shell.run(command.split(' '));
    assert_eq!(ran.code, 10, "{command}: {}", ran.stderr);
    assert!(ran.stderr.contains("quorate policy export --follow --accept-weaker"), "{}", ran.stderr);
}

fn exported(shell: &Shell) -> Policy {
    Policy::parse(succeed(shell, "policy export --follow").stdout).unwrap()
}

/// The remaining node completes the removal, so it must find the approval in its state.
fn remove_leader(cluster: &Cluster, shell: &Shell) -> Ran {
    succeed(shell, &format!("member remove {}", cluster.members()["leader"].as_str().unwrap()))
}

fn unhardened(nodes: u64) -> Cluster {
    Cluster::start_as_of_release_0_3(nodes, false)
}

#[test]
fn clients_follow_a_removal_that_their_administrator_signed() {
    for cluster in [Cluster::start as fn(u64) -> Cluster, unhardened].map(|start| start(2)) {
        let client = Shell::of(&cluster);
        let removed = remove_leader(&cluster, &client.clone().operator());
        assert!(!removed.stderr.contains("new policy"), "{}", removed.stderr);
        succeed(&client, "put k v");
        let policy = exported(&client);
        assert_eq!(policy.threshold(), 1);
        assert_eq!(policy.administrators().len(), 2, "the operator's key and the recovery key");
        assert_eq!(policy.administrators(), cluster.policy().administrators());
    }
}

#[test]
fn a_removal_with_another_key_needs_a_new_policy() {
    let cluster = Cluster::start(2);
    let client = Shell::of(&cluster);
    succeed(&client, "put k v");
    succeed(
        &client,
        "certificates operator --authority authority --cluster-file node-1/cluster.toml --out other",
    );
    succeed(&client.clone().operator(), "hardening add-key other/operator.crt");
    let other = client
        .clone()
        .with("QUORATE_CERT", "other/operator.crt")
        .with("QUORATE_CERT_KEY", "other/operator.key");
    assert!(remove_leader(&cluster, &other).stderr.contains("new policy"));
    assert_eq!(exported(&other).administrators().len(), 3, "it follows its own removal, and adds its key");
    assert_needs_new_policy(&client, "put k refused");
    assert_needs_new_policy(&client, "policy export --follow");

    succeed(&other, "backup create --out backup");
    succeed(&client, "backup verify backup --policy client/_system.policy");
    succeed(&client, "policy export --follow --accept-weaker --ledger _system --out new.policy");
    assert_needs_new_policy(&client, "get k");
    assert_eq!(succeed(&client.with("QUORATE_POLICY", "new.policy"), "get k --raw --known-only").stdout, "v");
}

#[test]
fn a_cluster_without_tls_shrinks_with_an_administrator_key() {
    let cluster = Cluster::start_with(2, |text| {
        text.replace("insecure_plaintext = false", "insecure_plaintext = true")
    });
    let shell =
        Shell::of(&cluster).with("QUORATE_ENDPOINTS", cluster.endpoints().join(",").replace("https", "http"));
    let shell = shell.with("QUORATE_CACERT", "");
    let unsigned = shell.run("--plaintext member remove 2".split(' '));
    assert!(unsigned.code == 1 && unsigned.stderr.contains("must be signed"), "{}", unsigned.stderr);
    let operator = shell.clone().operator();
    succeed(&operator, "--plaintext member remove 2");
    succeed(&shell, "--plaintext put k v");
    succeed(&operator, "--plaintext erase k --revision 1 --i-understand k");
}

/// Returns an endpoint that relays to another one, and delays everything that the node sends.
fn slow_link(endpoint: &str, delay: Duration) -> String {
    let node = endpoint.trim_start_matches("https://").to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let relay = format!("https://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut near in listener.incoming().flatten() {
            let Ok(mut far) = TcpStream::connect(&node) else { continue };
            let mut requests = near.try_clone().unwrap();
            let mut upstream = far.try_clone().unwrap();
            thread::spawn(move || io::copy(&mut requests, &mut upstream));
            let (queue, queued) = mpsc::channel();
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(length @ 1..) = far.read(&mut buffer) {
                    queue.send((clock::now() + delay, buffer[..length].to_vec())).ok();
                }
            });
            thread::spawn(move || {
                queued.into_iter().try_for_each(|(due, bytes)| {
                    thread::sleep(due.saturating_duration_since(clock::now()));
                    near.write_all(&bytes)
                })
            });
        }
    });
    relay
}

#[test]
fn a_client_follows_a_removal_over_a_slow_link() {
    let cluster = Cluster::start(2);
    let client = Shell::of(&cluster);
    remove_leader(&cluster, &client.clone().operator());
    let relays = cluster.endpoints().into_iter().map(|it| slow_link(&it, Duration::from_millis(1200)));
    let distant = client.with("QUORATE_ENDPOINTS", relays.collect::<Vec<_>>().join(","));
    succeed(&distant, "put k v --timeout 60s --trust-dir distant-trust");
}
