//! `quorate`: the command line of the ledger.
//!
//! Contract: results go to stdout, everything else to stderr. Every answer is verified before it is shown, unless
//! `--no-verify` is given. An error says what happened, why, and what to try next, and has an exit code ([`error`]).
//! With `-o json` or `-o yaml` a document takes the place of text ([`output::json`]).
//!
//! ```text
//! cli           the list of commands, their help, and suggestions for unknown words
//! client_only   the error for commands that need the feature `server`
//! commands      one module per command: its arguments, what it does, what it prints
//! args          options that several commands take, the global ones among them
//! session       a connected client, set up from those options and the context
//! offline       a client that reads one archived ledger without a cluster
//! attached      the signatures and attestations of an image in a registry
//! copy          what the commands that use a verified copy have in common
//! evidence      signed contradictions, kept in files
//! gate          the decisions of gate policies, as output and exit codes
//! membership    the options and messages for the membership file
//! output        the two streams, tables, documents for programs
//! error         errors, exit codes, and what to try next
//! confirm       confirmation of what cannot be undone
//! process       threads, signals, random numbers
//! verbose       the diagnostics of --verbose
//! ```

mod args;
mod attached;
mod cli;
#[cfg(not(feature = "server"))]
mod client_only;
mod commands;
mod confirm;
mod copy;
mod error;
mod evidence;
mod gate;
mod membership;
mod offline;
mod output;
mod process;
mod saved_verdict;
mod session;
mod verbose;

use std::process::ExitCode;

#[cfg(feature = "server")]
use quorate_allocator as _;

use crate::cli::Cli;
use crate::error::CliError;
use crate::output::json::Failure;

fn main() -> ExitCode {
    let prepared = process::prepare();
    let cli = Cli::from_process().unwrap_or_else(|error| cli::refuse(&error));
    let output = cli.global.output();
    let ended = prepared.and_then(|()| cli.run());
    process::yield_to_signal();
    // An error must remain the last line of stderr.
    verbose::log("finished");
    let exit = ended.unwrap_or_else(|error| {
        let (exit, next) = error.exit();
        if !matches!(error, CliError::ReaderGone) {
            let (message, next, reason) = (error.full_message(), next.as_deref(), error.reason());
            let changed = matches!(error, CliError::AfterChanges(_));
            output.failure(&Failure { exit: exit.code(), error: &message, next, reason, changed });
        }
        exit
    });
    ExitCode::from(exit.code())
}
