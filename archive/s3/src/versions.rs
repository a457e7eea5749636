//! Removes the old versions of the objects that every run replaces. A version that is not current never becomes so again, so a removal
//! needs no fence.

use std::io;

use chrono::DateTime;
use object_store::signer::Method;
use quorate_archive::{ArchiveError, MANIFEST};
use serde::Deserialize;

use crate::{
    objects::{Objects, seconds},
    retention::{BRIEF, Retention},
    signed::Request,
};

/// How many versions of each object remain, with the current one.
const KEPT: usize = 3;
/// A listing does not show which versions are locked. After this many refusals, only those that are older than a period are tried.
const REFUSALS: usize = 4;
/// The most removals in one call, so that a long history does not hold up a backup.
const REMOVALS: usize = 1_000;
/// The most versions that a store lists in one response.
const PAGE: usize = 1_000;

#[derive(Deserialize)]
struct Page {
    #[serde(rename = "$value", default)]
    items: Vec<Item>,
}

/// Versions and delete markers share one list, newest first.
#[derive(Deserialize)]
enum Item {
    Version(Version),
    DeleteMarker(Version),
    IsTruncated(bool),
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    key: String,
    version_id: String,
    last_modified: String,
}

/// Removes what the bucket's retention permits, among the `newest` versions.
pub(crate) fn prune(
    objects: &Objects,
    name: &str,
    retention: Option<&Retention>,
    newest: usize,
) -> Result<(), ArchiveError> {
    let (mut removals, mut refusals) = (0, 0);
    // While versioning is suspended, the next write takes the ID `null`.
    for version in list(objects, name, newest)?.into_iter().skip(KEPT).filter(|it| it.version_id != "null") {
        if let Some(retention) = retention {
            let written = DateTime::parse_from_rfc3339(&version.last_modified)
                .map_or(u64::MAX, |date| seconds(date.to_utc()));
            let locked_for = if refusals < REFUSALS { BRIEF } else { retention.period };
            if retention.now().saturating_sub(written) <= locked_for {
                continue;
            }
        }
        let request =
            Request { query: vec![("versionId", version.version_id)], ..Request::of(Method::DELETE, name) };
        match request.send(objects)?.require("s3:DeleteObjectVersion") {
            Ok(_) => removals += 1,
            Err(_) if retention.is_some() => refusals += 1,
            Err(error) => return Err(failed(objects, name)(error)),
        }
        if removals + refusals == REMOVALS {
            break;
        }
    }
    Ok(())
}

/// Newest first. The manifests before a deletion are left out, because only they can bring back a backup that someone has deleted.
fn list(objects: &Objects, name: &str, newest: usize) -> Result<Vec<Version>, ArchiveError> {
    let (key, mut versions) = (objects.object(name).to_string(), Vec::<Version>::new());
    loop {
        let mut query = vec![
            ("versions", String::new()),
            ("prefix", key.clone()),
            ("max-keys", newest.min(PAGE).to_string()),
        ];
        if let Some(last) = versions.last() {
            query.extend([("key-marker", key.clone()), ("version-id-marker", last.version_id.clone())]);
        }
        let response =
            Request { query, ..Request::default() }.send(objects)?.require("s3:ListBucketVersions");
        let page: Page = response.and_then(|response| response.parse()).map_err(failed(objects, name))?;
        let (before, mut has_more) = (versions.len(), false);
        for item in page.items {
            match item {
                Item::DeleteMarker(_) if name == MANIFEST => return Ok(versions),
                Item::Version(version) | Item::DeleteMarker(version) if version.key == key => {
                    versions.push(version);
                }
                Item::IsTruncated(is_truncated) => has_more = is_truncated,
                _ => {}
            }
        }
        if !has_more || versions.len() == before || versions.len() >= newest {
            return Ok(versions);
        }
    }
}

fn failed(objects: &Objects, name: &str) -> impl FnOnce(io::Error) -> ArchiveError {
    ArchiveError::io("remove the old versions of", objects.path(name))
}
