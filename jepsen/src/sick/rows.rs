//! What can be wrong with one node, and the measurement of each: a cluster of its own, callers, the fault, and what they felt.

use std::{process::ExitCode, sync::Arc, time::Duration};

use quorate_client::Transaction;
use quorate_tests::clock::now;

use super::{
    callers::Callers,
    table::{Felt, HEAD},
    watch::Watch,
};
use crate::{
    fault::{Fault, between},
    nodes::{Machines, Nodes},
};

/// What the measurement is asked to do.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// How long each node is sick, seconds; four times as long for packet loss, which takes longer to detect
    #[arg(long, default_value_t = 15)]
    seconds: u64,

    /// Only the rows whose text contains this
    #[arg(long, default_value = "", hide_default_value = true)]
    only: String,

    /// Print a document instead of a table
    #[arg(long)]
    json: bool,
}

/// Who is sick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Follower,
    Leader,
}

/// What is done about the sick node `id`; `others` are well.
type Make = fn(id: u64, others: &[u64]) -> Vec<Fault>;

/// Running clients before a node gets sick.
const WARM_UP: Duration = Duration::from_secs(2);
const SYNC: Duration = Duration::from_secs(2);
const DELAY: Duration = Duration::from_millis(200);
const MINUTE_US: i64 = 60_000_000;

const ROWS: [(&str, Role, Make); 13] = [
    ("nothing", Role::Follower, |_, _| Vec::new()),
    ("follower frozen", Role::Follower, |id, _| vec![Fault::Freeze(vec![id])]),
    ("leader frozen", Role::Leader, |id, _| vec![Fault::Freeze(vec![id])]),
    ("follower cut off from the others, not from clients", Role::Follower, |id, others| cut(id, others)),
    ("leader cut off from the others, not from clients", Role::Leader, |id, others| cut(id, others)),
    ("leader's clock 5 minutes ahead", Role::Leader, |id, _| vec![Fault::Clock(id, 5 * MINUTE_US)]),
    ("follower stopped in good order", Role::Follower, |id, _| vec![Fault::Stop(id)]),
    ("leader stopped in good order", Role::Leader, |id, _| vec![Fault::Stop(id)]),
    ("leader killed", Role::Leader, |id, _| vec![Fault::Crash(vec![id])]),
    ("leader's disk takes 2 s per sync", Role::Leader, |id, _| vec![Fault::SlowSync(id, SYNC)]),
    ("leader loses 10 % of all packets", Role::Leader, |id, _| vec![Fault::Lose(id, 10)]),
    ("packets to the leader take 200 ms", Role::Leader, |id, _| {
        vec![Fault::Delay(id, DELAY, Duration::ZERO)]
    }),
    ("packets to a follower take 200 ms", Role::Follower, |id, _| {
        vec![Fault::Delay(id, DELAY, Duration::ZERO)]
    }),
];

/// Is measured besides: all nodes one after the other.
const ROLLING: &str = "rolling restart of all nodes";

fn cut(id: u64, others: &[u64]) -> Vec<Fault> {
    vec![Fault::Cut(between(&[id], others))]
}

/// Measures and prints each row.
pub async fn run(machines: &Arc<Machines>, arguments: &Arguments) -> ExitCode {
    let mut documents = Vec::new();
    let mut print = |felt: Felt| match arguments.json {
        true => documents.push(felt.document()),
        false => println!("{}", felt.line()),
    };
    if !arguments.json {
        println!("{HEAD}");
    }
    for (what, role, make) in ROWS.into_iter().filter(|(what, ..)| what.contains(&arguments.only)) {
        let needs_network = make(1, &[2, 3]).iter().any(Fault::needs_network);
        if needs_network && machines.network.is_none() {
            eprintln!("{what}: not on the loopback address");
            continue;
        }
        let is_loss = matches!(make(1, &[2, 3])[..], [Fault::Lose(..)]);
        let sick = Duration::from_secs(arguments.seconds) * if is_loss { 4 } else { 1 };
        print(
            measure(machines, what, role, async |nodes, id, others| {
                let begun: Vec<_> = make(id, others).into_iter().map(|fault| fault.begin(nodes)).collect();
                tokio::time::sleep(sick).await;
                begun
            })
            .await,
        );
    }
    if ROLLING.contains(&arguments.only) {
        print(
            measure(machines, ROLLING, Role::Leader, async |nodes, id, others| {
                for id in others.iter().chain([&id]) {
                    let stopped = Fault::Stop(*id).begin(nodes);
                    stopped.heal(nodes).expect("a node can be started");
                    nodes.cluster.wait_ready();
                }
                Vec::new()
            })
            .await,
        );
    }
    if arguments.json {
        println!("{:#}", serde_json::Value::Array(documents));
    }
    ExitCode::SUCCESS
}

/// Runs a cluster with callers, and measures what they feel while `be_sick` runs.
async fn measure(
    machines: &Arc<Machines>,
    what: &'static str,
    role: Role,
    be_sick: impl AsyncFnOnce(&mut Nodes, u64, &[u64]) -> Vec<crate::fault::Begun>,
) -> Felt {
    let mut nodes = Nodes::start(machines, 3);
    let (id, others) = choose(&nodes, role).await;
    let client = nodes.client(id);
    let first = client.ledger("default").commit(Transaction::new().put("k", "v")).await;
    let first = first.expect("a healthy cluster").index;
    let (writers, readers) = (Callers::writers(&client, 2), Callers::readers(&client, 2));
    let subscriber = Callers::subscriber(&client, first);
    tokio::time::sleep(WARM_UP).await;
    let before = nodes.term(&others);
    let (watch, begun) = (Watch::start(&nodes, id, role == Role::Leader), now());
    let commands = Callers::commands(&nodes, id);
    let sick = be_sick(&mut nodes, id, &others).await;
    let seen = watch.stop();
    let elections = nodes.term(&others).saturating_sub(before);
    sick.into_iter().for_each(|fault| fault.heal(&mut nodes).expect("no node is replaced"));
    // The subscriber ends with the next transaction, so the writers are last.
    let (commands, reads) = (commands.stop(begun).await, readers.stop(begun).await);
    let subscription = subscriber.stop(begun).await;
    let writes = writers.stop(begun).await;
    Felt { what, commands, writes, reads, subscription, seen, elections }
}

/// The node that will be sick, and the others.
async fn choose(nodes: &Nodes, role: Role) -> (u64, Vec<u64>) {
    let leader = nodes.cluster.leader(&nodes.client(1)).await;
    let id = if role == Role::Leader { leader } else { leader % 3 + 1 };
    (id, nodes.ids().into_iter().filter(|other| *other != id).collect())
}
