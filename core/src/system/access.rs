//! Who may do what: the documents of `_system` about access (`docs/reference/formats.md`, "Access").
//!
//! A *principal* is a person or a program, by one name. It is known by its *credentials*: public keys, whose secrets it proves
//! to have in the TLS handshake of each connection. What it may do is said by *grants*, each a role on ledgers. So every change of
//! access is a transaction, and its history is proven like any other.

use prost::{Message, bytes::Bytes};

use crate::{
    entry::MAX_KEY_LEN,
    hash::{Hash, sha256},
    name::{ClusterId, LedgerName, NameError},
};

/// The key of the [`AccessRecord`].
pub const ACCESS_KEY: &[u8] = b"access";
/// What the key of a [`PrincipalRecord`] begins with, before the principal's name.
pub const PRINCIPAL_PREFIX: &[u8] = b"principals/";
/// What the key of a [`CredentialRecord`] begins with, before the [`credential_id`] in hex.
pub const CREDENTIAL_PREFIX: &[u8] = b"credentials/";
/// The prefix of the key of a [`RevocationRecord`]. The [`credential_id`] follows in hex.
pub const REVOCATION_PREFIX: &[u8] = b"revocations/";
/// The prefix of the keys in `_audit` that record who logged in. Only these values of `_audit` can be erased.
pub const AUDIT_LOGIN_PREFIX: &str = "logins/";

/// What the key of a ledger's record begins with, before the ledger's name. Who may write to all of a ledger may create it.
pub const LEDGER_PREFIX: &[u8] = b"ledgers/";

/// The name of everybody who proves nothing. What is granted to it is public.
pub const ANONYMOUS: &str = "anonymous";
/// The principal whose certificate is created with a cluster that has access control enabled.
pub const FIRST_CLIENT: &str = "client";
/// The author of what the nodes write by themselves.
pub const CLUSTER: &str = "quorate";
/// The principal of those who have an operator's certificate of the cluster's own authority. It may do everything.
pub const OPERATOR: &str = "operator";

/// Longest name of a principal, bytes.
pub const MAX_PRINCIPAL: usize = 128;
/// Maximum number of grants of a principal.
pub const MAX_GRANTS: usize = 256;
/// Longest note of a credential, bytes.
pub const MAX_NOTE: usize = 256;
/// Longest public key of a credential, bytes: RSA with 16,384 bits fits.
pub const MAX_PUBLIC_KEY: usize = 4_096;

/// Something that a role allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Checkpoints and proofs: that something is in a ledger, not what.
    Prove,
    /// The log with its keys, digests and times, but no values.
    Log,
    /// Everything in a ledger, values included.
    Read,
    /// To create keys, and to amend those that are not [sealed](crate::seal).
    Write,
    /// To destroy values.
    Erase,
    /// To change the members of the cluster, and to freeze ledgers.
    Operate,
    /// To change who may do what.
    Administer,
    /// To replace and delete values, and to add seals. Every role that has it also has `Write`.
    Replace,
    /// To confer trust, by [marking](crate::mark) a put as an approval.
    Approve,
    /// To lift a refusal: to [mark](crate::mark) a put as a lift, remove seals, and write privileged keys. Every role that has it also
    /// has `Approve` and `Replace`.
    Lift,
}

/// What a principal is to a ledger, or to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub enum Role {
    /// Not a role; never written.
    Unspecified = 0,
    /// Checks signatures and proofs, and sees no content.
    Verifier = 1,
    /// Recomputes the ledger from its log, without the values.
    Auditor = 2,
    /// Reads everything.
    Reader = 3,
    /// Writes ordinary data, and reads its own transactions. Cannot approve or lift.
    Writer = 4,
    /// Reads, writes, approves, and lifts refusals.
    Notary = 5,
    /// Destroys values.
    Eraser = 6,
    /// Runs the cluster: members, leadership, frozen ledgers. Sees no content.
    Operator = 7,
    /// Does everything, and decides who else may do what.
    Administrator = 8,
    /// Reads, approves, creates keys, and amends those that are not [sealed](crate::seal). Cannot replace or delete values, or lift.
    Builder = 9,
}

impl Role {
    /// Every role with its name.
    pub const ALL: [(Self, &str); 9] = [
        (Self::Verifier, "verifier"),
        (Self::Auditor, "auditor"),
        (Self::Reader, "reader"),
        (Self::Writer, "writer"),
        (Self::Notary, "notary"),
        (Self::Eraser, "eraser"),
        (Self::Operator, "operator"),
        (Self::Administrator, "administrator"),
        (Self::Builder, "builder"),
    ];

