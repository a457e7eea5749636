//! Warns when a change of access gives a principal less than it would in a cluster that is not hardened.

use quorate_admin::hardening::unlisted_keys;
use quorate_core::hardening::{AdminPublicKey, is_administrative};
use quorate_time::clock;

use crate::session::Session;

/// Names the credentials of an administrative principal that cannot sign. The change is complete, so a failed read is not an error.
pub(super) async fn warn(session: &Session, name: &str) {
    if !session.client.is_known_hardened() {
        return;
    }
    let Ok(records) = session.client.system_records().await else { return };
    let view = records.view();
    let Some(hardening) = view.hardening.filter(|_| is_administrative(view.grants(name))) else { return };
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
