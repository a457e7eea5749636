//! `quorate join`: makes a new node on its machine, with an invitation.

use std::path::{Path, PathBuf};

use quorate_client::files::read_text;
use quorate_config::invitation::Invitation;
use quorate_net::agent::{AgentKey, PublicKey};
use quorate_node::join;
use quorate_runtime::clock::Clock;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::process::{block_on, program};

/// Create a node on this machine and join it to a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Generates the node's signing keys, which never leave this machine, registers the node, and downloads
the cluster's shared files. Registration consumes the invitation. Start the node as usual
afterwards; once it has received the log, it can be promoted to a member. If the command is
interrupted, run it again. Existing files are never overwritten.

  quorate member invite --authority cluster/authority --host ledger-4.example --out invitation
  quorate join --invite invitation --dir node-4           # on ledger-4
  quorate server --config node-4/quorate.toml")]
pub(crate) struct Args {
    /// Invitation file created by `quorate member invite`, or - for stdin
    #[arg(long, value_name = "FILE")]
    invite: PathBuf,

    /// New directory to create the node in
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,

    /// Data directory; a relative path is resolved against the node directory
    #[arg(long, value_name = "DIR", default_value = "data")]
    data_dir: PathBuf,

    /// Use the cosigner key held by `quorate signer serve` or an ssh-agent at this socket, instead of generating one
    #[arg(long, value_name = "SOCKET", requires = "cosigner_key")]
    cosigner_agent: Option<PathBuf>,

    /// File containing the public key of that cosigner, as printed by `quorate signer generate`
    #[arg(long, value_name = "FILE", requires = "cosigner_agent")]
    cosigner_key: Option<PathBuf>,
}

/// The document `joined`.
#[derive(Debug, Serialize)]
struct Document {
    node: String,
    dir: String,
    config: String,
    /// Starts the node.
    command: String,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let invitation = read(&args.invite)?;
    let agent = agent(args)?;
    let output = global.output();
    let spinner = output.spinner();
    spinner.set_message("asking the cluster");
    let joined = block_on(async {
        let progress = |words: &str| spinner.set_message(words.to_owned());
        Ok(join::join(&invitation, &args.dir, &args.data_dir, agent, &Clock::system(), progress).await?)
    });
    spinner.finish_and_clear();
    let joined = joined?;
    let config = joined.config.display().to_string();
    let document = Document {
        node: joined.id.to_string(),
        dir: args.dir.display().to_string(),
        command: format!("{} server --config {}", program(), text::shell_word(&config)),
        config,
    };
    output.result("joined", &document, |document| format!("{}\n", document.command))?;
    let id = &document.node;
    output.hint(&format!(
        "node {id} has joined; start it with the command above, then an operator makes it a member: \
         quorate member add {id} --promote"
    ));
    Ok(Exit::Done)
}

fn agent(args: &Args) -> Result<Option<AgentKey>, CliError> {
    let (Some(socket), Some(key)) = (&args.cosigner_agent, &args.cosigner_key) else { return Ok(None) };
    let key = PublicKey::load(key).map_err(|error| CliError::usage(error, "correct --cosigner-key"))?;
    // In the configuration, a relative path would be relative to the node's folder.
    Ok(Some(AgentKey::new(&std::path::absolute(socket).map_err(CliError::other)?, key)))
}

fn read(path: &Path) -> Result<Invitation, CliError> {
    Invitation::parse(&read_text(path)?).map_err(|error| {
        CliError::usage(
            format!("{}: {error}", path.display()),
            "ask an operator for an invitation (`quorate member invite`)",
        )
    })
}
