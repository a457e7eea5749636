//! Follows the tables of one database, and appends their changes to a trail exactly once.
//!
//! Each transaction of the ledger holds rows together with the position in the stream after them, under a precondition on that position.
//! The slot is confirmed only up to a certified position. **If we crash**, or anything fails, a new session reads the position and
//! resumes there, so recovery runs the same code as a normal start.

mod metrics;
mod options;
mod session;
mod stream;
mod tables;
mod writer;

use std::convert::Infallible;
use std::time::Duration;

use quorate_base::service::Backoff;
use quorate_base::time::clock::Stopwatch;

pub use self::metrics::{METRICS, Metrics};
pub use self::options::{Capture, Event};
use self::session::Session;
use self::stream::Stream;
pub use self::tables::TableOptions;
pub use self::writer::has_capture;
use crate::error::Error;
use crate::postgres;

const PAUSES: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
/// The same failure is reported again after this long.
const REMINDER: Duration = Duration::from_secs(300);
const SLOT_INTERVAL: Duration = Duration::from_secs(5);

impl Capture {
    /// Runs until an error is not transient. A database that cannot be reached at the start is such an error, because a wrong URL
    /// must not look like an outage.
    pub async fn run(&self, report: &dyn Fn(Event)) -> Result<Infallible, Error> {
        self.server.connect().await?;
        tokio::select! {
            error = self.sessions(report) => Err(error),
            never = self.watch_slot(report) => match never {},
        }
    }

    async fn sessions(&self, report: &dyn Fn(Event)) -> Error {
        let (mut pauses, mut reported) = (PAUSES, None::<(String, Stopwatch)>);
        loop {
            let Err(error) = Box::pin(self.session(report)).await;
            if !error.is_transient() {
                return error;
            }
            if self.metrics.interrupt() {
                (pauses, reported) = (PAUSES, None);
            }
            let message = format!("{error} {:?}", error.code());
            if reported.as_ref().is_none_or(|(last, age)| *last != message || age.elapsed() > REMINDER) {
                report(Event::Retrying(error));
                reported = Some((message, Stopwatch::start()));
            }
            tokio::time::sleep(pauses.next_delay()).await;
        }
    }

    async fn session(&self, report: &dyn Fn(Event)) -> Result<Infallible, Error> {
        let mut session = Session::open(self, report, postgres::connect(&self.server).await?).await?;
        let mut replication = Box::pin(session.start()).await?;
        let Err(error) = Box::pin(Stream::follow(&mut session, &mut replication)).await;
        session.end(replication, error).await
    }

    /// It has a connection of its own, because the slot grows exactly when the sessions fail. Those report a database that is down.
    async fn watch_slot(&self, report: &dyn Fn(Event)) -> Infallible {
        let name = writer::default_slot(&self.ledger);
        loop {
            if let Ok(client) = postgres::connect(&self.server).await {
                drop(
                    self.metrics
                        .watch_slot(&client, &name, SLOT_INTERVAL, |it| report(Event::Warning(it)))
                        .await,
                );
            }
            tokio::time::sleep(SLOT_INTERVAL).await;
        }
    }
}
