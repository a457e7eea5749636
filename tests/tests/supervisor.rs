//! What a node tells systemd.

use std::{os::unix::net::UnixDatagram, process::Command, time::Duration};

use quorate_tests::{
    clock::now,
    cluster::{Cluster, binary},
};

const PATIENCE: Duration = Duration::from_secs(30);

#[test]
fn a_node_says_whether_it_is_ready_and_feeds_the_watchdog_also_when_it_is_not() {
    let mut cluster = Cluster::prepare(3);
    let socket = cluster.path().join("notify");
    let supervisor = UnixDatagram::bind(&socket).unwrap();
    supervisor.set_read_timeout(Some(PATIENCE)).unwrap();
    let hears = |words: &str| {
        let (start, mut buffer, mut length) = (now(), [0; 1024], 0);
        while !buffer[..length].starts_with(words.as_bytes()) {
            assert!(now() - start < PATIENCE, "no {words}");
            length = supervisor.recv(&mut buffer).unwrap();
        }
    };
    cluster.start_node_by(
        1,
        Command::new(binary()).env("NOTIFY_SOCKET", socket).env("WATCHDOG_USEC", "3000000"),
    );
    (2..=3).for_each(|id| cluster.start_node(id));
    hears("READY=1");
    hears("STATUS=ok");
    (2..=3).for_each(|id| cluster.kill(id));
    hears("STATUS=not ready: ");
    hears("WATCHDOG=1");
    assert_eq!(cluster.terminate(1), Some(0));
    hears("STOPPING=1");
}
