//! Finds the documents in a file. A format is recognized by its content, never by the name of the file.
//!
//! Contract: the only thing that is skipped is an attestation or a signature that is not an SBOM and does not claim to be one.
//! Anything else that cannot be read is an error. Signatures are not verified.

use serde_json::value::RawValue;

use super::error::SbomError;
use super::lenient::Members;
use super::listing::Listing;
use super::{json, scanners, spdx3, tag_value, xml, yaml};
use crate::allowance::{self, Text};

/// The most levels of wrapping. The output of `gh attestation verify` has six.
const MAX_DEPTH: usize = 16;

/// The members that hold the document itself: in an in-toto statement, in GitHub's API, and in the output of
/// `docker buildx imagetools inspect`. If one is present, the other members of the object are only metadata.
const CONTENTS: [&str; 3] = ["predicate", "sbom", "SPDX"];

/// The members that lead to a document: in the output of `gh attestation`, in Sigstore bundles, in cosign's custom predicates,
/// and in Trivy's `cosign-vuln` format.
const WRAPPERS: [&str; 7] =
    ["attestations", "attestation", "bundle", "dsseEnvelope", "Data", "scanner", "result"];

/// An in-toto statement may also use the field name of Protocol Buffers.
const PREDICATE_TYPE: [&str; 2] = ["predicateType", "predicate_type"];

/// The words by which a predicate type or a payload type claims to be an SBOM.
const SBOM_TYPES: [&str; 3] = ["cyclonedx", "spdx", "syft"];

type Found = Result<Vec<Listing>, SbomError>;

/// The result is empty if the file contains only attestations of other types.
pub(super) fn read(text: &str) -> Found {
    allowance::keep(|| read_text(text, 0))
}

fn read_text(text: &str, depth: usize) -> Found {
    let has_line = |start: &str| text.lines().any(|line| line.trim_start().starts_with(start));
    let listing = match text.trim_start().as_bytes() {
        [] => return Err(SbomError::Empty),
        [b'{', ..] => return read_values(text.trim_end(), depth),
        [b'[', rest @ ..] if rest.trim_ascii_start().starts_with(b"{") => {
            return read_values(text.trim_end(), depth);
        }
        [b'<', ..] if text.contains("bom") => xml::read(text)?,
        _ if has_line("SPDXVersion") => tag_value::read(text)?,
        _ if ["spdxVersion", "\"spdxVersion", "'spdxVersion"].into_iter().any(has_line) => {
            return read_values(&yaml::to_json(text)?, depth);
        }
        _ if scanners::is_purls(text) => scanners::purls(text)?,
        _ => return Err(SbomError::UnknownFormat),
    };
    Ok(vec![listing])
}

/// Reads one JSON value, or several that follow each other.
fn read_values(text: &str, depth: usize) -> Found {
    // A plain SBOM is the usual input, and is read in a single pass. If that fails, the passes below find the reason.
    if let Some(listing) = allowance::attempt(|| json::read(text)) {
        return Ok(vec![listing]);
    }
    all(allowance::sequence(text.as_bytes())?.map(|value| read_value(value?, depth)))
}

fn read_value(value: &RawValue, depth: usize) -> Found {
    allowance::keep(|| read_contents(value, depth))
}

fn read_contents(value: &RawValue, depth: usize) -> Found {
    if depth > MAX_DEPTH {
        return Err(SbomError::TooDeep(MAX_DEPTH));
    }
    let text = value.get();
    match text.as_bytes() {
        [b'{', ..] => read_object(text, depth + 1),
        [b'[', ..] => {
            let items: Vec<&RawValue> = allowance::from_str(text)?;
            // Expanded JSON-LD is a list of nodes, which can refer to each other.
            if items.iter().all(|it| is_node(it))
                && (text.contains("spdxId") || text.contains("spdx.org/rdf/3"))
            {
                return Ok(vec![spdx3::read(text)?]);
            }
            all(items.into_iter().map(|item| read_value(item, depth + 1)))
        }
        // cosign embeds a document that is not JSON as a string.
        [b'"', ..] => read_text(&allowance::from_str::<Text<'_>>(text)?.0, depth + 1),
        _ => Err(SbomError::UnknownJson),
    }
}

/// Whether a value is a node of JSON-LD, and not a document of its own.
fn is_node(value: &RawValue) -> bool {
    allowance::lend(|| allowance::from_str::<Members<'_>>(value.get())).is_ok_and(|members| {
        let has = |key| members.has(key);
        ["spdxId", "@id", "@type"].into_iter().any(has)
            && !["@context", "@graph", "bomFormat", "spdxVersion"].into_iter().any(has)
    })
}

