//! Warns when a change of access gives a principal less than it would in a cluster that is not hardened.

use quorate_admin::access::grants_of;
use quorate_admin::hardening::unlisted_keys;
use quorate_base::time::clock;
use quorate_client::Access;
use quorate_core::system::access::{Grant, Role};
use quorate_core::system::hardening::{AdminPublicKey, is_administrative};

use crate::session::Session;

/// Names the credentials of an administrative principal that cannot sign. The change is complete, so a failed read is not an error.
pub(super) async fn warn(session: &Session, access: &Access, name: &str) {
    let roles = grants_of(access, name).iter().filter_map(|grant| Role::named(&grant.role));
    let grants: Vec<_> = roles.map(|role| Grant::new(role, "")).collect();
    // The listing decides whether to read all system records, because a file can change thousands of principals.
    if !session.client.is_known_hardened() || !is_administrative(&grants) {
        return;
    }
    let Ok(records) = session.client.system_records().await else { return };
    let view = records.view();
    let Some(hardening) = view.hardening else { return };
    for key in unlisted_keys(view, &hardening.keys, clock::now()).iter().filter(|key| key.principal == name) {
        let next = match AdminPublicKey::parse(&key.public_key) {
            Ok(_) => {
                format!("confirm its ID with its owner, then run `quorate hardening add-key {}`", key.id())
            }
            Err(error) => error.to_string(),
        };
        session.output.warn(&format!(
            "a key of {name} cannot make administrative changes in this hardened cluster: {next}"
        ));
    }
    if view.issuers.values().flat_map(|issuer| &issuer.rules).any(|rule| rule.principal == name) {
        session.output.warn(&format!(
            "callers that an issuer maps to {name} cannot make administrative changes in this hardened cluster: `quorate access \
             key {name}` creates a key that can"
        ));
    }
}
