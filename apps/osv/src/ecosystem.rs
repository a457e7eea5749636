//! OSV's ecosystems, and the package URLs that they stand for.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_notary::Package;

/// The type of each ecosystem's package URLs. That of a distribution is followed by its namespace.
const TYPES: [(&str, &str); 37] = [
    ("AlmaLinux", "rpm/almalinux"),
    ("Alpaquita", "apk/alpaquita"),
    ("Alpine", "apk/alpine"),
    ("Azure Linux", "rpm/azurelinux"),
    ("Bioconductor", "bioconductor"),
    ("Bitnami", "bitnami"),
    ("Chainguard", "apk/chainguard"),
    ("ConanCenter", "conan"),
    ("CRAN", "cran"),
    ("crates.io", "cargo"),
    ("Debian", "deb/debian"),
    ("GitHub Actions", "github"),
    ("Go", "golang"),
    ("Hackage", "hackage"),
    ("Hex", "hex"),
    ("Julia", "julia"),
    ("Kubernetes", "golang"),
    ("Mageia", "rpm/mageia"),
    ("Maven", "maven"),
    ("MinimOS", "apk/minimos"),
    ("npm", "npm"),
    ("NuGet", "nuget"),
    ("opam", "opam"),
    ("openEuler", "rpm/openeuler"),
    ("openSUSE", "rpm/opensuse"),
    ("Packagist", "composer"),
    ("Photon OS", "rpm/photon"),
    ("Pub", "pub"),
    ("PyPI", "pypi"),
    ("Red Hat", "rpm/redhat"),
    ("Rocky Linux", "rpm/rocky"),
    ("RubyGems", "gem"),
    ("SUSE", "rpm/suse"),
    ("SwiftURL", "swift"),
    ("Ubuntu", "deb/ubuntu"),
    ("VSCode", "vscode-extension"),
    ("Wolfi", "apk/wolfi"),
];

/// The package `name` of an ecosystem such as `Debian:12`. Returns `None` if the ecosystem is unknown or the name is empty.
pub(crate) fn package(ecosystem: &str, name: &str) -> Option<Package> {
    let kind = url_type(ecosystem)?;
    let name = match kind {
        "maven" => name.replace(':', "/"),
        "vscode-extension" => name.replacen('.', "/", 1),
        "swift" => name.trim_start_matches("https://").to_owned(),
        _ => name.to_owned(),
    };
    let name = Some(name.trim_matches(['/', ' '])).filter(|name| !name.is_empty())?;
    Package::parse(&format!("pkg:{kind}/{}", utf8_percent_encode(name, NON_ALPHANUMERIC)))
}

/// The distribution, if `ecosystem` is a release of one.
pub(crate) fn distribution(ecosystem: &str) -> Option<&str> {
    let (distribution, _) = ecosystem.split_once(':')?;
    url_type(ecosystem)?.contains('/').then_some(distribution)
}

/// Whether any of `selection` names `ecosystem`, or the selection is empty. `Ubuntu:24.04` selects `Ubuntu:24.04:LTS`, and also
/// `Ubuntu`, which stands for every release.
pub(crate) fn is_selected(ecosystem: &str, selection: &[String]) -> bool {
    let selects = |selected: &String| {
        selected.split(':').zip(ecosystem.split(':')).all(|(ours, theirs)| ours.eq_ignore_ascii_case(theirs))
    };
    selection.is_empty() || selection.iter().any(selects)
}

fn url_type(ecosystem: &str) -> Option<&'static str> {
    let name = ecosystem.split(':').next()?.trim();
    TYPES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, kind)| *kind)
}
