//! Parses the command line, and reports one that is wrong.

mod examples;
mod groups;
mod help;
mod scope;
mod suggestions;

use std::env;
use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, ValueEnum as _};
use quorate_context::variables::Variable;

use self::groups::{Command, Views, groups};
use crate::args::{Global, OutputFormat, without_empty_variables};
use crate::error::{CliError, Exit};
use crate::output::{Format, Output};
use crate::verbose;

/// A replicated ledger database that proves every response
#[derive(Debug, Parser)]
#[command(
    name = "quorate",
    version = env!("QUORATE_BUILD_VERSION"),
    after_help = "\
Examples:
  quorate dev                 # starts three nodes on this machine; Ctrl-C stops them
  quorate put greeting hello  # in another terminal

Every response is verified locally before it is shown: it must be signed as the trust policy
requires, be consistent with earlier responses, and match the request.

Exit codes: 0 success · 1 error · 2 usage error · 3 unavailable or unknown outcome
            4 not found, or artifact not trusted · 5 ledger frozen or dropped
            6 drift, for apply · 10 verification failed"
)]
#[cfg_attr(not(feature = "server"), command(before_help = crate::client_only::NOTICE))]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,

    #[command(subcommand)]
    command: Command,
}

impl Cli {
    /// Parses the arguments and the environment variables of this process.
    pub(crate) fn from_process() -> Result<Self, clap::Error> {
        let mut command = without_empty_variables(Self::command(), &Variable::is_empty);
        let (cli, matches) = Self::from_words(&mut command, &env::args_os().collect::<Vec<_>>())?;
        verbose::start(&cli.global, &command, &matches);
        Ok(cli)
    }

    fn from_words(
        command: &mut clap::Command,
        words: &[OsString],
    ) -> Result<(Self, ArgMatches), clap::Error> {
        let matches = match command.try_get_matches_from_mut(words) {
            Ok(matches) => matches,
            // The help is laid out only when it is needed. It lists the empty variables too.
            Err(error) if is_help(&error) => {
                return Err(help_view().try_get_matches_from(words).err().unwrap_or(error));
            }
            Err(error) => parse_without_short_verbose(words).ok_or_else(|| with_suggestion(error, words))?,
        };
        let mut cli = Self::from_arg_matches(&matches).map_err(|error| error.format(command))?;
        check_output_format(cli.global.output, command, &matches)?;
        let (typed, (innermost, path)) = (scope::typed(command, &matches), selected(command, &matches));
        if let Some(message) = scope::ignored(command, innermost, &path.join(" "), &typed) {
            return Err(clap::Error::raw(ErrorKind::ArgumentConflict, message).with_cmd(command));
        }
        cli.global.note_flags(typed);
        Ok((cli, matches))
    }

    pub(crate) fn run(&self) -> Result<Exit, CliError> {
        self.command.run(&self.global, &Views { complete: complete_view, help: help_view })
    }
}

fn complete_view() -> clap::Command {
    examples::complete(Cli::command(), "quorate")
}

fn help_view() -> clap::Command {
    help::layout(complete_view(), &groups())
}

fn is_help(error: &clap::Error) -> bool {
    matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand)
}

/// A value of `put` may begin with a hyphen, so `put KEY -v` writes "-v", as it does in releases without `--verbose`.
fn parse_without_short_verbose(words: &[OsString]) -> Option<ArgMatches> {
    let command = without_empty_variables(Cli::command(), &Variable::is_empty);
    command.mut_arg("verbose", |option| option.short(None)).try_get_matches_from(words).ok()
}

/// The innermost command that was given, and the names that lead to it.
fn selected<'a>(root: &'a clap::Command, matches: &'a ArgMatches) -> (&'a clap::Command, Vec<&'a str>) {
    let levels = std::iter::successors(matches.subcommand(), |(_, matches)| matches.subcommand());
    let path: Vec<&str> = levels.map(|(name, _)| name).collect();
    let command = path.iter().fold(root, |command, name| command.find_subcommand(name).unwrap_or(command));
    (command, path)
}

