//! Converts the `affected` packages of a record into ranges.
//!
//! Contract: nothing is dropped silently. Whatever is not represented exactly is listed in `flaws` or `limitations`, and then the
//! record must not lift anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Unbounded;

use quorate_notary::{Coverage, Package, PackageRange};
use serde_json::Value;

use crate::ecosystem;
use crate::events::{self, RangeFault};
use crate::record::{Record, elements, strings};

#[derive(Default)]
pub(crate) struct Affected {
    pub(crate) ranges: BTreeSet<PackageRange>,
    /// The ecosystems of all entries, with their releases.
    pub(crate) ecosystems: BTreeSet<String>,
    /// Whether the record has entries, but none in the selected ecosystems.
    pub(crate) is_elsewhere: bool,
    /// Mistakes in the record.
    pub(crate) flaws: Vec<String>,
    /// Valid statements that a ledger can only approximate.
    pub(crate) limitations: Vec<String>,
    /// The releases of distributions that are not understood, so that their ranges apply to all releases.
    pub(crate) unknown_releases: BTreeSet<String>,
}

impl Affected {
    /// Reads the entries in the ecosystems of `selection`, or all if that is empty.
    pub(crate) fn read(record: &Record, selection: &[String]) -> Self {
        let mut affected = Self::default();
        let value = serde_json::from_str(&record.affected).unwrap_or_default();
        let entries = elements(&value, "affected", &mut affected.flaws);
        if entries.is_empty() {
            affected.flaws.push("it lists no `affected` package".to_owned());
        }
        affected.is_elsewhere = !entries.is_empty();
        let mut selected = Vec::new();
        for entry in entries {
            let name = entry["package"]["ecosystem"].as_str();
            affected.ecosystems.extend(name.map(str::to_owned));
            if name.is_none_or(|name| ecosystem::is_selected(name, selection)) {
                affected.is_elsewhere = false;
                selected.extend(affected.package(entry, record).map(|package| (package, entry)));
            }
        }
        // A distribution lists a package once for each of its fixed builds, and the range of a later build contains the earlier ones.
        let mut fixed = BTreeMap::<_, Vec<_>>::new();
        for (package, entry) in selected.iter().filter(|(package, _)| package.has_release()) {
            fixed.entry(package).or_default().extend(fixed_versions(entry));
        }
        for (package, entry) in &selected {
            affected.add_entry(
                package,
                entry,
                fixed.get(package).map_or(&[], Vec::as_slice),
                record.is_malware,
            );
        }
        affected.flaws.dedup();
        affected.limitations.dedup();
        // The packages of a withdrawn record only help to find its ranges in the ledger.
        if record.is_withdrawn {
            affected.unknown_releases.clear();
            affected.flaws.clear();
            affected.limitations.clear();
        }
        affected
    }

    fn add_entry(&mut self, package: &Package, entry: &Value, fixed: &[&str], is_malware: bool) {
        let ranges = elements(&entry["ranges"], "ranges", &mut self.flaws);
        let versions = strings(&entry["versions"], "versions", &mut self.flaws);
        if ranges.is_empty() && versions.is_empty() {
            self.approximate(
                package,
                RangeFault::Invalid("it has no `ranges` or `versions`".to_owned()),
                is_malware,
            );
        }
        let mut intervals = Vec::new();
        for range in ranges {
            match events::ranges(package, range, fixed) {
                Ok(ranges) if ranges.is_empty() && versions.is_empty() && is_malware => {
                    self.approximate(
                        package,
                        RangeFault::Invalid("it contains no version".to_owned()),
                        false,
                    );
                }
                Ok(ranges) => intervals.extend(ranges),
                // A range of commits only repeats what the entry says about releases.
                Err(RangeFault::Unordered)
                    if is_git(range) && (!versions.is_empty() || !ranges.iter().all(is_git)) => {}
                Err(RangeFault::Unordered) if !is_open_ended(range) && !versions.is_empty() => {
                    self.limitations.push(format!(
                        "the versions of {package} cannot be ordered, so only the listed ones are blocked"
                    ));
                }
                Err(fault) => self.approximate(
                    package,
                    fault,
                    is_malware && (versions.is_empty() || is_open_ended(range)),
                ),
            }
        }
        // Feeds repeat the versions that their intervals contain, and extend that list with every release.
        let listed: Vec<_> =
            versions.iter().map(String::as_str).filter(|it| !is_inside(package, it, &intervals)).collect();
        if !listed.is_empty() {
            match PackageRange::list(package, &listed) {
                Ok(list) => intervals.push(list),
                Err(error) => self.approximate(package, RangeFault::Invalid(error.to_string()), is_malware),
            }
        }
        self.ranges.extend(intervals);
    }

