//! Interprets records with `quorate-notary`, and evaluates the default gate policy with `quorate-gate`. All reads are verified.

use quorate_gate::{Enforcement, GatePolicy, Refusal, Support, evaluate};
use quorate_notary::rule::{AdvisoryRange, Concern, Contents, Facts, Judgement, Origin, Profile, Slot};
use quorate_notary::{Assessment, Identity, Record, Size, StoredFile, Verdict};
use serde_json::Value;

use crate::exchange::{Exchange, Outcome};
use crate::incidents::causes;
use crate::lookup::{Lookup, artifact};
use crate::shapes::{base64, object};

/// Takes the key and, if there is one, the value. Returns the `Assessment` of `client/web/src/record.ts`.
pub(crate) fn assess(exchange: &Exchange) -> Value {
    let mut inputs = exchange.rest().into_iter();
    let (key, value) = (inputs.next().unwrap_or_default(), inputs.next());
    let (verdict, record) = Verdict::with_record(&key, value.as_deref());
    object! {
        status: verdict.word(),
        commit: record.as_ref().and_then(Record::commit_id),
        metadata: record.as_ref().map(|record| Value::from_iter(record.metadata.clone()).to_string()),
        fields: record.map(fields)
    }
}

/// The key of the record for an identity.
pub(crate) fn key(exchange: &Exchange) -> Outcome<Value> {
    Ok(artifact(&exchange.question.identities.concat())?.key().into())
}

/// Returns the status of each identity, or the pending reads. It does not examine SBOMs and attestations.
pub(crate) fn statuses(exchange: &Exchange, lookup: &mut Lookup) -> Outcome<Value> {
    let identities = exchange.question.identities.iter();
    let artifacts = identities.map(|identity| artifact(identity)).collect::<Outcome<Vec<_>>>()?;
    Ok(match lookup.conclude(|facts| facts.judge(&artifacts)) {
        Ok(judgements) => object! {found: judgements.iter().map(|it| it.verdict().word()).collect::<Value>()},
        Err(reads) => object! {reads: reads},
    })
}

/// Returns the `Examination` of `client/web/src/judge.ts` for one identity, or the pending reads.
pub(crate) fn examine(exchange: &Exchange, lookup: &mut Lookup) -> Outcome<Value> {
    let question = &exchange.question;
    let artifacts = [artifact(&question.identities.concat())?];
    lookup.facts.add_other_digests(artifacts[0].sha256, Ok(question.other_digests.clone()));
    let rule = |facts: &Facts| Ok((facts.examine(&artifacts)?.remove(0), facts.judge(&artifacts)?.remove(0)));
    let (profile, judgement) = match lookup.conclude(rule) {
        Ok(found) => found,
        Err(reads) => return Ok(object! {reads: reads}),
    };
    let assessment = profile.review.decisive();
    let decision = evaluate(&GatePolicy::default(), &profile, &Support::default());
    Ok(object! {found: object! {
        status: assessment.verdict.word(),
        reason: assessment.reason.as_str(),
        withdrawnAs: assessment.withdrawn_as.as_ref().map(Identity::to_string),
        advisory: assessment.advisory.as_deref(),
        basis: range_basis(&profile).unwrap_or_else(|| basis(assessment, &judgement, lookup)),
        causes: causes(&profile),
        concerns: concerns(&profile),
        gate: object! {
            passes: decision.passes(Enforcement::Enforce),
            refusals: decision.refusals.into_iter().map(refusal).collect::<Value>()
        },
        sboms: attached_sboms(&profile, &lookup.files)
    }})
}

/// The write that stated the deciding version range, or that may have stated one and cannot be read.
fn range_basis(profile: &Profile) -> Option<Value> {
    let assessment = profile.review.decisive();
    let Some(Identity::Package(package)) = &assessment.withdrawn_as else { return None };
    let key = AdvisoryRange::key(package).to_string();
    let index = match (&assessment.advisory, assessment.verdict) {
        (Some(_), _) => assessment.decided_at?,
        (None, Verdict::Invalid) => profile.documents.iter().find(|document| document.key == key)?.index,
        (None, _) => return None,
    };
    Some(object! {slot: key, index: index.get(), value: Value::Null})
}

/// The write on which an assessment is based. It is not always the newest write of its key.
fn basis(assessment: &Assessment, judgement: &Judgement, lookup: &Lookup) -> Value {
    let slot = judgement.decisive_withdrawal().map_or(Slot::Record(assessment.key), |it| it.slot);
    let key = slot.to_string();
    let history = lookup.history(&key);
    let write = match slot {
        Slot::Record(_) => history.iter().find(|it| assessment.written == Some((it.index, it.revision))),
        // The alias entry is damaged.
        Slot::Digest(_) | Slot::Name(_) => history.last(),
    };
    let record = write.and_then(|write| write.value()).filter(|_| assessment.recorded_as.is_some());
    object! {slot: key, index: write.map(|write| write.index.get()), value: record.map(|value| base64(value))}
}

fn concerns(profile: &Profile) -> Value {
    let mut untrusts = Vec::new();
    for document in &profile.documents {
        if let Contents::Sbom(sbom) = &document.contents {
            untrusts.extend(sbom.reviews.iter().filter(|it| it.is_untrusted()).map(|it| it.decisive()));
        }
    }
    let describe = |concern: Concern| {
        let untrust =
            untrusts.iter().find(|it| Some(it.key) == concern.key && it.advisory == concern.advisory);
        object! {
            component: concern.component,
            sha256: concern.key.map(|key| key.to_string()),
            advisory: concern.advisory,
            withdrawnAs: untrust.and_then(|untrust| untrust.withdrawn_as.as_ref()).map(Identity::to_string),
            status: concern.verdict.word(),
            description: concern.description,
            statedReason: untrust.and_then(|untrust| untrust.stated_reason.as_deref())
        }
    };
    profile.concerns().into_iter().map(describe).collect()
}

fn refusal(refusal: Refusal) -> Value {
    object! {rule: refusal.rule.word(), reason: refusal.reason, next: refusal.next}
}

/// Several records can name the same SBOM, which is listed once.
fn attached_sboms(profile: &Profile, files: &[StoredFile]) -> Value {
    let mut sboms = Vec::new();
    for document in &profile.documents {
        if let Origin::Attached(sha256) = &document.origin
            && let Some(file) = files.iter().find(|file| file.sha256 == *sha256)
            && !sboms.contains(&file)
        {
            sboms.push(file);
        }
    }
    sboms.into_iter().map(|file| object! {sha256: file.sha256.as_str(), size: file.size}).collect()
}

fn fields(record: Record) -> Value {
    let size = match record.size {
        Size::Bytes(bytes) => Value::from(bytes),
        Size::Text(text) => Value::from(text),
    };
    object! {
        sha256: record.hash,
        name: record.name,
        kind: record.kind,
        size: size,
        status: record.status.word(),
        claimedSigner: record.signer
    }
}
