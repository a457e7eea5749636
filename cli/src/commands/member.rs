//! `quorate member`: the nodes of the cluster, for operators.
//!
//! One call agrees on a change; then the cluster carries it out, and these commands wait for it. After an interruption or a
//! timeout, the same command waits again.

mod invite;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use quorate_base::time::clock;
use quorate_client::{Members, MovedNode, NodeId};
use quorate_cluster::membership::{self, Goal, Roster};
use quorate_config::NodeConfig;
use quorate_config::addresses::{self, NewAddress};
use quorate_config::provision::CONFIG_FILE;
use quorate_core::system::access::credential_id;
use serde::Serialize;

use crate::args::{Global, NodeSpec, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::{Session, online};

/// List, add, replace and remove nodes
#[derive(Debug, Subcommand)]
#[command(after_help = "\
These commands require the operator role. Pass an operator certificate with --cert and --cert-key
(`quorate init` writes one to operator/). A membership change continues if the command is
interrupted; run the same command again to resume waiting for it.

  quorate member list
  quorate member invite --authority cluster/authority --host ledger-4.example --out invitation
  quorate join --invite invitation --dir node-4           # on ledger-4; then start it
  quorate member add 4 --promote
  quorate member promote 4
  quorate member replace 3 --by 4
  quorate member remove 3
  quorate member transfer 2
  quorate member depose 1
  quorate member drain 3
  quorate member move --node 2=ledger-2.new.example")]
pub(crate) enum Command {
    /// List the nodes, their replication lag, and any membership change in progress
    List,
    /// Create a single-use invitation with which a new node can join
    Invite(invite::Args),
    /// Wait until an invited node has joined and caught up
    Add {
        /// ID of the node
        #[arg(value_name = "NODE")]
        node: u64,
        /// Promote the node to a member once it has caught up
        #[arg(long)]
        promote: bool,
        #[command(flatten)]
        change: Change,
    },
    /// Promote a node that has caught up to a member, which votes and cosigns
    Promote {
        /// ID of the node
        #[arg(value_name = "NODE")]
        node: u64,
        #[command(flatten)]
        change: Change,
    },
    /// Remove a node permanently
    Remove {
        /// ID of the node
        #[arg(value_name = "NODE")]
        node: u64,
        #[command(flatten)]
        change: Change,
    },
    /// Replace a running or failed member with a node that has caught up
    Replace {
        /// ID of the member to remove
        #[arg(value_name = "NODE")]
        node: u64,
        /// ID of the replacement node
        #[arg(long, value_name = "NODE")]
        by: u64,
        #[command(flatten)]
        change: Change,
    },
    /// Change the addresses of nodes
    Move(MoveArgs),
    /// Transfer leadership to another node, even if this client cannot reach the leader
    Transfer {
        /// ID of the new leader [default: the most up-to-date voter]
        #[arg(value_name = "NODE")]
        node: Option<u64>,
    },
    /// Make the other nodes stop following and voting for a node, without its cooperation
    Depose(DeposeArgs),
    /// Take a node out of service, so that it gives up leadership and reports that it is not ready
    Drain {
        /// ID of the node
        #[arg(value_name = "NODE")]
        node: u64,
        /// Return the node to service (restarting it has the same effect)
        #[arg(long)]
        undo: bool,
    },
}

/// The document `drained`.
#[derive(Debug, Serialize)]
struct Drained {
    node: String,
    drained: bool,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    if let Command::Move(args) = command
        && args.is_offline()
    {
        return write_addresses(global, args);
    }
    online(global, async |session| carry_out(global, session, command).await)
}

async fn carry_out(global: &Global, session: &Session, command: &Command) -> Result<Exit, CliError> {
    let (admin, output) = (session.client.admin(), session.output);
    let members = match command {
        Command::Invite(args) => return invite::run(global, session, args).await,
        Command::Depose(args) => return depose(session, args).await,
        Command::Drain { node, undo } => {
            let drained = admin.drain(NodeId::new(*node), !undo).await?;
            return output.result("drained", &Drained { node: node.to_string(), drained }, |document| {
                let state = if drained { "drained: stop it when its clients are gone" } else { "in service" };
                format!("node {} is {state}\n", document.node)
            });
        }
        Command::List => return output.result("members", &Roster::read(&session.client).await?, table),
        Command::Add { node, promote, change } => {
            let members = wait_for(session, Goal::CaughtUp(*node), change).await?;
            if *promote {
                admin.promote(NodeId::new(*node), change.expect_epoch).await?;
                wait_for(session, Goal::Member(*node), change).await?
            } else {
                output.hint(&format!("it has caught up; `quorate member promote {node}` makes it a member"));
                members
            }
        }
        Command::Promote { node, change } => {
            admin.promote(NodeId::new(*node), change.expect_epoch).await?;
            wait_for(session, Goal::Member(*node), change).await?
        }
        Command::Remove { node, change } => remove(session, *node, change).await?,
        Command::Replace { node, by, change } => {
            admin.replace(NodeId::new(*node), NodeId::new(*by), change.expect_epoch).await?;
            wait_for(session, Goal::Replaced { old: *node, new: *by }, change).await?
        }
        Command::Move(args) => move_nodes(session, args).await?,
        Command::Transfer { node } => {
            let leader = admin.transfer_leadership(node.map(NodeId::new)).await?;
            output.hint(&format!("node {leader} leads"));
            admin.members().await?
        }
    };
    output.result("members", &Roster::from(members), table)
}

fn table(document: &Roster) -> String {
    let mut table =
        Table::new(["NODE", "STATE", "VOTES", "BEHIND", "SILENT", "CLIENT ADDRESS", "PEER ADDRESS"]);
    for member in &document.members {
        let state = match (&member.removed_in_epoch, member.leader) {
            (Some(epoch), _) => format!("removed in epoch {epoch}"),
            (None, true) => "leader".to_owned(),
            (None, false) => member.state.clone(),
        };
        table.row([
            &member.node.to_string(),
            &state,
            if member.voter { "yes" } else { "no" },
            &text::or_dash(member.behind),
            &text::or_dash(member.silent_ms.map(|silent| format!("{silent} ms"))),
            &member.client_address,
            &member.peer_address,
        ]);
    }
    let mut text = format!("epoch {}\n{table}", document.epoch);
    for invitation in &document.invitations {
        text.push_str(&format!("invited: node {}, until {}\n", invitation.node, invitation.expires_at));
    }
    if !document.change.is_empty() {
        text.push_str(&format!("in progress: {}\n", text::line(&document.change)));
    }
    text
}

/// How a change is made.
#[derive(Debug, clap::Args)]
pub(crate) struct Change {
    /// Proceed only if this is still the current epoch (see `member list`), to guard against concurrent membership changes
    #[arg(long = "if-epoch", value_name = "EPOCH", default_value = "0", hide_default_value = true)]
    expect_epoch: u64,
    /// How long to wait for the change; the change continues after the wait ends
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_nonzero_duration)]
    wait: Duration,
}

