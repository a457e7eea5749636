//! Proves that values which a response leaves out were [erased through their trail](quorate_core::trail).

use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_core::answer::TrailErasures;
use quorate_core::position::LogIndex;
use quorate_core::state_tree::Query;
use quorate_core::trail;
use quorate_verifier::MissingValue;

use crate::client::Client;
use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::ReadOptions;
use crate::session::Session;
use crate::transport::Replica;
use crate::values::KeyState;

const CONCURRENT_LOOKUPS: usize = 16;

impl Session {
    /// Looks for the erasure of each value that `source` has left out. Any other then fails verification as withheld.
    pub(super) async fn trail_erasures(
        &self,
        source: &Replica,
        missing: Vec<MissingValue>,
    ) -> Result<TrailErasures, Error> {
        if missing.is_empty() {
            return Ok(TrailErasures::new());
        }
        self.confirm_unrotated().await?;
        let client = Client::sharing(self.state.shared.clone());
        let proven = look_up_all(client, self.state.name(), missing.clone()).await?;
        let unproven = missing.iter().find(|value| !proven.contains_key(&value.id()));
        match unproven {
            // That is no lie of a node: the erasure may be one that a restore has lost, or the client may be offline.
            Some(value) if self.state.is_archived.load(Ordering::Acquire) => {
                Err(Error::missing_from_archive(source.endpoint(), &value.key, value.index))
            }
            _ => Ok(proven),
        }
    }
}

/// Boxed, because this is a read that another read makes.
fn look_up_all(
    client: Client,
    ledger: String,
    missing: Vec<MissingValue>,
) -> BoxFuture<'static, Result<TrailErasures, Error>> {
    Box::pin(async move {
        let Some(control) = trail::control_for(&ledger).filter(|_| !client.is_offline()) else {
            return Ok(TrailErasures::new());
        };
        if client.rotation_of(&ledger).await?.is_none() {
            return Ok(TrailErasures::new());
        }
        let control = client.ledger(control);
        let lookups = stream::iter(missing).map(|value| look_up(control.clone(), ledger.clone(), value));
        let found: Vec<_> = lookups.buffer_unordered(CONCURRENT_LOOKUPS).try_collect().await?;
        Ok(found.into_iter().filter_map(|(value, at)| Some((value.id(), at?))).collect())
    })
}

/// Returns the value with the log index at which the control ledger erased its stand-in.
async fn look_up(
    control: Ledger,
    ledger: String,
    value: MissingValue,
) -> Result<(MissingValue, Option<LogIndex>), Error> {
    let latest = ReadOptions::new().linearizable();
    let candidates =
        control.scan(Query::Prefix(value.stand_in_prefix(&ledger)), latest).with_absent().all().await?;
    for stand_in in candidates.iter().filter(|entry| value.has_stand_in(&ledger, &entry.key)) {
        if let KeyState::Erased { at } = stand_in.state {
            return Ok((value, Some(at)));
        }
        // A later write of the stand-in does not undo its erasure.
        let writes = control.history(&stand_in.key).options(latest).all().await?;
        if let Some(at) = writes.iter().find_map(|write| write.erased_at) {
            return Ok((value, Some(at)));
        }
    }
    Ok((value, None))
}
