//! `quorate table capture`: follows tables, and appends their changes to a ledger or a trail.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use quorate_tables::{Capture, ColumnName, Error, Event, Metrics, TableName, TableOptions};

use super::args::Database;
use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::process::StopSignal;
use crate::session::online;

/// Record a baseline of tables, and then every committed change (requires the writer and reader roles)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The command first checks the server's settings and the role's privileges, and prints the statements
for whatever is missing. It creates a publication and a replication slot, and writes nothing to your
tables. It runs until it is stopped, and resumes exactly where it was after any outage. While it is
stopped, the database keeps its write-ahead log for the slot.

To add a table, start it again with a longer list. Leaving out a table or a column that was captured
before is a finding of `quorate table verify`.

  quorate table capture postgresql://capture@db/shop accounts sales.orders
  quorate table capture postgresql://capture@db/shop users --exclude users.password_hash
  quorate table capture postgresql://capture@db/shop --append-only audit_log --alter-tables")]
pub(crate) struct Args {
    #[command(flatten)]
    database: Database,

    /// A table, or SCHEMA.TABLE outside the schema public; a partitioned table includes its partitions
    #[arg(value_name = "TABLE", required_unless_present = "append_only")]
    tables: Vec<TableName>,

    /// Capture this table too, and report every update, deletion and truncation in it; may be repeated
    #[arg(long, value_name = "TABLE")]
    append_only: Vec<TableName>,

    /// Keep this column out of the ledger, also after it is renamed; may be repeated
    #[arg(long, value_name = "TABLE.COLUMN")]
    exclude: Vec<ColumnName>,

    /// Run ALTER TABLE … REPLICA IDENTITY FULL where it is needed, also for new partitions, instead of printing it
    #[arg(long)]
    alter_tables: bool,

    /// Serve /metrics, /livez and /readyz over HTTP at this address
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
}

impl Args {
    fn tables(&self) -> Result<Vec<TableOptions>, CliError> {
        let options = |name: &TableName| TableOptions {
            name: name.clone(),
            append_only: self.append_only.contains(name),
            excluded: Vec::new(),
        };
        let mut tables: BTreeMap<_, _> =
            self.tables.iter().chain(&self.append_only).map(|name| (name, options(name))).collect();
        for ColumnName { table, column } in &self.exclude {
            let unlisted = || {
                CliError::usage(
                    format!("--exclude names {table}, which is not among the tables"),
                    "correct its name, or add it",
                )
            };
            tables.get_mut(table).ok_or_else(unlisted)?.excluded.push(column.clone());
        }
        Ok(tables.into_values().collect())
    }
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let (server, tables) = (args.database.server()?, args.tables()?);
    online(global, async |session| {
        let (output, metrics) = (session.output, Arc::new(Metrics::default()));
        let mut stop = StopSignal::listen()?;
        if let Some(address) = args.listen {
            tokio::spawn(
                quorate_net::http::serve_monitoring(address, Arc::clone(&metrics))
                    .await
                    .map_err(CliError::other)?,
            );
        }
        output.hint(&format!("connecting to the database {}", text::line(&server.to_string())));
        let capture = Capture {
            server,
            ledger: session.ledger.clone(),
            tables,
            may_alter_tables: args.alter_tables,
            metrics,
        };
        let report = |event: Event| match event {
            Event::Progress(message) => output.hint(&text::line(&message)),
            Event::Warning(message) => output.warn(&text::line(&message)),
            Event::Retrying(error) => {
                output.warn(&format!("{}; retrying", text::line(&CliError::from(error).full_message())))
            }
        };
        // Nothing has to be saved, because the next run resumes at the certified position.
        let error = tokio::select! {
            Err(error) = Box::pin(capture.run(&report)) => error,
            _ = stop.received() => return Ok(Exit::Done),
        };
        let Error::NotReady(steps) = &error else { return Err(error.into()) };
        output.result("capture_setup", &crate::output::json::field("steps", steps), |_| {
            steps.iter().map(|step| text::line(step) + "\n").collect()
        })?;
        let may_alter = !args.alter_tables && steps.iter().any(|step| step.starts_with("ALTER TABLE"));
        let option = if may_alter {
            "; --alter-tables runs each ALTER TABLE for you, if the role owns the table"
        } else {
            ""
        };
        output.error(
            Exit::Error,
            &error.to_string(),
            Some(&format!("take the steps above as the database's owner, and run the command again{option}")),
        );
        Ok(Exit::Error)
    })
}
