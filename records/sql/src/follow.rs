//! Keeps a copy up to date through outages of the cluster and of the database.

use std::convert::Infallible;
use std::time::Duration;

use crate::error::Error;
use crate::mirror::{Mirror, Target};
use crate::source::Source;
use crate::update::Updated;

const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

impl Mirror {
    /// Updates the copy in `target` after every `interval`, until an error is not an [outage](Error::is_outage).
    ///
    /// `report` is told only what is new: an outage, the first update after it or after a rotation, and a change of
    /// [`Updated::holds_erased`].
    pub async fn follow<E: From<Error>>(
        self,
        target: &Target,
        mut source: Source,
        interval: Duration,
        mut report: impl FnMut(Result<Updated, Error>) -> Result<(), E>,
    ) -> Result<Infallible, E> {
        let mut open = Some(self);
        let mut held_erased = false;
        let mut last_failure = String::new();
        loop {
            let was_connected = open.is_some();
            let ledgers = source.trail.members().len();
            tokio::time::sleep(if was_connected { interval } else { RECONNECT_PAUSE }).await;
            let attempt = async {
                let mut mirror = match open.take() {
                    Some(mirror) => mirror,
                    None => Self::open(target).await?,
                };
                let updated = mirror.update(&mut source, &|_, _| {}).await?;
                Ok::<_, Error>((mirror, updated))
            };
            match attempt.await {
                Ok((mirror, updated)) => {
                    open = Some(mirror);
                    let was_rotated = source.trail.members().len() > ledgers;
                    if !was_connected || was_rotated || updated.holds_erased != held_erased {
                        held_erased = updated.holds_erased;
                        report(Ok(updated))?;
                    }
                }
                Err(error) if !error.is_outage() => return Err(error.into()),
                Err(error) => {
                    // The database may fail for another reason when it is back, such as a new CA. The cluster's errors always differ.
                    let is_database = !matches!(error, Error::Client(_));
                    let failure = format!("{error:?}");
                    if was_connected || (is_database && failure != last_failure) {
                        report(Err(error))?;
                    }
                    last_failure = failure;
                }
            }
        }
    }
}
