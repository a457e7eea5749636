//! Selects the administrators that an exported trust policy names.

use std::collections::BTreeSet;

use quorate_base::time::clock;
use quorate_client::{Client, Error, Hash};
use quorate_core::system::access::{OPERATOR, Right};

use crate::access::ClientKey;

/// The administrators of the client's own policy, and its `certificate` if that is an operator certificate.
pub fn known_administrators(client: &Client, certificate: Option<&ClientKey>) -> BTreeSet<Hash> {
    let own = certificate.filter(|key| key.is_operator_of(client.cluster())).map(ClientKey::id);
    client.policy().administrators().iter().copied().chain(own).collect()
}

/// The keys that can remove members of a hardened cluster. In any other cluster, a leader can register keys of its own, so the result
/// is `known` without the revoked keys.
pub async fn current_administrators(
    client: &Client,
    known: &BTreeSet<Hash>,
) -> Result<BTreeSet<Hash>, Error> {
    let records = client.system_records().await?;
    let view = records.view();
    let Some(hardening) = view.hardening else {
        return Ok(known.iter().filter(|key| !view.is_revoked(key)).copied().collect());
    };
    let can_remove = |principal: &str| {
        principal == OPERATOR
            || view.grants(principal).iter().any(|grant| grant.role().allows(Right::Operate))
    };
    let listed = hardening.keys.iter().map(|key| key.id()).chain([hardening.recovery_key_id()]);
    Ok(listed.filter(|key| view.administrator(key, clock::now()).is_ok_and(can_remove)).collect())
}
