//! `quorate backup create`: makes or updates a backup, once or, with `--follow`, until the process is stopped.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use indicatif::ProgressBar;
use quorate_admin::backup::{self, Archives, Backup, Event, Follower, LedgerCopy, Metrics, Progress};
use quorate_archive::{Recipients, Storage, Writer};
use quorate_archive_s3::Location;
use quorate_client::{BackupReport, Client, MemoryTrust};
use quorate_context::Context;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::destination;
use crate::args::{Global, IdentityArgs, RecipientArgs};
use crate::error::{CliError, Exit};
use crate::output::json::about;
use crate::output::{Output, Table, text};
use crate::process::StopSignal;
use crate::session::{Session, client_builder, with_archives};

/// Back up all ledgers, or update an earlier backup incrementally
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The backup runs while the cluster stays online. Every entry is verified against a
certified checkpoint before it is written. Running the command again with the same --out adds only
new entries; a backup of another cluster or another history is rejected. An interrupted run leaves
the earlier backup intact, and the next run resumes where it stopped.

  quorate backup create --out /backup/prod
  quorate backup create --out /backup/prod --node 3
  quorate backup create --out s3://bucket/prod
  quorate backup create --out s3://bucket/prod --recipients-file recipients.txt
  quorate backup create --out s3://bucket/prod --follow --listen 127.0.0.1:7470

With --follow, the command updates the backup every 2 seconds until it is stopped, merges small
files, and waits out outages of the cluster and of the storage.

A dropped ledger stays in the backup until an administrator runs `quorate ledger expire`. Whatever the
backup lacks of it is copied from its archive. If that fails, the command backs up everything else,
names the ledger, and exits with code 1.

With recipients, all keys and values are encrypted with age. Every run needs the same recipients,
and none needs their secret keys. An interrupted encrypted run is repeated instead of resumed.

S3-compatible storage is configured as for the AWS CLI, such as with AWS_PROFILE, or with
AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. For providers other than Amazon, also set
AWS_ENDPOINT_URL, and AWS_ALLOW_HTTP=true if that URL uses http://.")]
pub(crate) struct Args {
    /// Destination: a directory or s3://BUCKET/PREFIX that is empty or holds an earlier backup of this cluster
    #[arg(long = "out", value_name = "PLACE")]
    to: Location,

    /// Read from this node only [default: any]
    #[arg(long = "node", value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    replica: Option<u64>,

    /// Keep the backup up to date until the command is stopped
    #[arg(long, conflicts_with = "replica")]
    follow: bool,

    /// Serve /metrics and /readyz over HTTP at this address
    #[arg(long, value_name = "IP:PORT", requires = "follow")]
    listen: Option<SocketAddr>,

    /// Read dropped ledgers from the archives or the backup at this directory or s3://BUCKET/PREFIX, instead of their recorded locations
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,

    #[command(flatten)]
    identities: IdentityArgs,

    #[command(flatten)]
    recipients: RecipientArgs,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let archives = args.identities.archives(args.archive.as_ref())?;
    // At normal priority, because it must keep up when the machine is busy.
    if args.follow {
        let recipients = args.recipients.read()?;
        return with_archives(global, archives, async |session| {
            follow(session, &args.to, recipients, args.listen).await
        });
    }
    with_archives(global, archives.clone(), async |session| create(global, session, args, archives).await)
}

async fn create(
    global: &Global,
    session: &Session,
    args: &Args,
    archives: Archives,
) -> Result<Exit, CliError> {
    let client = match args.replica {
        None => session.client.clone(),
        Some(node) => client_of(global, session, node, archives).await?,
    };
    let recipients = args.recipients.read()?;
    let encrypted = recipients.is_some();
    let (storage, _cleanup) = destination::open(&args.to, session.output)?;
    let writer = Writer::open_for(storage, client.cluster(), recipients)?;
    let bar = session.output.progress_bar("backing up", 0);
    let epochs = backup::epoch_proofs(&session.client, session.trust.as_ref()).await?;
    let backup = backup::create(&client, writer, epochs, show_progress(&bar)).await?;
    bar.finish_and_clear();
    destination::report(
        session,
        BackupReport { destination: args.to.to_string(), added: backup.published.added, encrypted },
    )
    .await;
    session.output.result("backup", &about("directory", &args.to, &backup), |_| table(&args.to, &backup))?;
    destination::warn_of(&backup.lacking, session.output);
    session.output.hint("`quorate backup verify` checks all of it; keep a copy elsewhere");
    Ok(Exit::Done)
}

pub(crate) fn show_progress(bar: &ProgressBar) -> impl Fn(Progress) {
    move |progress| match progress {
        Progress::Found(leaves) => bar.inc_length(leaves),
        Progress::Copied(leaves) => bar.inc(leaves),
    }
}

/// A client that reads from one node.
async fn client_of(
    global: &Global,
    session: &Session,
    node: u64,
    archives: Archives,
) -> Result<Client, CliError> {
    let status = session.client.status().await;
    let found = status.iter().find(|(_, status)| status.as_ref().is_ok_and(|status| status.node_id == node));
    let Some((endpoint, _)) = found else {
        return Err(CliError::usage(
            format!("node {node} does not respond, or is not among the endpoints"),
            "`quorate status` shows the address of each node; --endpoints sets the endpoints",
        ));
    };
    let settings = Context { endpoints: vec![endpoint.clone()], ..global.settings()? };
    Ok(client_builder(global, &settings)?.trust(Arc::new(MemoryTrust::new())).archives(archives).build()?)
}

