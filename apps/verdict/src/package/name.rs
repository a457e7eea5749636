//! The name of a package without the differences between the tools that write it.
//!
//! Contract: [`Name::index`] is hashed into ledger keys, so its result must never change for any URL. It depends on
//! [`ecosystem`], [`Name::new`] and [`go_root`]. The rules in [`Name::is_covered_by`] are not stored and may be refined.

use percent_encoding::percent_decode_str;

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

/// The type, namespace, name and subpath of a URL, in lowercase.
pub(super) struct Name {
    /// The type, with one spelling for types that are synonyms.
    pub(super) ecosystem: String,
    /// Whether the type is `oci`, which keeps the namespace in a qualifier.
    is_oci: bool,
    namespace: Vec<String>,
    name: String,
    subpath: Vec<String>,
}

impl Name {
    /// `path` is the type, the namespace and the name, with slashes between them.
    pub(super) fn new(path: &str, subpath: &str) -> Self {
        let (kind, path) = path.split_once('/').unwrap_or((path, ""));
        let ecosystem = ecosystem(kind);
        let mut path = match ecosystem {
            "maven" => segments(&path.replace(':', "/")),
            // The module proxy writes an uppercase letter as `!` and the lowercase letter.
            "golang" => segments(&path.replace('!', "")),
            _ => segments(path),
        };
        if matches!(ecosystem, "swift" | "git" | "github" | "gitlab" | "bitbucket") {
            for segment in &mut path {
                segment.truncate(segment.trim_end_matches(".git").len());
            }
        }
        // Some tools append to the name what others write as the subpath.
        let length = match ecosystem {
            "cocoapods" => 1,
            "github" => 2,
            _ => path.len(),
        };
        let subpath = path.drain(length.min(path.len())..).chain(segments(subpath)).collect();
        let name = path.pop().unwrap_or_default();
        Self { ecosystem: ecosystem.to_owned(), is_oci: kind == "oci", namespace: path, name, subpath }
    }

    /// The ecosystem and the letters and digits of the name, without the namespace. For Go, see [`go_root`].
    pub(super) fn index(&self) -> String {
        let name = match self.ecosystem.as_str() {
            "golang" => go_root(&self.module().chain(&self.subpath).map(String::as_str).collect::<Vec<_>>()),
            _ => alphanumeric(&self.name),
        };
        format!("{}/{name}", self.ecosystem)
    }

    /// Whether `untrusted`, which has the same index, names this package or one that contains it. `major` is the first number
    /// of this package's version.
    pub(super) fn is_covered_by(&self, untrusted: &Self, major: &str) -> bool {
        if self.ecosystem == "golang" {
            return self.is_in_go_module(untrusted, major);
        }
        self.plain_name() == untrusted.plain_name()
            && self.shares_namespace(untrusted)
            && self.subpath.starts_with(&untrusted.subpath)
    }

    fn module(&self) -> impl Iterator<Item = &String> {
        self.namespace.iter().chain([&self.name])
    }

    /// A URL does not show where the module's path ends: tools move its tail into the subpath, or omit the major version.
    fn is_in_go_module(&self, untrusted: &Self, major: &str) -> bool {
        let is_significant = |segment: &&String| segment.strip_prefix('v') != Some(major);
        // The first segment is part of the index, where its aliases are resolved.
        let [path, untrusted] = [self, untrusted].map(|name| {
            name.module().chain(&name.subpath).skip(1).filter(is_significant).collect::<Vec<_>>()
        });
        // A module whose path is longer than the untrusted one is a separate module with its own versions.
        path.starts_with(&untrusted)
            && self.module().skip(1).filter(is_significant).count() <= untrusted.len()
    }

    /// The name without the differences that the ecosystem's registry ignores.
    fn plain_name(&self) -> String {
        let separators: &[char] = match self.ecosystem.as_str() {
            "pypi" => &['-', '_', '.'],
            "cargo" | "pub" => &['-', '_'],
            "cpan" => &['-', ':'],
            _ => return self.name.clone(),
        };
        self.name.split(separators).filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
    }

