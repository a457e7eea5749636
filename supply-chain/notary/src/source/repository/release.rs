//! The `Release` file of an apt repository: its signature, its expiry and the indexes that it lists.

use std::collections::BTreeMap;

use chrono::DateTime;
use quorate_core::hash::Hash;

use super::checksum::Checksum;
use super::keyring::Keyring;
use super::location::Location;
use super::openpgp::split_cleartext;
use crate::error::Error;

/// In order of preference.
pub(super) const INDEXES: [&str; 5] =
    ["Packages.xz", "Packages.gz", "Packages.zst", "Packages.bz2", "Packages"];

/// For each directory with an index: the paths of its compressed forms, with their checksums if they are known.
pub(super) type Indexes = BTreeMap<String, Vec<(String, Option<Checksum>)>>;

/// The text of the `Release` file in a directory; empty if there is none.
pub(super) fn read_unverified(directory: &Location) -> Result<String, Error> {
    let release = match directory.join("InRelease")?.read()? {
        Some(release) => release,
        None => directory.join("Release")?.read()?.unwrap_or_default(),
    };
    Ok(String::from_utf8_lossy(&release).into_owned())
}

/// The signed text of the `Release` file in a directory, or `None` if the directory has no signature.
pub(super) fn read_verified(directory: &Location, keyring: &Keyring) -> Result<Option<String>, Error> {
    let (inline, detached) = (directory.join("InRelease")?, directory.join("Release.gpg")?);
    let (file, text) = if let Some(stored) = inline.read()? {
        let (text, signatures) = split_cleartext(&stored).map_err(|problem| inline.unverified(problem))?;
        keyring.verify(&inline, signatures, &text)?;
        (inline, text)
    } else if let Some(signatures) = detached.read()? {
        let file = directory.join("Release")?;
        let text = file.read()?.ok_or_else(|| file.error("it does not exist or may not be read"))?;
        keyring.verify(&detached, &signatures, &text)?;
        (file, text)
    } else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(&text).into_owned();
    let now_seconds = i64::try_from(quorate_base::time::clock::now().get() / 1_000_000).unwrap_or(i64::MAX);
    check_expiry(&text, now_seconds).map_err(|problem| file.unverified(problem))?;
    Ok(Some(text))
}

/// Without this check, a mirror could keep serving signed metadata that lists packages which have since been replaced.
pub(super) fn check_expiry(release: &str, now_seconds: i64) -> Result<(), String> {
    for value in values(release, "Valid-Until") {
        match parse_date(value) {
            Some(end) if now_seconds <= end => {}
            Some(_) => return Err(format!("it expired on {value} (Valid-Until)")),
            None => return Err(format!("its Valid-Until, {value:?}, is not a date")),
        }
    }
    Ok(())
}

/// One key signs all suites, so a mirror could serve `unstable` in place of `stable`. `requested` is the path below `dists`.
pub(super) fn check_suite(release: &str, requested: &str) -> Result<(), String> {
    let [suite, codename] = ["Suite", "Codename"].map(|name| values(release, name).next());
    let Some(own) = suite.or(codename) else { return Ok(()) };
    // Ubuntu's noble-proposed has the codename noble.
    let codename = codename.filter(|codename| !own.starts_with(&format!("{codename}-")));
    let is_requested = |name: &str| name == requested || requested.starts_with(&format!("{name}/"));
    if is_requested(own) || codename.is_some_and(is_requested) {
        return Ok(());
    }
    Err(format!("its Release file is that of the suite {own:?}, not {requested:?}"))
}

fn values<'a>(release: &'a str, field: &'a str) -> impl Iterator<Item = &'a str> {
    let fields = release.lines().filter_map(|line| line.split_once(':'));
    fields.filter(|(name, _)| name.eq_ignore_ascii_case(field)).map(|(_, value)| value.trim())
}

/// Reads RFC 2822 as archives write it: with the zone `UTC`, and in Ubuntu's case with a one-digit hour.
fn parse_date(text: &str) -> Option<i64> {
    let [day, month, year, time, zone] = text.rsplit(',').next()?.split_whitespace().collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let zone = if matches!(zone, "UTC" | "Z") { "+0000" } else { zone };
    Some(DateTime::parse_from_rfc2822(&format!("{day} {month} {year} {time:0>8} {zone}")).ok()?.timestamp())
}

pub(super) fn listed_indexes(release: &str) -> Indexes {
    let mut listed = BTreeMap::<_, [&str; 2]>::new();
    for (algorithm, field) in ["SHA256:", "SHA512:"].into_iter().enumerate() {
        let lines = release.lines().skip_while(|line| !line.trim_end().eq_ignore_ascii_case(field)).skip(1);
        for line in lines.take_while(|line| line.starts_with([' ', '\t'])) {
            if let [checksum, _, path] = line.split_whitespace().collect::<Vec<_>>()[..]
                && let (directory, name) = path.rsplit_once('/').unwrap_or(("", path))
                && let Some(rank) = INDEXES.iter().position(|index| *index == name)
            {
                listed.entry((rank, directory, path)).or_default()[algorithm] = checksum;
            }
        }
    }
    let mut indexes = Indexes::new();
    for ((_, directory, path), [sha256, sha512]) in listed {
        // A malformed checksum matches no file.
        let checksum = Checksum::parse(sha256, sha512).unwrap_or(Checksum::Sha256(Hash::ZERO));
        indexes.entry(directory.to_owned()).or_default().push((path.to_owned(), Some(checksum)));
    }
    indexes
}
