//! Reads and validates a gate policy file.
//!
//! An unknown key is an error, and so is a rule that could never be met or that would be ignored: a typing mistake must not
//! open a gate.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::path::Path;
use std::time::Duration;

use quorate_core::hash::Hash;
use quorate_core::name::LedgerName;
use quorate_verdict::Release;
use quorate_verdict::gate::{Action, ApprovalRule, AttestationRule, Components, GatePolicy, Mode, VexRule};
use serde::{Deserialize, Deserializer, de};

use crate::error::ConfigError;

/// Nodes sign an idle ledger again only after 10 seconds, and clocks differ.
const MIN_MAX_AGE: Duration = Duration::from_secs(30);

const VEX_MAX_AGE: Duration = Duration::from_secs(90 * 24 * 3_600);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    ledger: Option<String>,
    log: Option<String>,
    mode: Option<Mode>,
    /// Every release rejects what it does not know, so listing a capability is enough to make those without it fail closed.
    #[serde(default, rename = "requires")]
    _requires: Vec<Capability>,
    #[serde(default, deserialize_with = "duration")]
    max_age: Option<Duration>,
    max_memory_mib: Option<NonZeroU16>,
    unknown: Option<Action>,
    unsupported: Option<Action>,
    components: Option<Components>,
    unknown_components: Option<Action>,
    approvals: Option<ApprovalRule>,
    #[serde(default)]
    attestations: Vec<AttestationRule>,
    #[serde(default)]
    exempt_images: Vec<String>,
    #[serde(default)]
    vex: Vec<Vex>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Vex {
    keys: Vec<String>,
    products: Vec<String>,
    #[serde(default, deserialize_with = "duration")]
    max_age: Option<Duration>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Capability {
    Ranges,
}

/// Reads a policy file.
pub fn read_policy(path: &Path) -> Result<GatePolicy, ConfigError> {
    ConfigError::read(path, parse_policy)
}

/// Parses the text of a policy file. The error is a message for its author.
pub fn parse_policy(text: &str) -> Result<GatePolicy, String> {
    // A file that a failed command left empty must not become the most lenient policy.
    if toml::from_str::<toml::Table>(text).is_ok_and(|table| table.is_empty()) {
        return Err("the policy is empty; for the defaults, write mode = \"enforce\"".to_owned());
    }
    let policy = toml::from_str::<File>(text).map_err(|error| error.to_string())?.into_policy()?;
    for (key, name) in [("ledger", policy.ledger.as_ref()), ("log", Some(&policy.log))] {
        name.map(|name| LedgerName::new(name)).transpose().map_err(|error| format!("{key}: {error}"))?;
    }
    if policy.max_age < MIN_MAX_AGE {
        return Err(format!("max_age must be at least {}s", MIN_MAX_AGE.as_secs()));
    }
    if policy.components == Components::Ignore && policy.unknown_components == Action::Refuse {
        return Err("unknown_components has no effect with components = \"ignore\"".to_owned());
    }
    policy.approvals.iter().try_for_each(validate_approvals)?;
    policy.attestations.iter().try_for_each(validate_attestation)?;
    policy.exempt_images.iter().try_for_each(|pattern| validate_exempt_image(pattern))?;
    Ok(policy)
}

impl File {
    fn into_policy(self) -> Result<GatePolicy, String> {
        let default = GatePolicy::default();
        Ok(GatePolicy {
            ledger: self.ledger,
            log: self.log.unwrap_or(default.log),
            mode: self.mode.unwrap_or(default.mode),
            max_age: self.max_age.unwrap_or(default.max_age),
            max_memory: self.max_memory_mib.map_or(default.max_memory, |mib| usize::from(mib.get()) << 20),
            unknown: self.unknown.unwrap_or(default.unknown),
            unsupported: self.unsupported.unwrap_or(default.unsupported),
            components: self.components.unwrap_or(default.components),
            unknown_components: self.unknown_components.unwrap_or(default.unknown_components),
            unsupported_components: self.unsupported.unwrap_or(default.unsupported_components),
            approvals: Vec::from_iter(self.approvals),
            attestations: self.attestations,
            exempt_images: self.exempt_images,
            vex: self.vex.iter().map(Vex::to_rule).collect::<Result<_, _>>()?,
            ..default
        })
    }
}

impl Vex {
    fn to_rule(&self) -> Result<VexRule, String> {
        if self.keys.is_empty() || self.products.is_empty() {
            return Err("vex: list at least one key and one product".to_owned());
        }
        let key = |id: &String| {
            Hash::from_hex(&id.to_ascii_lowercase()).map_err(
                |_| "vex: a key needs all 64 hex digits of the key_id that `quorate attest -o json` prints",
            )
        };
        let product = |name: &String| {
            Release::parse_product(name).map_err(|_| format!("vex: {name:?} is not the name of a product"))
        };
        Ok(VexRule {
            keys: self.keys.iter().map(key).collect::<Result<_, _>>()?,
            products: self.products.iter().map(product).collect::<Result<_, _>>()?,
            max_age: self.max_age.unwrap_or(VEX_MAX_AGE),
        })
    }
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    quorate_context::parse_duration(&String::deserialize(deserializer)?).map(Some).map_err(de::Error::custom)
}

fn validate_approvals(rule: &ApprovalRule) -> Result<(), String> {
    let names: BTreeSet<_> = rule.authors.iter().chain(&rule.sigstore).collect();
    if names.iter().any(|name| name.trim().is_empty() || name.contains('*')) {
        return Err("approvals: a name can be neither empty nor a pattern".to_owned());
    }
    match names.len() + rule.keys.len() {
        0 => Err("approvals: list at least one of authors, keys and sigstore".to_owned()),
        listed if (1..=listed).contains(&rule.count) => Ok(()),
        listed => Err(format!("approvals: count must be between 1 and {listed}, the number of parties")),
    }
}

fn validate_attestation(rule: &AttestationRule) -> Result<(), String> {
    if !rule.predicate_type.contains(':') {
        return Err("attestations: type must be a URI, such as https://slsa.dev/provenance".to_owned());
    }
    for (key, names) in [("signers", &rule.signers), ("authors", &rule.authors)] {
        if names.as_ref().is_some_and(Vec::is_empty) {
            return Err(format!("attestations: {key} is empty; list a name, or omit the key"));
        }
    }
    for (key, pattern) in
        [("repository", &rule.repository), ("ref", &rule.git_ref), ("builder", &rule.builder)]
    {
        if pattern.is_some() && !rule.is_for_provenance() {
            return Err(format!("attestations: {key} applies only to the type https://slsa.dev/provenance"));
        }
    }
    if rule.repository.as_ref().is_some_and(|url| url.contains("@refs/") || url.contains('#')) {
        return Err("attestations: repository must not name a ref; use the key ref".to_owned());
    }
    Ok(())
}

/// Validates the patterns of the images that a policy exempts from its requirements.
///
/// The host is literal and ends with a slash, so a wildcard cannot match another registry.
fn validate_exempt_image(pattern: &str) -> Result<(), String> {
    let (host, path) = pattern.split_once('/').unwrap_or(("", pattern));
    let consists_of = |text: &str, others: &str| {
        text.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || others.contains(it))
    };
    let problem = if host.contains('*') {
        "has a wildcard in its host; list each registry"
    } else if host != "localhost" && !host.contains(['.', ':']) {
        "must begin with a registry's host, as in docker.io/library/auto"
    } else if path.contains([':', '@']) {
        "must not have a tag or a digest, because a runtime ignores the tag of an image that has a digest"
    } else if !consists_of(host, ".-:[]") || !consists_of(path, "._-/*") || path.split('/').any(str::is_empty)
    {
        "is not the lowercase name of a repository, in which * matches any text"
    } else if matches!(host, "index.docker.io" | "registry-1.docker.io") {
        "would match nothing; write the host as docker.io"
    } else if host == "docker.io" && !path.contains(['/', '*']) {
        "would match nothing; official images are below docker.io/library/"
    } else {
        return Ok(());
    };
    Err(format!("exempt_images: {pattern:?} {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_the_manual_is_valid() {
        let page = include_str!("../../../docs/gates.md");
        let examples: Vec<_> =
            page.split("```toml\n").skip(1).filter_map(|it| it.split("```").next()).collect();
        let policy = parse_policy(examples[0]).unwrap();
        assert_eq!((policy.ledger(), policy.needs_log()), (Some("builds"), true));
        assert_eq!(policy.log, quorate_sigstore::Log::DEFAULT_LEDGER);
        assert_eq!(policy.approvals[0].count, 2);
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
            ("[[attestations]]\ntype = \"a:b\"\nauthors = []", "authors is empty"),
            ("[[attestations]]\ntype = \"a:b\"\nref = \"refs/tags/*\"", "ref applies only"),
            ("[[vex]]\nkeys = []\nproducts = ['shop']", "at least one key"),
            ("[[vex]]\nkeys = ['psirt']\nproducts = ['shop']", "64 hex digits"),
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
            let error = parse_policy(text).unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
    }
}
