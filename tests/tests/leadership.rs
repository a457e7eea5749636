//! An administrator moves leadership without reaching the leader.

use std::{net::SocketAddr, process::Command, time::Duration};

use quorate_tests::{
    cluster::{Cluster, binary, free_ports, slow_elections},
    shell::{Ran, Shell, operate},
    writer::{self, Writers},
};
use tokio::{
    io::{self, AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// Restarts a node with a client port that nobody knows, and returns that port.
fn hide(cluster: &mut Cluster, id: u64) -> u16 {
    let [port] = free_ports();
    cluster.terminate(id);
    cluster
        .start_node_by(id, Command::new(binary()).env("QUORATE_LISTEN__CLIENT", format!("127.0.0.1:{port}")));
    cluster.wait_ready();
    port
}

/// Makes a node the leader, and unreachable for other clients. Returns its client port.
fn hide_leader(cluster: &mut Cluster, id: u64) -> u16 {
    let port = hide(cluster, id);
    let shell = Shell::of(cluster)
        .operator()
        .with("QUORATE_ENDPOINTS", format!("https://127.0.0.1:{port}"))
        .with("QUORATE_TRUST_DIR", cluster.path().join(format!("trust-{port}")));
    done(shell.run(["member", "transfer", &id.to_string()]));
    port
}

/// Forwards connections to a node, and delivers its answers so late that a client asks the other nodes who leads.
async fn delay_answers(listener: TcpListener, node: SocketAddr) -> io::Result<()> {
    loop {
        let (mut requests, mut client) = listener.accept().await?.0.into_split();
        let (mut answers, mut node) = TcpStream::connect(node).await?.into_split();
        tokio::spawn(async move { io::copy(&mut requests, &mut node).await });
        tokio::spawn(async move {
            let mut bytes = Vec::with_capacity(64 << 10);
            while answers.read_buf(&mut bytes).await? > 0 {
                tokio::time::sleep(Duration::from_secs(1)).await;
                client.write_all(&bytes).await?;
                bytes.clear();
            }
            io::Result::Ok(())
        });
    }
}

#[track_caller]
fn done(ran: Ran) {
    assert_eq!(ran.code, 0, "{}", ran.stderr);
}

#[track_caller]
fn fails(ran: Ran, why: &str) {
    assert!(ran.code != 0 && ran.stderr.contains(why), "{ran:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_reachable_follower_is_enough_to_move_leadership() {
    let mut cluster = Cluster::start_with(3, slow_elections);
    hide(&mut cluster, 3);
    hide_leader(&mut cluster, 1);
    let shell = Shell::of(&cluster).operator();
    fails(shell.run(["put", "key", "value", "--timeout", "5s"]), "`quorate member transfer`");
    assert_eq!(shell.run(["member", "transfer", "-o", "json"]).document()["leader"], "2");
    done(shell.run(["put", "key", "value"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_moves_once_although_the_answer_is_late() {
    let mut cluster = Cluster::start_with(3, slow_elections);
    let port = hide_leader(&mut cluster, 1);
    let listener = TcpListener::bind(cluster.nodes[&1].client).await.unwrap();
    tokio::spawn(delay_answers(listener, ([127, 0, 0, 1], port).into()));
    let term = || [2, 3].map(|id| cluster.metric(id, &["quorate_raft_term"])).into_iter().max().unwrap();
    let before = term();
    let moved = Shell::of(&cluster).operator().run("member transfer --timeout 60s -o json".split(' '));
    assert_ne!(moved.document()["leader"], "1");
    assert_eq!(term(), before + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_is_deposed_without_being_asked_and_then_removed() {
    let mut cluster = Cluster::start_with(3, slow_elections);
    hide_leader(&mut cluster, 1);
    let shell = Shell::of(&cluster).operator();
    let deposed = shell.run(["member", "depose", "1", "-o", "json"]).document();
    assert!(deposed["leader"] == "2" || deposed["leader"] == "3", "{deposed}");
    done(shell.run(["put", "key", "value"]));
    done(shell.run(["member", "remove", "1"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_node_leads_only_after_it_is_reinstated() {
    let cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let writers = Writers::start(client.clone(), 2);
    let shell = Shell::of(&cluster).operator();
    fails(Shell::of(&cluster).run(["member", "depose", "1"]), "not allowed");
    fails(shell.run(["member", "depose", "9"]), "not a node of this cluster");
    for node in ["1", "2"] {
        operate(&cluster, &["member", "transfer", node]);
        done(shell.run(["member", "depose", node]));
        writers.wait_for_more(writers.count()).await;
    }
    assert_eq!(cluster.leader(&client).await, 3);
    // Without a handover, node 3 may lack entries that node 1 has, and could then not be elected.
    let log = std::fs::read_to_string(cluster.log_file(2)).unwrap();
    assert!(log.contains("transferred leadership, because this node is being deposed"), "{log}");
    fails(shell.run(["member", "depose", "3"]), "the only voter that may lead");
    fails(shell.run(["member", "transfer", "1"]), "`quorate member depose 1 --undo`");
    fails(shell.run(["member", "transfer"]), "nobody can take over");
    writer::check(&client, &writers.stop().await).await;
    done(shell.run(["member", "depose", "1", "--undo"]));
    assert_eq!(shell.run(["member", "transfer", "-o", "json"]).document()["leader"], "1");
}
