//! A signer together with its status, as it is reported to users.

use std::fmt;

use quorate_client::Micros;
use quorate_verdict::matches_wildcard;
use serde::{Serialize, Serializer};
use serde_json::json;

use super::credential::Credential;
use super::pattern::matches_identity;
use super::registry::{Signers, Standing};
use super::rule::IdentityPattern;

/// The signer of one signature.
#[derive(Debug, Clone)]
pub struct Signer {
    /// The key or certificate. The names in a certificate are proven only if the signer is registered.
    pub credential: Credential,
    /// Whether the signature counts now.
    pub standing: Standing,
    /// Whether its identity can take the place of a registered name.
    pub(crate) counts_as_identity: bool,
}

impl Signer {
    /// The registered names under which its signature counts, followed by its identity if that counts too.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let identity = self.credential.identity().filter(|_| self.counts_as_identity);
        self.standing.names().iter().map(String::as_str).chain(identity)
    }

    /// Whether its signature counts under this registered name or identity.
    pub fn is_registered_as(&self, name: &str) -> bool {
        self.names().any(|own| own == name)
    }
}

impl Signers {
    /// Looks up the signers of signatures that the ledger recorded at `time`.
    pub(crate) fn assess(&self, credentials: &[Credential], time: Micros) -> Vec<Signer> {
        credentials.iter().map(|it| self.signer(it, self.standing(it, time))).collect()
    }

    pub(crate) fn signer(&self, credential: &Credential, standing: Standing) -> Signer {
        let counts_as_identity = self.agree_on_identity(credential, standing.names());
        Signer { credential: credential.clone(), standing, counts_as_identity }
    }

    /// An identity does not say which signer is meant. So that a loose rule cannot defeat a strict one, every signer whose pattern
    /// matches the identity must be among those that admit the signature. Only a wider pattern without a source gives way.
    fn agree_on_identity(&self, credential: &Credential, admitted_by: &[String]) -> bool {
        let Some((kind, identity)) = credential.certificate.as_ref().and_then(|it| it.identity.as_ref())
        else {
            return false;
        };
        let (admitting, refusing): (Vec<_>, Vec<_>) = self
            .registrations()
            .filter_map(|(name, rule)| Some((name, rule.identity_pattern()?)))
            .filter(|(_, rule)| matches_identity(rule.pattern, *kind, identity))
            .partition(|(name, _)| admitted_by.iter().any(|own| own == name));
        let gives_way = |wide: &IdentityPattern<'_>| {
            let is_wider = |narrow: &str| wide.pattern != narrow && matches_wildcard(wide.pattern, narrow);
            wide.source_repository.or(wide.source_ref).is_none()
                && admitting.iter().all(|(_, rule)| is_wider(rule.pattern))
        };
        !admitting.is_empty() && refusing.iter().all(|(_, rule)| gives_way(rule))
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
