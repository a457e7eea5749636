//! One change of who may do what, decided on what the cluster says now.

use quorate_client::{Access, AccessChange, Client, Error, Issuer, Outcome};

use super::error::AccessError;

/// How often a change is decided again because somebody else was faster.
const ATTEMPTS: usize = 5;

/// Writes what `decide` makes of the present state, until there is nothing left to write. Gives the state then.
pub async fn change(
    client: &Client,
    mut decide: impl FnMut(&Access) -> Result<AccessChange, AccessError>,
) -> Result<Access, AccessError> {
    let mut failed = None;
    for _ in 0..ATTEMPTS {
        let now = client.list_access().await?;
        let wanted = decide(&now)?;
        if wanted == AccessChange::default() {
            return Ok(now);
        }
        // An older leader would ignore the new fields, and apply the rest.
        let is_new = |issuer: &Issuer| {
            !issuer.client_id.is_empty() || !issuer.certificates.is_empty() || issuer.disabled
        };
        if !now.supports_sso && (!wanted.revoked_keys.is_empty() || wanted.issuers.iter().any(is_new)) {
            return Err(AccessError::NodesTooOld);
        }
        let has_options = |issuer: &Issuer| !issuer.client_secret.is_empty() || issuer.allows_choice;
        if !now.supports_client_options && wanted.issuers.iter().any(has_options) {
            return Err(AccessError::NodesTooOld);
        }
        // Without an answer it was perhaps done: that shows when it is decided again.
        if let Err(error) = client.change_access(wanted).await {
            match &error {
                Error::Rejected(why) if why.reason == "access_changed" => failed = Some(error),
                Error::Unavailable { outcome: Outcome::Unknown, .. } => failed = Some(error),
                _ => return Err(error.into()),
            }
        }
    }
    Err(failed.map_or(AccessError::NotApplied, AccessError::from))
}
