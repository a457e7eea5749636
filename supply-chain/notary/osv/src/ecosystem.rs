//! OSV's ecosystems: the package URLs that they stand for, and the releases in their suffixes.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_notary::Package;

/// Each ecosystem of the schema, with the type of its package URLs. That of a distribution is followed by its namespace. Without a
/// type, an entry needs a `purl`.
const TYPES: [(&str, &str); 56] = [
    ("AlmaLinux", "rpm/almalinux"),
    ("Alpaquita", "apk/alpaquita"),
    ("Alpine", "apk/alpine"),
    ("Android", ""),
    ("Azure Linux", "rpm/azurelinux"),
    ("BellSoft Hardened Containers", "apk/bellsoft-hardened-containers"),
    ("Bioconductor", "bioconductor"),
    ("Bitnami", "bitnami"),
    ("Chainguard", "apk/chainguard"),
    ("CleanStart", "apk/cleanstart"),
    ("ConanCenter", "conan"),
    ("CRAN", "cran"),
    ("crates.io", "cargo"),
    ("Debian", "deb/debian"),
    ("Docker Hardened Images", ""),
    ("Echo", ""),
    ("FreeBSD", ""),
    ("GHC", ""),
    ("GIT", ""),
    ("GitHub Actions", "github"),
    ("Go", "golang"),
    ("Hackage", "hackage"),
    ("Hex", "hex"),
    ("Homebrew", ""),
    ("Julia", "julia"),
    ("Kubernetes", "golang"),
    ("Liberica JDK", ""),
    ("Liberica NIK", ""),
    ("Linux", ""),
    ("Mageia", "rpm/mageia"),
    ("Maven", "maven"),
    ("MinimOS", "apk/minimos"),
    ("npm", "npm"),
    ("NuGet", "nuget"),
    ("opam", "opam"),
    ("openEuler", "rpm/openeuler"),
    ("openSUSE", "rpm/opensuse"),
    ("OSS-Fuzz", ""),
    ("Packagist", "composer"),
    ("Photon OS", "rpm/photon"),
    ("Pub", "pub"),
    ("PyPI", "pypi"),
    ("Raspberry Pi OS", ""),
    ("Red Hat", "rpm/redhat"),
    ("Red Hat Lightwell", ""),
    ("Rocky Linux", "rpm/rocky"),
    ("Root", ""),
    ("RubyGems", "gem"),
    ("SUSE", "rpm/suse"),
    ("SwiftURL", "swift"),
    ("TuxCare", ""),
    ("Ubuntu", "deb/ubuntu"),
    ("vcpkg", ""),
    ("VSCode", "vscode-extension"),
    ("Wolfi", "apk/wolfi"),
    ("WordPress", ""),
];

/// The distributions that list the CVEs that an advisory fixes under `related`. Elsewhere, that field names other vulnerabilities.
const FIXES_ARE_RELATED: [&str; 6] = ["AlmaLinux", "Mageia", "openSUSE", "Red Hat", "Rocky Linux", "SUSE"];

/// The SUSE products whose number is that of the operating system.
const SUSE_SYSTEMS: [&str; 4] = ["Leap", "Linux Enterprise", "Linux Micro", "Package Hub"];

/// The package `name` of an ecosystem such as `Debian:12`. Returns `None` if the ecosystem is unknown or the name is empty.
pub(crate) fn package(ecosystem: &str, name: &str) -> Option<Package> {
    let (_, kind) = known(ecosystem).filter(|(_, kind)| !kind.is_empty())?;
    let name = match kind {
        "maven" => name.replace(':', "/"),
        "vscode-extension" => name.replacen('.', "/", 1),
        "swift" => name.trim_start_matches("https://").to_owned(),
        _ => name.to_owned(),
    };
    let name = Some(name.trim_matches(['/', ' '])).filter(|name| !name.is_empty())?;
    Package::parse(&format!("pkg:{kind}/{}", utf8_percent_encode(name, NON_ALPHANUMERIC)))
}

/// Limits a package to the release that the suffix of `ecosystem` names, if that is understood.
pub(crate) fn in_release(package: Package, ecosystem: &str) -> Package {
    release(ecosystem).iter().map(String::as_str).fold(package, Package::in_release)
}

