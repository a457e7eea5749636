//! Credentials that expire soon, as nodes report them in the headers of their responses.
//!
//! The reports are not proven. A node that lies can only cause or withhold a warning, and none of its text is shown.

use std::fmt;

use quorate_base::time::expiry::CredentialKind;
use quorate_base::time::rfc3339_secs;
use quorate_core::hash::Hash;
use quorate_core::position::Micros;

/// A credential that should be replaced now. Its `Display` form says what expires and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ExpiringCredential {
    /// What expires.
    pub kind: CredentialKind,
    /// When it expires.
    pub expires_at: Micros,
    /// The ID of the client's key. `None` for the cluster's CA.
    pub key_id: Option<Hash>,
}

impl ExpiringCredential {
    /// Reads the reports in a response. `key_id` is only called if there is one.
    pub(crate) fn reported<'a>(
        header: impl Fn(&'static str) -> Option<&'a str>,
        key_id: impl Fn() -> Option<Hash>,
    ) -> Vec<Self> {
        let read = |&kind: &CredentialKind| {
            let expires_at = Micros::new(header(kind.header())?.parse().ok()?);
            let key_id = if kind == CredentialKind::Authority { None } else { key_id() };
            Some(Self { kind, expires_at, key_id })
        };
        CredentialKind::ALL.iter().filter_map(read).collect()
    }

    /// What to do about it.
    #[must_use]
    pub const fn advice(&self) -> &'static str {
        match self.kind {
            CredentialKind::Key => "ask an administrator for a new one (`quorate access key`)",
            CredentialKind::Certificate => {
                "get a new one from its CA (for an operator certificate, `quorate certificates renew`)"
            }
            _ => "an administrator must change the CA (docs/operations/keys.md#changing-the-authority)",
        }
    }
}

impl fmt::Display for ExpiringCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.kind {
            CredentialKind::Key => "the client's key",
            CredentialKind::Certificate => "the client's certificate chain",
            _ => "a CA certificate of the cluster",
        })?;
        write!(f, " expires at {}", rfc3339_secs(self.expires_at.as_secs()))?;
        match self.key_id {
            Some(id) => write!(f, " (key ID {id})"),
            None => Ok(()),
        }
    }
}
