//! One change of who may do what, decided on what the cluster says now.

use quorate_client::{Access, AccessChange, Client, Error, Outcome};

use super::error::AccessError;
use super::rules::refuse_open_rules;

/// How often a change is decided again because somebody else was faster.
const ATTEMPTS: usize = 5;

/// Writes what `decide` makes of the present state, until there is nothing left to write. Gives the state then.
pub async fn change(
    client: &Client,
    mut decide: impl FnMut(&Access) -> Result<AccessChange, AccessError>,
) -> Result<Access, AccessError> {
    let mut failed = None;
    for _ in 0..ATTEMPTS {
        let now = match (client.list_access().await, &failed) {
            // The listing's error would say that nothing was done.
            (Err(_), Some(unknown @ Error::Unavailable { .. })) => return Err(unknown.clone().into()),
            (now, _) => now?,
        };
        let wanted = decide(&now)?;
        if wanted == AccessChange::default() {
            return Ok(now);
        }
        refuse_open_rules(&now, &wanted)?;
        match client.change_access(wanted).await {
            Err(error) if is_retryable(&error) => failed = Some(error),
            written => drop(written?),
        }
    }
    Err(failed.map_or(AccessError::NotApplied, AccessError::from))
}

/// Whether another administrator came first, or the change may have been made. Either shows when it is decided again.
pub(crate) fn is_retryable(error: &Error) -> bool {
    match error {
        Error::Rejected(why) => why.reason == "access_changed",
        error => matches!(error, Error::Unavailable { outcome: Outcome::Unknown, .. }),
    }
}
