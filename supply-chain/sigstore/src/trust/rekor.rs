//! The evidence that a Rekor log, of version 1 or 2, holds an entry.

use quorate_client::{Hash, LogIndex, Micros, TreeSize};
use quorate_core::hash::leaf_hash;
use quorate_core::note::{MAX_SIGNATURES, NoteSignature};
use quorate_core::proof::inclusion;
use serde::Serialize;
use url::Url;

use super::root::Log;
use crate::format::bundle::{InclusionProof, LogEntry};
use crate::format::json::{self, Base64};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    V1,
    V2,
}

/// What a signed entry timestamp covers, as canonical JSON. The order of the fields matters.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Promise<'a> {
    body: &'a Base64,
    integrated_time: u64,
    #[serde(rename = "logID")]
    log_id: String,
    log_index: u64,
}

/// Verifies all the evidence that is present, and returns the time of logging if the log signed one.
///
/// Bundles of version 0.1 may have only the log's promise. All others need an inclusion proof.
pub(super) fn verify(
    entry: &LogEntry,
    log: &Log,
    version: Version,
    needs_proof: bool,
) -> Result<Option<Micros>, &'static str> {
    let time = match (&entry.inclusion_promise, version) {
        (Some(promise), Version::V1) => Some(promised_time(entry, log, &promise.signed_entry_timestamp)?),
        _ => None,
    };
    // Early clients wrote proofs without a checkpoint, which prove nothing.
    match entry.inclusion_proof.as_ref().filter(|proof| !proof.checkpoint.envelope.is_empty()) {
        Some(proof) => verify_inclusion(entry, proof, log, version)?,
        None if needs_proof || time.is_none() => return Err("its log entry has no inclusion proof"),
        None => {}
    }
    Ok(time)
}

fn promised_time(entry: &LogEntry, log: &Log, signature: &Base64) -> Result<Micros, &'static str> {
    let promise = Promise {
        body: &entry.canonicalized_body,
        integrated_time: entry.integrated_time.unwrap_or_default(),
        log_id: hex::encode(&entry.log_id.key_id.0),
        log_index: entry.log_index,
    };
    Micros::from_secs(promise.integrated_time)
        .filter(|_| log.has_signed(&json::encode(&promise), &signature.0))
        .ok_or("the signed entry timestamp of its log entry is wrong")
}

fn verify_inclusion(
    entry: &LogEntry,
    proof: &InclusionProof,
    log: &Log,
    version: Version,
) -> Result<(), &'static str> {
    const BAD_PROOF: &str = "the inclusion proof of its log entry is wrong";
    let (size, root) = open_checkpoint(&proof.checkpoint.envelope, log, version)
        .ok_or("the checkpoint of its log entry is not signed by that log")?;
    let index = match version {
        // The entry's own index counts across all shards, and the proof's within one tree.
        Version::V1 => proof.log_index.unwrap_or_default(),
        Version::V2 => entry.log_index,
    };
    let path = proof.hashes.iter().map(|hash| Hash::try_from(hash.0.as_slice()).map_err(|_| BAD_PROOF));
    let path = path.collect::<Result<Vec<_>, _>>()?;
    inclusion::verify(&leaf_hash(&entry.canonicalized_body.0), LogIndex::new(index), size, &path, &root)
        .map_err(|_| BAD_PROOF)
}

/// The tree of a checkpoint that the log has signed.
///
/// `SignedNote` cannot read those of Rekor v1, which have spaces in the origin and extension lines.
fn open_checkpoint(note: &str, log: &Log, version: Version) -> Option<(TreeSize, Hash)> {
    let (text, signatures) = note.split_at(note.rfind("\n\n")? + 1);
    let mut lines = text.split('\n');
    let (origin, size, root) = (lines.next()?, lines.next()?, lines.next()?);
    // The origin of a v1 log names a shard, which a trusted root does not list.
    let is_of_log = |line: &NoteSignature| {
        log.log_id.key_id.0.starts_with(line.id().as_bytes())
            && (version == Version::V1 || (line.name() == origin && has_origin(log, origin)))
    };
    let signatures = signatures.lines().skip(1).take(MAX_SIGNATURES).filter_map(NoteSignature::parse);
    signatures.filter(is_of_log).find(|line| log.has_signed(text.as_bytes(), line.signature()))?;
    Some((TreeSize::new(size.parse().ok()?), Hash::from_base64(root).ok()?))
}

/// cosign expects the host name, and the specification the URL without its scheme.
fn has_origin(log: &Log, origin: &str) -> bool {
    let url = Url::parse(&log.base_url).ok();
    url.is_some_and(|url| url.host_str().is_some_and(|host| host.trim_matches(['[', ']']) == origin))
        || log.base_url.split_once("://").is_some_and(|(_, rest)| rest.trim_end_matches('/') == origin)
}
