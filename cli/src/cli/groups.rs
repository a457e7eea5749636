//! The list of commands, grouped by task.
//!
//! Each group is an enum whose doc comment is its heading in the help, so a command cannot exist outside a group. The help lists the
//! variants in order, and the common commands of a group come first.

use clap::Subcommand;

use super::help::Group;
use crate::args::Global;
use crate::commands::{
    access, advisory, append, apply, attest, audit, authenticate, backup, bench, certificates, checkpoint,
    completions, console, context, delete, doctor, erase, events, evidence, explain, export, gate, gateway,
    get, hardening, health, history, impact, import, init, inspect, ledger, list, login, manual, member,
    metrics, mirror, notarize, notary, options, plan, policy, put, retract, scan, signer, sigstore, sql,
    status, trail, tx, untrust, verify, watch, where_used,
};
#[cfg(feature = "server")]
use crate::commands::{dev, join, recover, server};
use crate::error::{CliError, Exit};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    #[command(flatten)]
    Data(Data),
    #[command(flatten)]
    Trails(Trails),
    #[command(flatten)]
    Artifacts(Artifacts),
    #[command(flatten)]
    Monitoring(Monitoring),
    #[command(flatten)]
    Cluster(Cluster),
    #[command(flatten)]
    Security(Security),
    #[command(flatten)]
    Settings(Settings),
}

/// The groups, each with the number of its commands that have a summary in `-h`.
pub(super) fn groups() -> [Group; 7] {
    [
        Group::of::<Data>(3),
        Group::of::<Trails>(3),
        Group::of::<Artifacts>(4),
        Group::of::<Monitoring>(2),
        Group::of::<Cluster>(3),
        Group::of::<Security>(3),
        Group::of::<Settings>(0),
    ]
}

impl Command {
    pub(super) fn run(&self, global: &Global, views: &Views) -> Result<Exit, CliError> {
        match self {
            Self::Data(command) => command.run(global),
            Self::Trails(command) => command.run(global),
            Self::Artifacts(command) => command.run(global),
            Self::Monitoring(command) => command.run(global),
            Self::Cluster(command) => command.run(global),
            Self::Security(command) => command.run(global),
            Self::Settings(command) => command.run(global, views),
        }
    }
}

/// Builds the whole command line, for the commands that describe it.
pub(super) struct Views {
    /// With every option on every command.
    pub(super) complete: fn() -> clap::Command,
    /// As the help shows it.
    pub(super) help: fn() -> clap::Command,
}

/// Store keys and values
#[derive(Debug, Subcommand)]
pub(super) enum Data {
    Put(put::Args),
    Get(get::Args),
    Scan(scan::Args),
    History(history::Args),
    Delete(delete::Args),
    Erase(erase::Args),
    Tx(tx::Args),
    Watch(watch::Args),
    #[command(subcommand)]
    Ledger(ledger::Command),
    Import(import::Args),
}

impl Data {
    fn run(&self, global: &Global) -> Result<Exit, CliError> {
        match self {
            Self::Put(args) => put::run(global, args),
            Self::Get(args) => get::run(global, args),
            Self::Scan(args) => scan::run(global, args),
            Self::History(args) => history::run(global, args),
            Self::Delete(args) => delete::run(global, args),
            Self::Erase(args) => erase::run(global, args),
            Self::Tx(args) => tx::run(global, args),
            Self::Watch(args) => watch::run(global, args),
            Self::Ledger(args) => ledger::run(global, args),
            Self::Import(args) => import::run(global, args),
        }
    }
}

/// Keep an audit trail
#[derive(Debug, Subcommand)]
pub(super) enum Trails {
    Append(append::Args),
    Events(events::Args),
    Sql(sql::Args),
    Export(export::Args),
    Mirror(mirror::Args),
    #[command(subcommand)]
    Trail(trail::Command),
}

impl Trails {
    fn run(&self, global: &Global) -> Result<Exit, CliError> {
        match self {
            Self::Append(args) => append::run(global, args),
            Self::Events(args) => events::run(global, args),
            Self::Sql(args) => sql::run(global, args),
            Self::Export(args) => export::run(global, args),
            Self::Mirror(args) => mirror::run(global, args),
            Self::Trail(args) => trail::run(global, args),
        }
    }
}

/// Protect a supply chain
#[derive(Debug, Subcommand)]
pub(super) enum Artifacts {
    Notarize(notarize::Args),
    Authenticate(authenticate::Args),
    #[command(about = "Record that artifacts must not be used")]
    Untrust(untrust::Args),
    Explain(explain::Args),
    #[command(about = "Record that artifacts are no longer maintained", after_help = untrust::UNSUPPORT_HELP)]
    Unsupport(untrust::Args),
    #[command(subcommand)]
    Advisory(advisory::Command),
    Retract(retract::Args),
    Inspect(inspect::Args),
    List(list::Args),
    WhereUsed(where_used::Args),
    Impact(impact::Args),
    Attest(attest::Args),
    Sigstore(sigstore::Args),
    #[command(subcommand)]
    Notary(notary::Command),
    #[command(subcommand)]
    Gate(gate::Command),
    Gateway(gateway::Args),
}

