//! `quorate signer`: a node's cosigner key in a PKCS#11 token, served by a process of its own.

use std::path::PathBuf;

use quorate_node::health::abort;
use quorate_node::setup::provision::read_seed;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::process::block_on;

mod serve;
mod token;

use token::{Token, TokenArgs};

/// Keep a node's cosigner key in a PKCS#11 token
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The node never sees the key or the PIN: it asks for each signature on a socket, with the ssh-agent
protocol. The token must know Ed25519. All steps: docs/operations/signer.md.

  export QUORATE_PKCS11_MODULE=/usr/lib/softhsm/libsofthsm2.so QUORATE_PKCS11_TOKEN=quorate
  export QUORATE_PKCS11_PIN_FILE=pin
  quorate signer import node-1/keys/cosigner.key > node-1/keys/cosigner.pub
  quorate signer serve --socket /run/quorate-signer/socket")]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Make a key in the token, for a node that will join; print its public key
    Generate(TokenArgs),
    /// Copy the key of a node into the token; print its public key
    Import {
        /// The node's cosigner.key; it is left as it is
        file: PathBuf,
        #[command(flatten)]
        token: TokenArgs,
    },
    /// Print the public key of the key in the token
    PublicKey(TokenArgs),
    /// Sign for a node, until SIGINT or SIGTERM
    Serve {
        /// Socket to make; this user and its group can have anything signed there
        #[arg(long, value_name = "PATH")]
        socket: PathBuf,
        #[command(flatten)]
        token: TokenArgs,
    },
}

/// The document `signer_key`.
#[derive(Debug, Serialize)]
struct Document {
    public_key: String,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    abort::forbid_core_dumps();
    let output = global.output();
    let (key, next) = match &args.command {
        Command::Serve { socket, token } => return block_on(serve::serve(socket, token, output)),
        Command::PublicKey(token) => (Token::open(token)?.key()?, None),
        Command::Generate(token) => {
            let next =
                "next: `quorate signer serve`, then `quorate join` with --cosigner-agent and --cosigner_key";
            (Token::open(token)?.generate()?, Some(next))
        }
        Command::Import { file, token } => {
            let seed = read_seed(file)
                .map_err(|error| CliError::usage(error, "name the node's keys/cosigner.key"))?;
            let next = "next: `quorate signer serve`; set keys.cosigner_agent to its socket, and keys.cosigner to a file with \
                        this public key; restart the node; then destroy every copy of the key's file";
            (Token::open(token)?.import(&seed)?, Some(next))
        }
    };
    let document = Document { public_key: key.public.to_string() };
    output.result("signer_key", &document, |document| format!("{}\n", document.public_key))?;
    if let Some(next) = next {
        output.hint(next);
    }
    Ok(Exit::Done)
}
