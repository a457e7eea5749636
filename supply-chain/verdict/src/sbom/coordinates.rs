//! The packages that a component's group and name identify, where its package URL is missing or says less.
//!
//! Contract: these are only aliases. A bare name, such as `openssl`, belongs to no ecosystem, and gives none.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::component::Component;
use crate::package::Package;

/// The prefixes of names in GitHub's export of a dependency graph, with the types of their package URLs.
const GITHUB_PREFIXES: [(&str, &str); 11] = [
    ("actions", "github"),
    ("composer", "composer"),
    ("go", "golang"),
    ("maven", "maven"),
    ("npm", "npm"),
    ("nuget", "nuget"),
    ("pip", "pypi"),
    ("pub", "pub"),
    ("rubygems", "gem"),
    ("rust", "cargo"),
    ("swift", "swift"),
];

/// `package` is the component's package URL, if it has one.
pub(super) fn of(component: &Component, package: Option<&Package>) -> Vec<Package> {
    let (group, name) = (component.group.trim(), component.name.trim());
    let (paths, version) = match package {
        Some(package) => (Vec::from_iter(other_spelling(component, package)), package.version()),
        None => (without_url(group, name), component.version.trim()),
    };
    let package = |(kind, path): (&str, String)| {
        let [path, version] = [&path, version].map(|part| utf8_percent_encode(part, NON_ALPHANUMERIC));
        Package::parse(&format!("pkg:{kind}/{path}@{version}"))
    };
    paths.into_iter().filter_map(package).collect()
}

fn other_spelling(component: &Component, package: &Package) -> Option<(&'static str, String)> {
    let name = component.name.trim();
    match package.ecosystem() {
        // Trivy writes the URL in lowercase, although npm has names that differ only in case.
        "npm" if name.contains(char::is_uppercase) => {
            let name = component.full_name();
            (package.path() == format!("npm/{}", name.to_lowercase())).then_some(("npm", name))
        }
        // Syft repeats the name if a jar does not state its group. Other tools state a group that really equals the name.
        "maven" if component.group.trim().is_empty() => {
            (package.path() == format!("maven/{name}/{name}")).then(|| ("maven", name.to_owned()))
        }
        _ => None,
    }
}

fn without_url(group: &str, name: &str) -> Vec<(&'static str, String)> {
    let exported = name.split_once(':').filter(|_| group.is_empty()).and_then(|(prefix, name)| {
        let (_, kind) = GITHUB_PREFIXES.into_iter().find(|(known, _)| *known == prefix)?;
        Some((kind, if kind == "maven" { name.replace(':', "/") } else { name.to_owned() }))
    });
    if let Some(exported) = exported {
        return vec![exported];
    }
    let split = name.split_once(':').or_else(|| name.split_once('/').filter(|_| name.starts_with('@')));
    let (group, name) = split.filter(|_| group.is_empty()).unwrap_or((group, name));
    let is_word =
        |text: &str| !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "-._".contains(c));
    let kinds: &[&str] = match group.strip_prefix('@') {
        _ if !is_word(name) => &[],
        Some(scope) if is_word(scope) => &["npm"],
        None if is_word(group) && group.contains('.') => &["maven"],
        None if is_word(group) => &["maven", "composer"],
        None if group.split('/').all(is_word) && group.contains('.') => &["golang"],
        _ => &[],
    };
    kinds.iter().map(|kind| (*kind, format!("{group}/{name}"))).collect()
}
