//! The rules of a gate. `docs/gates.md` describes them.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::hash::Hash;
use serde::{Deserialize, Deserializer, de};

use crate::decision::Enforcement;

/// The ledger in which `quorate sigstore create` puts a log by default.
const DEFAULT_LOG: &str = "sigstore";

/// What an artifact needs to pass a gate. By default, it needs a trusted record, and no component may be withdrawn.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "client", derive(Deserialize), serde(default, deny_unknown_fields))]
pub struct GatePolicy {
    pub(crate) ledger: Option<String>,
    pub(crate) log: String,
    mode: Mode,
    /// Every release rejects what it does not know, so listing a capability is enough to make those without it fail closed.
    requires: Vec<Capability>,
    #[cfg_attr(feature = "client", serde(deserialize_with = "duration"))]
    pub(crate) max_age: Duration,
    pub(crate) unknown: Action,
    pub(crate) unsupported: Action,
    pub(crate) components: Components,
    pub(crate) unknown_components: Action,
    pub(crate) approvals: Option<ApprovalRule>,
    pub(crate) attestations: Vec<AttestationRule>,
    pub(crate) exempt_images: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Capability {
    Ranges,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    Enforce,
    Report,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Action {
    Refuse,
    Allow,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Components {
    Ignore,
    Check,
    Require,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ApprovalRule {
    pub(crate) count: usize,
    pub(crate) authors: BTreeSet<String>,
    #[serde(deserialize_with = "key_ids")]
    pub(crate) keys: BTreeSet<Hash>,
    pub(crate) sigstore: BTreeSet<String>,
    /// Whether any two logins count as one party unless the audit trail proves that they are two people.
    pub(crate) distinct_people: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AttestationRule {
    #[serde(rename = "type")]
    pub(crate) predicate_type: String,
    pub(crate) signers: Option<Vec<String>>,
}

impl Default for GatePolicy {
    fn default() -> Self {
        Self {
            ledger: None,
            log: DEFAULT_LOG.to_owned(),
            mode: Mode::Enforce,
            requires: Vec::new(),
            max_age: Duration::from_secs(300),
            unknown: Action::Refuse,
            unsupported: Action::Refuse,
            components: Components::Check,
            unknown_components: Action::Allow,
            approvals: None,
            attestations: Vec::new(),
            exempt_images: Vec::new(),
        }
    }
}

impl Default for ApprovalRule {
    fn default() -> Self {
        Self {
            count: 1,
            authors: BTreeSet::new(),
            keys: BTreeSet::new(),
            sigstore: BTreeSet::new(),
            distinct_people: false,
        }
    }
}

impl GatePolicy {
    /// The ledger that the policy names, if any.
    pub fn ledger(&self) -> Option<&str> {
        self.ledger.as_deref()
    }

    /// What the gate does with a refusal.
    pub const fn enforcement(&self, is_break_glass: bool) -> Enforcement {
        match self.mode {
            Mode::Report => Enforcement::Report,
            Mode::Enforce if is_break_glass => Enforcement::BreakGlass,
            Mode::Enforce => Enforcement::Enforce,
        }
    }

    pub(crate) fn needs_signatures(&self) -> bool {
        self.approvals.as_ref().is_some_and(|rule| !rule.sigstore.is_empty())
    }

    #[cfg(feature = "client")]
    pub(crate) fn needs_log(&self) -> bool {
        self.needs_signatures() || self.attestations.iter().any(|rule| rule.signers.is_some())
    }

    /// Whether attestations can speak for an artifact. Those that speak against it are part of its profile.
    #[cfg(feature = "client")]
    pub(crate) fn needs_attestations(&self) -> bool {
        self.needs_signatures() || !self.attestations.is_empty()
    }
}

#[cfg(feature = "client")]
fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    quorate_context::parse_duration(&String::deserialize(deserializer)?).map_err(de::Error::custom)
}

fn key_ids<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeSet<Hash>, D::Error> {
    let problem = "expected all 64 hex digits of a key ID; `quorate access list -o json` shows them";
    let parse =
        |id: &String| Hash::from_hex(&id.to_ascii_lowercase()).map_err(|_| de::Error::custom(problem));
    Vec::<String>::deserialize(deserializer)?.iter().map(parse).collect()
}