    /// The role with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|(_, own)| *own == name).map(|(role, _)| role)
    }

    /// Its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::ALL.into_iter().find(|(role, _)| *role == self).map_or("unspecified", |(_, name)| name)
    }

    /// Whether it is a role in the cluster as a whole, not on ledgers.
    #[must_use]
    pub const fn is_of_cluster(self) -> bool {
        matches!(self, Self::Operator | Self::Administrator)
    }

    /// Whether it includes a right.
    #[must_use]
    pub const fn allows(self, right: Right) -> bool {
        match self {
            Self::Unspecified => false,
            Self::Verifier => matches!(right, Right::Prove),
            Self::Auditor => matches!(right, Right::Prove | Right::Log),
            Self::Reader => matches!(right, Right::Prove | Right::Log | Right::Read),
            Self::Writer => matches!(right, Right::Prove | Right::Write | Right::Replace),
            Self::Builder => {
                matches!(right, Right::Prove | Right::Log | Right::Read | Right::Write | Right::Approve)
            }
            Self::Notary => Self::Builder.allows(right) || matches!(right, Right::Replace | Right::Lift),
            Self::Eraser => matches!(right, Right::Prove | Right::Erase),
            Self::Operator => matches!(right, Right::Prove | Right::Operate),
            Self::Administrator => true,
        }
    }
}

/// Whether a cluster asks who is calling.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AccessRecord {
    /// False: everybody may read and write every ledger. Without this document it is the same.
    #[prost(bool, tag = "1")]
    pub closed: bool,
}

/// What a principal may do.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PrincipalRecord {
    /// Its name, as in the key.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its roles. Any one of them is enough.
    #[prost(message, repeated, tag = "2")]
    pub grants: Vec<Grant>,
}

/// A role, and where it holds.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Grant {
    /// The role.
    #[prost(enumeration = "Role", tag = "1")]
    pub role: i32,
    /// A ledger's name, or the beginning of names and `*`. Empty for the roles in the cluster as a whole.
    #[prost(string, tag = "2")]
    pub ledger: String,
    /// Only keys that begin with this may be written or erased. Empty: all.
    #[prost(bytes = "bytes", tag = "3")]
    pub key_prefix: Bytes,
}

/// A public key, and who has its secret.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct CredentialRecord {
    /// The cluster that it is for, 16 bytes: a cluster restored from a backup accepts none of those in its history.
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster_id: Bytes,
    /// The name of the principal.
    #[prost(string, tag = "2")]
    pub principal: String,
    /// The public key as certificates hold it: the DER of a `SubjectPublicKeyInfo` (RFC 5280 §4.1.2.7).
    #[prost(bytes = "bytes", tag = "3")]
    pub public_key: Bytes,
    /// When it expires, microseconds since the Unix epoch; 0: never.
    #[prost(uint64, tag = "4")]
    pub expires_at: u64,
    /// Whether it was taken back.
    #[prost(bool, tag = "5")]
    pub revoked: bool,
    /// What it is for, for people to read; may be empty.
    #[prost(string, tag = "6")]
    pub note: String,
    /// Whether it is a *signing key*: requests are [signed](crate::authorship) with it. Only Ed25519 keys can be.
    #[prost(bool, tag = "7")]
    pub signs: bool,
}

/// Revokes a key that has no [`CredentialRecord`], such as that of an operator certificate. It holds in a restored cluster too.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RevocationRecord {
    /// The [`credential_id`] of the key, 32 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub key_id: Bytes,
}

/// The key of a [`RevocationRecord`].
#[must_use]
pub fn revocation_key(id: &Hash) -> Vec<u8> {
    [REVOCATION_PREFIX, id.to_string().as_bytes()].concat()
}

/// The id of a credential: SHA-256 over its public key.
#[must_use]
pub fn credential_id(public_key: &[u8]) -> Hash {
    sha256(&[public_key])
}

/// What precedes an Ed25519 public key in the DER of a `SubjectPublicKeyInfo` (RFC 8410 §4).
pub(crate) const ED25519_HEAD: [u8; 12] = [0x30, 42, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 33, 0];

/// The Ed25519 key within the public key of a credential; `None` if it is of another type.
#[must_use]
pub fn ed25519_key(public_key: &[u8]) -> Option<[u8; 32]> {
    public_key.strip_prefix(&ED25519_HEAD)?.try_into().ok()
}

