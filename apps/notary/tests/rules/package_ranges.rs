//! Ranges in package URLs. `quorate-versions` tests the syntax and the orders themselves.

use std::cmp::Ordering;

use quorate_notary::{Coverage, Error, Package, PackageRange, RangeError, Source, SourceError};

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
        ("pkg:rubygems/x@<1", RangeError::Unordered("gem".to_owned())),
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
    use Coverage::{Incomparable, Inside, Outside};
    for (range_url, url, expected) in [
        ("npm/x@<1.2.0", "npm/X@v1.1.0", Inside),
        ("npm/x@<1.2.0", "npm/@a/x@1.1.0", Outside),
        ("npm/x@<1.2.0", "npm/x", Incomparable),
        ("npm/x@<1.2.0", "npm/x@^1.5.0", Incomparable),
        ("npm/x@<1.0.0-a", "npm/x@1.0.0-B", Inside),
        ("npm/x@=1.0.0-b", "npm/x@1.0.0-B", Inside),
        ("gem/x@1.15.0,2.0", "gem/x@1.15-x86_64-linux", Inside),
        ("gem/x@1.15.0,2.0", "gem/x@1.16", Outside),
        ("gem/x@1.15.0,2.0", "gem/x@UNKNOWN", Incomparable),
        ("gem/x@*", "gem/x", Inside),
        ("golang/a.org/b/v5@<v5.3.0", "golang/a.org/b@v5.2.1+incompatible", Inside),
        ("golang/a.org/b/v5@<v5.3.0", "golang/a.org/b@v4.0.0", Outside),
        ("golang/a.org/b/v5@<v5.3.0", "golang/a.org/b/v5@(devel)", Incomparable),
        ("golang/stdlib@<1.24.3", "golang/std@go1.24.2%20X:a", Inside),
        ("deb/debian/x@<1:2.3-5", "deb/debian/x/@1%253A2.3-4%20b1", Inside),
        ("rpm/rhel/x@<1:2.3-5", "rpm/redhat/x@2.0-1?epoch=1", Inside),
        ("rpm/rhel/x@<1:2.3-5", "rpm/redhat/x@2.0-1?epoch=2", Outside),
    ] {
        assert_eq!(range(range_url).coverage(&package(url)), expected, "{url} in {range_url}");
    }
    assert_eq!(package("go/a.org/b").compare_versions("v1.9.0", "v1.10.0"), Some(Ordering::Less));
    assert_eq!(package("maven/a/b").compare_versions("unknown", "1"), None);
}
