//! Runs a workload against a cluster.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use quorate_base::time::clock::Stopwatch;
use quorate_client::{Client, Ledger, Status};

use crate::config::Config;
use crate::error::Error;
use crate::loops;
use crate::measurement::{Measurement, Progress};
use crate::recording::{Recorder, Window};
use crate::report::Report;
use crate::schedule::Schedule;
use crate::workload::Workload;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Registry lookups in flight while a run is prepared.
const LOOKUPS_AT_ONCE: usize = 64;

/// The cluster under load.
pub struct Target<'a> {
    control: &'a Client,
    connections: Vec<Client>,
    /// For each connection, a handle for each ledger. There is at least one of both.
    ledgers: Vec<Arc<[Ledger]>>,
}

impl<'a> Target<'a> {
    /// Prepares to send load to the ledgers of `config`, through one client for each of [`Config::connections`]. Status requests use
    /// `control`, so that they do not queue behind the load.
    pub async fn new(control: &'a Client, connections: Vec<Client>, config: &Config) -> Result<Self, Error> {
        config.validate()?;
        if connections.len() != config.connections as usize {
            return Err(Error::OutOfRange("connections"));
        }
        let names = ledger_names(&config.ledger, config.ledgers);
        let is_spread = config.ledgers.is_some();
        if is_spread {
            create_missing(control, &names).await?;
        }
        let handles =
            |client: &Client| names.iter().map(|name| client.ledger(name.as_str()).single_ledger()).collect();
        let ledgers: Vec<Arc<[Ledger]>> = connections.iter().map(handles).collect();
        // Each connection reads a ledger's key from the registry once. With many ledgers, that would last into the measurement.
        for some in ledgers.iter().filter(|_| is_spread).flat_map(|handles| handles.chunks(LOOKUPS_AT_ONCE)) {
            futures::future::try_join_all(some.iter().map(Ledger::policy)).await?;
        }
        Ok(Self { control, connections, ledgers })
    }

    /// Writes each of [`Config::keys`] to every ledger, so that reads find them.
    ///
    /// # Errors
    /// If the configuration is invalid, or a write fails.
    pub async fn load(&self, config: &Config) -> Result<(), Error> {
        let workload = Workload::new(config)?;
        for ledger in self.ledgers[0].iter() {
            workload.load(ledger, config.keys.map_or(0, |keys| keys.count)).await?;
        }
        Ok(())
    }

    /// Runs the warm-up and the measurement, and calls `progress` once per second.
    ///
    /// # Errors
    /// If the configuration is invalid, or the load generator itself fails.
    pub async fn run(&self, config: &Config, mut progress: impl FnMut(Progress)) -> Result<Report, Error> {
        self.compiled_here(config, &mut progress).await
    }

    /// What is generic or `async` is compiled with its caller's settings, and the command line is optimised for size.
    fn compiled_here<'b>(
        &'b self,
        config: &'b Config,
        progress: &'b mut dyn FnMut(Progress),
    ) -> LocalBoxFuture<'b, Result<Report, Error>> {
        Box::pin(self.measure(config, progress))
    }

    async fn measure(&self, config: &Config, progress: &mut dyn FnMut(Progress)) -> Result<Report, Error> {
        let window = Window { from: config.warm_up, to: config.warm_up.saturating_add(config.duration) };
        let recorder = Arc::new(Recorder::new(window));
        let workload = Workload::new(config)?;
        let clients = workload.clients(config.clients, &self.ledgers)?;
        let watch = Stopwatch::start();
        let running = async {
            match config.rate {
                None => loops::closed(clients, watch, &recorder).await,
                Some(rate) => {
                    let schedule = Schedule::new(rate, config.call.operations());
                    loops::open(clients, schedule, workload.kind(), watch, &recorder).await
                }
            }
        };
        let asking = async {
            tokio::time::sleep(window.from.saturating_sub(watch.elapsed())).await;
            let before = statuses(self.control).await;
            tokio::time::sleep(window.to.saturating_sub(watch.elapsed())).await;
            (before, statuses(self.control).await)
        };
        let (ran, (before, after)) = tokio::select! {
            both = async { tokio::join!(running, asking) } => both,
            never = report_progress(progress, &recorder, watch) => match never {},
        };
        ran?;
        for client in &self.connections {
            client.flush().await?;
        }
        let measurement = Measurement::new(recorder.recording(), config.duration, &before, &after);
        Ok(Report { config: config.clone(), measurement })
    }
}

async fn report_progress(
    mut progress: impl FnMut(Progress),
    recorder: &Recorder,
    watch: Stopwatch,
) -> Infallible {
    let mut last = watch.elapsed();
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let now = watch.elapsed();
        progress(Progress::new(&recorder.take_recent(), now, now.saturating_sub(last)));
        last = now;
    }
}

/// What each node reports, by endpoint.
async fn statuses(client: &Client) -> Vec<(String, Option<Status>)> {
    client.status().await.into_iter().map(|(endpoint, status)| (endpoint, status.ok())).collect()
}

/// The ledger alone, or this many that are named after it: `NAME-1` and so on.
fn ledger_names(ledger: &str, count: Option<u32>) -> Vec<String> {
    match count {
        None => vec![ledger.to_owned()],
        Some(count) => (1..=count).map(|number| format!("{ledger}-{number}")).collect(),
    }
}

/// Creates the ledgers that do not exist. If two runs do this at once, one may fail, and works when it is repeated.
async fn create_missing(client: &Client, names: &[String]) -> Result<(), Error> {
    let known: BTreeSet<String> =
        client.list_ledgers().await?.into_iter().map(|ledger| ledger.name).collect();
    for name in names.iter().filter(|name| !known.contains(*name)) {
        client.create_ledger(name).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ledgers_are_numbered_from_one_or_only_the_named_one_is_used() {
        assert_eq!(ledger_names("bench", None), ["bench"]);
        assert_eq!(ledger_names("bench", Some(1)), ["bench-1"]);
        assert_eq!(ledger_names("bench", Some(3)), ["bench-1", "bench-2", "bench-3"]);
    }
}