/// The key of a principal's document.
#[must_use]
pub fn principal_key(name: &str) -> Vec<u8> {
    [PRINCIPAL_PREFIX, name.as_bytes()].concat()
}

/// The key of a credential's document.
#[must_use]
pub fn credential_key(id: &Hash) -> Vec<u8> {
    [CREDENTIAL_PREFIX, id.to_string().as_bytes()].concat()
}

/// Whether a name, or a name prefix followed by `*`, covers a ledger. A prefix never covers an internal ledger.
pub(crate) fn covers_ledger(pattern: &str, ledger: &LedgerName) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => !ledger.is_system() && ledger.as_str().starts_with(prefix),
        None => ledger.as_str() == pattern,
    }
}

impl Grant {
    /// A role on all keys of a ledger.
    #[must_use]
    pub fn new(role: Role, ledger: impl Into<String>) -> Self {
        Self { role: role.into(), ledger: ledger.into(), key_prefix: Bytes::new() }
    }

    /// Whether it gives a right on a ledger: on some of its keys at least. `*` stands for the ledgers that clients write to.
    #[must_use]
    pub fn allows(&self, right: Right, ledger: &LedgerName) -> bool {
        let covers = self.role().is_of_cluster() || covers_ledger(&self.ledger, ledger);
        covers && self.role().allows(right)
    }

    /// Checks the form.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn validate(&self) -> Result<(), AccessError> {
        let role = Role::try_from(self.role).unwrap_or_default();
        if role == Role::Unspecified {
            return Err(AccessError::UnknownRole { number: self.role });
        }
        let keys = self.key_prefix.len();
        if role.is_of_cluster() {
            let is_whole = self.ledger.is_empty() && keys == 0;
            let problem = || AccessError::LedgerInClusterRole { role: role.name() };
            return is_whole.then_some(()).ok_or_else(problem);
        }
        match self.ledger.strip_suffix('*') {
            Some("") => {}
            Some(name) => drop(LedgerName::new(name)?),
            None => drop(LedgerName::new(&self.ledger)?),
        }
        let writes = role.allows(Right::Write) || role.allows(Right::Erase);
        if keys > 0 && (!writes || role.allows(Right::Read)) {
            return Err(AccessError::KeyPrefixNotAllowed);
        }
        if keys > MAX_KEY_LEN {
            return Err(AccessError::KeyPrefixTooLong { len: keys });
        }
        Ok(())
    }
}

impl PrincipalRecord {
    /// Checks name and grants.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn validate(&self) -> Result<(), AccessError> {
        validate_principal(&self.name)?;
        if self.grants.len() > MAX_GRANTS {
            return Err(AccessError::TooManyGrants { count: self.grants.len() });
        }
        for grant in &self.grants {
            grant.validate()?;
            if self.name == ANONYMOUS && grant.role().is_of_cluster() {
                return Err(AccessError::AnonymousClusterRole { role: grant.role().name() });
            }
        }
        Ok(())
    }
}

impl CredentialRecord {
    /// Its id.
    #[must_use]
    pub fn id(&self) -> Hash {
        credential_id(&self.public_key)
    }

    /// Whether its principal writes only with a signature. That does not end by itself, when the key expires.
    #[must_use]
    pub const fn demands_signatures(&self) -> bool {
        self.signs && !self.revoked
    }

    /// Checks the form, and that it is for this cluster.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn validate(&self, cluster: &ClusterId) -> Result<(), AccessError> {
        validate_principal(&self.principal)?;
        if self.principal == ANONYMOUS {
            return Err(AccessError::AnonymousCredential);
        }
        if *self.cluster_id != *cluster.as_bytes() {
            return Err(AccessError::WrongCluster { cluster: *cluster });
        }
        if !(1..=MAX_PUBLIC_KEY).contains(&self.public_key.len()) {
            return Err(AccessError::PublicKeyLength { len: self.public_key.len() });
        }
        if self.signs && ed25519_key(&self.public_key).is_none() {
            return Err(AccessError::NotEd25519);
        }
        if self.note.len() > MAX_NOTE {
            return Err(AccessError::NoteTooLong { len: self.note.len() });
        }
        Ok(())
    }
}

/// Checks that a name can be a principal's: letters, digits and `. _ : / -`, the first a letter or a digit. Mail addresses are
/// refused: what `_system` holds is kept permanently.
///
/// # Errors
/// What is wrong with it.
pub fn validate_principal(name: &str) -> Result<(), AccessError> {
    let starts = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._:/-".contains(&byte));
    if !starts || !is_word || name.len() > MAX_PRINCIPAL {
        return Err(AccessError::PrincipalName { name: name.to_owned() });
    }
    if [CLUSTER, OPERATOR].contains(&name) {
        return Err(AccessError::ReservedName { name: name.to_owned() });
    }
    Ok(())
}

