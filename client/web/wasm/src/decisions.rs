//! States the status of artifacts, as `quorate-verdict` evaluates it. All reads are verified.

use std::collections::BTreeSet;

use quorate_core::hash::Hash;
use quorate_verdict::gate::ApprovalRule;
use quorate_verdict::rule::{AdvisoryRange, Content, Judgement, Origin, Profile, Slot};
use quorate_verdict::{
    Assessment, Decision, Enforcement, GatePolicy, Identity, Refusal, StoredFile, Support, Verdict, evaluate,
};
use serde_json::{Map, Value};

use crate::exchange::{Exchange, Outcome, Question, Stop};
use crate::incidents::{causes, identity_of};
use crate::lookup::{Lookup, Pending, artifact, reply};
use crate::shapes::{base64, object};

/// Returns the status of each identity under the default policy, or the pending reads.
pub(crate) fn statuses(exchange: &Exchange, lookup: &mut Lookup) -> Outcome<Value> {
    let question = &exchange.question;
    let identities = question.identities.iter();
    let artifacts = identities.map(|identity| artifact(identity)).collect::<Outcome<Vec<_>>>()?;
    let (policy, support) = (GatePolicy::default(), Support::default());
    let status = |profile: &Profile| decide(question, &policy, profile, &support).verdict().word();
    Ok(reply(lookup.examine(&artifacts).map(|profiles| profiles.iter().map(status).collect())))
}

/// Returns the `Examination` of `client/web/src/judge.ts` for one identity, or the pending reads.
pub(crate) fn examine(exchange: &Exchange, lookup: &mut Lookup) -> Outcome<Value> {
    let question = &exchange.question;
    let (artifacts, policy) = ([artifact(&question.identities.concat())?], policy(question)?);
    lookup.facts.add_other_digests(artifacts[0].sha256, Ok(question.other_digests.clone()));
    let mut conclude = || -> Result<Value, Pending> {
        let profile = lookup.examine(&artifacts)?.remove(0);
        let judgement = lookup.conclude(|facts| facts.judge(&artifacts))?.remove(0);
        let support = lookup.support(&policy, &profile.review)?;
        Ok(describe(&decide(question, &policy, &profile, &support), &profile, &judgement, lookup))
    };
    Ok(reply(conclude()))
}

fn decide(question: &Question, policy: &GatePolicy, profile: &Profile, support: &Support) -> Decision {
    let mut decision = evaluate(policy, profile, support);
    if !question.is_restore_settled {
        decision.await_acceptance();
    }
    decision
}

/// The default policy, with the approvals that the question requires. Nobody can meet an empty list.
fn policy(question: &Question) -> Outcome<GatePolicy> {
    let mut policy = GatePolicy::default();
    if let Some(authors) = &question.authors {
        let authors = authors.iter().cloned().collect();
        policy.approvals.push(ApprovalRule { authors, ..ApprovalRule::default() });
    }
    if let Some(ids) = &question.signed_by {
        let keys = ids.iter().map(|id| Hash::from_hex(id)).collect::<Result<_, _>>();
        let keys = keys.map_err(|_| Stop::input("signedBy: expected key IDs of 64 hex digits"))?;
        policy.approvals.push(ApprovalRule { keys, ..ApprovalRule::default() });
    }
    Ok(policy)
}

fn describe(decision: &Decision, profile: &Profile, judgement: &Judgement, lookup: &Lookup) -> Value {
    let assessment = profile.review.decisive();
    // As in `quorate authenticate`, a refusal that only repeats the assessment in a sentence is not the reason.
    let repeats = |it: &&Refusal| it.status == assessment.verdict && it.reason.contains(&assessment.reason);
    let first = decision.refusals.first().filter(|first| !repeats(first));
    let (reason, advisory) =
        first.map_or((&assessment.reason, &assessment.advisory), |first| (&first.reason, &first.advisory));
    object! {
        status: decision.verdict().word(),
        reason: reason.as_str(),
        withdrawnAs: assessment.withdrawn_as.as_ref().map(Identity::to_string),
        advisory: advisory.as_deref(),
        basis: range_basis(profile).unwrap_or_else(|| basis(assessment, judgement, lookup)),
        causes: causes(profile),
        gate: object! {passes: decision.passes(Enforcement::Enforce), refusals: refusals(decision, profile)},
        sboms: attached_sboms(profile, &lookup.files)
    }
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
    Some(object! {slot: key, index: index.get(), value: Value::Null, needsAuthority: false})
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
    let is_unmarked = write.is_some_and(|it| matches!(it.content, Content::Put { authority: None, .. }));
    object! {
        slot: key,
        index: write.map(|write| write.index.get()),
        value: record.map(|value| base64(value)),
        needsAuthority: is_unmarked && assessment.verdict == Verdict::Trusted
    }
}

/// Each refusal, with the component and the path that its reason names, so that a page can link to the one and set off the other.
fn refusals(decision: &Decision, profile: &Profile) -> Value {
    let mut places = Map::new();
    for (document, review) in profile.withdrawn_components() {
        let mut path = document.route();
        if !review.artifact.is_sbom_subject() {
            path = format!("{path} > {}", review.artifact.name);
        }
        for assessment in [&review.own].into_iter().chain(&review.withdrawal) {
            let place = object! {component: identity_of(assessment), path: path.as_str()};
            places.insert(review.describe(assessment, Some(document)), place);
        }
    }
    for document in &profile.nested {
        if let Some(reason) = document.problem() {
            places.insert(reason, object! {path: document.route()});
        }
    }
    let describe = |refusal: &Refusal| {
        let place = |field| places.get(&refusal.reason).and_then(|place| place.get(field)).cloned();
        object! {
            rule: refusal.rule.word(),
            reason: refusal.reason.as_str(),
            next: refusal.next.as_str(),
            advisory: refusal.advisory.as_deref(),
            component: place("component"),
            path: place("path")
        }
    };
    decision.refusals.iter().map(describe).collect()
}

/// Several records can name the same SBOM, which is listed once.
fn attached_sboms(profile: &Profile, files: &[StoredFile]) -> Value {
    let mut seen = BTreeSet::new();
    let attached = profile.documents.iter().filter_map(|document| match &document.origin {
        Origin::Attached(sha256) if seen.insert(sha256.clone()) => {
            files.iter().find(|file| file.sha256 == *sha256)
        }
        _ => None,
    });
    attached.map(|file| object! {sha256: file.sha256.as_str(), size: file.size}).collect()
}
