//! Why a link is refused.

use crate::answer::AnswerError;
use crate::name::ClusterOrigin;
use crate::policy::{PolicyError, ReplaceError};
use crate::position::{Epoch, NodeId};

/// Why a change of replicas is not believed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EpochError {
    /// The policy has no replica of the cluster, so no chain can begin with it.
    #[error("the policy names no replica of {cluster}, so it does not say where the chain of epochs begins")]
    NoReplicas {
        /// The cluster.
        cluster: ClusterOrigin,
    },
    /// The old set did not sign.
    #[error("the replicas trusted so far did not certify the change to epoch {epoch}")]
    NotByOld {
        /// The new epoch, where it is known.
        epoch: Epoch,
        /// What is missing.
        #[source]
        source: PolicyError,
    },
    /// The new set did not sign.
    #[error("the replicas of epoch {epoch} did not certify the change to their own set")]
    NotByNew {
        /// Their epoch.
        epoch: Epoch,
        /// What is missing.
        #[source]
        source: PolicyError,
    },
    /// The proof does not show the document.
    #[error("the document of the cosigner set is not proven")]
    Proof(#[from] AnswerError),
    /// There is no document.
    #[error("the state shows no document of a cosigner set")]
    NoDocument,
    /// The document is malformed or contradicts itself.
    #[error("the document of the cosigner set: {problem}")]
    Document {
        /// What is wrong with it.
        problem: String,
    },
    /// The change is proven, but leads to a set that needs fewer signatures and that no known administrator approved. The replica
    /// that reported it is not at fault.
    #[error(
        "the cluster now tolerates fewer lying nodes than the trust policy: epoch {epoch} lowers the number of signatures from \
         {required} to {threshold}, and no administrator that the policy names signed the change. If it was intended, get a new \
         policy from an administrator (`quorate policy export --follow --accept-weaker`)"
    )]
    WeakerSet {
        /// The epoch of the new set.
        epoch: Epoch,
        /// How many signatures it needs.
        threshold: usize,
        /// How many the policy needs.
        required: usize,
    },
    /// It is not the next set.
    #[error(
        "the set of epoch {got} does not follow that of epoch {trusted}: each change counts the epoch up by one"
    )]
    NotNext {
        /// Epoch of the set trusted so far.
        trusted: Epoch,
        /// Epoch of the document.
        got: Epoch,
    },
    /// It is not the set that the policy names.
    #[error("the set of epoch {got} is not the one that the policy names")]
    NotThePolicys {
        /// Epoch of the document.
        got: Epoch,
    },
    /// A node that left is back under another name, or somebody else uses its id or key.
    #[error(
        "node {node} of epoch {epoch} has {what} that an earlier set had; ids and keys are never used again"
    )]
    Reused {
        /// The node.
        node: NodeId,
        /// The epoch.
        epoch: Epoch,
        /// A node id, or a key.
        what: &'static str,
    },
    /// The policy's rule cannot be applied to the new set.
    #[error(transparent)]
    Rule(#[from] ReplaceError),
}

impl EpochError {
    /// Whether it is [`Self::WeakerSet`].
    pub const fn is_weaker_set(&self) -> bool {
        matches!(self, Self::WeakerSet { .. })
    }
}
