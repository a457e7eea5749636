//! Why a hardened cluster refuses a transaction.

use crate::hash::Hash;

/// The rule of a hardened cluster that a transaction violates.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum HardeningError {
    #[error(
        "{action} requires an administrator's signature, because this cluster is hardened: use a current release of the client, \
         with a key that `quorate hardening show` lists"
    )]
    SignatureRequired { action: String },
    #[error(
        "ledger {ledger} accepts only signed writes: use a credential that is not declared unsigned. In a cluster that does not \
         require signed writes yet, use a signing key (`quorate access key NAME --sign`) or an administrator key"
    )]
    SignedLedger { ledger: String },
    #[error(
        "key \"{key}\" is sealed or privileged, and this cluster is hardened, so the write must be signed: use an API key or a \
         registered Ed25519 or ECDSA P-256 certificate. If you already do, upgrade the client"
    )]
    UnsignedReplacement { key: String },
    #[error(
        "key \"{key}\" is sealed or privileged, and this cluster is hardened, so the write must be signed with a registered key. A \
         login or an unregistered certificate is not enough: use an API key (`quorate access key NAME`), or a key that `quorate \
         hardening show` lists"
    )]
    UnregisteredSigner { key: String },
    #[error(
        "this cluster requires every write to be signed, and this write of {author} is not: upgrade the client, and use an API key, \
         a login, or an Ed25519 or ECDSA P-256 certificate. If the program cannot sign, an administrator can declare its credential \
         unsigned (`quorate hardening allow-unsigned`)"
    )]
    UnsignedWrite { author: String },
    #[error(
        "the writes of {author} are not signed, so they cannot confer trust or lift a refusal: use a credential that `quorate \
         hardening show` does not list as unsigned"
    )]
    UnsignedAuthority { author: String },
    #[error(
        "the login of {author} cannot write, because it is older than the cluster's signed writes or its rule was removed: log in \
         again"
    )]
    StaleLogin { author: String },
    #[error("the login has the attestations of {found} nodes, and needs those of {needed}")]
    TooFewAttestations { found: usize, needed: usize },
    #[error("the administrator's signature does not verify")]
    InvalidSignature,
    #[error("the administrator's signature is for another cluster or ledger")]
    OtherOrigin,
    #[error(
        "the administrator signed a different change, or the cluster has changed since: repeat the command"
    )]
    OtherChange,
    #[error(
        "the administrator's signature is more than 15 minutes old: check the client's clock, and repeat the command"
    )]
    Expired,
    #[error(
        "key {key} is not an administrator key of this hardened cluster: an administrator can add a registered key or an operator \
         certificate with `quorate hardening add-key`, but not a login"
    )]
    NotListed { key: Hash },
    #[error("key {key} is revoked, has expired, or is not registered to {principal}: use another key")]
    InvalidKey { key: Hash, principal: String },
    #[error("{principal} has no role that allows {action}")]
    NotGranted { principal: String, action: String },
    #[error("the request is attributed to {author}, but is signed with a key of {principal}")]
    OtherAuthor { author: String, principal: String },
    #[error(
        "the request is attributed to {author}, but names no key or issuer by which {author} can be known"
    )]
    UnknownAuthor { author: String },
    #[error("only the recovery key can replace the recovery key: repeat the command with its certificate")]
    RecoveryKey,
    #[error(
        "node {node} is joining or leaving: complete the membership change before you harden the cluster"
    )]
    MembershipChanging { node: u64 },
    #[error(
        "the history of this cluster is hardened, so its first transaction must keep that, signed writes and the signed ledgers"
    )]
    NotContinued,
    #[error(
        "only Ed25519 and ECDSA P-256 keys can sign administrative changes: use an API key or an operator certificate"
    )]
    KeyType,
    #[error("the system record {key} is invalid: {problem}")]
    InvalidRecord { key: String, problem: String },
}

impl HardeningError {
    pub(super) fn invalid(key: &[u8], problem: impl ToString) -> Self {
        Self::InvalidRecord { key: key.escape_ascii().to_string(), problem: problem.to_string() }
    }
}
