//! Which packages and versions a record affects.

use serde_json::json;

use crate::support::{Fixture, entry, record, with};

#[tokio::test]
async fn events_are_evaluated_as_the_schema_says_in_any_order() {
    let it = Fixture::new().await;
    let versions = "0.0.0-a 1.0.0 2.0.0-rc.1 2.0.0 3.0.0 10.0.0";
    let cases = [
        ("introduced=0", versions),
        ("introduced=0 fixed=2.0.0", "0.0.0-a 1.0.0 2.0.0-rc.1"),
        ("introduced=1.0.0 last_affected=2.0.0", "1.0.0 2.0.0-rc.1 2.0.0"),
        ("introduced=1.0.0 fixed=1.5.0 introduced=3.0.0", "1.0.0 3.0.0 10.0.0"),
        ("introduced=1.0.0 fixed=2.0.0 introduced=2.0.0 fixed=3.0.0", "1.0.0 2.0.0-rc.1 2.0.0"),
        ("introduced=2.0.0 last_affected=2.0.0", "2.0.0"),
        ("introduced=1.0.0 fixed=1.0.0 introduced=10.0.0", "10.0.0"),
        ("introduced=2.0.0 fixed=11.0.0 limit=1.0.0 limit=10.0.0", "2.0.0 3.0.0"),
        ("introduced=3.0.0 limit=4.0.0 limit=*", "3.0.0 10.0.0"),
    ];
    let reversed = |events: &str| events.rsplit(' ').collect::<Vec<_>>().join(" ");
    let cases: Vec<_> = cases
        .iter()
        .flat_map(|(events, blocked)| [((*events).to_owned(), blocked), (reversed(events), blocked)])
        .collect();
    let entries: Vec<_> =
        cases.iter().enumerate().map(|(n, (events, _))| entry("npm", &format!("p{n}"), events)).collect();
    assert_eq!(it.import(&[record("MAL-1", 1, &entries)]).await.problems.first, []);
    for (n, (events, blocked)) in cases.iter().enumerate() {
        assert_eq!(it.blocked(&format!("npm/p{n}"), versions).await, **blocked, "{events}");
    }
}

#[tokio::test]
async fn ecosystems_become_package_urls() {
    let it = Fixture::new().await;
    let cases = [
        ("npm", "@scope/core", "npm/%40scope/core", "npm/%40other/core"),
        ("PyPI", "Zope.Interface", "pypi/zope-interface", "npm/zope-interface"),
        ("Maven:https://maven.example", "org.a:b", "maven/org.a/b", "maven/org.z/b"),
        ("Go", "example.com/a/v2", "golang/example.com/a/v2", "golang/example.com/b"),
        ("crates.io", "a_b", "cargo/a_b", "cargo/a"),
        ("RubyGems", "a", "gem/a", "gem/b"),
        ("Ubuntu:24.04:LTS", "g++", "deb/ubuntu/g%2B%2B", "deb/debian/g%2B%2B"),
        ("Red Hat:enterprise_linux:9::baseos", "xz", "rpm/rhel/xz", "rpm/rocky/xz"),
        ("Alpine:v3.20", "musl", "apk/alpine/musl", "apk/wolfi/musl"),
        ("Unheard of", "a", "luarocks/a", "luarocks/b"),
    ];
    let mut entries = cases.map(|(ecosystem, name, ..)| entry(ecosystem, name, "introduced=0"));
    entries[9]["package"]["purl"] = json!("pkg:luarocks/a@1?x=y");
    assert_eq!(it.import(&[record("MAL-1", 1, &entries)]).await.problems.first, []);
    for (_, _, package, other) in cases {
        assert_eq!(
            [it.blocked(package, "2.0.0").await, it.blocked(other, "2.0.0").await],
            ["2.0.0", ""],
            "{package}"
        );
    }
}

