//! The list of commands.

use std::env;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum as _};
use quorate_context::variables::Variable;

use crate::args::{Global, without_empty_variables};
use crate::commands::{
    access, advisory, append, apply, attest, audit, authenticate, backup, bench, certificates, checkpoint,
    completions, console, context, delete, doctor, erase, events, evidence, explain, export, gate, gateway,
    get, hardening, health, history, impact, import, init, inspect, ledger, list, login, manual, member,
    metrics, mirror, notarize, notary, plan, policy, put, retract, scan, signer, sigstore, sql, status,
    trail, tx, untrust, verify, watch, where_used,
};
#[cfg(feature = "server")]
use crate::commands::{dev, downgrade, join, recover, server};
use crate::error::{CliError, Exit};
use crate::output::{Format, Output};

/// A replicated ledger database that proves every response
#[derive(Debug, Parser)]
#[command(
    name = "quorate",
    version,
    after_help = "\
Try it on this machine:
  quorate dev                      starts three nodes; Ctrl-C stops them
  quorate put greeting hello       in another terminal
  quorate get greeting

Every response is verified locally before it is shown: it must be signed as the trust policy
requires, be consistent with earlier responses, and match the request.

Exit codes: 0 success · 1 error · 2 usage error · 3 unavailable or unknown outcome
            4 not found, or artifact not trusted · 5 ledger frozen or dropped
            10 verification failed"
)]
#[cfg_attr(not(feature = "server"), command(before_help = crate::client_only::NOTICE))]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,

    #[command(subcommand)]
    command: Command,
}

/// In the order of `--help`: what a newcomer needs comes first.
#[derive(Debug, Subcommand)]
enum Command {
    #[cfg(feature = "server")]
    Dev(dev::Args),
    Put(put::Args),
    Get(get::Args),
    Delete(delete::Args),
    Erase(erase::Args),
    History(history::Args),
    Scan(scan::Args),
    Tx(tx::Args),
    Watch(watch::Args),
    Ledger(ledger::Args),
    Import(import::Args),

    Append(append::Args),
    Events(events::Args),
    Export(export::Args),
    Sql(sql::Args),
    Mirror(mirror::Args),
    Trail(trail::Args),

    Status(status::Args),
    Top(status::top::Args),
    Console(console::Args),
    Verify(verify::Args),
    Checkpoint(checkpoint::Args),
    Policy(policy::Args),
    Evidence(evidence::Args),
    Audit(audit::Args),

    Notarize(notarize::Args),
    Authenticate(authenticate::Args),
    #[command(about = "Record that artifacts must not be used")]
    Untrust(untrust::Args),
    #[command(about = "Record that artifacts are no longer maintained")]
    Unsupport(untrust::Args),
    Advisory(advisory::Args),
    Retract(retract::Args),
    Explain(explain::Args),
    Inspect(inspect::Args),
    List(list::Args),
    WhereUsed(where_used::Args),
    Impact(impact::Args),
    Notary(notary::Args),
    Attest(attest::Args),
    Sigstore(sigstore::Args),
    Gate(gate::Args),
    Gateway(gateway::Args),

    Init(init::Args),
    #[cfg(feature = "server")]
    Server(server::Args),
    Health(health::Args),
    Doctor(doctor::Args),
    Metrics(metrics::Args),
    Member(member::Args),
    #[cfg(feature = "server")]
    Join(join::Args),
    Certificates(certificates::Args),
    Signer(signer::Args),
    Backup(backup::Args),
    #[cfg(feature = "server")]
    Recover(recover::Args),
    #[cfg(feature = "server")]
    Downgrade(downgrade::Args),
    Plan(plan::Args),
    Bench(bench::Args),

    Apply(apply::Args),
    Access(access::Args),
    Hardening(hardening::Args),
    Login(login::Args),
    Logout(login::LogoutArgs),
    Context(context::Args),
    Completions(completions::Args),
    Manual(manual::Args),
}

impl Cli {
    /// Parses the arguments and the environment variables of this process.
    pub(crate) fn from_process() -> Result<Self, clap::Error> {
        let mut command = without_empty_variables(Self::command(), &Variable::is_empty);
        let matches = match command.try_get_matches_from_mut(env::args_os()) {
            // The help lists the empty variables too.
            Err(error) if error.kind() == ErrorKind::DisplayHelp => Self::command().try_get_matches()?,
            matches => matches?,
        };
        let mut cli = Self::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
        cli.global.note_flags(&matches);
        Ok(cli)
    }

