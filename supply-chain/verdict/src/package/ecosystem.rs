//! Which names are equal in each ecosystem. `quorate-versions` defines the versions, and `docs/reference/advisories.md` has the table.
//!
//! Contract: [`Ecosystem::kind`] is hashed into ledger keys, so no type may gain or lose a synonym.

/// The rules for the names in one ecosystem.
#[derive(Clone, Copy)]
pub(super) struct Ecosystem<'a> {
    /// The type of its package URLs.
    pub(super) kind: &'a str,
    /// Other types that tools use for it.
    synonyms: &'static [&'static str],
    /// Whether its registry has packages whose names differ only in case.
    pub(super) has_case: bool,
    /// The characters in a name that its registry treats as equal.
    pub(super) separators: &'static [char],
    /// Whether the empty namespace is one like any other. Otherwise it means that a tool did not know the namespace.
    pub(super) has_empty_namespace: bool,
}

const OTHER: Ecosystem<'static> =
    Ecosystem { kind: "", synonyms: &[], has_case: false, separators: &[], has_empty_namespace: false };

const ECOSYSTEMS: [Ecosystem<'static>; 13] = [
    Ecosystem { kind: "apk", synonyms: &["alpine"], ..OTHER },
    Ecosystem { kind: "cargo", separators: &['-', '_'], ..OTHER },
    Ecosystem { kind: "cpan", separators: &['-', ':'], ..OTHER },
    Ecosystem { kind: "gem", synonyms: &["rubygems"], has_case: true, ..OTHER },
    Ecosystem { kind: "github", synonyms: &["githubactions"], ..OTHER },
    Ecosystem { kind: "golang", synonyms: &["go"], ..OTHER },
    Ecosystem { kind: "hex", has_empty_namespace: true, ..OTHER },
    Ecosystem { kind: "maven", synonyms: &["gradle"], has_case: true, ..OTHER },
    Ecosystem { kind: "npm", has_case: true, has_empty_namespace: true, ..OTHER },
    Ecosystem { kind: "nuget", synonyms: &["dotnet"], ..OTHER },
    Ecosystem { kind: "oci", synonyms: &["docker"], ..OTHER },
    Ecosystem { kind: "pub", separators: &['-', '_'], ..OTHER },
    Ecosystem { kind: "pypi", separators: &['-', '_', '.'], ..OTHER },
];

/// Other names of distributions, in lowercase letters and digits. Syft uses the `ID` of os-release, and Trivy its own names.
const DISTRIBUTIONS: [(&str, &[&str]); 11] = [
    ("almalinux", &["alma"]),
    ("alpine", &["alpinelinux"]),
    ("amazon", &["amzn", "amazonlinux"]),
    ("arch", &["archlinux"]),
    ("azurelinux", &["azure", "mariner", "cblmariner"]),
    ("centos", &["centosstream"]),
    ("oracle", &["ol", "oraclelinux"]),
    ("redhat", &["rhel", "rhcos", "hummingbird"]),
    ("rocky", &["rockylinux"]),
    ("suse", &["sles", "sled", "slem", "slemicro", "slmicro", "slessap", "slehpc"]),
    ("wolfi", &["chainguard"]),
];

/// Distributions that install the packages of another. One tool reports the derivative where another reports its base.
const DERIVATIVES: [(&str, &[&str]); 2] = [
    ("debian", &["raspbian", "kali", "devuan", "parrot", "linuxmint", "pop", "elementary"]),
    ("ubuntu", &["linuxmint", "pop", "elementary"]),
];

impl<'a> Ecosystem<'a> {
    /// `path` begins with the type of a package URL.
    pub(super) fn of(path: &'a str) -> Self {
        // A type is never decoded, so an escaped character in it would not survive being written and parsed again.
        let kind = path.split(['/', '%', '@']).next().unwrap_or(path);
        let known = ECOSYSTEMS.into_iter().find(|it| it.kind == kind || it.synonyms.contains(&kind));
        known.unwrap_or(Self { kind, ..OTHER })
    }

    /// Whether its packages belong to distributions, which build them from source packages.
    pub(super) fn has_distributions(self) -> bool {
        matches!(self.kind, "alpm" | "apk" | "deb" | "rpm")
    }
}

/// One spelling for all names of a distribution.
pub(super) fn distribution(name: &str) -> String {
    let name = alphanumeric(name).to_ascii_lowercase();
    // openSUSE Leap ships the binaries of SUSE Linux Enterprise, and both have many product names.
    if name.contains("suse") {
        return "suse".to_owned();
    }
    let known = DISTRIBUTIONS.iter().find(|(_, aliases)| aliases.contains(&name.as_str()));
    known.map_or(name, |(name, _)| (*name).to_owned())
}

/// Whether one of the distributions installs the packages of the other.
pub(super) fn are_related(one: &str, other: &str) -> bool {
    DERIVATIVES.iter().any(|(base, derivatives)| {
        (*base == one && derivatives.contains(&other)) || (*base == other && derivatives.contains(&one))
    })
}

pub(super) fn alphanumeric(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphanumeric).collect()
}
