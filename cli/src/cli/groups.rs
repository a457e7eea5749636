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
    metrics, mirror, notarize, notary, options, plan, policy, put, release, retract, scan, signer, sigstore,
    sql, status, table, trail, tx, untrust, verify, watch, where_used,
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

/// Declares a group from its commands, each with the function that runs it.
macro_rules! group {
    (
        $(#[$heading:meta])*
        enum $group:ident {
            $($(#[cfg($condition:meta)])? $(#[command($($setting:tt)*)])? $name:ident($args:ty) => $run:path,)*
        }
    ) => {
        $(#[$heading])*
        #[derive(Debug, Subcommand)]
        pub(super) enum $group {
            $($(#[cfg($condition)])? $(#[command($($setting)*)])? $name($args),)*
        }

        impl $group {
            fn run(&self, global: &Global) -> Result<Exit, CliError> {
                match self {
                    $($(#[cfg($condition)])? Self::$name(args) => $run(global, args),)*
                }
            }
        }
    };
}

group! {
    /// Store keys and values
    enum Data {
        Put(put::Args) => put::run,
        Get(get::Args) => get::run,
        Scan(scan::Args) => scan::run,
        History(history::Args) => history::run,
        Delete(delete::Args) => delete::run,
        Erase(erase::Args) => erase::run,
        Tx(tx::Args) => tx::run,
        Watch(watch::Args) => watch::run,
        #[command(subcommand)]
        Ledger(ledger::Command) => ledger::run,
        Import(import::Args) => import::run,
    }
}

group! {
    /// Keep an audit trail
    enum Trails {
        Append(append::Args) => append::run,
        Events(events::Args) => events::run,
        Sql(sql::Args) => sql::run,
        Export(export::Args) => export::run,
        Mirror(mirror::Args) => mirror::run,
        #[command(subcommand)]
        Trail(trail::Command) => trail::run,
        #[command(subcommand)]
        Table(table::Command) => table::run,
    }
}

group! {
    /// Protect a supply chain
    enum Artifacts {
        Notarize(notarize::Args) => notarize::run,
        Authenticate(authenticate::Args) => authenticate::run,
        #[command(about = "Record that artifacts must not be used")]
        Untrust(untrust::Args) => untrust::untrust,
        Explain(explain::Args) => explain::run,
        #[command(about = "Record that artifacts are no longer maintained", after_help = untrust::UNSUPPORT_HELP)]
        Unsupport(untrust::Args) => untrust::unsupport,
        #[command(subcommand)]
        Advisory(advisory::Command) => advisory::run,
        #[command(subcommand)]
        Release(release::Command) => release::run,
        Retract(retract::Args) => retract::run,
        Inspect(inspect::Args) => inspect::run,
        List(list::Args) => list::run,
        WhereUsed(where_used::Args) => where_used::run,
        Impact(impact::Args) => impact::run,
        Attest(attest::Args) => attest::run,
        Sigstore(sigstore::Args) => sigstore::run,
        #[command(subcommand)]
        Notary(notary::Command) => notary::run,
        #[command(subcommand)]
        Gate(gate::Command) => gate::run,
        Gateway(gateway::Args) => gateway::run,
    }
}

group! {
    /// Verify and monitor
    enum Monitoring {
        Verify(verify::Args) => verify::run,
        Status(status::Args) => status::run,
        Checkpoint(checkpoint::Args) => checkpoint::run,
        #[command(subcommand)]
        Policy(policy::Command) => policy::run,
        #[command(subcommand)]
        Evidence(evidence::Command) => evidence::run,
        Audit(audit::Args) => audit::run,
        Top(status::top::Args) => status::top::run,
        Console(console::Args) => console::run,
        Health(health::Args) => health::run,
        Doctor(doctor::Args) => doctor::run,
        Metrics(metrics::Args) => metrics::run,
    }
}

group! {
    /// Operate a cluster
    enum Cluster {
        #[cfg(feature = "server")]
        Dev(dev::Args) => dev::run,
        Init(init::Args) => init::run,
        #[command(subcommand)]
        Backup(backup::Command) => backup::run,
        #[cfg(feature = "server")]
        Server(server::Args) => server::run,
        #[command(subcommand)]
        Member(member::Command) => member::run,
        #[cfg(feature = "server")]
        Join(join::Args) => join::run,
        #[command(subcommand)]
        Certificates(certificates::Command) => certificates::run,
        #[command(subcommand)]
        Signer(signer::Command) => signer::run,
        #[cfg(feature = "server")]
        Recover(recover::Args) => recover::run,
        Plan(plan::Args) => plan::run,
        #[command(subcommand)]
        Bench(bench::Command) => bench::run,
    }
}

group! {
    /// Control access
    enum Security {
        Apply(apply::Args) => apply::run,
        #[command(subcommand)]
        Access(access::Command) => access::run,
        Login(login::Args) => login::run,
        Logout(login::LogoutArgs) => login::logout,
        #[command(subcommand)]
        Hardening(hardening::Command) => hardening::run,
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