#[tokio::test]
async fn listed_versions_count_and_unordered_malware_blocks() {
    let (three, all) = ("3.0.0", "1.0.0 2.0.0 3.0.0");
    let listed = |entry| with(entry, "versions", json!([three]));
    let typed = |kind, mut entry: serde_json::Value| {
        entry["ranges"][0]["type"] = json!(kind);
        entry
    };
    let git = typed("GIT", entry("npm", "a", "introduced=0 fixed=0123abc"));
    let mut beside = entry("npm", "a", "introduced=0 fixed=2.0.0");
    beside["ranges"].as_array_mut().unwrap().push(git["ranges"][0].clone());
    let conan = entry("ConanCenter", "a", "introduced=0 fixed=2.0.0");
    for (id, entry, package, blocked, problems, warnings) in [
        ("MAL-1", listed(entry("npm", "a", "introduced=0 fixed=2.0.0")), "npm/a", "1.0.0 3.0.0", 0, 0),
        ("MAL-1", listed(git.clone()), "npm/a", three, 0, 0),
        ("MAL-1", entry("npm", "a", "introduced=1.0.0 fixed=1.0.0"), "npm/a", "", 1, 0),
        ("MAL-1", beside, "npm/a", "1.0.0", 0, 0),
        ("MAL-1", git, "npm/a", all, 0, 1),
        ("MAL-1", entry("npm", "a", "introduced=0 fixed=soon"), "npm/a", all, 1, 0),
        ("MAL-1", typed("SEMVER", conan.clone()), "conan/a", "1.0.0", 0, 0),
        ("MAL-1", listed(conan.clone()), "conan/a", three, 0, 1),
        ("MAL-1", listed(entry("ConanCenter", "a", "introduced=3.0.0")), "conan/a", all, 0, 1),
        ("MAL-1", conan.clone(), "conan/a", all, 0, 1),
        ("GHSA-1", conan, "conan/a", "", 1, 0),
    ] {
        let it = Fixture::new().await;
        let report = it.import_named(&[record(id, 1, std::slice::from_ref(&entry))], &[id], &[]).await;
        let found = (it.blocked(package, all).await, report.problems.count, report.warnings.count);
        assert_eq!(found, (blocked.to_owned(), problems, warnings), "{entry}");
    }
}

#[tokio::test]
async fn a_range_belongs_to_its_release_and_stream() {
    let it = Fixture::new().await;
    let modular =
        |build| entry("AlmaLinux:9", "node", &format!("introduced=0 fixed=20-1.module_el9+{build}"));
    let entries = [
        entry("Ubuntu:Pro:22.04:LTS", "a", "introduced=0 fixed=2"),
        entry("Ubuntu:Pro:FIPS-updates:22.04:LTS", "a", "introduced=0 fixed=3+Fips1"),
        entry("Ubuntu:24.04:LTS", "a", "introduced=0 fixed=4"),
        entry("SUSE:Linux Enterprise Module for Python 3 15 SP5", "a", "introduced=0"),
        entry("Red Hat:openshift:4.15::el9", "a", "introduced=0"),
        modular(5),
        modular(7),
    ];
    let feed = [with(record("A-1", 1, &entries), "summary", json!("Important: node:20 security update"))];
    let report =
        it.import_named(&feed, &["A-1"], &["Ubuntu:22.04", "SUSE", "Red Hat:9", "AlmaLinux:9"]).await;
    assert_eq!((report.problems.first, report.warnings.first), (vec![], vec![]));
    for (package, blocked, passes) in [
        ("deb/ubuntu/a", "1?distro=jammy 2+Fips1?distro=jammy 1", "2?distro=jammy 1?distro=noble"),
        ("rpm/sles/a", "1-1?distro=sles-15.5", "1-1?distro=sles-15.4"),
        ("rpm/rhel/a", "1-1.el9", "1-1.el8"),
        (
            "rpm/alma/node",
            "20-1.module_el9+4?rpmmod=node:20",
            "20-1.module_el9+5 18-1.module_el9?rpmmod=node:18 16-1.el9",
        ),
    ] {
        assert_eq!(it.blocked(package, &format!("{blocked} {passes}")).await, blocked);
    }
    assert_eq!(it.import_named(&feed, &["A-1"], &["Ubuntu:2204", "SUSE"]).await.warnings.count, 1);
    assert_eq!(quorate_osv::check_ecosystem("pip"), Err("OSV calls this ecosystem PyPI".to_owned()));
}

#[tokio::test]
async fn the_pages_of_a_response_must_be_complete() {
    let it = Fixture::new().await;
    let page =
        json!({"vulns": [record("MAL-1", 1, &[entry("npm", "a", "introduced=0")])], "next_page_token": "a"});
    assert_eq!(it.import(std::slice::from_ref(&page)).await.problems.count, 1);
    assert_eq!(it.import(&[page, json!({})]).await.problems.count, 0);
}
