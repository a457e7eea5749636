//! One line of the difference between a declaration and a cluster.

use std::fmt;

use serde::Serialize;

/// What happens to an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// It is declared, and the cluster lacks it.
    Add,
    /// It is replaced by a declared entry, or pruned.
    Remove,
    /// It is not declared, and stays in the cluster.
    Keep,
}

/// The kind of object that an entry belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum Kind {
    Ledger,
    Trail,
    Principal,
    Issuer,
    Signer,
}

/// An object or one of its entries, such as a role, a rule or a setting, in which the cluster differs from the declaration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Change {
    /// What happens to it.
    pub action: Action,
    /// The kind of the object.
    pub kind: Kind,
    /// The name of the object.
    pub name: String,
    /// A description of the entry, or `None` for the object itself. Equal entries have equal descriptions.
    pub entry: Option<String>,
    /// Whether it would undo an earlier revocation.
    pub restores_revoked: bool,
}

impl Change {
    pub(super) fn create(kind: Kind, name: &str) -> Self {
        let name = name.to_owned();
        Self { action: Action::Add, kind, name, entry: None, restores_revoked: false }
    }

    pub(super) fn gives_access(&self) -> bool {
        self.action == Action::Add && !matches!(self.kind, Kind::Ledger | Kind::Trail)
    }

    pub(super) fn new(action: Action, kind: Kind, name: &str, entry: String) -> Self {
        Self { action, entry: Some(entry), ..Self::create(kind, name) }
    }
}

impl Action {
    pub(super) const fn of_undeclared(is_removed: bool) -> Self {
        if is_removed { Self::Remove } else { Self::Keep }
    }
}

/// The object and the entry, without the action.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Ledger => "ledger",
            Kind::Trail => "trail",
            Kind::Principal => "principal",
            Kind::Issuer => "issuer",
            Kind::Signer => "signer",
        };
        match &self.entry {
            Some(entry) => write!(f, "{kind} {}: {entry}", self.name),
            None => write!(f, "{kind} {}", self.name),
        }
    }
}
