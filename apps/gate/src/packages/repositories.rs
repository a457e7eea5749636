//! The file that assigns a gate policy to each repository.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_sigstore::matches_wildcard;
use serde::Deserialize;

use super::file::PackageFile;
use crate::decision::{Refusal, Rule};
use crate::error::ConfigError;

/// Stands for the repository of a file that was named directly.
const LOCAL: &str = "local";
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
            ConfigError::read(path, |text| toml::from_str::<Self>(text).map_err(|it| it.to_string()));
        Ok(Self { path: path.to_owned(), ..parsed? })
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
            let Some(rule) = self.rules.iter().find(|rule| matches(&rule.pattern, repository)) else {
                let reason = format!("no rule matches its repository, {repository}");
                let next = format!("add a rule to {}", self.path.display());
                return Err(Refusal::new(Rule::Failed, &file.path.to_string_lossy(), reason, next));
            };
            if rule.gate != NONE {
                policies.insert(self.path.parent().unwrap_or(Path::new("")).join(&rule.gate));
            }
        }
        Ok(policies)
    }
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
    }
}
