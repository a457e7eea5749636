//! `quorate mirror`: keeps a verified copy of a ledger or a trail in PostgreSQL or SQLite.

use std::time::Duration;

use quorate_context::parse_nonzero_duration;
use quorate_mirror::{Error, Mirror, Server, Target, Updated};

use crate::args::{ArchiveArgs, Global};
use crate::copy::{self, SourceArgs};
use crate::error::{CliError, Exit};
use crate::output::{json, text};
use crate::process::StopSignal;
use crate::session::{Session, reading};

const DEFAULT_SCHEMA: &str = "quorate";

/// Keep a verified copy of a ledger or a trail in PostgreSQL
#[derive(clap::Args)]
#[command(after_help = "\
The copy has the tables that `quorate sql --help` lists. Every row is verified as it arrives, and
the position is committed with the rows, so the command can be stopped or killed at any time. Once
it has started, it waits out outages of the cluster and of PostgreSQL.

The URL is completed from the PG variables and files that psql reads. Put the password in ~/.pgpass
or PGPASSWORD, because other users of the machine can read the arguments. Unless you choose an
sslmode, another machine must prove its name with TLS. See docs/sql.md.

  quorate mirror 'postgresql://mirror@db.example.com/audit?sslrootcert=ca.crt'
  quorate mirror postgresql:///audit --ledger builds --schema builds --once
  quorate mirror postgresql:///audit --verify")]
pub(crate) struct Args {
    /// A postgresql:// URL, or sqlite:FILE
    database: String,

    /// PostgreSQL schema that holds the tables; each ledger or trail needs its own [default: quorate]
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,

    /// Exit once the copy is up to date
    #[arg(long)]
    once: bool,

    /// Time between updates
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = parse_nonzero_duration, conflicts_with_all = ["once", "verify"])]
    interval: Duration,

    /// Do not update; recompute the whole copy, to show that no row was changed, added or removed
    #[arg(long, conflicts_with = "once")]
    verify: bool,

    #[command(flatten)]
    source: SourceArgs,

    #[command(flatten)]
    archives: ArchiveArgs,
}

impl std::fmt::Debug for Args {
    /// Leaves out the URL, which can contain a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Args").finish_non_exhaustive()
    }
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let target = args.target()?;
    copy::require_cluster(&args.archives)?;
    reading(global, &args.archives, async |session| {
        let mut stop = StopSignal::listen()?;
        tokio::select! {
            ended = work(session, args, &target) => ended,
            signal = stop.received() => match args.once || args.verify {
                true => Err(CliError::other(format!("interrupted by {signal}"))),
                false => Ok(Exit::Done),
            },
        }
    })
}

impl Args {
    fn target(&self) -> Result<Target, CliError> {
        match self.database.split_once(':') {
            Some(("postgresql" | "postgres", _)) => Ok(Target::Postgres {
                server: Box::new(Server::new(&self.database)?),
                schema: self.schema.as_deref().unwrap_or(DEFAULT_SCHEMA).to_owned(),
            }),
            Some(("sqlite", _)) if self.schema.is_some() => {
                Err(CliError::usage("an SQLite file has no schemas", "leave out --schema"))
            }
            Some(("sqlite", file)) if !file.is_empty() => Ok(Target::Sqlite(file.into())),
            _ => Err(CliError::usage(
                "the database is neither a PostgreSQL URL nor an SQLite file",
                "write postgresql://USER@HOST/DATABASE or sqlite:FILE",
            )),
        }
    }
}

async fn work(session: &Session, args: &Args, target: &Target) -> Result<Exit, CliError> {
    let mut source = args.source.open(session).await?;
    if let Target::Postgres { server, .. } = target {
        session.output.hint(&format!("connecting to the database {}", text::line(&server.to_string())));
    }
    let mut mirror = Mirror::open(target).await?;
    if args.verify {
        mirror.check_for_loss(&session.client, &session.ledger_name).await?;
        return copy::show_verified(session, &copy::verify(session, &mut mirror, &source).await?);
    }
    let updated = copy::update(session, &mut mirror, &mut source).await?;
    copy::warn_of_late_start(session, &updated.coverage);
    show(session, &updated)?;
    if args.once {
        return Ok(Exit::Done);
    }
    session.output.hint("following the ledger; Ctrl-C stops");
    let report = |news: Result<Updated, Error>| match news {
        Ok(updated) => show(session, &updated),
        Err(error) => {
            session.output.warn(&format!("{}; retrying", CliError::from(error).full_message()));
            Ok(())
        }
    };
    match mirror.follow(target, source, args.interval, report).await? {}
}

fn show(session: &Session, updated: &Updated) -> Result<(), CliError> {
    copy::warn_of_erased(session, updated);
    session.output.event("mirror", &json::about("ledger", &session.ledger_name, updated), |_| {
        let added = text::count(updated.operations, "operation");
        let (origin, certified) =
            (&updated.checkpoint.checkpoint().origin, text::certified_by(&updated.checkpoint));
        match &updated.coverage.ledgers[..] {
            [only] if origin.ends_with(&format!("/{only}")) => {
                format!("copied {added}; the copy is {certified}\n")
            }
            _ => format!(
                "copied {added}; the copy is complete{} as of {origin}, {certified}\n",
                copy::in_ledgers(&updated.coverage)
            ),
        }
    })
}
