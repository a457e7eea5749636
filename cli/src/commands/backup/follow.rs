//! `quorate backup create --follow`: updates a backup until the process is stopped.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_admin::backup::{Event, Follower, Metrics};
use quorate_archive::{Recipients, Storage};
use quorate_archive_s3::Location;
use quorate_client::BackupReport;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::destination;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::process::StopSignal;
use crate::session::Session;

/// How long the last round may take after a signal, and then how long releasing the lock may take. Together they are less than the
/// ten seconds after which `docker stop` kills.
const LAST_ROUND_LIMIT: Duration = Duration::from_secs(6);
const RELEASE_LIMIT: Duration = Duration::from_secs(3);

const STOPPED_BEHIND: &str =
    "stopped without a last update; the backup is valid, but may lack the latest writes";

pub(super) async fn run(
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
