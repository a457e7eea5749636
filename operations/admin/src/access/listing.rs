//! Builds and searches listings of access.

use std::convert::Infallible;
use std::time::Duration;

use quorate_client::{Access, Client, Error, Issuer, Outcome};
use quorate_core::system::access::{ACCESS_KEY, AccessRecord};
use quorate_core::system::epochs::{COSIGNERS_KEY, CosignerSet};
use quorate_core::system::hardening::SystemRecords;
use quorate_proto::convert::list_access;

use super::error::AccessError;

const BOOTSTRAP_POLLS: u32 = 100;
const BOOTSTRAP_INTERVAL: Duration = Duration::from_millis(100);

/// The access that these records define, without logins and revisions.
pub(crate) fn listing(records: &SystemRecords) -> Access {
    let Ok(access) = list_access::<Infallible>(records.view(), false, std::iter::empty(), |_| Ok(None));
    access
}

/// Like [`Client::list_access`], but proven even if the cluster is not hardened. Only the logins remain the claim of one node.
pub(crate) async fn proven_access(client: &Client) -> Result<(Access, SystemRecords), AccessError> {
    // This comes first because its error says best why a caller is not an administrator.
    let claimed = client.list_access().await?;
    let records = Box::pin(bootstrapped_records(client)).await?;
    let mode = records.record::<AccessRecord>(ACCESS_KEY);
    let closed =
        mode.map_err(|_| AccessError::UnreadableRecord(ACCESS_KEY.escape_ascii().to_string()))?.closed;
    // In a hardened cluster, the client has already dropped the false logins that name a registered key.
    let logins = claimed.credentials.into_iter().filter(|key| !key.issuer.is_empty());
    let Ok(access) =
        list_access::<Infallible>(records.view(), closed, logins, |key| Ok(Some(records.revision(key))));
    Ok((access, records))
}

/// A new or restored cluster answers reads shortly before its first transaction, which writes its members and initial roles.
async fn bootstrapped_records(client: &Client) -> Result<SystemRecords, Error> {
    for _ in 0..BOOTSTRAP_POLLS {
        let records = client.system_records().await?;
        let cosigners = records.record::<CosignerSet>(COSIGNERS_KEY);
        if records.revision(COSIGNERS_KEY) > 0 && cosigners.is_ok_and(|set| set.is_of(client.cluster())) {
            return Ok(records);
        }
        tokio::time::sleep(BOOTSTRAP_INTERVAL).await;
    }
    let last = "the cluster has not recorded its members yet".to_owned();
    Err(Error::unavailable(Outcome::NotDone, BOOTSTRAP_POLLS, last))
}

/// The enabled issuers, followed by those that a restore has disabled.
pub(crate) fn all_issuers(access: &Access) -> impl Iterator<Item = &Issuer> {
    access.issuers.iter().chain(&access.disabled_issuers)
}
