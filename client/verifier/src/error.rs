//! The reasons why a response fails verification.

use quorate_core::agreement::AgreementError;
use quorate_core::answer::AnswerError;
use quorate_core::hash::Hash;
use quorate_core::policy::PolicyError;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::ProofError;
use quorate_core::receipt::ReceiptError;
use quorate_core::system::epochs::EpochError;
use quorate_proto::convert::WireError;

/// Why an answer failed verification.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Distrust {
    /// The answer is malformed.
    #[error("malformed: {0}")]
    Form(#[from] WireError),
    /// The checkpoint does not satisfy the policy.
    #[error(transparent)]
    Policy(#[from] PolicyError),
    /// The proofs do not prove the answer.
    #[error(transparent)]
    Answer(#[from] AnswerError),
    /// The checkpoint is not consistent with an earlier one.
    #[error(transparent)]
    Agreement(#[from] AgreementError),
    /// An inclusion or consistency proof does not verify.
    #[error(transparent)]
    Proof(#[from] ProofError),
    /// A change of the cosigner set is not proven.
    #[error(transparent)]
    Epoch(#[from] EpochError),
    /// No receipt can be made of the answer.
    #[error(transparent)]
    Receipt(#[from] ReceiptError),
    /// The answer is about another ledger.
    #[error("it is about {got}, not about {wanted}")]
    OtherLedger {
        /// The origin of the ledger that was asked for.
        wanted: String,
        /// The origin in the answer.
        got: String,
    },
    /// The answer is from another cluster.
    #[error(
        "it is signed by the cluster {got}, and the policy is that of {wanted}. If {got} was restored or recovered from \
         {wanted}, get its policy from its administrator; `quorate verify --old-policy` then proves that an old receipt is in \
         its history"
    )]
    OtherCluster {
        /// The origin of the cluster in the policy.
        wanted: String,
        /// The origin of the cluster in the answer.
        got: String,
    },
    /// The answer shows an older state than the client has already seen.
    #[error("it shows the ledger at size {got}, but size {trusted} was seen before the call")]
    OlderThanTrusted {
        /// The size that the client had seen.
        trusted: TreeSize,
        /// The size in the answer.
        got: TreeSize,
    },
    /// The cosignatures are older than the call allows.
    #[error(
        "its checkpoint was cosigned {age_secs} s ago, and the call allows {allowed_secs} s; check this machine's clock \
         too"
    )]
    NotFresh {
        /// The age of the k-th newest cosignature by this machine's clock, in seconds.
        age_secs: u64,
        /// The greatest age that the call allows, in seconds.
        allowed_secs: u64,
    },
    /// The checkpoint has fewer cosignatures than the call requires.
    #[error("its checkpoint has {got} cosignatures of keys in the policy, and the call requires {wanted}")]
    TooFewCosigners {
        /// How many are required.
        wanted: usize,
        /// How many there are.
        got: usize,
    },
    /// The answer lacks a part.
    #[error("it lacks {part}")]
    Missing {
        /// The part.
        part: &'static str,
    },
    /// The answer is not about what was asked for.
    #[error("it is not what was asked for: {what}")]
    NotAsked {
        /// What differs.
        what: &'static str,
    },
    /// The leaves of the log do not hash to its root.
    #[error("the leaves from {first} on do not hash to the log's root {expected}, but to {computed}")]
    WrongLeaves {
        /// The first of the leaves.
        first: LogIndex,
        /// The root of the log.
        expected: Hash,
        /// The root that the leaves hash to.
        computed: Hash,
    },
    /// A document in `_system` that describes a ledger is wrong.
    #[error("the registry of ledgers in _system is wrong{}: {what}", about(ledger))]
    Registry {
        /// The ledger; empty if the document does not tell.
        ledger: String,
        /// What is wrong.
        what: &'static str,
    },
}

impl Distrust {
    /// Too many cosignatures are future-dated for the age of a checkpoint to be known.
    pub const FUTURE_DATED: Self = Self::Missing {
        part: "a quorum of cosignatures that are not dated in the future; check this machine's clock, and run `quorate doctor`",
    };

    /// Whether the client needs a new policy, because the cluster has shrunk without an approval that it can verify.
    #[must_use]
    pub fn is_weaker_set(&self) -> bool {
        matches!(self, Self::Epoch(error) if error.is_weaker_set())
    }

    /// Whether the response is valid but not proven to be recent, which a wrong clock can also cause.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        matches!(self, Self::NotFresh { .. }) || *self == Self::FUTURE_DATED
    }
}

fn about(ledger: &str) -> String {
    if ledger.is_empty() { String::new() } else { format!(" about ledger {ledger}") }
}
