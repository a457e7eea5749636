//! A node on `[::]` serves both address families, and knows IPv4 clients by their IPv4 address.

use std::net::TcpListener;

use quorate_tests::{
    cluster::{Cluster, binary, free_ports, init},
    shell::Shell,
};

#[test]
fn a_node_with_an_ipv6_address_serves_both_families() {
    if TcpListener::bind("[::1]:0").is_err() {
        return quorate_tests::skip::skip("this machine has no IPv6", &[]);
    }
    let [client, peer, http] = free_ports();
    let mut cluster = Cluster::made_at([], |out| {
        let mut command = init(&binary(), out);
        command.args(["--listen", "::", "--node", &format!("1=[::1]:{client}:{peer}:{http}")]);
        command
    });
    cluster.add_node(1, cluster.path().join("node-1/quorate.toml"), client, http);
    cluster.start_all();
    for host in ["[::1]", "127.0.0.1"] {
        let shell = Shell::of(&cluster).with("QUORATE_ENDPOINTS", format!("https://{host}:{client}"));
        for line in ["put key value", "get key", &format!("health --http {host}:{http}")] {
            let ran = shell.run(line.split(' '));
            assert_eq!(ran.code, 0, "{host}: {line}: {}", ran.stderr);
        }
    }
    let ran = Shell::of(&cluster).operator().run(["access", "close"]);
    let callers = ran.stdout + &ran.stderr;
    assert!(
        callers.contains("127.0.0.1") && callers.contains("::1") && !callers.contains("::ffff"),
        "{callers}"
    );
}
