//! The rules of a gate. `docs/gates.md` describes them.

use core::time::Duration;
use std::collections::BTreeSet;

use quorate_core::hash::Hash;
use serde::{Deserialize, Deserializer, de};

use super::decision::Enforcement;
use crate::predicate::{PROVENANCE, Predicate, is_of_type, split_source};
use crate::wildcard::matches_wildcard;

/// The ledger in which `quorate sigstore create` puts a log by default.
const DEFAULT_LOG: &str = "sigstore";

/// What an artifact needs to pass. By default, it needs a trusted record, and no component may be withdrawn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatePolicy {
    /// The ledger with the records; `None` for the caller's.
    pub ledger: Option<String>,
    /// The ledger with the Sigstore log and its signers.
    pub log: String,
    /// Whether refusals stop anything.
    pub mode: Mode,
    /// How old a proof may be.
    pub max_age: Duration,
    /// The memory that the facts about one artifact may take, in bytes. An artifact that needs more is refused.
    pub max_memory: usize,
    /// For an artifact without a record or a signature.
    pub unknown: Action,
    /// For an artifact that is no longer maintained.
    pub unsupported: Action,
    /// What is required of SBOMs.
    pub components: Components,
    /// For a component without a record.
    pub unknown_components: Action,
    /// For a component that is no longer maintained.
    pub unsupported_components: Action,
    /// An artifact must meet all of these.
    pub approvals: Vec<ApprovalRule>,
    /// Whether a component that is checked by itself, and that must have a record, needs those approvals too.
    pub components_need_approvals: bool,
    /// An artifact must meet all of these.
    pub attestations: Vec<AttestationRule>,
    /// Whose VEX statements act as exceptions.
    pub vex: Vec<VexRule>,
    /// Patterns of image repositories: see [`GatePolicy::exempts_repository`].
    pub exempt_images: Vec<String>,
}

/// Whether a gate acts on its refusals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// A refusal stops the artifact.
    Enforce,
    /// A refusal is only reported.
    Report,
}

/// What a policy does with an artifact of some status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// It is refused.
    Refuse,
    /// It passes.
    Allow,
}

/// What a policy requires of SBOMs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Components {
    /// Their components do not count.
    Ignore,
    /// Their components count.
    Check,
    /// Their components count, and there must be at least one SBOM.
    Require,
}

/// Who must have approved an artifact.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ApprovalRule {
    /// The number of distinct parties.
    pub count: usize,
    /// The principals whose records count.
    pub authors: BTreeSet<String>,
    /// The IDs of the keys whose signed records count.
    #[serde(deserialize_with = "key_ids")]
    pub keys: BTreeSet<Hash>,
    /// The Sigstore signers whose signatures count.
    pub sigstore: BTreeSet<String>,
    /// Whether any two logins count as one party unless the audit trail proves that they are two people.
    pub distinct_people: bool,
}

/// An attestation that an artifact must have. Without `signers` and `authors`, any registered signer counts.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AttestationRule {
    /// Its predicate type, in any version.
    #[serde(rename = "type")]
    pub predicate_type: String,
    /// The Sigstore signers who may have signed it.
    pub signers: Option<Vec<String>>,
    /// The principals who may have stored it instead.
    pub authors: Option<Vec<String>>,
    /// A pattern for the source repository that it states.
    pub repository: Option<String>,
    /// A pattern for the git ref that it states.
    #[serde(rename = "ref")]
    pub git_ref: Option<String>,
    /// A pattern for the builder that it states.
    pub builder: Option<String>,
}

/// The keys whose VEX statements count for some products.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VexRule {
    /// The IDs of the keys.
    pub keys: BTreeSet<Hash>,
    /// The products, as [`Release::product`](crate::Release::product) spells them.
    pub products: Vec<String>,
    /// How long a statement counts.
    pub max_age: Duration,
}

impl Default for GatePolicy {
    fn default() -> Self {
        Self {
            ledger: None,
            log: DEFAULT_LOG.to_owned(),
            mode: Mode::Enforce,
            max_age: Duration::from_secs(300),
            max_memory: Self::MAX_MEMORY,
            unknown: Action::Refuse,
            unsupported: Action::Refuse,
            components: Components::Check,
            unknown_components: Action::Allow,
            unsupported_components: Action::Refuse,
            approvals: Vec::new(),
            components_need_approvals: false,
            attestations: Vec::new(),
            vex: Vec::new(),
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
    /// The default of [`GatePolicy::max_memory`].
    pub const MAX_MEMORY: usize = 256 << 20;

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

    /// Whether a Sigstore signature can be an approval.
    pub fn needs_signatures(&self) -> bool {
        self.approvals.iter().any(|rule| !rule.sigstore.is_empty())
    }

    /// Whether it depends on the registered Sigstore signers.
    pub fn needs_log(&self) -> bool {
        self.needs_signatures()
            || !self.vex.is_empty()
            || self.attestations.iter().any(AttestationRule::accepts_signers)
    }

    /// Whether attestations can speak for an artifact. Those that speak against it are part of its profile.
    pub fn needs_attestations(&self) -> bool {
        self.needs_signatures() || !self.attestations.is_empty()
    }

    /// Whether an artifact's documents can speak against it.
    pub fn needs_documents(&self) -> bool {
        self.components != Components::Ignore || !self.attestations.is_empty()
    }

    /// Whether `exempt_images` covers a repository. It must be normalised, as in `docker.io/library/auto`.
    ///
    /// Only admission control applies the exemption, because only there is the name of an artifact the place that it is pulled from.
    pub fn exempts_repository(&self, repository: &str) -> bool {
        self.exempt_images.iter().any(|pattern| matches_wildcard(pattern, repository))
    }

    /// The policy for exempt images. It demands nothing in their favour, and keeps every rule that speaks against them.
    #[must_use]
    pub fn without_requirements(&self) -> Self {
        let mut policy = self.clone();
        policy.unknown = Action::Allow;
        policy.unknown_components = Action::Allow;
        policy.approvals.clear();
        policy.attestations.clear();
        if policy.components == Components::Require {
            policy.components = Components::Check;
        }
        policy
    }
}

impl AttestationRule {
    pub(super) const fn accepts_signers(&self) -> bool {
        self.signers.is_some() || self.authors.is_none()
    }

    /// Whether it is about SLSA provenance, which alone states a source and a builder.
    pub fn is_for_provenance(&self) -> bool {
        is_of_type(&self.predicate_type, PROVENANCE)
    }

    /// How a predicate differs from what the rule requires, if it does.
    pub(super) fn mismatch(&self, predicate: &Predicate) -> Option<String> {
        let fields = [
            ("repository", self.repository.as_deref().map(|it| split_source(it).0), &predicate.repository),
            ("ref", self.git_ref.as_deref(), &predicate.git_ref),
            ("builder", self.builder.as_deref(), &predicate.builder),
        ];
        fields.into_iter().find_map(|(field, wanted, stated)| match (wanted?, stated) {
            (wanted, Some(stated)) if matches_wildcard(wanted, stated) => None,
            (wanted, Some(stated)) => Some(format!("states the {field} {stated}, and not {wanted}")),
            (_, None) => Some(format!("states no {field}")),
        })
    }
}

fn key_ids<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeSet<Hash>, D::Error> {
    let problem = "expected all 64 hex digits of a key ID; `quorate access list -o json` shows them";
    let parse =
        |id: &String| Hash::from_hex(&id.to_ascii_lowercase()).map_err(|_| de::Error::custom(problem));
    Vec::<String>::deserialize(deserializer)?.iter().map(parse).collect()
}
