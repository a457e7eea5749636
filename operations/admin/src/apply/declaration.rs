//! The declared state of a cluster, and how it is applied.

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

/// What happens to access that is not declared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Undeclared {
    /// It stays, and is reported in the plan. The caller must check [`Plan::excess_access`](super::Plan::excess_access).
    #[default]
    Report,
    /// It is removed.
    Prune,
    /// Declared objects become exactly as declared, and no others are examined. This suits a controller that manages only some.
    Ignore,
}

/// How a declaration is applied.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// What happens to access that is not declared.
    pub undeclared: Undeclared,
    /// Whether the declaration may restore roles, rules and settings that were revoked.
    pub restore_revoked: bool,
    /// Whether the client has an operator certificate, whose access no declaration can end.
    pub is_operator: bool,
}
