//! `quorate member depose`: replaces a leader that does not cooperate.

use quorate_client::NodeId;
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::session::Session;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// ID of the node that must not lead
    #[arg(value_name = "NODE")]
    node: u64,
    /// Allow the node to lead again
    #[arg(long)]
    undo: bool,
}

/// The document `deposed`.
#[derive(Debug, Serialize)]
struct Document {
    node: String,
    deposed: bool,
    leader: String,
    /// The other members that did not confirm the request.
    unconfirmed: Vec<String>,
}

pub(super) async fn run(session: &Session, &Args { node, undo }: &Args) -> Result<Exit, CliError> {
    let deposition = session.client.admin().depose(NodeId::new(node), undo).await?;
    let document = Document {
        node: node.to_string(),
        deposed: !undo,
        leader: deposition.leader.to_string(),
        unconfirmed: deposition.unconfirmed.iter().map(NodeId::to_string).collect(),
    };
    let exit = session.output.result("deposed", &document, |document| {
        let state = if undo { "may lead again" } else { "is deposed" };
        format!("node {node} {state}; node {} leads\n", document.leader)
    })?;
    for other in &document.unconfirmed {
        session
            .output
            .warn(&format!("node {other} did not confirm: repeat the command when it is available"));
    }
    if !undo {
        session.output.hint(&format!(
            "nodes forget this when they restart; if you distrust node {node}, run `quorate member remove {node}`"
        ));
    }
    Ok(exit)
}
