//! A signer together with its status, as it is reported to users.

use std::fmt;

use quorate_client::Micros;
use serde::{Serialize, Serializer};
use serde_json::json;

use super::credential::Credential;
use super::registry::{Signers, Standing};

/// The signer of one signature.
#[derive(Debug, Clone)]
pub struct Signer {
    /// The key or certificate. The names in a certificate are proven only if the signer is registered.
    pub credential: Credential,
    /// Whether the signature counts now.
    pub standing: Standing,
}

impl Signer {
    /// Whether its signature counts, and it has this registered name or identity.
    pub fn is_registered_as(&self, name: &str) -> bool {
        let names = self.standing.names();
        names.iter().any(|own| own == name) || (!names.is_empty() && self.credential.identity() == Some(name))
    }
}

impl Signers {
    /// Looks up the signers of signatures that the ledger recorded at `time`.
    pub(crate) fn assess(&self, credentials: &[Credential], time: Micros) -> Vec<Signer> {
        credentials
            .iter()
            .map(|it| Signer { standing: self.standing(it, time), credential: it.clone() })
            .collect()
    }
}

impl fmt::Display for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.standing, self.credential.identity()) {
            (Standing::Registered(names), None) => f.write_str(&names.join(", ")),
            (Standing::Unregistered(_), Some(_)) => {
                write!(f, "{} (claimed), {}", self.credential, self.standing)
            }
            _ => write!(f, "{}, {}", self.credential, self.standing),
        }
    }
}

impl Serialize for Signer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        json!({
            "key_id": self.credential.key().id().to_string(),
            "identity": self.credential.identity(),
            "issuer": self.credential.issuer(),
            "source_repository": self.credential.source_repository(),
            "source_ref": self.credential.source_ref(),
            "status": self.standing.word(),
            "names": self.standing.names(),
        })
        .serialize(serializer)
    }
}
