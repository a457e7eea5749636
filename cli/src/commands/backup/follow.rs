//! `quorate backup create --follow`: updates a backup until the process is stopped.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_admin::backup::{BackupError, Follower, Metrics, is_transient};
use quorate_archive::{Recipients, Storage};
use quorate_archive_s3::Location;
use quorate_base::service::Backoff;
use quorate_base::time::clock::Stopwatch;
use quorate_client::{BackupReport, Error};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::destination;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::process::StopSignal;
use crate::session::Session;

/// The time from the start of one round to the start of the next.
const INTERVAL: Duration = Duration::from_secs(2);
const RETRIES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
/// How often a failure that persists is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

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
        tokio::spawn(Arc::clone(&metrics).serve(address).await.map_err(CliError::other)?);
    }
    let report = BackupReport { destination: to.to_string(), added: 0, encrypted: recipients.is_some() };
    let mut follower =
        Follower::open(session.client.clone(), Arc::clone(&session.trust), storage, recipients)?;
    let missed = follow(session, &mut follower, &metrics, report, stopping).await?;
    follower.close()?;
    let Some(error) = missed else { return Ok(Exit::Done) };
    Err(CliError::Partly {
        done: STOPPED_BEHIND.to_owned(),
        source: Box::new(error.into()),
        next: "run the command again to copy them".to_owned(),
    })
}

/// Runs rounds until one has begun after the request to stop. Returns the transient error of that round, if it has failed.
async fn follow(
    session: &Session,
    follower: &mut Follower,
    metrics: &Metrics,
    report: BackupReport,
    mut stopping: watch::Receiver<bool>,
) -> Result<Option<BackupError>, CliError> {
    let output = session.output;
    let mut backoff = RETRIES;
    let mut warned: Option<Stopwatch> = None;
    loop {
        let is_last = *stopping.borrow();
        let is_first = metrics.lag().is_none();
        let started = Stopwatch::start();
        let pause = match follower.update().await {
            Ok(published) => {
                let added = published.map_or(0, |published| published.added);
                metrics.succeeded(started, added);
                if warned.take().is_some() || is_first {
                    output.hint(&format!(
                        "the backup in {} is up to date, and follows the cluster",
                        report.destination
                    ));
                }
                // Only once, because the report is itself a write that the next round copies.
                if is_first {
                    destination::report(session, BackupReport { added, ..report.clone() }).await;
                    destination::warn_of(follower.lacking(), output);
                }
                backoff.reset();
                INTERVAL.saturating_sub(started.elapsed())
            }
            Err(error @ BackupError::Client(Error::Denied { .. })) if is_first => return Err(error.into()),
            Err(error) if !is_transient(&error) => return Err(error.into()),
            Err(error) if is_last => return Ok(Some(error)),
            Err(error) => {
                metrics.failed();
                if warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
                    output.warn(&format!("{}; retrying", CliError::from(error).full_message()));
                    warned = Some(Stopwatch::start());
                }
                backoff.next_delay()
            }
        };
        if is_last {
            return Ok(None);
        }
        timeout(pause, stopping.wait_for(|stop| *stop)).await.ok();
    }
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
