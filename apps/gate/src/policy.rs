//! The gate policy file. `docs/gates.md` describes its keys.
//!
//! An unknown key is an error, and so is a rule that could never be met or that would be ignored: a typing mistake must not
//! open a gate.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use quorate_client::Hash;
use quorate_core::name::LedgerName;
use quorate_sigstore::Log;
use serde::{Deserialize, Deserializer, de};

use crate::decision::Enforcement;
use crate::error::ConfigError;

/// Nodes sign an idle ledger again only after 10 seconds, and clocks differ.
const MIN_MAX_AGE: Duration = Duration::from_secs(30);

/// What an artifact needs to pass a gate. By default, it needs a trusted record, and no component may be withdrawn.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GatePolicy {
    ledger: Option<String>,
    pub(crate) log: String,
    mode: Mode,
    #[serde(deserialize_with = "duration")]
    pub(crate) max_age: Duration,
    pub(crate) unknown: Action,
    pub(crate) unsupported: Action,
    pub(crate) components: Components,
    pub(crate) unknown_components: Action,
    pub(crate) approvals: Option<ApprovalRule>,
    pub(crate) attestations: Vec<AttestationRule>,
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
            log: Log::DEFAULT_LEDGER.to_owned(),
            mode: Mode::Enforce,
            max_age: Duration::from_secs(300),
            unknown: Action::Refuse,
            unsupported: Action::Refuse,
            components: Components::Check,
            unknown_components: Action::Allow,
            approvals: None,
            attestations: Vec::new(),
        }
    }
}

impl Default for ApprovalRule {
    fn default() -> Self {
        Self { count: 1, authors: BTreeSet::new(), keys: BTreeSet::new(), sigstore: BTreeSet::new() }
    }
}

impl GatePolicy {
    /// Reads a policy file.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        ConfigError::read(path, Self::parse)
    }

    /// Parses the text of a policy file. The error is a message for its author.
    pub fn parse(text: &str) -> Result<Self, String> {
        // A file that a failed command left empty must not become the most lenient policy.
        if toml::from_str::<toml::Table>(text).is_ok_and(|table| table.is_empty()) {
            return Err("the policy is empty; for the defaults, write mode = \"enforce\"".to_owned());
        }
        let policy: Self = toml::from_str(text).map_err(|error| error.to_string())?;
        for (key, name) in [("ledger", policy.ledger.as_ref()), ("log", Some(&policy.log))] {
            name.map(|name| LedgerName::new(name)).transpose().map_err(|error| format!("{key}: {error}"))?;
        }
        if policy.max_age < MIN_MAX_AGE {
            return Err(format!("max_age must be at least {}s", MIN_MAX_AGE.as_secs()));
        }
        if policy.components == Components::Ignore && policy.unknown_components == Action::Refuse {
            return Err("unknown_components has no effect with components = \"ignore\"".to_owned());
        }
        policy.approvals.iter().try_for_each(ApprovalRule::validate)?;
        policy.attestations.iter().try_for_each(AttestationRule::validate)?;
        Ok(policy)
    }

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

    pub(crate) fn needs_log(&self) -> bool {
        self.needs_signatures() || self.attestations.iter().any(|rule| rule.signers.is_some())
    }

    pub(crate) fn needs_attestations(&self) -> bool {
        self.needs_signatures() || !self.attestations.is_empty() || self.components != Components::Ignore
    }
}

impl ApprovalRule {
    fn validate(&self) -> Result<(), String> {
        let names: BTreeSet<_> = self.authors.iter().chain(&self.sigstore).collect();
        if names.iter().any(|name| name.trim().is_empty() || name.contains('*')) {
            return Err("approvals: a name can be neither empty nor a pattern".to_owned());
        }
        match names.len() + self.keys.len() {
            0 => Err("approvals: list at least one of authors, keys and sigstore".to_owned()),
            listed if (1..=listed).contains(&self.count) => Ok(()),
            listed => Err(format!("approvals: count must be between 1 and {listed}, the number of parties")),
        }
    }
}

impl AttestationRule {
    fn validate(&self) -> Result<(), String> {
        if !self.predicate_type.contains(':') {
            return Err("attestations: type must be a URI, such as https://slsa.dev/provenance".to_owned());
        }
        if self.signers.as_ref().is_some_and(Vec::is_empty) {
            return Err("attestations: signers is empty; omit it to accept any attestation".to_owned());
        }
        Ok(())
    }
}

/// Whether a predicate type is `wanted`, or a version of it.
pub(crate) fn is_of_type(predicate_type: &str, wanted: &str) -> bool {
    let rest = predicate_type.strip_prefix(wanted.trim_end_matches('/'));
    let is_version = |rest: &str| rest.strip_prefix("/v").is_some_and(|it| it.starts_with(char::is_numeric));
    rest.is_some_and(|rest| matches!(rest, "" | "/") || is_version(rest))
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    quorate_context::parse_duration(&String::deserialize(deserializer)?).map_err(de::Error::custom)
}

fn key_ids<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeSet<Hash>, D::Error> {
    let problem = "expected all 64 hex digits of a key ID; `quorate access list -o json` shows them";
    let parse =
        |id: &String| Hash::from_hex(&id.to_ascii_lowercase()).map_err(|_| de::Error::custom(problem));
    Vec::<String>::deserialize(deserializer)?.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_the_manual_is_valid() {
        let page = include_str!("../../../docs/gates.md");
        let examples: Vec<_> =
            page.split("```toml\n").skip(1).filter_map(|it| it.split("```").next()).collect();
        let policy = GatePolicy::parse(examples[0]).unwrap();
        assert_eq!((policy.ledger(), policy.needs_log()), (Some("builds"), true));
        assert_eq!(policy.approvals.unwrap().count, 2);
    }

    #[test]
    fn a_mistake_is_an_error_that_names_the_key() {
        for (text, words) in [
            ("# nothing\n", "is empty"),
            ("unknwon = \"allow\"", "unknwon"),
            ("mode = \"audit\"", "`enforce` or `report`"),
            ("ledger = \"a b\"", "ledger:"),
            ("max_age = \"5\"", "max_age"),
            ("max_age = \"29s\"", "at least 30s"),
            ("components = \"ignore\"\nunknown_components = \"refuse\"", "no effect"),
            ("[approvals]", "at least one"),
            ("[approvals]\nauthors = [\"ci\"]\nunknown = \"allow\"", "unknown field `unknown`"),
            ("[approvals]\nauthors = [\"ci\"]\ncount = 0", "between 1 and 1"),
            ("[approvals]\nauthors = [\"ci\", \"ci\"]\nsigstore = [\"ci\"]\ncount = 2", "between 1 and 1"),
            ("[approvals]\nsigstore = [\"*@example.org\"]", "pattern"),
            ("[approvals]\nkeys = [\"abcd\"]", "64 hex digits"),
            ("[[attestations]]\ntype = \"slsaprovenance\"", "must be a URI"),
            ("[[attestations]]\ntype = \"a:b\"\nsigners = []", "signers is empty"),
        ] {
            let error = GatePolicy::parse(text).unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
    }

    #[test]
    fn a_type_covers_its_versions_and_nothing_else() {
        let matches = |found| is_of_type(found, "https://slsa.dev/provenance");
        assert!(["https://slsa.dev/provenance", "https://slsa.dev/provenance/v0.2"].into_iter().all(matches));
        assert!(
            !["https://slsa.dev/provenance2", "https://slsa.dev/provenance/vex"].into_iter().any(matches)
        );
        assert!(!is_of_type("https://slsa.dev/provenance/v10", "https://slsa.dev/provenance/v1"));
    }
}
