//! The `Packages` indexes of an apt repository.

use std::io::{self, BufRead};

use quorate_verdict::Artifact;

use super::checksum::Checksum;
use super::keyring::Keyring;
use super::listed::{Fields, Listed, artifacts};
use super::location::Location;
use super::release::{self, INDEXES, Indexes, listed_indexes};
use crate::error::Error;
use crate::observer::Notice;

pub(super) fn read(
    place: &Location,
    keyring: Option<&Keyring>,
    notices: &mut Vec<Notice>,
) -> Result<Vec<Artifact>, Error> {
    if place.is_file() {
        if keyring.is_some() {
            return Err(
                place.unverified("an index has no signature of its own; name its suite or its directory")
            );
        }
        let listed = place.parse_with(&place.read()?.unwrap_or_default(), None, packages)?;
        return artifacts(listed, |path| locate(&place.up(1), path));
    }
    let (suite, indexes) = match keyring {
        Some(keyring) => signed_indexes(place, keyring)?,
        None => (place.clone(), unsigned_indexes(place)?),
    };
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for (directory, forms) in &indexes {
        match first_present(&suite, forms)? {
            Some(packages) => found.extend(packages),
            None => missing.push(Notice::MissingIndex(directory.clone())),
        }
    }
    if missing.len() == indexes.len() {
        return Err(place.error("it has no Packages index; name a suite, such as dists/stable"));
    }
    notices.extend(missing);
    artifacts(found, |path| locate(place, path))
}

fn unsigned_indexes(place: &Location) -> Result<Indexes, Error> {
    let mut indexes = listed_indexes(&release::read_unverified(place)?);
    if indexes.is_empty() {
        indexes.insert(String::new(), INDEXES.map(|name| (name.to_owned(), None)).into());
    }
    Ok(indexes)
}

/// Returns the directory of the signed `Release` file, and the indexes that it lists below `place`. That can be a part of a suite,
/// such as `dists/stable/main/binary-amd64`.
fn signed_indexes(place: &Location, keyring: &Keyring) -> Result<(Location, Indexes), Error> {
    let names = place.names();
    let depth = below_dists(&names).unwrap_or(0);
    for levels in 0..depth.max(1) {
        let suite = place.up(levels);
        let Some(text) = release::read_verified(&suite, keyring)? else { continue };
        let (requested, part) = names[names.len() - depth..].split_at(depth - levels);
        if !requested.is_empty() {
            release::check_suite(&text, &requested.join("/")).map_err(|problem| suite.unverified(problem))?;
        }
        let mut indexes = listed_indexes(&text);
        indexes.retain(|directory, _| directory.split('/').take(levels).eq(part));
        if indexes.is_empty() {
            return Err(
                place.unverified("the signed Release file lists no SHA-256 or SHA-512 of an index in it")
            );
        }
        return Ok((suite, indexes));
    }
    Err(place.unverified("it has neither InRelease nor Release.gpg"))
}

/// The files in which a signature over the indexes in `place` could be.
pub(super) fn signature_files(place: &Location) -> Result<Vec<Location>, Error> {
    let place = match place {
        Location::Path(path) if path.as_os_str() == "-" => return Ok(Vec::new()),
        _ => place.up(usize::from(place.is_file())),
    };
    let depth = below_dists(&place.names()).unwrap_or(0).max(1);
    let files = |levels| ["InRelease", "Release.gpg"].map(|name| place.up(levels).join(name));
    (0..depth).flat_map(files).collect()
}

/// How many of the names follow the last `dists`.
fn below_dists(names: &[String]) -> Option<usize> {
    names.iter().rev().position(|name| name == "dists")
}

/// A `Filename` is relative to the URI in `sources.list`. That is the directory above `dists`, and for a flat repository such as
/// `deb URI amd64/` the one above the directories with which the `Filename` begins.
pub(super) fn locate(directory: &Location, path: &str) -> Result<Location, Error> {
    let (names, path) = (directory.names(), path.trim_start_matches("./"));
    let is_repeated = |levels: &usize| path.split('/').take(*levels).eq(&names[names.len() - levels..]);
    let levels = below_dists(&names).map(|levels| levels + 1).or_else(|| (1..=names.len()).find(is_repeated));
    directory.up(levels.unwrap_or(0)).join(path)
}

fn first_present(
    place: &Location,
    forms: &[(String, Option<Checksum>)],
) -> Result<Option<Vec<Listed>>, Error> {
    for (path, checksum) in forms {
        let index = place.join(path)?;
        if let Some(stored) = index.read()? {
            return index.parse_with(&stored, *checksum, packages).map(Some);
        }
    }
    Ok(None)
}

pub(super) fn packages(index: &mut dyn BufRead) -> io::Result<Vec<Listed>> {
    let (mut found, mut open) = (Vec::new(), None::<Fields>);
    // The empty line ends the last paragraph.
    for line in index.split(b'\n').chain([Ok(Vec::new())]) {
        let line = line?;
        // Old packages have descriptions in other encodings.
        let line = String::from_utf8_lossy(&line);
        if line.trim().is_empty() {
            found.extend(open.take().map(|listed| listed.validate("deb")).transpose()?);
        } else if !line.starts_with([' ', '\t', '#']) {
            let (field, value) =
                line.split_once(':').ok_or_else(|| io::Error::other("it is not a Packages index"))?;
            let listed = open.get_or_insert_default();
            let target = match field.trim_start_matches('\u{feff}').to_ascii_lowercase().as_str() {
                "package" => &mut listed.name,
                "version" => &mut listed.version,
                "source" => &mut listed.source,
                "filename" => &mut listed.file,
                "size" => &mut listed.size,
                "sha256" => &mut listed.sha256,
                "sha512" => &mut listed.sha512,
                _ => continue,
            };
            value.trim().clone_into(target);
        }
    }
    Ok(found)
}
