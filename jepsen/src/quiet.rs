//! A healthy cluster at full load holds no elections.

use std::{process::ExitCode, sync::Arc, time::Duration};

use quorate_tests::writer::Writers;

use crate::nodes::{Machines, Nodes};

/// What is asked for.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// For how long the cluster is loaded
    #[arg(long, default_value_t = 60)]
    minutes: u64,

    /// How many clients write at once
    #[arg(long, default_value_t = 256)]
    clients: u64,
}

/// Loads the cluster, and counts the elections.
pub async fn run(machines: &Arc<Machines>, arguments: &Arguments) -> ExitCode {
    let nodes = Nodes::start(machines, 3);
    let client = nodes.cluster.client("trust");
    nodes.cluster.leader(&client).await;
    let before = nodes.term(&nodes.ids());
    let writers = Writers::start(client, arguments.clients);
    tokio::time::sleep(Duration::from_secs(arguments.minutes * 60)).await;
    let elections = nodes.term(&nodes.ids()) - before;
    let writes = writers.stop().await.len();
    println!("{elections} elections and {writes} writes in {} minutes", arguments.minutes);
    if elections == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
