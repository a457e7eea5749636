//! `quorate member move`.

use std::path::{Path, PathBuf};

use quorate_base::time::clock;
use quorate_client::{Members, MovedNode};
use quorate_cluster::membership::Goal;
use quorate_config::NodeConfig;
use quorate_config::addresses::{self, NewAddress};
use quorate_config::provision::CONFIG_FILE;
use serde::Serialize;

use super::change::{Change, wait_for};
use crate::args::{Global, NodeSpec};
use crate::error::{CliError, Exit};
use crate::session::Session;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
To move one node while the others are running, start it at its new address and then record that
address. The command waits until the other nodes can reach it.

  quorate member move --node 3=ledger-3.new.example

To move all nodes at once, stop them and write the new addresses to their node directories, or to
the directories that you will copy to their machines. The nodes connect to each other at the new
addresses, and the first leader records them. In a hardened cluster, record them yourself by
repeating the command without --stopped. docs/operations/moving.md explains each step.

  quorate member move --node 1=10.1.0.1 --node 2=10.1.0.2 --node 3=10.1.0.3 \\
    --stopped node-1 node-2 node-3")]
pub(crate) struct Args {
    /// Node to move: its ID, its new host name or address, and its client and peer ports [default: 7400:7401]
    #[arg(long = "node", value_name = "ID=HOST[:CLIENT[:PEER]]", required = true, value_parser = NodeSpec::parse)]
    nodes: Vec<NodeSpec>,
    /// For a stopped cluster: the node directories (or configuration files) to write the addresses to
    #[arg(long, value_name = "DIR", num_args = 1..)]
    stopped: Vec<PathBuf>,
    #[command(flatten)]
    change: Change,
}

/// The document `moved`.
#[derive(Debug, Serialize)]
struct Document {
    files: Vec<String>,
}

impl Args {
    /// Whether the cluster does not run, so that nobody is to be asked.
    pub(super) fn is_offline(&self) -> bool {
        !self.stopped.is_empty()
    }
}

/// Records the addresses, and waits until the others reach the nodes there.
pub(super) async fn run(session: &Session, args: &Args) -> Result<Members, CliError> {
    let nodes = args.nodes.iter().map(|node| node.plan(None));
    let moved = nodes.map(|node| MovedNode {
        node_id: node.id,
        client_address: node.client_address(),
        peer_address: node.peer_address(),
    });
    let moved: Vec<MovedNode> = moved.collect();
    let admin = session.client.admin();
    admin.move_nodes(moved.clone(), args.change.expect_epoch).await?;
    let mut members = admin.members().await?;
    for node in moved {
        members = wait_for(session, Goal::Reached(node.node_id), &args.change).await?;
    }
    Ok(members)
}

/// Writes the addresses into the folders of nodes that do not run.
pub(super) fn write(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let moved_at = clock::now().get();
    let nodes = args.nodes.iter().map(|node| node.plan(None));
    let moved = nodes.map(|node| NewAddress {
        id: node.id,
        client: node.client_address(),
        peer: node.peer_address(),
        moved_at,
    });
    let moved: Vec<NewAddress> = moved.collect();
    let files = args.stopped.iter().map(|folder| write_into(folder, &moved));
    let document = Document { files: files.collect::<Result<_, _>>()? };
    global.output().result("moved", &document, |document| format!("{}\n", document.files.join("\n")))?;
    global.output().hint("each node needs its file beside its cluster.toml when it starts");
    global
        .output()
        .hint("if the cluster is hardened, repeat this command without --stopped once the nodes are running");
    Ok(Exit::Done)
}

fn write_into(folder: &Path, moved: &[NewAddress]) -> Result<String, CliError> {
    let config = if folder.is_dir() { folder.join(CONFIG_FILE) } else { folder.to_owned() };
    let wrong = |error: String| CliError::usage(error, "--stopped takes node directories, such as node-1");
    let config = NodeConfig::load(&config).map_err(|error| wrong(error.to_string()))?;
    let written = addresses::write(&config.node.cluster_file, moved);
    written.map(|file| file.display().to_string()).map_err(|error| wrong(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_document_keeps_its_form() {
        let expected = r#"{"schema": 1,"kind": "moved","files": ["f"]}"#;
        assert_eq!(compact("moved", &Document { files: vec!["f".into()] }), expected);
    }
}