impl Artifacts {
    fn run(&self, global: &Global) -> Result<Exit, CliError> {
        match self {
            Self::Notarize(args) => notarize::run(global, args),
            Self::Authenticate(args) => authenticate::run(global, args),
            Self::Untrust(args) => untrust::untrust(global, args),
            Self::Explain(args) => explain::run(global, args),
            Self::Unsupport(args) => untrust::unsupport(global, args),
            Self::Advisory(args) => advisory::run(global, args),
            Self::Retract(args) => retract::run(global, args),
            Self::Inspect(args) => inspect::run(global, args),
            Self::List(args) => list::run(global, args),
            Self::WhereUsed(args) => where_used::run(global, args),
            Self::Impact(args) => impact::run(global, args),
            Self::Attest(args) => attest::run(global, args),
            Self::Sigstore(args) => sigstore::run(global, args),
            Self::Notary(args) => notary::run(global, args),
            Self::Gate(args) => gate::run(global, args),
            Self::Gateway(args) => gateway::run(global, args),
        }
    }
}

/// Verify and monitor
#[derive(Debug, Subcommand)]
pub(super) enum Monitoring {
    Verify(verify::Args),
    Status(status::Args),
    Checkpoint(checkpoint::Args),
    #[command(subcommand)]
    Policy(policy::Command),
    #[command(subcommand)]
    Evidence(evidence::Command),
    Audit(audit::Args),
    Top(status::top::Args),
    Console(console::Args),
    Health(health::Args),
    Doctor(doctor::Args),
    Metrics(metrics::Args),
}

impl Monitoring {
    fn run(&self, global: &Global) -> Result<Exit, CliError> {
        match self {
            Self::Verify(args) => verify::run(global, args),
            Self::Status(args) => status::run(global, args),
            Self::Checkpoint(args) => checkpoint::run(global, args),
            Self::Policy(args) => policy::run(global, args),
            Self::Evidence(args) => evidence::run(global, args),
            Self::Audit(args) => audit::run(global, args),
            Self::Top(args) => status::top::run(global, args),
            Self::Console(args) => console::run(global, args),
            Self::Health(args) => health::run(global, args),
            Self::Doctor(args) => doctor::run(global, args),
            Self::Metrics(args) => metrics::run(global, args),
        }
    }
}

/// Operate a cluster
#[derive(Debug, Subcommand)]
pub(super) enum Cluster {
    #[cfg(feature = "server")]
    Dev(dev::Args),
    Init(init::Args),
    #[command(subcommand)]
    Backup(backup::Command),
    #[cfg(feature = "server")]
    Server(server::Args),
    #[command(subcommand)]
    Member(member::Command),
    #[cfg(feature = "server")]
    Join(join::Args),
    #[command(subcommand)]
    Certificates(certificates::Command),
    #[command(subcommand)]
    Signer(signer::Command),
    #[cfg(feature = "server")]
    Recover(recover::Args),
    Plan(plan::Args),
    #[command(subcommand)]
    Bench(bench::Command),
}

impl Cluster {
    fn run(&self, global: &Global) -> Result<Exit, CliError> {
        match self {
            #[cfg(feature = "server")]
            Self::Dev(args) => dev::run(global, args),
            Self::Init(args) => init::run(global, args),
            Self::Backup(args) => backup::run(global, args),
            #[cfg(feature = "server")]
            Self::Server(args) => server::run(global, args),
            Self::Member(args) => member::run(global, args),
            #[cfg(feature = "server")]
            Self::Join(args) => join::run(global, args),
            Self::Certificates(args) => certificates::run(global, args),
            Self::Signer(args) => signer::run(global, args),
            #[cfg(feature = "server")]
            Self::Recover(args) => recover::run(global, args),
            Self::Plan(args) => plan::run(global, args),
            Self::Bench(args) => bench::run(global, args),
        }
    }
}

/// Control access
#[derive(Debug, Subcommand)]
pub(super) enum Security {
    Apply(apply::Args),
    #[command(subcommand)]
    Access(access::Command),
    Login(login::Args),
    Logout(login::LogoutArgs),
    #[command(subcommand)]
    Hardening(hardening::Command),
}

impl Security {
    fn run(&self, global: &Global) -> Result<Exit, CliError> {
        match self {
            Self::Apply(args) => apply::run(global, args),
            Self::Access(args) => access::run(global, args),
            Self::Login(args) => login::run(global, args),
            Self::Logout(args) => login::logout(global, args),
            Self::Hardening(args) => hardening::run(global, args),
        }
    }
}

/// Set up the command line
#[derive(Debug, Subcommand)]
pub(super) enum Settings {
    #[command(subcommand)]
    Context(context::Command),
    Options(options::Args),
    Completions(completions::Args),
    Manual(manual::Args),
}

impl Settings {
    fn run(&self, global: &Global, views: &Views) -> Result<Exit, CliError> {
        match self {
            Self::Context(args) => context::run(global, args),
            Self::Options(_) => options::run(global, (views.help)()),
            Self::Completions(args) => completions::run(global, args, (views.complete)()),
            Self::Manual(args) => manual::run(args, (views.complete)()),
        }
    }
}