    /// The ecosystem and the name are required, so they take precedence over the optional URL.
    fn package(&mut self, entry: &Value, record: &Record) -> Option<Package> {
        let (package, ranges) = (&entry["package"], elements(&entry["ranges"], "ranges", &mut Vec::new()));
        let [ecosystem, name, url] =
            ["ecosystem", "name", "purl"].map(|field| package[field].as_str().unwrap_or_default());
        let all_versions =
            |url| PackageRange::interval(&Package::parse(url)?, false, Unbounded, Unbounded).ok();
        let found =
            ecosystem::package(ecosystem, name).or_else(|| Some(all_versions(url)?.package().clone()));
        if found.is_none() {
            if (package.is_null() || ecosystem.eq_ignore_ascii_case("git")) && ranges.iter().any(is_git) {
                self.limitations
                    .push("an entry names a git repository and no package, so it blocks nothing".to_owned());
            } else {
                self.flaws.push(format!(
                    "the package {name:?} in the ecosystem {ecosystem:?} has no package URL; add a `purl`"
                ));
            }
        }
        let found = ecosystem::in_release(found?, ecosystem);
        if ecosystem.contains(':') && !found.has_release() && found.is_of_distribution() {
            self.unknown_releases.insert(ecosystem.to_owned());
        }
        Some(limit_to_stream(found, entry, &fixed_versions(entry), &record.summary))
    }

    /// Reports versions that cannot be determined, and blocks all in their place if `blocks_all` is set.
    fn approximate(&mut self, package: &Package, fault: RangeFault, blocks_all: bool) {
        let all = PackageRange::interval(package, false, Unbounded, Unbounded).ok().filter(|_| blocks_all);
        let effect = if all.is_some() {
            "all its versions are blocked"
        } else {
            "only its listed `versions` are blocked, if any"
        };
        let (list, cause) = match fault {
            RangeFault::Invalid(why) => (&mut self.flaws, format!("is invalid ({why})")),
            RangeFault::Unordered if all.is_some() => (&mut self.limitations, "cannot be ordered".to_owned()),
            RangeFault::Unordered => (&mut self.flaws, "cannot be ordered".to_owned()),
        };
        list.push(format!("a range of {package} {cause}, so {effect}"));
        self.ranges.extend(all);
    }
}

fn fixed_versions(entry: &Value) -> Vec<&str> {
    let ranges = entry["ranges"].as_array().into_iter().flatten().filter(|range| !is_git(range));
    let events = ranges.filter_map(|range| range["events"].as_array()).flatten();
    events.filter_map(|event| event["fixed"].as_str()).map(str::trim).collect()
}

fn is_git(range: &Value) -> bool {
    range["type"].as_str().is_some_and(|kind| kind.eq_ignore_ascii_case("git"))
}

/// Whether the range also covers future releases, which no list of versions can.
fn is_open_ended(range: &Value) -> bool {
    let count = |name: &str| {
        range["events"].as_array().into_iter().flatten().filter(|it| it.get(name).is_some()).count()
    };
    count("introduced") > count("fixed") + count("last_affected")
}

fn is_inside(package: &Package, version: &str, intervals: &[PackageRange]) -> bool {
    intervals.iter().any(|range| range.coverage(&package.with_version(version)) == Coverage::Inside)
}

/// Finds the line of builds that an entry is about: a module stream of RPMs, or Ubuntu's FIPS packages.
///
/// Limits `package` to the stream of an element of `affected`, whose fixed versions are `fixed`.
fn limit_to_stream(package: Package, entry: &Value, fixed: &[&str], summary: &str) -> Package {
    let ecosystem = entry["package"]["ecosystem"].as_str().unwrap_or_default();
    match package.ecosystem() {
        "deb" if ecosystem.contains(":FIPS") => package.in_stream("fips"),
        "rpm" => of_rpm(entry, fixed, summary).iter().map(String::as_str).fold(package, Package::in_stream),
        _ => package,
    }
}

fn of_rpm(entry: &Value, fixed: &[&str], summary: &str) -> Option<String> {
    let url = entry["package"]["purl"].as_str().unwrap_or_default();
    let in_url = url.split(['?', '&']).find_map(|qualifier| qualifier.strip_prefix("rpmmod="));
    if let Some(stated) = entry["ecosystem_specific"]["rpm_modularity"].as_str().or(in_url) {
        return Some(percent_encoding::percent_decode_str(stated).decode_utf8_lossy().into_owned());
    }
    let is_modular = |version: &&str| version.rsplit('-').next().is_some_and(|it| it.contains("module"));
    if !fixed.iter().any(is_modular) {
        // Without a fix, nothing shows which builds are meant.
        return (!fixed.is_empty()).then(|| "none".to_owned());
    }
    // AlmaLinux and Rocky Linux name the streams only here, as in "Important: nodejs:20 security update".
    let is_stream = |word: &&str| {
        word.split_once(':').is_some_and(|(module, stream)| {
            !stream.is_empty() && module.starts_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit())
        })
    };
    let streams: Vec<_> = summary.split([' ', ',']).filter(is_stream).collect();
    Some(if streams.is_empty() { "any".to_owned() } else { streams.join(",") })
}