fn with_suggestion(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let root = Cli::command();
    if let Ok(matches) = root.clone().ignore_errors(true).try_get_matches_from(words) {
        let (command, path) = selected(&root, &matches);
        suggestions::improve(&mut error, &root, command, &path);
    }
    error
}

/// Refuses a format for rows before a command that prints none has changed anything.
fn check_output_format(
    format: OutputFormat,
    root: &clap::Command,
    matches: &ArgMatches,
) -> Result<(), clap::Error> {
    let path = selected(root, matches).1.join(" ");
    let supported = OutputFormat::supported_by(&path);
    let name = format.name();
    if supported.contains(&name) {
        return Ok(());
    }
    let others =
        root.get_subcommands().filter(|it| OutputFormat::supported_by(it.get_name()).contains(&name));
    let message = format!(
        "`quorate {path}` does not support --output {name}, so nothing was done\n\n  tip: set --output (or QUORATE_OUTPUT) to one of {}; \
         these commands support {name}: {}\n",
        supported.join(", "),
        others.map(clap::Command::get_name).collect::<Vec<_>>().join(", ")
    );
    Err(clap::Error::raw(ErrorKind::InvalidValue, message).with_cmd(root))
}

/// Ends the program: what was typed is no command line, or asks for help. With `-o json` or `-o yaml` an error is a document.
pub(crate) fn refuse(error: &clap::Error) -> ! {
    let words = env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let format = asked_format(words, env::var("QUORATE_OUTPUT").ok());
    #[cfg(not(feature = "server"))]
    if let Some(command) = crate::client_only::requested_server_command(Cli::command(), env::args_os()) {
        let error = crate::client_only::unavailable(&command);
        let (exit, next) = error.exit();
        Output::new(format, false).error(exit, &error.to_string(), next.as_deref());
        std::process::exit(exit.code().into())
    }
    if format == Format::Table || !error.use_stderr() {
        error.exit();
    }
    let (message, next) = parts(error);
    Output::new(format, false).error(Exit::Usage, &message, Some(&next));
    std::process::exit(Exit::Usage.code().into())
}

/// The output format that is asked for in words that clap cannot read as a whole.
fn asked_format(words: impl Iterator<Item = String>, variable: Option<String>) -> Format {
    let read = |value: &str| OutputFormat::from_str(value, false).ok().map(OutputFormat::documents);
    let mut format = variable.as_deref().and_then(read);
    let mut words = words.take_while(|word| word != "--");
    while let Some(word) = words.next() {
        let value = match word.strip_prefix("--") {
            Some(long) => long.strip_prefix("output"),
            // -q and -v may stand before it in the same word.
            None => word
                .strip_prefix('-')
                .and_then(|short| short.trim_start_matches(['q', 'v']).strip_prefix('o')),
        };
        let value = match value {
            Some("") => words.next(),
            Some(value) => Some(value.trim_start_matches('=').to_owned()),
            None => None,
        };
        format = value.as_deref().and_then(read).or(format);
    }
    format.unwrap_or_default()
}

/// What clap says, as a message and what to try next, each on one line.
fn parts(error: &clap::Error) -> (String, String) {
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        return ("a command is missing".to_owned(), "--help lists the commands".to_owned());
    }
    let text = error.render().to_string();
    let mut paragraphs = text
        .trim()
        .split("\n\n")
        .map(|paragraph| paragraph.lines().map(str::trim).collect::<Vec<_>>().join(" "));
    let message = paragraphs.next().unwrap_or_default();
    let message = message.strip_prefix("error: ").unwrap_or(&message).to_owned();
    (message, paragraphs.collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod help_tests;
#[cfg(feature = "server")]
#[cfg(test)]
mod scope_tests;
#[cfg(feature = "server")]
#[cfg(test)]
mod tests;
