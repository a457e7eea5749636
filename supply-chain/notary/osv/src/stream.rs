//! Finds the line of builds that an entry is about: a module stream of RPMs, or Ubuntu's FIPS packages.

use quorate_notary::Package;
use serde_json::Value;

/// Limits `package` to the stream of an element of `affected`, whose fixed versions are `fixed`.
pub(crate) fn limit(package: Package, entry: &Value, fixed: &[&str], summary: &str) -> Package {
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
