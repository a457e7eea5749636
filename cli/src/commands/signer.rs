//! `quorate signer`: a node's cosigner key in a PKCS#11 token, served by a process of its own.

use std::path::{Path, PathBuf};

use quorate_config::provision::read_seed;
use quorate_pkcs11::{Event, ServeError, Token, TokenConfig, TokenError};
use quorate_runtime::abort;

use crate::args::{Global, IfNotExists};
use crate::error::{CliError, Exit};
use crate::output::{Output, json};
use crate::process::{StopSignal, block_on};

/// Keep a node's cosigner key in a PKCS#11 token
#[derive(Debug, clap::Subcommand)]
#[command(after_help = "\
The node never sees the key or the PIN. It requests each signature over a socket, using the
ssh-agent protocol. The token must support Ed25519. docs/operations/keys.md explains each step.

  quorate signer generate --module libsofthsm2.so --token quorate --pin-file pin
  quorate signer import node-1/keys/cosigner.key --module libsofthsm2.so --token quorate \\
    --pin-file pin > node-1/keys/cosigner.pub
  quorate signer public-key --module libsofthsm2.so --token quorate --pin-file pin
  quorate signer serve --socket /run/quorate-signer/socket --module libsofthsm2.so \\
    --token quorate --pin-file pin")]
pub(crate) enum Command {
    /// Generate a key in the token for a node that will join, and print its public key
    Generate {
        #[command(flatten)]
        token: TokenArgs,
        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
    /// Copy a node's key into the token, and print its public key
    Import {
        /// The node's cosigner.key file, which is not modified
        file: PathBuf,
        #[command(flatten)]
        token: TokenArgs,
    },
    /// Print the public key of the key in the token
    PublicKey(TokenArgs),
    /// Serve signing requests from a node until SIGINT or SIGTERM
    #[command(
        override_usage = "quorate signer serve [OPTIONS] --socket <PATH> --module <FILE> --token <LABEL>
           --pin-file <FILE>"
    )]
    Serve {
        /// Socket to create; the current user and its group can use it to sign any data
        #[arg(long, value_name = "PATH")]
        socket: PathBuf,
        #[command(flatten)]
        token: TokenArgs,
    },
}

/// Where the key is.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct TokenArgs {
    /// PKCS#11 library supplied by the token's vendor
    #[arg(long, env = "QUORATE_PKCS11_MODULE", value_name = "FILE")]
    module: PathBuf,

    /// Label of the token
    #[arg(long, env = "QUORATE_PKCS11_TOKEN", value_name = "LABEL")]
    token: String,

    /// File containing the user PIN (mode 0600)
    #[arg(long, env = "QUORATE_PKCS11_PIN_FILE", value_name = "FILE")]
    pin_file: PathBuf,

    /// Label of the key
    #[arg(long, env = "QUORATE_PKCS11_KEY", value_name = "LABEL", default_value = "quorate-cosigner")]
    key: String,
}

impl TokenArgs {
    fn config(&self) -> TokenConfig {
        let Self { module, token, pin_file, key } = self.clone();
        TokenConfig { module, token, pin_file, key }
    }
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    abort::forbid_core_dumps();
    let output = global.output();
    let (key, next) = match command {
        Command::Serve { socket, token } => return block_on(serve(socket, token.config(), output)),
        Command::PublicKey(token) => (Token::open(&token.config())?.key()?, None),
        Command::Generate { token, if_not_exists } => {
            let next =
                "next: `quorate signer serve`, then `quorate join` with --cosigner-agent and --cosigner-key";
            match Token::open(&token.config())?.generate() {
                Err(TokenError::Exists(label)) if if_not_exists.is_set() => {
                    // This makes a trial signature, and fails unless the label names one Ed25519 key pair.
                    let key = Token::open(&token.config())?.key()?;
                    IfNotExists::report_unchanged(output, format_args!("the key {label:?}"));
                    (key, None)
                }
                generated => (generated?, Some(next)),
            }
        }
        Command::Import { file, token } => {
            let seed = read_seed(file)
                .map_err(|error| CliError::usage(error, "name the node's keys/cosigner.key"))?;
            let next = "next: `quorate signer serve`; set keys.cosigner_agent to its socket, and keys.cosigner to a file with \
                        this public key; restart the node; then destroy every copy of the key's file";
            (Token::open(&token.config())?.import(&seed)?, Some(next))
        }
    };
    let public = key.public.to_string();
    output.result("signer_key", &json::field("public_key", &public), |_| format!("{public}\n"))?;
    if let Some(next) = next {
        output.hint(next);
    }
    Ok(Exit::Done)
}

async fn serve(socket: &Path, token: TokenConfig, output: Output) -> Result<Exit, CliError> {
    let key = Token::open(&token)?.key()?;
    let mut stop = StopSignal::listen()?;
    let path = socket.display().to_string();
    let report = move |event: Event<'_>| match event {
        Event::Listening(key) => output.hint(&format!("signing at {path} with {key}")),
        Event::TokenFailed(error) => output.warn(&error.to_string()),
        Event::TokenRecovered => output.hint("the token works again"),
    };
    match quorate_pkcs11::serve(socket, key, token, stop.received(), report).await {
        Ok(()) => Ok(Exit::Done),
        Err(ServeError::Token(error)) => Err(error.into()),
        Err(error) => Err(CliError::other(error)),
    }
}
