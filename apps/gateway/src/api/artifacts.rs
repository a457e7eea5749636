//! Notarizes and authenticates artifacts. Callers name them by digest or package URL, so the gateway never opens a file or a URL.

use std::collections::BTreeMap;

use quorate_client::{Hash, LogIndex};
use quorate_notary::rule::Concern;
use quorate_notary::{
    AdvisoryError, Artifact, Artifacts, Assessment, Claim, Finding, Kind, Notary, Notice, PackageRange,
    Record, Recorded, Requirements, Status,
};
use quorate_sigstore::{Log, Search, SignerId};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::input::{Call, Object};
use super::output::checkpoint;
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
    #[serde(default)]
    name: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordBody {
    artifacts: Vec<Object<Named>>,
    #[serde(default)]
    signer: String,
    #[serde(default)]
    metadata: BTreeMap<String, String>,
    #[serde(default)]
    reason: String,
    retrust: Option<bool>,
    advisory: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AuthenticateBody {
    artifacts: Vec<Object<Named>>,
    signer: Option<String>,
    author: Option<String>,
    #[serde(default)]
    signed_by: Vec<String>,
    #[serde(default)]
    components: bool,
    #[serde(default)]
    allow_unknown_components: bool,
    #[serde(default)]
    allow_unsupported_components: bool,
}

fn sha256(hex: &str) -> Option<Hash> {
    Hash::from_hex(&hex.to_ascii_lowercase()).ok()
}

pub(super) fn identify(artifacts: Vec<Object<Named>>, limit: usize) -> Result<Vec<Artifact>, Problem> {
    if !(1..=limit).contains(&artifacts.len()) {
        return Err(Problem::invalid(format!(
            "artifacts: expected 1 to {limit}; send more in several requests"
        )));
    }
    let each = artifacts.into_iter().enumerate().map(|(position, Object(Named { id, name }))| {
        let artifact = match id.strip_prefix("sha256:").and_then(sha256) {
            Some(digest) if name.is_empty() => Some(Artifact::from_hash(digest)),
            Some(digest) => Some(Artifact::new(name, Kind::Hash, digest)),
            None => Artifact::from_url(&id),
        };
        artifact.ok_or_else(|| {
            Problem::invalid(format!("artifacts[{position}].id: expected sha256:HEX or a package URL"))
        })
    });
    each.collect()
}

fn claim(signer: String, mut metadata: BTreeMap<String, String>, reason: String) -> Claim {
    if !reason.is_empty() {
        metadata.insert(Record::REASON.to_owned(), reason);
    }
    Claim { signer, attributes: Vec::from_iter(metadata) }
}

/// Spells each version range as the version of its URL, because an artifact keeps no `vers` qualifier.
fn check_ranges(artifacts: &mut [Object<Named>], status: Status) -> Result<(), Problem> {
    for (position, Object(Named { id, .. })) in artifacts.iter_mut().enumerate() {
        let problem = match (PackageRange::parse(id), status) {
            (Ok(None), _) | (Err(_), Status::Trusted) => continue,
            (Ok(Some(_)), Status::Trusted) => AdvisoryError::RangeNotTrustable(id.clone()),
            (Ok(Some(range)), _) => {
                *id = range.to_string();
                continue;
            }
            (Err(error), _) => error.into(),
        };
        return Err(Problem::invalid(format!("artifacts[{position}].id: {problem}")));
    }
    Ok(())
}

/// Each record has its own copy of the claim, so their total size is checked as they are built.
fn records(
    mut artifacts: Vec<Object<Named>>,
    status: Status,
    claim: &Claim,
) -> Result<Vec<(Artifact, Vec<u8>)>, Problem> {
    check_ranges(&mut artifacts, status)?;
    let (mut records, mut bytes) = (Vec::new(), 0);
    for artifact in identify(artifacts, MAX_RECORDED)? {
        let record = Record::new(&artifact, status, &claim.signer, &claim.attributes).to_bytes();
        bytes += record.len();
        if bytes > MAX_RECORD_BYTES {
            return Err(Problem::too_large(format!(
                "the records exceed {MAX_RECORD_BYTES} bytes; send fewer artifacts at a time"
            )));
        }
        records.push((artifact, record));
    }
    Ok(records)
}

pub(super) async fn notarize(call: Call) -> Result<Document, Problem> {
    let RecordBody { artifacts, signer, metadata, reason, retrust, advisory: None } =
        call.body_within(MAX_RECORD_BYTES)?
    else {
        return Err(Problem::invalid("body: advisory applies only to untrust"));
    };
    let records = records(artifacts, Status::Trusted, &claim(signer, metadata, reason))?;
    let notary = Notary::new(call.ledger.clone());
    Ok(recorded(&notary.notarize_encoded(records, retrust == Some(true), call.idempotency_key()?).await?))
}

pub(super) async fn untrust(call: Call) -> Result<Document, Problem> {
    let RecordBody { artifacts, signer, mut metadata, reason, retrust: None, advisory } =
        call.body_within(MAX_RECORD_BYTES)?
    else {
        return Err(Problem::invalid("body: retrust applies only to notarize"));
    };
    metadata.extend(advisory.map(|id| (Record::ADVISORY.to_owned(), id)));
    let claim = claim(signer, metadata, reason);
    let artifacts: Vec<_> =
        records(artifacts, Status::Untrusted, &claim)?.into_iter().map(|(artifact, _)| artifact).collect();
    Ok(recorded(&Notary::new(call.ledger.clone()).untrust(&artifacts.into(), &claim).await?))
}

fn recorded(recorded: &Recorded) -> Document {
    let artifacts = recorded.artifacts.all().iter().map(|artifact| {
        let index = recorded.position(artifact).map(|(index, _)| index.to_string());
        json!({"name": artifact.name, "sha256": artifact.key(), "status": recorded.status.word(), "index": index})
    });
    let warnings = recorded.artifacts.notices().iter().filter_map(|notice| match notice {
        Notice::UntrustLifted { name, was, now } => {
            Some(format!("{name} was {} and is now {}", was.word(), now.word()))
        }
        Notice::StillWithdrawn { name, withdrawal } => {
            Some(format!("{name} is still {} as {}", withdrawal.verdict.word(), withdrawal.identity))
        }
        Notice::AliasDropped { name, withdrawal } => {
            Some(format!("{name} is no longer linked to {}", withdrawal.identity))
        }
        Notice::WrittenUnchecked(_) => {
            Some("this key cannot read records, so an untrust may have been lifted".to_owned())
        }
        Notice::FirstRange => Some(
            "this is the first version range in the ledger, and gates of earlier releases do not see ranges: add \
             requires = [\"ranges\"] to their policies, so that they fail closed"
                .to_owned(),
        ),
        // The others are about files, SBOMs and repositories.
        _ => None,
    });
    let ranges =
        recorded.ranges.iter().map(|it| json!({"advisory": it.advisory, "range": it.range.to_string()}));
    Document(json!({
        "artifacts": artifacts.collect::<Json>(),
        "ranges": ranges.collect::<Json>(),
        "warnings": warnings.collect::<Json>(),
        "checkpoint": checkpoint(recorded.checkpoint.as_deref()),
    }))
}

pub(super) async fn authenticate(call: Call) -> Result<Document, Problem> {
    let body: AuthenticateBody = call.body_within(MAX_AUTHENTICATE_BYTES)?;
    let signed_by = body.signed_by.iter().map(|id| sha256(id)).collect::<Option<_>>();
    let requirements = Requirements {
        signer: body.signer,
        author: body.author,
        signed_by: signed_by
            .ok_or_else(|| Problem::invalid("signed_by: expected key IDs of 64 hex digits"))?,
        components: body.components,
        allow_unknown_components: body.allow_unknown_components,
        allow_unsupported_components: body.allow_unsupported_components,
    };
    let artifacts = Artifacts::from(identify(body.artifacts, MAX_AUTHENTICATED)?);
    let result = Notary::new(call.ledger.clone()).authenticate(&artifacts, &requirements).await?;
    Ok(Document(json!({
        "passed": result.passed(),
        "verdict": result.outcome(),
        "artifacts": result.findings.iter().map(finding).collect::<Json>(),
        "checkpoint": checkpoint(result.checkpoint.as_deref()),
    })))
}

fn finding(Finding { artifact, assessment, component_of, concerns, .. }: &Finding) -> Json {
    json!({
        "name": artifact.name,
        "sha256": artifact.key(),
        "status": assessment.verdict.word(),
        "index": deciding_index(assessment).map(|index| index.to_string()),
        "advisory": assessment.advisory,
        "reason": assessment.reason,
        "component_of": component_of,
        "concerns": concerns.iter().map(concern).collect::<Json>(),
    })
}

/// A version range has no record of the artifact, so the transaction is the one that stated the range.
fn deciding_index(assessment: &Assessment) -> Option<LogIndex> {
    match assessment.advisory {
        Some(_) => assessment.decided_at,
        None => assessment.written.map(|(index, _)| index),
    }
}

fn concern(Concern { component, key, advisory, verdict, description, .. }: &Concern) -> Json {
    json!({
        "component": component,
        "sha256": key.map(|key| key.to_string()),
        "advisory": advisory,
        "status": verdict.word(),
        "description": description,
    })
}

pub(super) async fn signatures(call: Call) -> Result<Document, Problem> {
    let search = match str::from_utf8(&call.target).unwrap_or_default().split_once(':') {
        Some(("digest", hex)) => Search::digest(hex),
        Some(("key", id)) => sha256(id).map(SignerId::key).map(Search::Signer),
        Some(("identity", name)) => Some(Search::Signer(SignerId::identity(name))),
        _ => None,
    };
    let search =
        search.ok_or_else(|| Problem::invalid("query: expected digest:HEX, key:ID or identity:NAME"))?;
    let (before, limit) = (call.index("cursor")?.unwrap_or(u64::MAX), usize::from(call.limit()?));
    let entries = Log::open(call.ledger.clone()).await?.search_page(&search, before, limit).await?;
    let next = entries.get(limit - 1).map(|oldest| oldest.index.to_string());
    Ok(Document(json!({"next_cursor": next, "entries": entries})))
}
