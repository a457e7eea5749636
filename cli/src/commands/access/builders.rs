//! Warns about grants of the role `builder` that restrict nothing.

use quorate_admin::access as admin;
use quorate_client::{Access, Grant};
use quorate_core::system::access::ANONYMOUS;

use crate::output::text::shell_word;
use crate::session::Session;

/// Warns if another role overrides the role `builder` of this principal. For `anonymous`, that concerns every principal.
pub(super) fn warn_of_unrestricted_builders(session: &Session, access: &Access, name: &str) {
    let names = access.principals.iter().map(|principal| principal.name.as_str());
    for builder in names.filter(|builder| name == ANONYMOUS || *builder == name) {
        let Some((holder, Grant { role, ledger, .. })) = admin::overriding_grant(access, builder) else {
            continue;
        };
        let place =
            if ledger.is_empty() { String::new() } else { format!(" --ledger {}", shell_word(ledger)) };
        session.output.warn(&format!(
            "the role builder does not restrict {builder} while {holder} has the role {role}; `quorate access revoke {holder} \
             --role {role}{place}` ends that"
        ));
    }
}
