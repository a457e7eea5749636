//! `quorate member`: the nodes of the cluster, for operators.
//!
//! One call agrees on a change; then the cluster carries it out, and these commands wait for it. After an interruption or a
//! timeout, the same command waits again.

use clap::Subcommand;
use quorate_client::NodeId;
use quorate_cluster::membership::{Goal, Roster};
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::{Session, online};

mod change;
mod depose;
mod invite;
mod move_nodes;
mod remove;

use change::{Change, wait_for};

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
    Move(move_nodes::Args),
    /// Transfer leadership to another node, even if this client cannot reach the leader
    Transfer {
        /// ID of the new leader [default: the most up-to-date voter]
        #[arg(value_name = "NODE")]
        node: Option<u64>,
    },
    /// Make the other nodes stop following and voting for a node, without its cooperation
    Depose(depose::Args),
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
        return move_nodes::write(global, args);
    }
    online(global, async |session| carry_out(global, session, command).await)
}

async fn carry_out(global: &Global, session: &Session, command: &Command) -> Result<Exit, CliError> {
    let (admin, output) = (session.client.admin(), session.output);
    let members = match command {
        Command::Invite(args) => return invite::run(global, session, args).await,
        Command::Depose(args) => return depose::run(session, args).await,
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
        Command::Remove { node, change } => remove::run(session, *node, change).await?,
        Command::Replace { node, by, change } => {
            admin.replace(NodeId::new(*node), NodeId::new(*by), change.expect_epoch).await?;
            wait_for(session, Goal::Replaced { old: *node, new: *by }, change).await?
        }
        Command::Move(args) => move_nodes::run(session, args).await?,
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
}
