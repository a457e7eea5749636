//! Decides whether the untrust of one package URL applies to another. Nothing here can confer trust.

use quorate_core::hash::Hash;

use super::name::{Major, Name, fold};
use super::source::without_epoch;
use super::url::Package;
use super::version::{Version, is_hex, is_repository};

impl Package {
    /// A coarse name without the version, which is equal for any two URLs that can match.
    ///
    /// Its hash is a ledger key, so the result is a frozen format. It depends only on the `Display` spelling.
    pub fn index_name(&self) -> String {
        self.normalized(|name, _| name.index())
    }

    /// Equal for any two URLs that can match. It tells apart the many scoped packages with one index name, such as `@*/core`.
    pub(crate) fn scope(&self) -> String {
        self.normalized(|name, _| name.scope())
    }

    /// Whether an untrust of `untrusted` applies to this package.
    ///
    /// The relation is reflexive but not symmetric. An untrust is often copied from an SBOM, so it covers every package that a
    /// scanner could have meant by that URL. An epoch or a distribution that only one of the URLs states does not distinguish them.
    pub fn matches(&self, untrusted: &Self) -> bool {
        self.normalized(|name, version| {
            untrusted.normalized(|named, named_version| {
                let major = Major { suffix: &version.major_suffix(), is_implied: true };
                name.coverage(&named.loosened_for_scanners(), major).is_covered()
                    && version.matches(name.ecosystem.kind, &named_version)
            })
        })
    }

    /// Whether an untrust of `other` would apply to this package if both had the same version.
    pub fn matches_any_version(&self, other: &Self) -> bool {
        self.matches(&Self {
            version: self.version.clone(),
            qualifiers: self.qualifiers.clone(),
            ..other.clone()
        })
    }

    /// Whether `stored` is what remains of this package after a ledger has dropped its qualifiers.
    pub(crate) fn is_stored_as(&self, stored: &Self) -> bool {
        // Records of 0.3.0 give a source RPM the epoch of its binary package.
        let version =
            if self.qualifiers.lacks_epoch { without_epoch(&stored.version) } else { &stored.version };
        (&self.path, &self.subpath) == (&stored.path, &stored.subpath) && self.version == version
    }

    /// Whether this is `other` with the qualifier `epoch`, which `other` lacks.
    pub(crate) fn adds_epoch_to(&self, other: &Self) -> bool {
        self.qualifiers.epoch.is_some() && other.qualifiers.epoch.is_none() && self.is_stored_as(other)
    }

    /// The digest of the image, if this is a `pkg:oci` or `pkg:docker` URL whose version is `sha256:HEX`.
    pub fn digest(&self) -> Option<Hash> {
        if !self.path.starts_with("oci/") && !self.path.starts_with("docker/") {
            return None;
        }
        Hash::from_hex(fold(&self.version).strip_prefix("sha256:")?).ok()
    }

    /// The commit id as it was written, if this URL names a git repository at a complete commit id.
    pub fn commit_id(&self) -> Option<&str> {
        let is_git = |(kind, _)| is_repository(kind) || matches!(kind, "githubactions" | "golang");
        let is_id = matches!(self.version.len(), 40 | 64) && is_hex(&self.version, 40);
        (is_id && self.path.split_once('/').is_some_and(is_git)).then_some(&self.version)
    }

