//! `quorate recover`: a new cluster from what is left after the loss of a quorum.

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_cluster::node_client::client_of_node;
use quorate_core::name::LedgerName;
use quorate_node::setup::{Survivor, recover};
use serde::Serialize;

use super::backup::destination::discard_on_signal;
use super::backup::{Continued, refused};
use super::init::next_steps;
use crate::args::{Global, NodesArgs};
use crate::confirm::confirm;
use crate::error::{CliError, Exit};
use crate::process::block_on;

/// How long to wait for the nodes of the old cluster to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Create a new cluster from the nodes that survived a loss of quorum
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Recovery is a last resort. Use it only when so many nodes are permanently lost that the rest cannot
elect a leader, and consider restoring the latest backup first (`quorate backup restore`).

The new cluster takes all entries from the survivor with the longest Raft log. Later writes that
only the lost nodes acknowledged are lost. The cluster has its own ID, origin and keys, and a system
record under lineage/ in _system permanently documents the recovery. Clients need the new policies
and authority.crt from OUT/client.

The survivors' directories are not modified. The command refuses to run if a survivor is running or
if a majority of the cluster still responds. Keep the old directories, and never start the old nodes
again. docs/operations/restore.md explains each step.

  quorate recover --config node-1/quorate.toml --out recovered --i-understand ledger.example/prod \\
    --node 1=ledger-1.example --node 2=ledger-4.example --node 3=ledger-5.example")]
pub(crate) struct Args {
    /// Configuration file of a surviving node, in its node directory; repeat for every survivor
    #[arg(long = "config", value_name = "FILE", required = true)]
    survivors: Vec<PathBuf>,

    /// Output directory for the new cluster; must be empty or not exist
    #[arg(long, value_name = "DIR")]
    out: PathBuf,

    /// Name of the lost cluster, as confirmation [default: prompt on the terminal]
    #[arg(long, value_name = "NAME")]
    i_understand: Option<String>,

    #[command(flatten)]
    nodes: NodesArgs,
}

/// The document `recovered`.
#[derive(Debug, Serialize)]
struct Document {
    #[serde(flatten)]
    continued: Continued,
    /// The node whose history it is.
    from: String,
    /// Why that one: the end of each survivor's log.
    reasons: Vec<String>,
    /// The last entry of its Raft log, `term/index`.
    last_entry: String,
    /// The Raft index up to which entries were known to be committed.
    committed: String,
    /// Blocks after that, which are kept although they may never have been acknowledged.
    uncertain_blocks: String,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let survivors = args.survivors.iter().map(|path| Survivor::open(path)).collect::<Result<Vec<_>, _>>();
    let survivors = survivors.map_err(refused)?;
    let Some(first) = survivors.first() else {
        return Err(CliError::usage("no survivor is given", "--config names the quorate.toml of each"));
    };
    let name = first.cluster.origin.name().to_owned();
    confirm_loss(args.i_understand.as_deref(), &name)?;
    refuse_living_cluster(first)?;
    let _cleanup = discard_on_signal(&args.out)?;
    let made = recover(&survivors, &args.nodes.plan(name)?, &args.out, clock::now()).map_err(refused)?;
    let document = Document {
        continued: Continued::of(&args.out, &made.cluster, &made.lineage, "none"),
        from: made.from.to_string(),
        reasons: made.reasons.clone(),
        last_entry: made.last.to_string(),
        committed: made.committed.to_string(),
        uncertain_blocks: made.uncertain.to_string(),
    };
    let steps = next_steps(&args.out, &args.nodes, &made.cluster)?;
    global.output().result("recovered", &document, |document| {
        let reasons = document.reasons.join("\n");
        format!("{reasons}\n\n{}\n\n{}", made.lineage.loss, document.continued.text(&steps))
    })
}

/// Asks for the name of the lost cluster.
fn confirm_loss(given: Option<&str>, name: &str) -> Result<(), CliError> {
    let warning = format!(
        "This creates a new cluster from the surviving nodes of {name}. Writes that only the lost nodes acknowledged are \
         lost, and the old cluster must never be started again.\nType the name of the cluster"
    );
    let consequence = format!(
        "this creates a new cluster from the surviving nodes of {name}; the old cluster cannot be used afterwards"
    );
    confirm(given, name, &warning, &consequence)
}

/// If a majority of the cluster answers, no quorum is lost.
fn refuse_living_cluster(survivor: &Survivor) -> Result<(), CliError> {
    // The client needs a runtime to connect.
    let answers = block_on(async {
        let ledger = LedgerName::system();
        let log_key = survivor.log_key(&ledger);
        let client =
            client_of_node(&survivor.config, &survivor.cluster, &ledger, log_key.verifier(), ANSWER_WITHIN)?;
        Ok(client.status().await)
    })?;
    let takes_part = |role: &str| ["leader", "follower", "candidate", "learner"].contains(&role);
    let id = survivor.cluster.id;
    let alive: Vec<String> = answers
        .into_iter()
        .filter_map(|(endpoint, status)| status.ok().map(|status| (endpoint, status)))
        .filter(|(_, status)| takes_part(&status.role) && *status.cluster_id == id.as_bytes()[..])
        .map(|(endpoint, status)| format!("node {} at {endpoint}", status.node_id))
        .collect();
    if alive.len() < survivor.cluster.majority() {
        return Ok(());
    }
    let (answering, all) = (alive.len(), survivor.cluster.members.len());
    Err(CliError::usage(
        format!("{answering} of {all} nodes respond ({}): the quorum is not lost", alive.join(", ")),
        "`quorate status` shows their state; replace the lost nodes instead (`quorate member replace`)",
    ))
}