    pub(crate) fn run(&self) -> Result<Exit, CliError> {
        let global = &self.global;
        match &self.command {
            #[cfg(feature = "server")]
            Command::Dev(args) => dev::run(global, args),
            Command::Put(args) => put::run(global, args),
            Command::Get(args) => get::run(global, args),
            Command::Delete(args) => delete::run(global, args),
            Command::Erase(args) => erase::run(global, args),
            Command::History(args) => history::run(global, args),
            Command::Scan(args) => scan::run(global, args),
            Command::Tx(args) => tx::run(global, args),
            Command::Watch(args) => watch::run(global, args),
            Command::Ledger(args) => ledger::run(global, args),
            Command::Import(args) => import::run(global, args),
            Command::Append(args) => append::run(global, args),
            Command::Events(args) => events::run(global, args),
            Command::Export(args) => export::run(global, args),
            Command::Sql(args) => sql::run(global, args),
            Command::Mirror(args) => mirror::run(global, args),
            Command::Trail(args) => trail::run(global, args),
            Command::Status(args) => status::run(global, args),
            Command::Top(args) => status::top::run(global, args),
            Command::Console(args) => console::run(global, args),
            Command::Verify(args) => verify::run(global, args),
            Command::Checkpoint(args) => checkpoint::run(global, args),
            Command::Policy(args) => policy::run(global, args),
            Command::Evidence(args) => evidence::run(global, args),
            Command::Audit(args) => audit::run(global, args),
            Command::Notarize(args) => notarize::run(global, args),
            Command::Authenticate(args) => authenticate::run(global, args),
            Command::Untrust(args) => untrust::untrust(global, args),
            Command::Unsupport(args) => untrust::unsupport(global, args),
            Command::Advisory(args) => advisory::run(global, args),
            Command::Retract(args) => retract::run(global, args),
            Command::Explain(args) => explain::run(global, args),
            Command::Inspect(args) => inspect::run(global, args),
            Command::List(args) => list::run(global, args),
            Command::WhereUsed(args) => where_used::run(global, args),
            Command::Impact(args) => impact::run(global, args),
            Command::Notary(args) => notary::run(global, args),
            Command::Attest(args) => attest::run(global, args),
            Command::Sigstore(args) => sigstore::run(global, args),
            Command::Gate(args) => gate::run(global, args),
            Command::Gateway(args) => gateway::run(global, args),
            Command::Init(args) => init::run(global, args),
            #[cfg(feature = "server")]
            Command::Server(args) => server::run(global, args),
            Command::Health(args) => health::run(global, args),
            Command::Doctor(args) => doctor::run(global, args),
            Command::Metrics(args) => metrics::run(global, args),
            Command::Member(args) => member::run(global, args),
            #[cfg(feature = "server")]
            Command::Join(args) => join::run(global, args),
            Command::Certificates(args) => certificates::run(global, args),
            Command::Signer(args) => signer::run(global, args),
            Command::Backup(args) => backup::run(global, args),
            #[cfg(feature = "server")]
            Command::Recover(args) => recover::run(global, args),
            #[cfg(feature = "server")]
            Command::Downgrade(args) => downgrade::run(global, args),
            Command::Plan(args) => plan::run(global, args),
            Command::Bench(args) => bench::run(global, args),
            Command::Apply(args) => apply::run(global, args),
            Command::Access(args) => access::run(global, args),
            Command::Hardening(args) => hardening::run(global, args),
            Command::Login(args) => login::run(global, args),
            Command::Logout(args) => login::logout(global, args),
            Command::Context(args) => context::run(global, args),
            Command::Completions(args) => completions::run(global, args, Self::command()),
            Command::Manual(args) => manual::run(args, Self::command()),
        }
    }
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
    let read = |value: &str| Format::from_str(value, false).ok();
    let mut format = variable.as_deref().and_then(read);
    let mut words = words.take_while(|word| word != "--");
    while let Some(word) = words.next() {
        let value = match word.strip_prefix("--") {
            Some(long) => long.strip_prefix("output"),
            // -q may stand before it in the same word.
            None => word.strip_prefix('-').and_then(|short| short.trim_start_matches('q').strip_prefix('o')),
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

#[cfg(feature = "server")]
#[cfg(test)]
mod tests;