fn release(ecosystem: &str) -> Option<String> {
    let (_, suffix) = ecosystem.split_once(':')?;
    let is_number = |text: &&str| text.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit());
    let segments = || suffix.split(':').map(str::trim);
    match known(ecosystem).map(|(name, _)| name) {
        // The suffix is a CPE. A layered product has its own version, and names the system as in `openshift:4.15::el9`.
        Some("Red Hat") => {
            let is_system =
                suffix.starts_with("enterprise_linux") || suffix.starts_with("rhel_") || is_number(&suffix);
            let layered = segments().find_map(|segment| segment.strip_prefix("el").filter(is_number));
            layered.or_else(|| segments().find(is_number).filter(|_| is_system)).map(str::to_owned)
        }
        Some("SUSE" | "openSUSE") if !suffix.contains("Tumbleweed") => {
            let is_system = SUSE_SYSTEMS.iter().any(|name| suffix.contains(name)) || is_number(&suffix);
            suffix.replace(" SP", ".").rsplit(' ').find(is_number).filter(|_| is_system).map(str::to_owned)
        }
        _ => segments().find(is_number).or_else(|| segments().next_back()).map(str::to_owned),
    }
}

/// Whether the ecosystem of a record's entries is one in which `related` lists what the record fixes.
pub(crate) fn lists_fixes_as_related(ecosystem: &str) -> bool {
    known(ecosystem).is_some_and(|(name, _)| FIXES_ARE_RELATED.contains(&name))
}

/// Whether any of `selection` names `ecosystem`, or the selection is empty.
pub(crate) fn is_selected(ecosystem: &str, selection: &[String]) -> bool {
    selection.is_empty() || selection.iter().any(|selected| selects(selected, ecosystem))
}

/// `Ubuntu:24.04` selects `Ubuntu:24.04:LTS`, `Ubuntu:Pro:24.04:LTS`, and also `Ubuntu`, which stands for every release.
pub(crate) fn selects(selected: &str, ecosystem: &str) -> bool {
    let is_prefix =
        selected.split(':').zip(ecosystem.split(':')).all(|(ours, theirs)| ours.eq_ignore_ascii_case(theirs));
    let names_only_release = || {
        selected.split(':').skip(1).filter(|it| !["pro", "lts"].contains(&it.to_lowercase().as_str())).count()
            == 1
    };
    let sample = |name| Some(in_release(package(name, "sample")?, name)).filter(Package::has_release);
    is_prefix
        || (is_same_family(selected, ecosystem)
            && names_only_release()
            && sample(selected).is_some_and(|ours| Some(ours) == sample(ecosystem)))
}

/// Whether both are the same ecosystem, whatever their releases.
pub(crate) fn is_same_family(one: &str, other: &str) -> bool {
    family(one).eq_ignore_ascii_case(family(other))
}

/// Checks that OSV has an ecosystem such as `PyPI` or `Debian:12`.
///
/// # Errors
/// A message with the name that was probably meant, or with all names.
pub fn check_ecosystem(ecosystem: &str) -> Result<(), String> {
    if known(ecosystem).is_some() {
        return Ok(());
    }
    let typed = family(ecosystem).to_lowercase();
    let typed = match typed.as_str() {
        "pip" | "python" => "pypi",
        "rust" | "crates" => "cargo",
        "rhel" => "redhat",
        other => other,
    };
    let meant = TYPES.iter().find(|(_, kind)| !typed.is_empty() && kind.rsplit('/').next() == Some(typed));
    Err(match meant {
        Some((name, _)) => format!("OSV calls this ecosystem {name}"),
        None => format!("OSV has no such ecosystem; it has {}", TYPES.map(|(name, _)| name).join(", ")),
    })
}

fn family(ecosystem: &str) -> &str {
    ecosystem.split(':').next().unwrap_or_default().trim()
}

fn known(ecosystem: &str) -> Option<(&'static str, &'static str)> {
    TYPES.into_iter().find(|(name, _)| is_same_family(name, ecosystem))
}
