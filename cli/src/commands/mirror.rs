//! `quorate mirror`: keeps a verified copy of a ledger or a trail in PostgreSQL or SQLite.

use std::time::Duration;

use quorate_context::parse_nonzero_duration;
use quorate_mirror::{Error, Mirror, Server, Source, Target, Updated};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global};
use crate::copy::{self, Covered, SourceArgs};
use crate::error::{CliError, Exit};
use crate::output::{json, text};
use crate::process::StopSignal;
use crate::session::{Session, reading};

const DEFAULT_SCHEMA: &str = "quorate";
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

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

/// The document `mirror`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    operations: String,
    checkpoint: json::Checkpoint,
    #[serde(flatten)]
    covered: Covered,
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
    follow(session, target, mirror, source, args.interval).await
}

fn show(session: &Session, updated: &Updated) -> Result<(), CliError> {
    copy::warn_of_erased(session, updated);
    let document = Document {
        ledger: session.ledger_name.clone(),
        operations: updated.operations.to_string(),
        checkpoint: json::Checkpoint::of(&updated.checkpoint),
        covered: Covered::of(&updated.coverage),
    };
    session.output.event("mirror", &document, |_| {
        let added = text::count(usize::try_from(updated.operations).unwrap_or(usize::MAX), "operation");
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

async fn follow(
    session: &Session,
    target: &Target,
    mirror: Mirror,
    mut source: Source,
    interval: Duration,
) -> Result<Exit, CliError> {
    let (mut open, mut held_erased) = (Some(mirror), false);
    let mut last_failure = String::new();
    loop {
        let was_connected = open.is_some();
        let ledgers = source.trail.members().len();
        tokio::time::sleep(if was_connected { interval } else { RECONNECT_PAUSE }).await;
        let attempt = async {
            let mut mirror = match open.take() {
                Some(mirror) => mirror,
                None => Mirror::open(target).await?,
            };
            let updated = mirror.update_trail(&mut source, &|_, _| {}).await?;
            Ok::<_, Error>((mirror, updated))
        };
        match attempt.await {
            Ok((mirror, updated)) => {
                let was_rotated = source.trail.members().len() > ledgers;
                if !was_connected || was_rotated || updated.holds_erased != held_erased {
                    show(session, &updated)?;
                }
                (open, held_erased) = (Some(mirror), updated.holds_erased);
            }
            Err(error) if !error.is_outage() => return Err(error.into()),
            Err(error) => {
                // The database may fail for another reason when it is back, such as a new CA. The cluster's errors always differ.
                let is_database = !matches!(error, Error::Client(_));
                let message = CliError::from(error).full_message();
                if was_connected || (is_database && message != last_failure) {
                    session.output.warn(&format!("{message}; retrying"));
                }
                last_failure = message;
            }
        }
    }
}