    pub(super) fn normalized<T>(&self, with: impl FnOnce(Name<'_>, Version) -> T) -> T {
        // Records hold only the spelling. A name that ends with a slash is parsed differently from it, so it is the reference.
        let reparsed = self.path.ends_with('/').then(|| Self::parse(&self.to_string())).flatten();
        let Self { path, version, subpath, .. } = reparsed.as_ref().unwrap_or(self);
        let (path, version) = match path.rsplit_once("/@") {
            Some((path, tail)) if version.is_empty() && !tail.contains('/') => (path, tail),
            _ => (path.as_str(), version.as_str()),
        };
        let name = Name::new(path, subpath, self.qualifiers.is_module);
        let version = Version::new(name.ecosystem.kind, version, self.qualifiers.epoch);
        with(name, version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: &str = "0123456789abcdef0123456789abcdef01234567";

    /// Each line holds spellings of one package, and no two lines hold the same package.
    const PACKAGES: &str = "
        deb/debian/libx@1:2.3-4+b1 deb/Debian/LibX@2.3-4%2Bb1?epoch=1 deb/debian/libx@1%253A2.3-4%20b1 deb/raspbian/libx@1:2.3-4+b1
        deb/debian/libx@2:2.3-4+b1 deb/debian/libx@2.3-4+b1?arch=all&Epoch=2
        deb/ubuntu/libx@1:2.3-4+b1
        deb/debian/libx@2.3-5 deb/libx@2.3-5 deb/debian/libx@7:2.3-5 deb/debian/libx/@2.3-5
        deb/debian/libx++@2.3-5
        rpm/almalinux/libx@2.3-5 rpm/alma/libx@0:2.3-5 rpm/AlmaLinux/libX@2.3-5?epoch=0
        rpm/redhat/libx@2.3-5 rpm/rhel/libx@2.3-5
        rpm/amzn/libx@2.3-5 rpm/amazon/libx@2.3-5
        rpm/ol/libx@2.3-5 rpm/oracle/libx@2.3-5
        rpm/sles/libx@2.3-5 rpm/suse/libx@2.3-5 rpm/opensuse-leap/libx@2.3-5 rpm/opensuse.leap/libx@2.3-5
        rpm/mariner/libx@2.3-5 rpm/cbl-mariner/libx@2.3-5
        alpm/arch/libx@1:2.3-5 alpm/archlinux/libx@2.3-5
        apk/alpine/libx@2.3-r5 alpine/libx@2.3-r5
        golang/stdlib@1.24.2 golang/stdlib@v1.24.2 golang/stdlib@go1.24.2 golang/std@go1.24.2%20X:a golang/stdlib@1.24.2-X:a
        golang/stdlib@go1.20 golang/stdlib@v1.20.0
        golang/stdlib@go1.20rc2 golang/stdlib@v1.20.0-rc.2
        golang/a.org/b/v5@v5.2.1 golang/a.org/b@v5.2.1#v5 golang/a.org/b@v5.2.1+incompatible golang/a.org%2FB%2Fv5@5.2.1
        golang/a.org/c/v5@v5.2.1
        golang/github.com/Az/sdk/x/y@v1.0.0 golang/github.com/!az/sdk@v1.0.0#/x/y/
        golang/github.com/az/sdk/x/z@v1.0.0
        golang/a.org/b@v0.0.0-20240101000000-0123456789ab golang/a.org/b@COMMIT
        golang/a.org/b@(devel) golang/a.org/b@UNKNOWN
        npm/DemoStream@1.3.5 npm/demostream@v1.3.5 npm/demostream@1.3.5+build
        npm/demo-stream@1.3.5
        npm/demostream@1.3.5-rc.1
        npm/@a/demostream@1.3.5 npm/%40a%2Fdemostream@1.3.5 npm/a/demostream@1.3.5 npm/%2540a/demostream@1.3.5
        pypi/a-b@1.0 pypi/A._b@1 pypi/a_b@v0!01.0.0
        pypi/a-b@1!1.0
        pypi/a-b@1.0rc1 pypi/a-b@1.0.0-RC.1 pypi/a-b@1c01 pypi/a-b@1.0.preview1
        pypi/a-b@1.0.post1 pypi/a-b@1.0-1 pypi/a-b@1.0rev1
        pypi/a-b@1.0a0.dev0 pypi/a-b@1.0-alpha.dev
        pypi/a-b@1.1+x.1 pypi/a-b@1.1%2BX-01
        pypi/a-b@1.0.1
        pypi/a-b@10
        pypi/ab@1.0
        nuget/A.B@1.0 nuget/a.b@1.00.0.0 nuget/a.b@1.0.0+sha dotnet/A.B@1.0.0
        nuget/a.b@1.0.0.1
        cargo/a-b@1.0.0 cargo/A_b@1.0.0
        gem/a@1.15.0 gem/a@1.15.0-x86_64-linux gem/a@1.15?platform=java
        gem/a@1.15.0-rc1
        composer/a/b@v1.2.0 composer/A/B@1.2.0.0
        maven/org.a/b@1.0 maven/org.a:b@1.0 gradle/org.a/b@1.0.0 maven/b@1.0
        maven/org.a/c@1.0
        maven/org.z/c@1.0
        cocoapods/A@1.0#B+c cocoapods/A%2FB%2Bc@1.0
        swift/github.com/a/b@1.0 swift/github.com/A/B.git/b@1.0
        github/a/b@v3#c githubactions/a/b/c@3
        github/a/b@COMMIT github/A/b.git@0123456
        docker/nginx@1 docker/library/nginx@1 docker/docker.io/library/nginx@1
        docker/other/nginx@1
        docker/other/nginx@sha256:ab oci/nginx@sha256%3AAB
        generic/a-b@1.0 generic/A-b@v1.0
    ";

    fn package(url: &str) -> Package {
        Package::parse(&format!("pkg:{}", url.replace("COMMIT", COMMIT))).unwrap()
    }

    #[test]
    fn spellings_match_exactly_if_they_name_the_same_package() {
        let lines = PACKAGES.lines().enumerate();
        let all: Vec<_> = lines
            .flat_map(|(line, urls)| urls.split_whitespace().map(move |url| (line, url, package(url))))
            .collect();
        for (line, url, package) in &all {
            for (other_line, other_url, other) in &all {
                assert_eq!(package.matches(other), line == other_line, "{url} and {other_url}");
                if line == other_line {
                    let recorded = Package::parse(&other.to_string()).unwrap();
                    assert!(package.matches(&recorded), "{url} and {recorded}");
                    assert_eq!(package.index_name(), recorded.index_name());
                    assert_eq!(package.scope(), recorded.scope());
                }
            }
        }
    }

    #[test]
    fn an_untrust_covers_parts_builds_and_what_a_scanner_may_have_meant() {
        for (whole, part) in [
            ("golang/a.org@v1.0.0", "golang/a.org@v1.0.0#b/c"),
            ("golang/github.com/a/b/c/v2@v2.0.0", "golang/github.com/a/b@v2.0.0#c/v2/d"),
            ("cocoapods/A@1", "cocoapods/A%2FB@1"),
            ("pypi/a@2.1.0", "pypi/a@2.1.0+cpu"),
            ("bitnami/a@16.4.0", "bitnami/a@16.4.0-3"),
            ("maven/b/b@1", "maven/org.a/b@1"),
        ] {
            assert!(package(part).matches(&package(whole)), "{part}");
            assert!(!package(whole).matches(&package(part)), "{whole}");
        }
        assert!(!package("npm/a@1.0.0").matches(&package("npm/a")));
        assert!(!package("golang/a.org/b/c@v1.0.0").matches(&package("golang/a.org/b@v1.0.0")));
    }

    #[test]
    fn index_names_are_frozen() {
        for (url, index_name) in [
            ("deb/debian/libstdc++6@1:12", "deb/libstdc6"),
            ("npm/@Babel/Core-JS@7#a", "npm/corejs"),
            ("gradle/org.a:b.c@1", "maven/bc"),
            ("docker/library/nginx@1", "oci/nginx"),
            ("githubactions/a/b.git/c@1", "github/b"),
            ("cocoapods/A/B@1", "cocoapods/a"),
            ("golang/github.com/A/b-c/v2@v2.0.0", "golang/github.com/a/b-c"),
            ("golang/k8s.io/api@v0.1.0", "golang/k8s.io"),
            ("golang/std@1", "golang/stdlib"),
        ] {
            assert_eq!(package(url).index_name(), index_name);
        }
    }

    #[test]
    fn an_odd_name_matches_the_spelling_in_its_record() {
        for (name, version) in [("dir/", "1"), ("dir/", "a/b"), ("/", ""), ("a@b#c?%41", "1 "), ("a/@b", "")]
        {
            let package = Package::generic(name, version);
            assert!(package.matches(&Package::parse(&package.to_string()).unwrap()), "{package}");
        }
    }

    #[test]
    fn some_versions_identify_content() {
        let digest = quorate_core::hash::sha256(&[]);
        assert_eq!(package(&format!("oci/a@sha256%3A{digest}?tag=1")).digest(), Some(digest));
        assert_eq!(package(&format!("docker/a/b@sha256:{digest}")).digest(), Some(digest));
        assert_eq!(package(&format!("npm/a@sha256:{digest}")).digest(), None);
        assert_eq!(package("gitlab/a/b@COMMIT").commit_id(), Some(COMMIT));
        assert_eq!(package("github/a/b@0123456").commit_id(), None);
        assert_eq!(package("npm/a@COMMIT").commit_id(), None);
    }
}