fn table(directory: &Location, Backup { cluster, published, ledgers, dropped, .. }: &Backup) -> String {
    let mut rows = Table::new(["LEDGER", "ADDED", "LEAVES", "LOG ROOT"]);
    for LedgerCopy { name, added, certified, .. } in ledgers {
        let checkpoint = certified.checkpoint();
        rows.row([
            name.as_str(),
            &added.to_string(),
            &checkpoint.size.to_string(),
            &checkpoint.root.to_string(),
        ]);
    }
    let kind = if published.continued { "added to the backup" } else { "backup" };
    let erased = match published.erased {
        0 => String::new(),
        erased => format!(", {erased} erased values removed"),
    };
    let dropped = match dropped.len() {
        0 => String::new(),
        count => format!("and {}\n", text::count(count, "dropped ledger")),
    };
    format!("{kind} of {cluster} in {directory}: {} leaves{erased}\n\n{rows}{dropped}", published.added)
}

/// How long the last round may take after a signal, and then how long releasing the lock may take. Together they are less than the
/// ten seconds after which `docker stop` kills.
const LAST_ROUND_LIMIT: Duration = Duration::from_secs(6);
const RELEASE_LIMIT: Duration = Duration::from_secs(3);

const STOPPED_BEHIND: &str =
    "stopped without a last update; the backup is valid, but may lack the latest writes";

pub(super) async fn follow(
    session: &Session,
    to: &Location,
    recipients: Option<Recipients>,
    listen: Option<SocketAddr>,
) -> Result<Exit, CliError> {
    let output = session.output;
    let storage = to.open_with(move |notice| output.hint(notice))?;
    let metrics = Arc::new(Metrics::default());
    // These are tasks of their own, because the storage blocks this thread.
    let (stop, stopping) = watch::channel(false);
    tokio::spawn(stop_on_signal(StopSignal::listen()?, stop, Arc::clone(&storage), output));
    if let Some(address) = listen {
        tokio::spawn(
            quorate_net::http::serve_monitoring(address, Arc::clone(&metrics))
                .await
                .map_err(CliError::other)?,
        );
    }
    let encrypted = recipients.is_some();
    let follower = Follower::open(session.client.clone(), Arc::clone(&session.trust), storage, recipients)?;
    let up_to_date = || output.hint(&format!("the backup in {to} is up to date, and follows the cluster"));
    let show = async |event: Event<'_>| match event {
        Event::Started { added, lacking } => {
            up_to_date();
            // Only once, because the report is itself a write that the next round copies.
            destination::report(session, BackupReport { destination: to.to_string(), added, encrypted })
                .await;
            destination::warn_of(lacking, output);
        }
        Event::Retrying(error) => output.warn(&format!("{}; retrying", CliError::from(error).full_message())),
        Event::Recovered => up_to_date(),
    };
    let missed = follower.run(&metrics, stopping, show).await?;
    let Some(error) = missed else { return Ok(Exit::Done) };
    Err(CliError::Partly {
        done: STOPPED_BEHIND.to_owned(),
        source: Box::new(error.into()),
        next: "run the command again to copy them".to_owned(),
    })
}

/// Requests a last round, and ends the process if that takes too long. The backup survives this as it survives a crash.
async fn stop_on_signal(
    mut signal: StopSignal,
    stop: watch::Sender<bool>,
    storage: Arc<dyn Storage>,
    output: Output,
) {
    signal.received().await;
    stop.send_replace(true);
    sleep(LAST_ROUND_LIMIT).await;
    output.warn(STOPPED_BEHIND);
    timeout(RELEASE_LIMIT, tokio::task::spawn_blocking(move || storage.abandon())).await.ok();
    std::process::exit(Exit::Unavailable.code().into());
}

#[cfg(test)]
mod tests {
    use quorate_core::name::{ClusterOrigin, LedgerName};

    use super::*;
    use crate::output::golden::{CHECKPOINT, certified, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let name = |name| LedgerName::new(name).unwrap();
        let (policy, certified) = certified();
        let ledger = LedgerCopy {
            name: name("default"),
            added: 3,
            certified: certified.into(),
            policy: policy.into(),
        };
        let backup = Backup {
            cluster: ClusterOrigin::parse("a/0a1b2c3d").unwrap(),
            published: quorate_archive::Published { continued: true, added: 3, erased: 0 },
            ledgers: vec![ledger],
            dropped: [name("old")].into(),
            lacking: Vec::new(),
        };
        let document = about("directory", "/b", backup);
        let expected = format!(
            r#"{{"schema": 1,"kind": "backup","directory": "/b","cluster": "a/0a1b2c3d","incremental": true,"added": "3","erased": "0","ledgers": [{{"ledger": "default","added": "3",{CHECKPOINT}}}],"dropped": ["old"]}}"#
        );
        assert_eq!(compact("backup", &document), expected);
    }
}
