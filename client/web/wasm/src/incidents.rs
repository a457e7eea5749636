//! Lists untrusts and version ranges as the rule of `quorate-verdict` interprets them. The shapes are in `client/web/src/types.ts`.

use quorate_core::position::LogIndex;
use quorate_verdict::rule::{AdvisoryRange, Content, Facts, Profile, RangeMatch, StatedRange};
use quorate_verdict::{Assessment, Identity, Package, Review};
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::lookup::{Lookup, artifact, reply};
use crate::shapes::{millis, object};

/// Returns the ranges of a package, of some keys, or that the index of an advisory leads to; or the pending reads.
pub(crate) fn ranges(exchange: &Exchange, lookup: &mut Lookup) -> Outcome<Value> {
    let question = &exchange.question;
    let parse = |url: &String| {
        Package::parse(url).ok_or_else(|| Stop::input("this is not a package URL: expected pkg:TYPE/NAME"))
    };
    let package = question.identities.first().map(parse).transpose()?;
    let mut keys = question.range_keys.clone();
    keys.extend(package.as_ref().map(|package| AdvisoryRange::key(package).to_string()));
    let rule = |facts: &Facts| match &question.advisory {
        Some(id) if keys.is_empty() => facts.advisory(id),
        _ => facts.ranges(&keys),
    };
    let ranges = match lookup.conclude(rule) {
        Ok(ranges) => ranges,
        Err(pending) => return Ok(reply(Err(pending))),
    };
    let is_wanted = |StatedRange { stated, .. }: &&StatedRange| {
        question.advisory.as_ref().is_none_or(|id| *id == stated.advisory)
            && package.as_ref().is_none_or(|it| it.matches_any_version(stated.range.package()))
    };
    let version = package.as_ref().filter(|it| !it.version().is_empty() && it.range() == Ok(None));
    Ok(object! {found: object! {
        items: ranges.iter().filter(is_wanted).map(|it| stated_range(it, version)).collect::<Value>(),
        skipped: skipped_writes(&keys, &ranges, lookup)
    }})
}

fn stated_range(
    StatedRange { stated, index, lifted_at, .. }: &StatedRange,
    version: Option<&Package>,
) -> Value {
    object! {
        advisory: stated.advisory.as_str(),
        range: stated.range.to_string(),
        status: stated.status.word(),
        reason: stated.reason.as_str(),
        index: index.get(),
        liftedAt: lifted_at.map(LogIndex::get),
        excludes: version.is_some_and(|it| !stated.range.coverage(it).is_covered())
    }
}

/// The values of these keys that state no range. One that is erased or malformed fails its packages, so a list must not hide it.
fn skipped_writes(keys: &[String], ranges: &[StatedRange], lookup: &Lookup) -> Value {
    let mut skipped = Vec::new();
    for key in keys {
        let puts = lookup.history(key).iter().filter(|write| write.content != Content::Delete);
        for write in puts {
            let is_of_write = |it: &StatedRange| {
                it.index == write.index && AdvisoryRange::key(it.stated.range.package()).to_string() == *key
            };
            if !ranges.iter().any(is_of_write) {
                skipped.push(object! {slot: key.as_str(), index: write.index.get()});
            }
        }
    }
    skipped.into()
}

/// Returns those of the identities whose own record is withdrawn, or the pending reads.
pub(crate) fn withdrawals(exchange: &Exchange, lookup: &mut Lookup) -> Outcome<Value> {
    let identities = exchange.question.identities.iter();
    let artifacts = identities.map(|identity| artifact(identity)).collect::<Outcome<Vec<_>>>()?;
    let reviews = match lookup.conclude(|facts| facts.review(&artifacts)) {
        Ok(reviews) => reviews,
        Err(pending) => return Ok(reply(Err(pending))),
    };
    let describe = |review: &Review| {
        let own = review.withdrawn_records().find(|it| it.key == review.artifact.sha256)?;
        Some(object! {
            identity: identity_of(own),
            name: own.recorded_as.as_deref(),
            status: own.verdict.word(),
            reason: own.stated_reason.as_deref().unwrap_or_default(),
            index: own.decided_at.map(LogIndex::get)
        })
    };
    Ok(object! {found: reviews.iter().filter_map(describe).collect::<Value>()})
}

/// The records and the ranges that apply to an artifact or to a component at any depth, including those from which it is exempt.
pub(crate) fn causes(profile: &Profile) -> Value {
    let components = profile.components().map(|(_, review)| (Some(review.artifact.name.as_str()), review));
    let reviews = [(None, &profile.review)].into_iter().chain(components);
    let mut causes = Vec::new();
    for (component, review) in reviews {
        causes.extend(review.withdrawn_records().map(|assessment| record_cause(component, assessment)));
        causes.extend(review.advisories.iter().map(|found| range_cause(component, found)));
    }
    // Several SBOMs can list the same component.
    let mut seen = std::collections::BTreeSet::new();
    causes.retain(|cause| seen.insert(cause.to_string()));
    causes.into()
}

/// A package is named by its URL, so that a query finds its other spellings. The name in a record counts only if it leads to its key.
pub(crate) fn identity_of(assessment: &Assessment) -> String {
    let named = assessment.recorded_as.as_deref().and_then(Package::parse);
    let package = named.filter(|package| package.key() == assessment.key).map(Identity::Package);
    package
        .or_else(|| assessment.withdrawn_as.clone())
        .unwrap_or(Identity::Digest(assessment.key))
        .to_string()
}

fn record_cause(component: Option<&str>, assessment: &Assessment) -> Value {
    object! {
        component: component,
        identity: identity_of(assessment),
        advisory: Value::Null,
        range: Value::Null,
        status: assessment.verdict.word(),
        reason: assessment.stated_reason.as_deref().unwrap_or_default(),
        index: assessment.decided_at.map(LogIndex::get),
        incomparable: false,
        doubt: Value::Null,
        exception: Value::Null
    }
}

fn range_cause(component: Option<&str>, found: &RangeMatch) -> Value {
    let exception = found.exception.as_ref().map(|it| {
        object! {expires: millis(it.expires), reason: it.reason.as_str(), index: it.index.get()}
    });
    object! {
        component: component,
        identity: found.package.to_string(),
        advisory: found.stated.advisory.as_str(),
        range: found.stated.range.to_string(),
        status: found.stated.status.word(),
        reason: found.stated.reason.as_str(),
        index: found.index.get(),
        incomparable: found.doubt.is_some(),
        doubt: found.doubt.map(|doubt| doubt.to_string()),
        exception: exception
    }
}
