//! The verified facts that speak for an artifact: who recorded it, who signed it, and which attestations it has.

use std::collections::BTreeMap;

use quorate_core::hash::Hash;
use quorate_core::position::{LogIndex, Micros};

/// What speaks for one artifact, as far as a policy asks for it.
#[derive(Debug, Clone, Default)]
pub struct Support {
    /// The writer of each of its trusted records, by transaction.
    pub(crate) writers: BTreeMap<LogIndex, Writer>,
    pub(crate) signatures: Vec<Signature>,
    pub(crate) attestations: Vec<Attested>,
}

/// Who wrote a record.
#[derive(Debug, Clone)]
pub(crate) struct Writer {
    pub(crate) author: Option<String>,
    /// The principal and the ID of the key that signed this very record.
    pub(crate) signing_key: Option<(String, Hash)>,
    pub(crate) login: Option<Login>,
}

/// The login with which a record was written.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) key_id: Hash,
    pub(crate) author: String,
    pub(crate) other_principals: Vec<String>,
    /// Whose it was, or why that is unknown.
    pub(crate) person: Result<Person, &'static str>,
}

/// A person, as the audit trail names them. The email address and the user name are in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Person {
    /// The issuer's URL and audience, within which subjects are unique.
    pub(crate) provider: (String, String),
    pub(crate) subject: String,
    pub(crate) email: String,
    pub(crate) username: Option<String>,
}

/// A signature of the artifact in the Sigstore log, or one that a trusted root proves.
#[derive(Debug, Clone)]
pub(crate) struct Signature {
    pub(crate) signer: Signer,
    /// When it was first submitted to the log, in any encoding. For an outside signature, a time before which it was not made.
    pub(crate) counts_from: Micros,
    pub(crate) covers_manifest: bool,
}

/// An attestation that is unsigned, or has a valid signature.
#[derive(Debug, Clone)]
pub(crate) struct Attested {
    pub(crate) predicate_type: String,
    pub(crate) signers: Vec<Signer>,
}

/// The maker of a Sigstore signature.
#[derive(Debug, Clone)]
pub(crate) struct Signer {
    /// Its registered names; empty unless the signature counts.
    pub(crate) names: Vec<String>,
    pub(crate) identity: Option<String>,
    pub(crate) key_id: Hash,
    pub(crate) is_untrusted: bool,
}

impl Signer {
    pub(crate) fn is_registered_as(&self, name: &str) -> bool {
        self.names.iter().any(|own| own == name)
            || (!self.names.is_empty() && self.identity.as_deref() == Some(name))
    }
}
