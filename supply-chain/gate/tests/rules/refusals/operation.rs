//! The operations that write or remove data, and what the test observes of them.

use super::universe::{Actor, Key, Level, Name, Sbom, View};

#[derive(Debug, Clone)]
pub(super) enum Operation {
    Notarize(View),
    Retrust(View),
    Attach(View, Vec<Sbom>),
    Attest(Name, Sbom),
    /// `untrust` or `unsupport`.
    Withdraw(View, Level),
    /// Replaces a record without writing a seal or an alias entry, as the oldest releases do.
    PutRecord(View, Level, Marking),
    Put(Key, Value, Marking),
    Amend(Key, Value, Marking),
    /// Writes a value with an expiry, and lets it expire.
    Expire(Key, Value),
    Delete(Key),
    Erase(Key, Age),
    /// Erases all values that retention selects by default.
    Retention,
    Migrate,
    /// Imports a trusted record from JSON Lines.
    Import(Name),
    Seal(Name),
    Unseal(Name),
    /// The key is an `SbomFile` or an `Attestation`.
    RetractDocument(View, Key),
    RetractErased(View),
    /// Retracts what the author of the step with this number has written since that step.
    RetractAuthor(usize),
    /// Retracts each transaction of the step with this number.
    RetractTransactions(usize),
    /// Puts a retraction of the whole log. Only principals that are not entitled try this.
    ForgeRetraction,
    /// Gives a Sigstore signer another key.
    Rotate(Actor),
    /// A Sigstore signer signs an artifact with each of its keys.
    Sign(Actor, Name),
    /// Restores a cluster that is not hardened. The losses of a restore are the subject of `restore`.
    Restore,
    AcceptRestore,
}

/// How a raw put shows its authority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Marking {
    Unmarked,
    Approval,
    Lift,
    /// It has no mark, and a leader of an earlier release accepts it.
    BeforeUpgrade,
}

/// The value of a raw write. Under a key of another type, each of them is junk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Value {
    /// A record as it was before any SBOM was attached.
    Record(Level),
    EmptyAliases,
    Junk,
}

/// Selects one of the values in the history of a key.
#[derive(Debug, Clone, Copy)]
pub(super) enum Age {
    Oldest,
    Newest,
}

#[derive(Debug, Clone)]
pub(super) struct Step<O = Operation>(pub(super) Actor, pub(super) O);

/// What the key of an operation held before it. This comes from raw reads, and involves no verdict.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Before {
    pub(super) was_written: bool,
    pub(super) has_value: bool,
    pub(super) holds_trusted_record: bool,
    /// For an erasure, the step that wrote the value, and whether that is the key's last value.
    pub(super) erased: Option<(usize, bool)>,
}

/// What happened when a step was executed.
#[derive(Debug, Clone)]
pub(super) struct Execution {
    pub(super) before: Before,
    pub(super) result: Result<(), String>,
    /// The keys that it changed.
    pub(super) written: Vec<String>,
}

impl Operation {
    /// Whether it acts on another ledger than that of the records.
    pub(super) const fn writes_elsewhere(&self) -> bool {
        matches!(self, Self::Rotate(_) | Self::Sign(..) | Self::Restore | Self::AcceptRestore)
    }

    /// Whether it is a command that writes a record, and therefore first indexes the ledger.
    pub(super) const fn indexes(&self) -> bool {
        matches!(self, Self::Notarize(_) | Self::Retrust(_) | Self::Attach(..) | Self::Withdraw(..))
    }

    /// The key that it is aimed at.
    pub(super) const fn key(&self) -> Option<Key> {
        match *self {
            Self::Notarize(view)
            | Self::Retrust(view)
            | Self::Attach(view, _)
            | Self::Withdraw(view, _)
            | Self::PutRecord(view, ..) => Some(Key::Record(view.own())),
            Self::Import(name) | Self::Seal(name) | Self::Unseal(name) => Some(Key::Record(name)),
            Self::Attest(name, sbom) => Some(Key::Attestation(name, sbom)),
            Self::Put(key, ..)
            | Self::Amend(key, ..)
            | Self::Expire(key, _)
            | Self::Delete(key)
            | Self::Erase(key, _) => Some(key),
            _ => None,
        }
    }
}

/// What the model says about one artifact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Verdicts {
    /// How a gate refuses it for adverse facts.
    pub(super) refusal: Level,
    /// How the records of its own identities refuse it.
    pub(super) withdrawal: Level,
    /// Whether one of its documents, or a value that may have named one, is gone.
    pub(super) is_lost: bool,
    pub(super) has_untrusted_component: bool,
    /// The length of the shortest chain of SBOMs that leads to a withdrawn component.
    pub(super) depth: Option<usize>,
    /// Whether its SBOMs lead back to it.
    pub(super) contains_itself: bool,
    /// The number of parties that have approved it.
    pub(super) approvals: usize,
}
