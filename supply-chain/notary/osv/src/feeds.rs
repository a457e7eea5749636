//! Checks the ranges of real feeds against what their records say in so many words (docs/reference/tests.md).

use std::collections::BTreeMap;

use quorate_notary::Package;
use serde_json::Value;

use crate::affected::Affected;
use crate::record::Record;
use crate::{ecosystem, files};

/// The versions that an entry mentions, and whether each is affected.
fn expectations(entry: &Value, package: &Package) -> Vec<(String, bool)> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut all: Vec<_> =
        list(&entry["versions"]).iter().filter_map(|it| Some((it.as_str()?.to_owned(), true))).collect();
    let ranges = list(&entry["ranges"]).into_iter().filter(|range| range["type"] != "GIT");
    for event in ranges.flat_map(|range| list(&range["events"])) {
        if let Some(version) = event["introduced"].as_str().or(event["last_affected"].as_str()) {
            all.extend((version != "0").then(|| (version.to_owned(), true)));
        }
        if let Some(version) = event["fixed"].as_str() {
            all.push((version.to_owned(), false));
            // In dpkg and rpm, this is the last version before the fix.
            all.extend(matches!(package.ecosystem(), "deb" | "rpm").then(|| (format!("{version}~"), true)));
        }
    }
    all
}

/// The record itself calls a fixed version affected in another event or entry.
fn is_contradicted(own: &[(Package, String, bool)], package: &Package, version: &str) -> bool {
    own.iter().any(|(other, listed, is_affected)| {
        *is_affected
            && other == package
            && package.with_version(version).matches(&package.with_version(listed))
    })
}

fn check(record: &Record, counts: &mut BTreeMap<(String, &'static str), usize>) {
    let affected = Affected::read(record, &[]);
    let mut cases = Vec::new();
    for entry in serde_json::from_str::<Vec<Value>>(&record.affected).unwrap_or_default() {
        let [system, name] =
            ["ecosystem", "name"].map(|field| entry["package"][field].as_str().unwrap_or_default());
        let Some(package) = ecosystem::package(system, name) else { continue };
        let release = system.split(':').skip(1).find(|it| it.contains(|c: char| c.is_ascii_digit()));
        let package = package.in_release(release.unwrap_or_default());
        cases.extend(
            expectations(&entry, &package).into_iter().map(|(version, is)| (package.clone(), version, is)),
        );
    }
    for (package, version, is_affected) in &cases {
        let component = package.with_version(version);
        let mut ranges = affected.ranges.iter().filter(|range| range.package().name() == package.name());
        let outcome = match ranges.any(|range| range.coverage(&component).is_covered()) {
            true if *is_affected => "stopped",
            false if !is_affected => "passes",
            _ if !affected.flaws.is_empty() => "reported as invalid",
            true if is_contradicted(&cases, package, version) => "fixed, but also listed as affected",
            true => "FIXED BUT STOPPED",
            false => "AFFECTED BUT PASSES",
        };
        if !matches!(outcome, "stopped" | "passes") {
            println!("{}: {}: {outcome}", record.id, component.qualified_url());
        }
        *counts.entry((package.ecosystem().to_owned(), outcome)).or_default() += 1;
    }
}

#[test]
#[ignore = "needs OSV records in OSV_FEEDS, whose paths are separated by colons"]
fn affected_versions_are_stopped_and_fixed_ones_pass() {
    let paths: Vec<_> = std::env::split_paths(&std::env::var_os("OSV_FEEDS").unwrap()).collect();
    let mut counts = BTreeMap::new();
    files::read(&paths, &mut |record| {
        record.iter().filter(|record| !record.is_withdrawn).for_each(|record| check(record, &mut counts));
        true
    });
    counts.iter().for_each(|((ecosystem, outcome), count)| println!("total {ecosystem}: {count} {outcome}"));
    assert!(counts.keys().any(|(_, outcome)| *outcome == "stopped"));
    assert!(counts.keys().all(|(_, outcome)| *outcome != "AFFECTED BUT PASSES"));
}
