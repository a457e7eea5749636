//! The `Release` and `Packages` files of an apt repository.

use std::collections::BTreeMap;
use std::io::{self, BufRead};

use quorate_core::hash::Hash;

use super::listed::Listed;
use super::location::Location;
use crate::artifact::Artifact;
use crate::error::Error;
use crate::observer::Notice;

/// In order of preference.
const INDEXES: [&str; 5] = ["Packages.xz", "Packages.gz", "Packages.zst", "Packages.bz2", "Packages"];

/// For each directory with an index: the paths of its compressed forms, with their checksums if they are known.
type Indexes = BTreeMap<String, Vec<(String, Option<Hash>)>>;

pub(super) fn read(place: &Location, notices: &mut Vec<Notice>) -> Result<Vec<Artifact>, Error> {
    if place.is_file() {
        return place.parse_with(&place.read()?.unwrap_or_default(), None, packages);
    }
    let release = match place.join("InRelease")?.read()? {
        Some(release) => release,
        None => place.join("Release")?.read()?.unwrap_or_default(),
    };
    let mut indexes = listed_indexes(&String::from_utf8_lossy(&release));
    if indexes.is_empty() {
        indexes.insert(String::new(), INDEXES.map(|name| (name.to_owned(), None)).into());
    }
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for (directory, forms) in &indexes {
        match first_present(place, forms)? {
            Some(packages) => found.extend(packages),
            None => missing.push(Notice::MissingIndex(directory.clone())),
        }
    }
    if missing.len() == indexes.len() {
        return Err(place.error("it has no Packages index; name a suite, such as dists/stable"));
    }
    notices.extend(missing);
    Ok(found)
}

fn first_present(place: &Location, forms: &[(String, Option<Hash>)]) -> Result<Option<Vec<Artifact>>, Error> {
    for (path, checksum) in forms {
        let index = place.join(path)?;
        if let Some(stored) = index.read()? {
            return index.parse_with(&stored, *checksum, packages).map(Some);
        }
    }
    Ok(None)
}

fn listed_indexes(release: &str) -> Indexes {
    let lines = release.lines().skip_while(|line| line.trim_end() != "SHA256:").skip(1);
    let mut listed = Vec::new();
    for line in lines.take_while(|line| line.starts_with([' ', '\t'])) {
        if let [checksum, _, path] = line.split_whitespace().collect::<Vec<_>>()[..] {
            let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
            // A malformed checksum matches no file.
            let checksum = Hash::from_hex(&checksum.to_ascii_lowercase()).unwrap_or(Hash::ZERO);
            let rank = INDEXES.iter().position(|index| *index == name);
            listed.extend(rank.map(|rank| (rank, directory, path, checksum)));
        }
    }
    listed.sort();
    let mut indexes = Indexes::new();
    for (_, directory, path, checksum) in listed {
        indexes.entry(directory.to_owned()).or_default().push((path.to_owned(), Some(checksum)));
    }
    indexes
}

pub(super) fn packages(index: &mut dyn BufRead) -> io::Result<Vec<Artifact>> {
    let (mut found, mut open) = (Vec::new(), None::<Listed>);
    // The empty line ends the last paragraph.
    for line in index.split(b'\n').chain([Ok(Vec::new())]) {
        let line = line?;
        // Old packages have descriptions in other encodings.
        let line = String::from_utf8_lossy(&line);
        if line.trim().is_empty() {
            found.extend(open.take().map(|listed| listed.into_artifact("deb")).transpose()?);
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
                _ => continue,
            };
            value.trim().clone_into(target);
        }
    }
    Ok(found)
}
