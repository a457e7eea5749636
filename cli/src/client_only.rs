//! What a build without the feature `server` says about the commands that it lacks.
//!
//! These commands are absent from the help, the manual pages and the completions. A user who types one anyway is told why.

use std::ffi::OsString;

use clap::Command;

use crate::error::CliError;

const SERVER_COMMANDS: &[&str] = &["dev", "server", "join", "recover", "backup restore"];

/// The first line of `--help`.
pub(crate) const NOTICE: &str =
    "This is the client-only build: it has no commands that run a node, such as dev and server.";

pub(crate) fn unavailable(command: &str) -> CliError {
    CliError::usage(
        format!(
            "`quorate {command}` is not available: it runs a node or uses a node's data directory, and this is the \
             client-only build"
        ),
        "use the full binary: install a package of it, or build quorate-cli with its default features (docs/install.md)",
    )
}

/// The server command that `arguments` name, if any.
pub(crate) fn requested_server_command(
    cli: Command,
    arguments: impl Iterator<Item = OsString>,
) -> Option<String> {
    let lenient = |command: Command| command.allow_external_subcommands(true);
    let matches = lenient(cli).mut_subcommand("backup", lenient).try_get_matches_from(arguments).ok()?;
    let path = std::iter::successors(matches.subcommand(), |(_, matches)| matches.subcommand());
    let command = path.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
    SERVER_COMMANDS.contains(&command.as_str()).then_some(command)
}
