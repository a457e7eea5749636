//! Reads and validates a gate policy file.
//!
//! An unknown key is an error, and so is a rule that could never be met or that would be ignored: a typing mistake must not
//! open a gate.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use quorate_core::name::LedgerName;

use crate::error::ConfigError;
use crate::exempt_images;
use crate::policy::{Action, ApprovalRule, AttestationRule, Components, GatePolicy};

/// Nodes sign an idle ledger again only after 10 seconds, and clocks differ.
const MIN_MAX_AGE: Duration = Duration::from_secs(30);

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
        policy.exempt_images.iter().try_for_each(|pattern| exempt_images::validate(pattern))?;
        Ok(policy)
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
        assert_eq!(policy.log, quorate_sigstore::Log::DEFAULT_LEDGER);
        assert_eq!(policy.approvals.unwrap().count, 2);
    }

    #[test]
    fn a_mistake_is_an_error_that_names_the_key() {
        for (text, words) in [
            ("# nothing\n", "is empty"),
            ("unknwon = \"allow\"", "unknwon"),
            ("mode = \"audit\"", "`enforce` or `report`"),
            ("requires = [\"ranges\", \"later\"]", "unknown variant `later`"),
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
            ("exempt_images = [\"auto\"]", "registry's host"),
            ("exempt_images = [\"*\"]", "registry's host"),
            ("exempt_images = [\"r.example*\"]", "registry's host"),
            ("exempt_images = [\"r.example*/app\"]", "wildcard in its host"),
            ("exempt_images = [\"r.example/app:1\"]", "tag or a digest"),
            ("exempt_images = [\"r.example/App\"]", "lowercase"),
            ("exempt_images = [\"r.example/\"]", "lowercase"),
            ("exempt_images = [\"index.docker.io/a/b\"]", "as docker.io"),
            ("exempt_images = [\"docker.io/auto\"]", "docker.io/library/"),
        ] {
            let error = GatePolicy::parse(text).unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
    }
}
