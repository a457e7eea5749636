//! Builds and searches listings of access.

use std::convert::Infallible;

use quorate_client::{Access, Client, Issuer};
use quorate_core::access::{ACCESS_KEY, AccessRecord};
use quorate_core::hardening::SystemRecords;
use quorate_proto::convert::list_access;

use super::error::AccessError;

/// The access that these records define, without logins and revisions.
pub(crate) fn listing(records: &SystemRecords) -> Access {
    let Ok(access) = list_access::<Infallible>(records.view(), false, std::iter::empty(), |_| Ok(None));
    access
}

/// Like [`Client::list_access`], but proven even if the cluster is not hardened. Only the logins remain the claim of one node.
pub(crate) async fn proven_access(client: &Client) -> Result<(Access, SystemRecords), AccessError> {
    let claimed = client.list_access().await?;
    let records = Box::pin(client.system_records()).await?;
    let mode = records.record::<AccessRecord>(ACCESS_KEY);
    let closed =
        mode.map_err(|_| AccessError::UnreadableRecord(ACCESS_KEY.escape_ascii().to_string()))?.closed;
    // In a hardened cluster, the client has already dropped the false logins that name a registered key.
    let logins = claimed.credentials.into_iter().filter(|key| !key.issuer.is_empty());
    let Ok(access) =
        list_access::<Infallible>(records.view(), closed, logins, |key| Ok(Some(records.revision(key))));
    Ok((Access { supports_sso: claimed.supports_sso, ..access }, records))
}

/// The enabled issuers, followed by those that a restore has disabled.
pub(crate) fn all_issuers(access: &Access) -> impl Iterator<Item = &Issuer> {
    access.issuers.iter().chain(&access.disabled_issuers)
}
