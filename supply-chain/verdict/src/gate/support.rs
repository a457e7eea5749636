//! The verified facts that speak for an artifact: who recorded it, who signed it, and which attestations it has.

use std::collections::BTreeMap;

use quorate_core::hash::Hash;
use quorate_core::position::{LogIndex, Micros};

use crate::authorship::Author;
use crate::predicate::Predicate;
use crate::verdict::Verdict;

/// What speaks for one artifact, as far as a policy asks for it.
#[derive(Debug, Clone, Default)]
pub struct Support {
    /// The writer of each of its trusted records, by transaction.
    pub writers: BTreeMap<LogIndex, Writer>,
    /// Its Sigstore signatures.
    pub signatures: Vec<Signature>,
    /// Its attestations.
    pub attestations: Vec<Attested>,
    /// Whether a principal that may approve stated one of its SBOMs. An ordinary writer's can refuse it, but meets no requirement.
    pub has_sbom: bool,
    /// If the caller requires a signature that it has checked itself, the result. It takes the place of a record.
    pub endorsement: Option<Endorsement>,
}

/// The result of checking an artifact by other means than the ledger, such as a Sigstore bundle in a file.
#[derive(Debug, Clone)]
pub struct Endorsement {
    /// [`Verdict::Trusted`] if the check passed.
    pub verdict: Verdict,
    /// An explanation for users.
    pub reason: String,
}

/// Who wrote a record.
#[derive(Debug, Clone)]
pub struct Writer {
    /// The principal, if the policy asks.
    pub author: Option<Author>,
    /// The principal and the ID of the key that signed this very record.
    pub signing_key: Option<(String, Hash)>,
    /// Its login, if it used one.
    pub login: Option<Login>,
}

/// The login with which a record was written.
#[derive(Debug, Clone)]
pub struct Login {
    /// The id of its key.
    pub key_id: Hash,
    /// The principal in whose name it wrote.
    pub author: String,
    /// The other principals that it has.
    pub other_principals: Vec<String>,
    /// Whose it was, or why that is unknown.
    pub person: Result<Person, &'static str>,
}

/// A person, as the audit trail names them. The email address and the user name are in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    /// The issuer's URL and audience, within which subjects are unique.
    pub provider: (String, String),
    /// The subject of the token.
    pub subject: String,
    /// The email address.
    pub email: String,
    /// The user name.
    pub username: Option<String>,
}

/// A signature of the artifact in the Sigstore log, or one that a trusted root proves.
#[derive(Debug, Clone)]
pub struct Signature {
    /// Who made it.
    pub signer: Signer,
    /// When it was first submitted to the log, in any encoding. For an outside signature, a time before which it was not made.
    pub counts_from: Micros,
    /// Whether it names an image's manifest.
    pub covers_manifest: bool,
}

/// An attestation that is unsigned, or has a valid signature.
#[derive(Debug, Clone)]
pub struct Attested {
    /// The SHA-256 of the document.
    pub sha256: Hash,
    /// What it states.
    pub predicate: Predicate,
    /// Those whose signatures are valid.
    pub signers: Vec<Signer>,
    /// The principal that stored it, if the policy asks.
    pub author: Option<Author>,
}

/// The maker of a Sigstore signature.
#[derive(Debug, Clone)]
pub struct Signer {
    /// The registered names and the identity by which a policy can list it; empty unless the signature counts.
    pub names: Vec<String>,
    /// The identity in its certificate.
    pub identity: Option<String>,
    /// The id of its key.
    pub key_id: Hash,
    /// Whether it is untrusted.
    pub is_untrusted: bool,
}

impl Signer {
    pub(super) fn is_registered_as(&self, name: &str) -> bool {
        self.names.iter().any(|own| own == name)
    }
}
