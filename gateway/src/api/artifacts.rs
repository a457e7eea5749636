//! Notarizes and authenticates artifacts. Callers name them by digest or package URL, so the gateway never opens a file or a URL.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_client::Hash;
use quorate_notary::report::{Authentication, Notarization};
use quorate_notary::{
    AdvisoryError, Artifact, Artifacts, Claim, Error as NotaryError, Kind, NotarizeOptions, Notary, Package,
    Record, Recorded, Requirements, Status,
};
use quorate_sigstore::{Log, Search, SignerId};
use serde::Deserialize;
use serde_json::json;

use super::input::{Call, Object, nonzero};
use crate::problem::Problem;
use crate::web::Document;

/// As many as the notary writes in one transaction, which an idempotency key then covers.
const MAX_RECORDED: usize = 500;
const MAX_RECORD_BYTES: usize = 512 << 10;
pub(super) const MAX_AUTHENTICATED: usize = 20_000;
pub(super) const MAX_AUTHENTICATE_BYTES: usize = 8 << 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Named {
    id: String,
    name: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordBody {
    artifacts: Vec<Object<Named>>,
    signer: Option<String>,
    metadata: Option<BTreeMap<String, String>>,
    reason: Option<String>,
    retrust: Option<bool>,
    advisory: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AuthenticateBody {
    artifacts: Vec<Object<Named>>,
    /// An empty `signer` or `author` is not unset, because that would drop the requirement.
    signer: Option<String>,
    author: Option<String>,
    signed_by: Option<Vec<String>>,
    components: Option<bool>,
    allow_unknown_components: Option<bool>,
    allow_unsupported_components: Option<bool>,
}

fn sha256(hex: &str) -> Option<Hash> {
    Hash::from_hex(&hex.to_ascii_lowercase()).ok()
}

pub(super) fn identify(artifacts: Vec<Object<Named>>, limit: usize) -> Result<Vec<Artifact>, Problem> {
    if !(1..=limit).contains(&artifacts.len()) {
        return Err(Problem::invalid_field(
            "artifacts",
            format!("expected 1 to {limit}; send more in several requests"),
        ));
    }
    let each = artifacts.into_iter().enumerate().map(|(position, Object(Named { id, name }))| {
        let artifact = match (id.strip_prefix("sha256:").and_then(sha256), nonzero(name)) {
            (Some(digest), None) => Some(Artifact::from_hash(digest)),
            (Some(digest), Some(name)) => Some(Artifact::new(name, Kind::Hash, digest)),
            (None, _) => Artifact::from_url(&id),
        };
        artifact.ok_or_else(|| invalid_id(position, "expected sha256:HEX or a package URL"))
    });
    each.collect()
}

fn invalid_id(position: usize, problem: impl Display) -> Problem {
    Problem::invalid_field(format!("artifacts[{position}].id"), problem)
}

impl RecordBody {
    fn claim(&self) -> Claim {
        let mut metadata = self.metadata.clone().unwrap_or_default();
        for (name, value) in [(Record::REASON, &self.reason), (Record::ADVISORY, &self.advisory)] {
            metadata.extend(nonzero(value.clone()).map(|value| (name.to_owned(), value)));
        }
        Claim { signer: self.signer.clone().unwrap_or_default(), attributes: Vec::from_iter(metadata) }
    }
}

/// An invalid range would be withdrawn as a literal version. The notary decides what a valid one may be used for.
fn check_ranges(artifacts: &[Object<Named>]) -> Result<(), Problem> {
    for (position, Object(Named { id, .. })) in artifacts.iter().enumerate() {
        Package::parse_with_range(id).map_err(|error| invalid_id(position, AdvisoryError::from(error)))?;
    }
    Ok(())
}

/// Each record has its own copy of the claim, so their total size is checked as they are built.
fn to_record(artifacts: Vec<Object<Named>>, status: Status, claim: &Claim) -> Result<Vec<Artifact>, Problem> {
    if status != Status::Trusted {
        check_ranges(&artifacts)?;
    }
    let (mut records, mut bytes) = (Vec::new(), 0);
    for artifact in identify(artifacts, MAX_RECORDED)? {
        let record = Record::new(&artifact, status, &claim.signer, &claim.attributes).to_bytes();
        bytes += record.len();
        if bytes > MAX_RECORD_BYTES {
            return Err(Problem::too_large(format!(
                "the records exceed {MAX_RECORD_BYTES} bytes; send fewer artifacts at a time"
            ))
            .about("artifacts"));
        }
        records.push(artifact);
    }
    Ok(records)
}

pub(super) async fn notarize(call: Call) -> Result<Document, Problem> {
    let body: RecordBody = call.body_within(MAX_RECORD_BYTES)?;
    if nonzero(body.advisory.as_deref()).is_some() {
        return Err(Problem::invalid_field("advisory", "it applies only to untrust"));
    }
    let claim = body.claim();
    let artifacts = to_record(body.artifacts, Status::Trusted, &claim)?;
    let names: Vec<_> = artifacts.iter().map(|artifact| artifact.name.clone()).collect();
    let options = NotarizeOptions {
        claim,
        retrust: body.retrust == Some(true),
        idempotency_key: call.idempotency_key()?.map(<[u8]>::to_vec),
        ..NotarizeOptions::default()
    };
    let result = Notary::new(call.ledger.clone()).notarize(&artifacts.into(), &options).await;
    Ok(recorded(&call, &result.map_err(|error| locate(&error, &names))?, &options.claim))
}

pub(super) async fn untrust(call: Call) -> Result<Document, Problem> {
    let body: RecordBody = call.body_within(MAX_RECORD_BYTES)?;
    if body.retrust == Some(true) {
        return Err(Problem::invalid_field("retrust", "it applies only to notarize"));
    }
    let claim = body.claim();
    let artifacts = Artifacts::from(to_record(body.artifacts, Status::Untrusted, &claim)?);
    let notary = Notary::new(call.ledger.clone());
    let result = match call.idempotency_key()? {
        Some(key) => notary.untrust_once(&artifacts, &claim, key).await,
        None => notary.untrust(&artifacts, &claim).await,
    };
    Ok(recorded(&call, &result.map_err(|error| locate(&error, &[]))?, &claim))
}

/// Names the field that an error of the notary is about. `names` are those of the request's artifacts.
fn locate(error: &NotaryError, names: &[String]) -> Problem {
    match error {
        NotaryError::Advisory(AdvisoryError::InvalidId(_)) => Problem::invalid_field("advisory", error),
        NotaryError::Advisory(AdvisoryError::RangeNotTrustable(name)) => names
            .iter()
            .position(|it| it == name)
            .map_or_else(|| error.into(), |position| invalid_id(position, error)),
        _ => error.into(),
    }
}

fn recorded(call: &Call, recorded: &Recorded, claim: &Claim) -> Document {
    Document(json!(Notarization::new(call.ledger.name(), recorded, claim, None)))
}

pub(super) async fn authenticate(call: Call) -> Result<Document, Problem> {
    let body: AuthenticateBody = call.body_within(MAX_AUTHENTICATE_BYTES)?;
    let signed_by = body.signed_by.iter().flatten().enumerate().map(|(position, id)| {
        sha256(id).ok_or_else(|| {
            Problem::invalid_field(format!("signed_by[{position}]"), "expected a key ID of 64 hex digits")
        })
    });
    let requirements = Requirements {
        signer: body.signer,
        author: body.author,
        signed_by: signed_by.collect::<Result<_, _>>()?,
        components: body.components == Some(true),
        allow_unknown_components: body.allow_unknown_components == Some(true),
        allow_unsupported_components: body.allow_unsupported_components == Some(true),
    };
    let artifacts = Artifacts::from(identify(body.artifacts, MAX_AUTHENTICATED)?);
    let result = Notary::new(call.ledger.clone()).authenticate(&artifacts, &requirements).await?;
    Ok(Document(json!(Authentication::new(call.ledger.name(), &result, &artifacts, &requirements, None))))
}

pub(super) async fn signatures(call: Call) -> Result<Document, Problem> {
    let search = match str::from_utf8(&call.target).unwrap_or_default().split_once(':') {
        Some(("digest", hex)) => Search::digest(hex),
        Some(("key", id)) => sha256(id).map(SignerId::key).map(Search::Signer),
        Some(("identity", name)) => Some(Search::Signer(SignerId::identity(name))),
        _ => None,
    };
    let search = search
        .ok_or_else(|| Problem::invalid_field("query", "expected digest:HEX, key:ID or identity:NAME"))?;
    let (before, limit) = (call.index("cursor")?.unwrap_or(u64::MAX), usize::from(call.limit()?));
    let entries = Log::open(call.ledger.clone()).await?.search_page(&search, before, limit).await?;
    let next = entries.get(limit - 1).map(|oldest| oldest.index.to_string());
    Ok(Document(json!({"next_cursor": next, "entries": entries})))
}