/// Why a principal, a grant or a credential is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AccessError {
    #[error(
        "principal {name:?}: expected 1 to {MAX_PRINCIPAL} letters, digits and characters of \"._:/-\", the first a letter \
             or a digit"
    )]
    PrincipalName { name: String },
    #[error("principal {name}: the cluster uses this name itself")]
    ReservedName { name: String },
    #[error("role: there is none with number {number}")]
    UnknownRole { number: i32 },
    #[error("the role {role} is for the whole cluster: it takes no ledger")]
    LedgerInClusterRole { role: &'static str },
    #[error(
        "only writers and erasers can be restricted to a key prefix: proofs reveal neighbouring keys too"
    )]
    KeyPrefixNotAllowed,
    #[error("key_prefix: at most {MAX_KEY_LEN} bytes, not {len}")]
    KeyPrefixTooLong { len: usize },
    #[error("a principal has at most {MAX_GRANTS} grants, not {count}")]
    TooManyGrants { count: usize },
    #[error("everybody would be {role}")]
    AnonymousClusterRole { role: &'static str },
    #[error("{ANONYMOUS} has no credentials")]
    AnonymousCredential,
    #[error("cluster_id is not that of this cluster, {cluster}")]
    WrongCluster { cluster: ClusterId },
    #[error("public_key: 1 to {MAX_PUBLIC_KEY} bytes, not {len}")]
    PublicKeyLength { len: usize },
    #[error("public_key: only an Ed25519 key can be a signing key")]
    NotEd25519,
    #[error("note: at most {MAX_NOTE} bytes, not {len}")]
    NoteTooLong { len: usize },
    #[error(transparent)]
    LedgerName(#[from] NameError),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str) -> LedgerName {
        LedgerName::new(name).unwrap()
    }

    #[test]
    fn a_grant_holds_where_it_says() {
        let one = Grant::new(Role::Reader, "builds");
        assert!(one.allows(Right::Read, &name("builds")) && !one.allows(Right::Write, &name("builds")));
        assert!(!one.allows(Right::Read, &name("builds-2")));
        let some = Grant::new(Role::Notary, "team-*");
        assert!(some.allows(Right::Write, &name("team-a")) && !some.allows(Right::Prove, &name("other")));
        let all = Grant::new(Role::Notary, "*");
        assert!(all.allows(Right::Read, &name("any")) && !all.allows(Right::Read, &name("_audit")));
        let administrator = Grant::new(Role::Administrator, "");
        assert!(administrator.allows(Right::Administer, &name("_system")));
        assert!(!Grant::new(Role::Operator, "").allows(Right::Read, &name("any")));
    }

    #[test]
    fn what_a_record_may_not_say_is_refused() {
        let of =
            |name: &str, grants: &[Grant]| PrincipalRecord { name: name.to_owned(), grants: grants.to_vec() };
        let prefix = |role| Grant { key_prefix: Bytes::from_static(b"a/"), ..Grant::new(role, "builds") };
        for good in [
            of(
                "ci:github.example/team",
                &[Grant::new(Role::Writer, "*"), prefix(Role::Writer), prefix(Role::Eraser)],
            ),
            of(ANONYMOUS, &[Grant::new(Role::Verifier, "packages"), Grant::new(Role::Reader, "_system")]),
        ] {
            assert_eq!(good.validate(), Ok(()), "{good:?}");
        }
        for (bad, word) in [
            (of("", &[]), "expected"),
            (of("a@b.example", &[]), "expected"),
            (of(OPERATOR, &[]), "itself"),
            (of("a", &[Grant::new(Role::Unspecified, "b")]), "role"),
            (of("a", &[Grant::new(Role::Writer, "")]), "ledger name"),
            (of("a", &[Grant::new(Role::Writer, "*b")]), "ledger name"),
            (of("a", &[Grant::new(Role::Operator, "b")]), "whole cluster"),
            (of("a", &[prefix(Role::Reader)]), "neighbouring"),
            (of("a", &[prefix(Role::Notary)]), "neighbouring"),
            (of(ANONYMOUS, &[Grant::new(Role::Administrator, "")]), "everybody"),
        ] {
            let problem = bad.validate().unwrap_err().to_string();
            assert!(problem.contains(word), "{problem}");
        }
    }
}