    /// In these ecosystems, the empty namespace is a namespace like any other.
    fn has_strict_namespace(&self) -> bool {
        matches!(self.ecosystem.as_str(), "npm" | "hex")
    }

    /// The namespace if it must be equal for two names to match, and otherwise nothing.
    pub(super) fn scope(&self) -> String {
        if self.has_strict_namespace() { self.plain_namespace() } else { String::new() }
    }

    fn shares_namespace(&self, other: &Self) -> bool {
        let [ours, theirs] = [self, other].map(Self::plain_namespace);
        let is_derived = |base: &str, derivative: &str| {
            DERIVATIVES.iter().any(|(name, derivatives)| *name == base && derivatives.contains(&derivative))
        };
        ours == theirs
            || match self.ecosystem.as_str() {
                _ if self.has_strict_namespace() => false,
                "oci" => (self.is_oci && ours.is_empty()) || (other.is_oci && theirs.is_empty()),
                _ if ours.is_empty() || theirs.is_empty() => true,
                "deb" => is_derived(&ours, &theirs) || is_derived(&theirs, &ours),
                _ => false,
            }
    }

    /// The namespace in one spelling. It is empty if the tool did not know it.
    fn plain_namespace(&self) -> String {
        let all = self.namespace.join("/");
        match (self.ecosystem.as_str(), self.namespace.as_slice()) {
            ("deb" | "rpm" | "apk" | "alpm", _) => distribution(&alphanumeric(&all)).to_owned(),
            ("npm", _) => all.trim_start_matches('@').to_owned(),
            // Syft repeats the name when a jar does not state its group.
            ("maven", [group]) if *group == self.name => String::new(),
            // Syft appends the name to the URL of the repository, which already ends with it.
            ("swift", namespace) => {
                let kept = namespace.iter().rposition(|segment| *segment != self.name);
                namespace[..kept.map_or(0, |last| last + 1)].join("/")
            }
            ("oci", namespace) => {
                let is_default = |segment: &&String| segment.contains(['.', ':']) || *segment == "library";
                namespace.iter().skip_while(is_default).cloned().collect::<Vec<_>>().join("/")
            }
            _ => all,
        }
    }
}

/// Decodes a part of a URL once more, because some tools encode twice, and removes differences of case.
pub(super) fn fold(part: &str) -> String {
    percent_decode_str(part).decode_utf8_lossy().trim().to_lowercase()
}

fn segments(path: &str) -> Vec<String> {
    fold(path).split('/').filter(|segment| !matches!(*segment, "" | "." | "..")).map(str::to_owned).collect()
}

fn alphanumeric(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphanumeric).collect()
}

pub(super) fn ecosystem(kind: &str) -> &str {
    // A type is never decoded, so an escaped character in it would not survive being written and parsed again.
    match kind.split(['%', '@']).next().unwrap_or(kind) {
        "alpine" => "apk",
        "docker" => "oci",
        "dotnet" => "nuget",
        "githubactions" => "github",
        "go" => "golang",
        "gradle" => "maven",
        "rubygems" => "gem",
        kind => kind,
    }
}

/// The longest prefix of an import path that is certain to be part of the module's path: the repository on hosts with a fixed
/// layout, and otherwise the host.
fn go_root(path: &[&str]) -> String {
    match path {
        ["std", ..] => "stdlib".to_owned(),
        [host @ ("github.com" | "bitbucket.org" | "golang.org"), owner, repository, ..] => {
            format!("{host}/{owner}/{repository}")
        }
        _ => path.first().copied().unwrap_or_default().to_owned(),
    }
}

fn distribution(name: &str) -> &str {
    // openSUSE Leap ships the binaries of SUSE Linux Enterprise, and both have many product names.
    if name.contains("suse") {
        return "suse";
    }
    DISTRIBUTIONS.iter().find(|(_, aliases)| aliases.contains(&name)).map_or(name, |(name, _)| name)
}
