//! The declared state of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{Grant, Issuer};
use quorate_sigstore::RuleDefinition;

/// What a cluster should have. Everything is keyed by name.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Declaration {
    /// The name of the only cluster that it may be applied to.
    pub cluster: Option<String>,
    /// The names of the ledgers.
    pub ledgers: BTreeSet<String>,
    /// The trails.
    pub trails: BTreeSet<String>,
    /// The roles of each principal, without those that follow from a role on a trail.
    pub principals: BTreeMap<String, Vec<Grant>>,
    /// The issuers. An empty audience stands for the default, and an empty client secret for the current one.
    pub issuers: BTreeMap<String, Issuer>,
    /// For each ledger that holds Sigstore signers, their rules, each with the name of its signer.
    pub signers: BTreeMap<String, Vec<(String, RuleDefinition)>>,
}
