//! States the result of an impact query in OpenVEX 0.2.0 (<https://github.com/openvex/spec>).
//!
//! Contract: a scanner that reads the document suppresses only what an exception with a justification covers. A builder chooses the
//! names, aliases and SBOMs of an artifact, so a denial names only digests that are part of the exception itself. Each statement is
//! about one advisory, one digest and one component. If findings disagree about those, the least favourable one is stated.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_base::time::rfc3339_secs;
use quorate_client::Hash;
use quorate_core::hash::sha256;
use quorate_notary::Kind;
use serde_json::{Value, json};

use super::findings::is_package;
use super::report::{Affected, Cause, Exemption, Impact};

const NOT_IN_NAME: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
const NOT_IN_IRI: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'[')
    .add(b'\\')
    .add(b']')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// Why there is no OpenVEX document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoVex {
    /// The format requires a statement.
    #[error("no advisory covers any of these artifacts, and OpenVEX requires at least one statement")]
    Empty,
    /// The ledger may have lost the end of an exception.
    #[error("the cluster was restored and may have lost decisions, so no exception can be relied on")]
    AwaitsAcceptance,
}

/// From the most favourable to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    NotAffected,
    UnderInvestigation,
    Affected,
}

struct Statement<'a> {
    status: Status,
    artifact: &'a Affected,
    cause: &'a Cause,
}

impl Impact {
    /// An OpenVEX document about the advisories that cover these artifacts. `now` is in seconds since the Unix epoch.
    pub fn to_openvex(&self, author: &str, now: u64) -> Result<Value, NoVex> {
        if self.awaits_acceptance {
            return Err(NoVex::AwaitsAcceptance);
        }
        let mut found = BTreeMap::new();
        // Scanners would apply a statement about a package to every artifact that contains it, which an exception does not.
        for artifact in self.artifacts.iter().filter(|it| !it.kind.as_deref().is_some_and(is_package)) {
            for finding in &artifact.findings {
                for cause in &finding.causes {
                    let Some((advisory, package)) = cause.advisory.as_ref().zip(cause.package.as_ref())
                    else {
                        continue;
                    };
                    let component =
                        finding.component.as_ref().filter(|it| it.starts_with("pkg:")).unwrap_or(package);
                    for digest in digests(artifact) {
                        let status = status(artifact, digest, cause);
                        let statement = || Statement { status, artifact, cause };
                        let kept = found.entry((advisory, digest, component)).or_insert_with(statement);
                        if status > kept.status {
                            *kept = statement();
                        }
                    }
                }
            }
        }
        if found.is_empty() {
            return Err(NoVex::Empty);
        }
        // Scanners match aliases too, so a denial must not repeat a name of an advisory that still covers the digest.
        let mut contested = BTreeSet::new();
        for ((advisory, digest, _), it) in found.iter().filter(|(_, it)| it.status != Status::NotAffected) {
            contested.extend(
                it.cause.aliases.iter().chain([*advisory]).map(|name| (*digest, name.to_uppercase())),
            );
        }
        let mut statements = Vec::new();
        for ((_, digest, component), it) in &found {
            let is_safe = |name: &&String| {
                it.status != Status::NotAffected || !contested.contains(&(*digest, name.to_uppercase()))
            };
            statements.push(it.to_json(
                digest,
                component,
                &Vec::from_iter(it.cause.aliases.iter().filter(is_safe)),
            ));
        }
        let mut document = json!({
            "@context": "https://openvex.dev/ns/v0.2.0",
            "author": author,
            "timestamp": rfc3339_secs(now),
            "version": 1,
            "tooling": concat!("Quorate ", env!("CARGO_PKG_VERSION")),
            "statements": statements,
        });
        document["@id"] = format!("urn:quorate:vex:{}", sha256(&[document.to_string().as_bytes()])).into();
        Ok(document)
    }
}

/// An exception without a justification accepts a risk, and does not deny it. One that was granted for another digest, such as that
/// of a component, says too little about this one.
fn status(artifact: &Affected, digest: &String, cause: &Cause) -> Status {
    match cause.exception.as_ref().filter(|it| it.justification.is_some()) {
        Some(Exemption { digests, .. })
            if digests.first() == Some(&artifact.digest) && digests.contains(digest) =>
        {
            Status::NotAffected
        }
        None if !cause.is_doubtful => Status::Affected,
        _ => Status::UnderInvestigation,
    }
}

/// Scanners know an image by its manifest or index. The subject of an attestation may not be a SHA-256 at all.
fn digests(artifact: &Affected) -> impl Iterator<Item = &String> {
    let manifests = artifact.other_digests.iter().filter(|_| kind(artifact) == Some(Kind::Image));
    [&artifact.digest].into_iter().chain(manifests).filter(|hex| Hash::from_hex(hex).is_ok())
}

fn kind(artifact: &Affected) -> Option<Kind> {
    Kind::from_word(artifact.kind.as_deref()?)
}

/// The package URL by which scanners know a file or an image. Its version is the digest, so the name alone selects nothing.
fn product_url(artifact: &Affected, digest: &str) -> String {
    let path = artifact.name.as_deref().unwrap_or_default();
    let file = path.rsplit('/').find(|segment| !segment.is_empty()).unwrap_or("artifact");
    let (kind, name) = match kind(artifact) {
        Some(Kind::Image) => {
            ("oci", file.split([':', '@']).next().filter(|it| !it.is_empty()).unwrap_or(file))
        }
        _ => ("generic", file),
    };
    format!("pkg:{kind}/{}@sha256%3A{digest}", utf8_percent_encode(&name.to_lowercase(), NOT_IN_NAME))
}

impl Statement<'_> {
    fn to_json(&self, digest: &str, component: &str, aliases: &[&String]) -> Value {
        let Self { status, artifact, cause } = self;
        let mut product = json!({
            "@id": product_url(artifact, digest),
            "subcomponents": [{"@id": utf8_percent_encode(component, NOT_IN_IRI).to_string()}],
        });
        // The key of a directory or a commit is not the hash of any file.
        if !matches!(kind(artifact), Some(Kind::Folder | Kind::Git)) {
            product["hashes"] = json!({"sha-256": digest});
        }
        let mut statement = json!({"vulnerability": {"name": cause.advisory}, "products": [product]});
        if !aliases.is_empty() {
            statement["vulnerability"]["aliases"] = json!(aliases);
        }
        match (status, &cause.exception) {
            (Status::NotAffected, Some(exception)) => {
                statement["status"] = "not_affected".into();
                statement["justification"] = json!(exception.justification);
                statement["impact_statement"] = json!(exception.reason);
                statement["status_notes"] =
                    format!("This assessment expires at {}.", exception.expires).into();
            }
            (Status::UnderInvestigation, _) => statement["status"] = "under_investigation".into(),
            _ => {
                statement["status"] = "affected".into();
                statement["action_statement"] =
                    "Use a build that has an unaffected version of the component.".into();
            }
        }
        statement
    }
}