fn read_object(text: &str, depth: usize) -> Found {
    let members: Members<'_> = allowance::from_str(text)?;
    let has = |key| members.has(key);
    let listing = if has("bomFormat") || has("spdxVersion") || has("@graph") {
        json::read(text)?
    } else if has("spdxId") || members.mentions("@context", &["spdx"]) {
        spdx3::read(text)?
    } else if has("artifacts") && has("artifactRelationships") {
        scanners::syft(text)?
    } else if has("SchemaVersion") && has("ArtifactType") {
        scanners::trivy(text)?
    } else if has("detector") && has("job") {
        scanners::github(text)?
    } else if has("runs") && has("version") {
        return Err(SbomError::Sarif);
    } else {
        return read_wrapper(&members, depth);
    };
    Ok(vec![listing])
}

fn read_wrapper(members: &Members<'_>, depth: usize) -> Found {
    let claims_sbom = PREDICATE_TYPE.iter().any(|key| members.mentions(key, &SBOM_TYPES));
    let has_payload_type = members.has("payloadType");
    // An in-toto statement has to be readable, or its predicate type is not known.
    let is_required =
        members.mentions("payloadType", &SBOM_TYPES) || members.mentions("payloadType", &["in-toto"]);
    let given = members.0.iter().filter(|(_, value)| value.get() != "null");
    let has_content = given.clone().any(|(key, _)| CONTENTS.contains(&&**key));
    let mut found = given
        .filter_map(|(key, value)| match &**key {
            "predicate" => Some(attested(read_value(value, depth), claims_sbom)),
            key if CONTENTS.contains(&key) => Some(read_value(value, depth)),
            _ if has_content => None,
            "payload" if has_payload_type => {
                Some(attested(allowance::keep(|| read_payload(value, depth)), is_required))
            }
            // buildx has one member for each platform, such as `linux/amd64`.
            key if WRAPPERS.contains(&key) || is_platform(key) => Some(read_value(value, depth)),
            _ => None,
        })
        .peekable();
    let has_type = PREDICATE_TYPE.iter().any(|key| members.has(key));
    let is_other_attestation = members.has("messageSignature") || (has_type && !claims_sbom);
    if found.peek().is_none() && !is_other_attestation {
        return Err(SbomError::UnknownJson);
    }
    all(found)
}

fn is_platform(key: &str) -> bool {
    key.split_once('/')
        .is_some_and(|(os, _)| !os.is_empty() && os.bytes().all(|letter| letter.is_ascii_lowercase()))
}

fn read_payload(payload: &RawValue, depth: usize) -> Found {
    let encoded = allowance::lend(|| allowance::from_str::<Text<'_>>(payload.get()))?;
    let bytes =
        allowance::decode_base64(&encoded.0).map_err(|error| SbomError::Payload(error.to_string()))?;
    drop(encoded);
    read_text(&allowance::read_text::<SbomError>(&bytes)?, depth)
}

/// Skips the content of an attestation if it is not an SBOM, unless it `is_required` to be readable.
fn attested(found: Found, is_required: bool) -> Found {
    use SbomError::{Attested, Empty, Encoding, NoPackageList, Payload, Sarif, UnknownFormat, UnknownJson};
    match found {
        Err(Empty | Encoding(_) | UnknownFormat | UnknownJson | Sarif | NoPackageList) if !is_required => {
            Ok(Vec::new())
        }
        Err(error @ (Attested(_) | Payload(_))) => Err(error),
        found => found.map_err(|error| Attested(Box::new(error))),
    }
}

fn all(found: impl Iterator<Item = Found>) -> Found {
    let mut all = Vec::new();
    for listings in found {
        listings?.into_iter().try_for_each(|listing| allowance::push(&mut all, listing))?;
    }
    Ok(all)
}