/// Waits for the goal and shows what is still missing.
async fn wait_for(session: &Session, goal: Goal, change: &Change) -> Result<Members, CliError> {
    let spinner = session.output.spinner();
    let show = |missing: &str| {
        if spinner.is_hidden() && missing != spinner.message() {
            session.output.hint(missing);
        }
        spinner.set_message(missing.to_owned());
    };
    let members = membership::wait_for(&session.client, goal, change.wait, show).await;
    spinner.finish_and_clear();
    Ok(members?)
}

#[derive(Debug, clap::Args)]
pub(crate) struct DeposeArgs {
    /// ID of the node that must not lead
    #[arg(value_name = "NODE")]
    node: u64,
    /// Allow the node to lead again
    #[arg(long)]
    undo: bool,
}

/// The document `deposed`.
#[derive(Debug, Serialize)]
struct Deposed {
    node: String,
    deposed: bool,
    leader: String,
    /// The other members that did not confirm the request.
    unconfirmed: Vec<String>,
}

/// `quorate member depose`: replaces a leader that does not cooperate.
async fn depose(session: &Session, &DeposeArgs { node, undo }: &DeposeArgs) -> Result<Exit, CliError> {
    let deposition = session.client.admin().depose(NodeId::new(node), undo).await?;
    let document = Deposed {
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

/// `quorate member remove`, and the warning that clients need a new policy.
async fn remove(session: &Session, node: u64, change: &Change) -> Result<Members, CliError> {
    let client = &session.client;
    // Before the first call, this is the policy of the files, which other clients probably have too.
    let policy = client.policy();
    client.admin().remove(NodeId::new(node), change.expect_epoch).await?;
    let members = wait_for(session, Goal::Removed(node), change).await?;
    let remaining = members.members.iter().filter(|member| member.state == "member").count();
    let is_named =
        client.public_key().is_some_and(|key| policy.administrators().contains(&credential_id(&key)));
    if !is_named && remaining < policy.replicas(client.cluster()).count() {
        session.output.warn(
            "the trust policy does not name your key as an administrator's, so clients refuse the remaining members if fewer \
             signatures now suffice: give them a new policy from `quorate policy export --follow --accept-weaker`",
        );
    }
    Ok(members)
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
To move one node while the others are running, start it at its new address and then record that
address. The command waits until the other nodes can reach it.

  quorate member move --node 3=ledger-3.new.example

To move all nodes at once, stop them and write the new addresses to their node directories, or to
the directories that you will copy to their machines. The nodes connect to each other at the new
addresses, and the first leader records them. In a hardened cluster, record them yourself by
repeating the command without --stopped. docs/operations/members.md explains each step.

  quorate member move --node 1=10.1.0.1 --node 2=10.1.0.2 --node 3=10.1.0.3 \\
    --stopped node-1 node-2 node-3")]
pub(crate) struct MoveArgs {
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
struct Moved {
    files: Vec<String>,
}

impl MoveArgs {
    /// Whether the cluster does not run, so that nobody is to be asked.
    fn is_offline(&self) -> bool {
        !self.stopped.is_empty()
    }
}

/// Records the addresses, and waits until the others reach the nodes there.
async fn move_nodes(session: &Session, args: &MoveArgs) -> Result<Members, CliError> {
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
fn write_addresses(global: &Global, args: &MoveArgs) -> Result<Exit, CliError> {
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
    let document = Moved { files: files.collect::<Result<_, _>>()? };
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
    use quorate_cluster::membership::{Member, OpenInvitation};
    use quorate_core::report::Text;

    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn documents_about_members_keep_their_fields_and_their_order() {
        let member = Member {
            node: Text(4),
            state: "joining".into(),
            voter: false,
            leader: false,
            client_address: "d:1".into(),
            peer_address: "d:2".into(),
            cosigner_vkey: "d+1+2".into(),
            behind: Some(Text(7)),
            silent_ms: Some(Text(12)),
            removed_in_epoch: None,
        };
        let invitation = OpenInvitation { node: Text(5), expires_at: "2026-11-24T00:00:00Z".into() };
        let body = Roster {
            epoch: Text(2),
            leader: Some(Text(1)),
            change: String::new(),
            members: vec![member],
            invitations: vec![invitation],
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "members","epoch": "2","leader": "1","change": "","members": [{"node": "4","#,
            r#""state": "joining","voter": false,"leader": false,"client_address": "d:1","peer_address": "d:2","#,
            r#""cosigner_vkey": "d+1+2","behind": "7","silent_ms": "12","removed_in_epoch": null}],"#,
            r#""invitations": [{"node": "5","expires_at": "2026-11-24T00:00:00Z"}]}"#
        );
        assert_eq!(compact("members", &body), expected);
        let expected = r#"{"schema": 1,"kind": "drained","node": "4","drained": true}"#;
        assert_eq!(compact("drained", &Drained { node: "4".into(), drained: true }), expected);
    }

    #[test]
    fn the_document_keeps_its_form() {
        let expected = r#"{"schema": 1,"kind": "moved","files": ["f"]}"#;
        assert_eq!(compact("moved", &Moved { files: vec!["f".into()] }), expected);
    }
}
