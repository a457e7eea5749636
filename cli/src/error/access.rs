//! Exit codes and advice for changes to access control that were refused.

use quorate_admin::access::{AccessError, MIN_KEY_ID_DIGITS};
use quorate_client::{Error, Rejection};

use super::{CliError, Exit};

impl From<AccessError> for CliError {
    fn from(error: AccessError) -> Self {
        let message = error.to_string();
        let exit = match error {
            AccessError::UnknownPrincipal(_)
            | AccessError::NoGrants(_)
            | AccessError::UnknownGrant(_)
            | AccessError::UnknownKey { .. }
            | AccessError::UnknownIssuer(_)
            | AccessError::UnknownRule { .. } => Exit::NotFound,
            _ => Exit::Usage,
        };
        let next = match error {
            AccessError::Client(error) => return error.into(),
            AccessError::NotApplied | AccessError::UnreadableRecord(_) | AccessError::Record { .. } => {
                return Self::other(message);
            }
            AccessError::NodesTooOld => return nodes_too_old(message),
            AccessError::MissingIssuerUrl(name) => {
                return Self::usage(
                    format!("--url is missing: {name} is a new identity provider"),
                    "give --url as the provider's tokens have it, such as https://gitlab.example; for a CA, give --ca-file",
                );
            }
            AccessError::UnknownPrincipal(_) => "`quorate access list` lists the principals".to_owned(),
            AccessError::PrincipalExists(name) => format!(
                "`quorate access grant {name}` gives it another role, `quorate access key {name}` another key"
            ),
            AccessError::PreviousOwner(name) => format!(
                "for a new owner, run `quorate access revoke {name} --all` first; for the same one, use `quorate access grant`"
            ),
            AccessError::NoGrants(name) => format!(
                "`quorate access add {name} --role ROLE --ledger NAME` adds a principal with its first role and key"
            ),
            AccessError::UnknownGrant(_) => {
                "`quorate access list` lists the roles, each with its ledger as it was given".to_owned()
            }
            AccessError::UnknownKey { .. } => "`quorate access list` lists the keys".to_owned(),
            AccessError::AmbiguousKey(_) => {
                format!("give more digits of its id, at least {MIN_KEY_ID_DIGITS}")
            }
            AccessError::KeyInUse { .. } => "give each principal its own key".to_owned(),
            AccessError::RevokedKey(_) => "generate a new private key, and a certificate for it".to_owned(),
            AccessError::UnknownIssuer(_) | AccessError::UnknownRule { .. } => {
                "`quorate access issuer list` lists them".to_owned()
            }
            AccessError::MissingRule(_) => "give --name and --claim".to_owned(),
            AccessError::DisabledIssuer(name) => format!(
                "`quorate access issuer enable {name}` enables it with its rules; --url or --ca-file replaces it"
            ),
            AccessError::SameIssuer(name) => format!(
                "add the rule to {name}, or distinguish the new issuer with --audience, --keys-url or --keys-file"
            ),
            AccessError::OpenRule(rule) => rule.advice(),
            AccessError::WiderRule { issuer, principal, .. } => format!(
                "replace it with `quorate apply`, or first run `quorate access issuer remove {issuer} --name {principal}`"
            ),
            AccessError::KeySet(_) => {
                "nothing was stored; give the file that the provider publishes at its jwks_uri".to_owned()
            }
        };
        Self::message(exit, message, next)
    }
}

/// The error that a node would have returned, so that scripts see the same reason.
fn nodes_too_old(message: String) -> CliError {
    let reason = "nodes_too_old".to_owned();
    Error::Rejected(Box::new(Rejection { reason, message, field: String::new(), precondition: None })).into()
}
