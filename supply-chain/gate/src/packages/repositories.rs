//! The file that assigns a gate policy to each repository.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_verdict::gate::{Refusal, Rule};
use quorate_verdict::matches_wildcard;
use serde::Deserialize;

use super::file::{LOCAL, PackageFile, UNKNOWN};
use super::uri::{Uri, redact};
use crate::error::ConfigError;

/// In place of a policy file: the repository is not checked.
const NONE: &str = "none";

/// Rules, of which the first that matches a repository applies.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Repositories {
    #[serde(rename = "repository")]
    rules: Vec<Assignment>,
    #[serde(skip)]
    path: PathBuf,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Assignment {
    #[serde(rename = "match")]
    pattern: String,
    gate: String,
}

impl Repositories {
    /// Reads the file. The policies that it names are relative to its directory.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let parsed =
            ConfigError::read(path, |text| toml::from_str::<Self>(text).map_err(|it| describe(&it, text)));
        Ok(Self { path: path.to_owned(), ..parsed? })
    }

    /// Replaces `$(ARCH)` in the rules, as apt does in its sources.
    pub fn set_architecture(&mut self, architecture: &str) {
        for rule in &mut self.rules {
            rule.pattern = rule.pattern.replace("$(ARCH)", architecture);
        }
    }

    /// Whether the first rule matches everything, so that the repository of a package need not be looked up.
    pub fn is_uniform(&self) -> bool {
        self.rules.first().is_some_and(|rule| rule.pattern == "*")
    }

    /// The policy files that a package must pass: that of every repository that offers it.
    pub fn policies(&self, file: &PackageFile) -> Result<BTreeSet<PathBuf>, Refusal> {
        let local = file.repositories.is_empty().then_some(LOCAL);
        let mut policies = BTreeSet::new();
        for repository in file.repositories.iter().map(String::as_str).chain(local) {
            let Some(rules) = self.rules_for(repository) else {
                let reason = format!("no rule matches its repository, {}", redact(repository));
                let next = format!("add a rule to {}", self.path.display());
                return Err(Refusal::new(Rule::Failed, &file.path.to_string_lossy(), reason, next));
            };
            for rule in rules.into_iter().filter(|rule| rule.gate != NONE) {
                policies.insert(self.path.parent().unwrap_or(Path::new("")).join(&rule.gate));
            }
        }
        Ok(policies)
    }

    /// The first rule that matches, and the others that could be meant. Returns `None` if no rule matches with certainty.
    fn rules_for(&self, repository: &str) -> Option<Vec<&Assignment>> {
        if repository == UNKNOWN {
            return Some(self.rules.iter().collect());
        }
        let uri = Uri::parse(&repository.replace('*', "%2A"));
        let mut found = Vec::new();
        let mut sites = BTreeSet::new();
        for rule in &self.rules {
            let pattern = Uri::parse(&rule.pattern);
            let is_literal = matches(&rule.pattern, repository);
            let both = pattern.as_ref().zip(uri.as_ref());
            if !is_literal
                && !both.is_some_and(|(pattern, uri)| matches(&pattern.normalised, &uri.normalised))
            {
                continue;
            }
            match pattern.and_then(|it| it.site) {
                // apt does not report credentials, so a rule cannot take precedence over one that has others.
                Some(site) => found.extend(sites.insert(site).then_some(rule)),
                None if !sites.is_empty() => {}
                None => {
                    found.push(rule);
                    // Otherwise the search continues, or `https://user:password@*` would capture every repository.
                    if is_literal {
                        return Some(found);
                    }
                }
            }
        }
        (!sites.is_empty()).then_some(found)
    }
}

/// The parser's own message quotes the line, which can contain a password.
fn describe(error: &toml::de::Error, text: &str) -> String {
    let start = error.span().map_or(0, |span| span.start);
    let line = 1 + text.bytes().take(start).filter(|byte| *byte == b'\n').count();
    format!("line {line}: {}", redact(error.message()))
}

/// `*` matches any text. A final slash is ignored on both sides, and `file:///` equals `file:/`, as it does for apt.
fn matches(pattern: &str, repository: &str) -> bool {
    let [pattern, repository] = [pattern, repository].map(|it| it.replacen("file:///", "file:/", 1));
    let (pattern, repository) = (pattern.trim_end_matches('/'), repository.trim_end_matches('/'));
    matches_wildcard(pattern, repository) || matches_wildcard(pattern, &format!("{repository}/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_needs_the_policy_of_every_repository_that_offers_it() {
        let text = r#"repository = [
            {match = "https://a.example/*", gate = "a.toml"}, {match = "file:///srv/b/", gate = "/b.toml"},
            {match = "local", gate = "local.toml"}, {match = "https://*", gate = "none"}]"#;
        let rules = Repositories { path: "/etc/r.toml".into(), ..toml::from_str(text).unwrap() };
        let policies = |repositories: &[&str]| {
            let (name, version, kind) = (String::new(), String::new(), String::new());
            let repositories = repositories.iter().map(|it| (*it).to_owned()).collect();
            let found =
                rules.policies(&PackageFile { path: "p.deb".into(), kind, name, version, repositories });
            found.map(|all| all.iter().map(|it| it.display().to_string()).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(policies(&["https://a.example"]).unwrap(), "/etc/a.toml");
        assert_eq!(policies(&["https://a.example.org/x"]).unwrap(), "");
        assert_eq!(
            policies(&["https://c", "file:/srv/b", "https://a.example/x"]).unwrap(),
            "/b.toml /etc/a.toml"
        );
        assert_eq!(policies(&[]).unwrap(), "/etc/local.toml");
        assert!(policies(&["https://c", "http://d"]).unwrap_err().reason.contains("http://d"));
        assert!(policies(&["http://u:secret@d"]).unwrap_err().reason.ends_with(", http://d"));
    }

    #[test]
    fn every_rule_that_could_be_meant_applies() {
        for (patterns, repository, expected) in [
            (&["https://u:p@h/a", "https://u:p@h/*", "*"][..], "https://h/a", Some("0")),
            (
                &["https://u:p@h/a", "https://*", "https://v:q@h/a", "https://v:q@i/a"],
                "https://h/a",
                Some("0 2"),
            ),
            (&["https://h/*", "https://u:p@h/a"], "https://h/a", Some("0 1")),
            (&["http://h:80/*", "http://h/a"], "http://h/a", Some("0 1")),
            (&["https://u:p@*", "*", "https://h"], "https://h", Some("0 1")),
            (&["https://u:p@*"], "https://h", None),
            (&["https://h/a", "http://h:8080", "tor+http://h"], "http://h", None),
            (&["https://h/A", "https://h/%2A"], "https://h/a", None),
            (&["https://h", "local", "*"], "*", Some("0 1 2")),
        ] {
            let rules = patterns.iter().enumerate();
            let rules = rules.map(|(at, it)| Assignment { pattern: (*it).to_owned(), gate: at.to_string() });
            let rules = Repositories { rules: rules.collect(), path: PathBuf::new() };
            let found = rules.rules_for(repository);
            let gates = found.map(|all| all.iter().map(|it| it.gate.as_str()).collect::<Vec<_>>().join(" "));
            assert_eq!(gates.as_deref(), expected, "{patterns:?}");
        }
    }
}
