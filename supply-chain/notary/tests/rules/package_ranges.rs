//! Ranges in package URLs. `quorate-versions` tests the syntax and the orders themselves.

use std::cmp::Ordering;

use quorate_notary::{Coverage, Doubt, Error, Package, PackageRange, RangeError, Source, SourceError};

fn package(url: &str) -> Package {
    Package::parse(&format!("pkg:{url}")).unwrap()
}

fn range(url: &str) -> PackageRange {
    PackageRange::parse(&format!("pkg:{url}")).unwrap().unwrap()
}

#[test]
fn every_spelling_of_a_range_is_stored_and_displayed_in_one_way() {
    for url in [
        "npm/@a/x@>=1.0.0,<1.2.0",
        "npm/%40a/x@%3E%3D1.0.0%20%3C1.2.0?arch=all",
        "npm/@a/x/@>=1.0.0|<1.2.0",
        "npm/@a/x@vers:npm/>=1.0.0|<1.2.0",
        "npm/@a/x?vers=vers:npm%2F%3E%3D1.0.0%7C%3C1.2.0",
    ] {
        let range = range(url);
        assert_eq!(range.to_string(), "pkg:npm/%40a/x@>=1.0.0|<1.2.0", "{url}");
        let stored = serde_json::to_string(&range).unwrap();
        assert_eq!(stored, r#"{"package":"pkg:npm/%40a/x","versions":"vers:npm/>=1.0.0|<1.2.0"}"#);
        assert_eq!(serde_json::from_str::<PackageRange>(&stored).unwrap(), range);
        let Ok(Source::Package(argument)) = Source::parse(format!("pkg:{url}")) else { panic!("{url}") };
        assert_eq!(argument.range(), Ok(Some(range)));
    }
    for versions in [&["1.0.0"][..], &["*"], &["a#b?c@d%", "1.0.0"]] {
        let range = PackageRange::list(&package("npm/x@9#sub"), versions).unwrap();
        assert_eq!(PackageRange::parse(&range.to_string()), Ok(Some(range)));
    }
}

#[test]
fn only_a_valid_range_is_read_as_one() {
    for url in ["pkg:npm/x", "pkg:npm/@a/x", "pkg:npm/x@1.0.0", "pkg:oci/x@sha256:ab", "file<1"] {
        assert_eq!(PackageRange::parse(url), Ok(None), "{url}");
    }
    for (url, expected) in [
        ("pkg:npm/x@>2.0.0,<1.0.0", RangeError::Empty),
        ("pkg:npm/x?vers=", RangeError::Incomplete),
        ("pkg:npm/x@1.0.0?vers=vers:npm/*", RangeError::VersionAndRange),
        ("pkg:conan/x@<1", RangeError::Unordered("conan".to_owned())),
    ] {
        let Err(Error::Source(SourceError::InvalidRange { problem, .. })) = Source::parse(url) else {
            panic!("{url}")
        };
        assert_eq!(problem, expected);
    }
    for versions in ["<1.0.0", "vers:pypi/<1.0", "vers:npm/<x"] {
        let stored = format!(r#"{{"package":"pkg:npm/x","versions":"{versions}"}}"#);
        assert!(serde_json::from_str::<PackageRange>(&stored).is_err(), "{versions}");
    }
}

#[test]
fn a_range_covers_the_spellings_that_tools_write() {
    use Coverage::{Doubtful, Inside, Outside};
    for (range_url, url, expected) in [
        ("npm/x@<1.2.0", "npm/x@v1.1.0", Inside),
        ("npm/x@<1.2.0", "npm/@a/x@1.1.0", Outside),
        ("npm/x@<1.2.0", "npm/x", Doubtful(Doubt::Version)),
        ("npm/x@<1.2.0", "npm/x@^1.5.0", Doubtful(Doubt::Version)),
        ("npm/x@<1.0.0-a", "npm/x@1.0.0-B", Inside),
        ("npm/x@=1.0.0-b", "npm/x@1.0.0-B", Inside),
        ("gem/x@1.15.0,2.0", "gem/x@1.15-x86_64-linux", Inside),
        ("gem/x@1.15.0,2.0", "gem/x@1.16", Outside),
        ("gem/x@1.15.0,2.0", "gem/x@UNKNOWN", Doubtful(Doubt::Version)),
        ("gem/x@*", "gem/x", Inside),
        ("golang/a.org/b/v5@<v5.3.0", "golang/a.org/b@v5.2.1", Inside),
        ("golang/a.org/b/v5@<v5.3.0", "golang/a.org/b@v4.0.0", Outside),
        ("golang/a.org/b/v5@<v5.3.0", "golang/a.org/b/v5@(devel)", Doubtful(Doubt::Version)),
        ("golang/stdlib@<1.24.3", "golang/std@go1.24.2%20X:a", Inside),
        ("deb/debian/x@<1:2.3-5", "deb/debian/x/@1%253A2.3-4%20b1", Inside),
        ("rpm/rhel/x@<1:2.3-5", "rpm/redhat/x@2.0-1?epoch=1", Inside),
        ("rpm/rhel/x@<1:2.3-5", "rpm/redhat/x@2.0-1?epoch=2", Outside),
    ] {
        assert_eq!(range(range_url).coverage(&package(url)), expected, "{url} in {range_url}");
    }
    assert_eq!(package("go/a.org/b").compare_bounds(false, "v1.9.0", "v1.10.0"), Some(Ordering::Less));
    assert_eq!(package("maven/a/b").compare_bounds(false, "unknown", "1"), None);
}

#[test]
fn a_range_is_exact_unless_the_package_says_too_little() {
    let table = "
        npm/X@* npm/x@1.0.0 Outside
        npm/x@* npm/X@1.0.0 Outside
        nuget/X@* nuget/x@1.0.0 Inside
        maven/org.a/b@* maven/b/b@1 Outside
        maven/org.a/b@* maven/b@1 Namespace
        golang/a.org/b@* golang/a.org/b/v5@v5.0.0 Outside
        golang/a.org/b@* golang/a.org/b@v5.0.0#v5 Outside
        golang/a.org/b@* golang/a.org/b@v5.0.0+incompatible Inside
        golang/a.org/b/v5@* golang/a.org/b@v5.0.0+incompatible Outside
        golang/a.org/b@<v5.1.0 golang/a.org/b/v5@v5.0.0 Inside
        golang/a.org/b@* golang/a.org/b@v1.0.0#c Module
        golang/a.org/b@* golang/a.org/b@v1.0.0?type=module#c Outside
        deb/debian/x@*?distro=12 deb/debian/x@1?distro=debian-12.11 Inside
        deb/debian/x@*?distro=12 deb/debian/x@1?distro=trixie Outside
        deb/debian/x@*?distro=12 deb/debian/x@1 Release
        deb/debian/x@*?distro=12 deb/debian/x@1?distro=trixie/sid Release
        deb/ubuntu/x@*?distro=22.04 deb/linuxmint/x@1?distro=linuxmint-21 Release
        deb/ubuntu/x@*?distro=22.04 deb/ubuntu/x@1?distro=ubuntu-22.10 Outside
        apk/alpine/x@*?distro=v3.20 apk/alpine/x@1-r0?distro=3.20.3 Inside
        apk/alpine/x@*?distro=v3.20 apk/alpine/x@1-r0?distro=alpine-3.2.3 Outside
        rpm/almalinux/x@*?distro=9 rpm/alma/x@1-1.el8_10 Outside
        rpm/almalinux/x@*?distro=9 rpm/alma/x@1-1.el8?distro=alma-9.4 Inside
        rpm/redhat/x@*?stream=x:20 rpm/rhel/x@1-1.el9 Outside
        rpm/redhat/x@*?stream=x:20 rpm/rhel/x@1-1.module+el9 Stream
        rpm/redhat/x@*?stream=x:20 rpm/rhel/x@1-1.module+el9?rpmmod=x:18 Outside
        rpm/redhat/x@*?stream=x:20 rpm/rhel/x@1-1.module+el9?modularitylabel=x%3A20%3A9%3Aab Inside
        rpm/redhat/x@*?stream=none rpm/rhel/x@1-1.module+el9 Outside
        rpm/redhat/x@<4:2-1 rpm/rhel/x@2-1 Epoch
        rpm/redhat/x@<4:2-1 rpm/rhel/x@2-1?epoch=unknown Outside
        rpm/redhat/x@<4:2-1 rpm/rhel/x@1-1?epoch=unknown Inside
    ";
    for line in table.trim().lines() {
        let [range_url, url, expected] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let range = range(range_url);
        assert_eq!(PackageRange::parse(&range.to_string()), Ok(Some(range.clone())));
        let stored: PackageRange = serde_json::from_value(serde_json::to_value(&range).unwrap()).unwrap();
        let found = stored.coverage(&package(url));
        assert_eq!(found.doubt().map_or(format!("{found:?}"), |it| format!("{it:?}")), expected, "{line}");
    }
}

#[tokio::test]
async fn a_line_of_a_list_means_what_it_would_as_an_argument() {
    let directory = tempfile::tempdir().unwrap();
    let ranges = async |text: &str| {
        let path = directory.path().join("incident.purls");
        std::fs::write(&path, text).unwrap();
        let artifacts = quorate_notary::Artifacts::hash([Source::Components(path)]).await?;
        let claim = quorate_notary::Claim::default();
        let each = artifacts.separate().map(|it| claim.range_of(it, quorate_notary::Status::Untrusted));
        Ok::<_, Error>(each.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().count())
    };
    let list = "pkg:npm/a@1.0.0\npkg:npm/b?vers=vers:npm/*\npkg:deb/debian/c@<2?distro=12\npkg:deb/debian/c@<2?distro=13";
    assert_eq!(ranges(list).await.unwrap(), 3);
    assert!(ranges("pkg:npm/a@<soon").await.is_err() && ranges("pkg:npm/a").await.is_err());
}
