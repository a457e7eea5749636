//! Reads what the ledger says about the approved releases of a product.
//!
//! Any builder can untrust an artifact, give it an alias, or damage its entries. That makes only its own releases unknown, and never
//! announces a withdrawal, which takes a privileged key.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use futures::{TryStreamExt as _, future};
use quorate_client::{Hash, Ledger, Mark, ReadOptions, TreeSize};
use quorate_keys::registry::RELEASE;
use quorate_notary::rule::{Profile, RangeMatch, View};
use quorate_notary::{ApprovedRelease, Artifact, Identity, Notary, Parts, Release, Review, Verdict};

use crate::error::Error;

/// An approved release as the ledger has it now.
pub(super) struct Observed {
    pub(super) release: Release,
    pub(super) digests: BTreeSet<String>,
    pub(super) standing: Standing,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Sound,
    /// A notary has withdrawn it, with this public reason.
    Withdrawn(Option<String>),
    /// Nobody may vouch for it, for this reason, which is not public.
    Withheld(String),
}

/// What speaks against an artifact or a release.
struct Objection {
    /// Completes the sentence "it is …".
    what: &'static str,
    /// Whether its own record withdraws it.
    is_own: bool,
}

/// Returns the size of the newest state that any node proves. The client refuses every later response that is older.
pub(super) async fn newest_size(source: &Ledger) -> Result<TreeSize, Error> {
    // Any key will do: a read has the age limit, which the survey of all nodes lacks.
    let read = source.get(RELEASE.root(), ReadOptions::new()).await?;
    let newest = source.newest_of_all(None).await?;
    Ok(newest.map_or(read.size, |newest| newest.checkpoint().size.max(read.size)))
}

/// Reads the wanted releases, oldest version first.
pub(super) async fn observe(
    source: &Ledger,
    product: &str,
    is_wanted: impl Fn(&Release) -> bool,
    withhold_affected: bool,
) -> Result<Vec<Observed>, Error> {
    let notary = Notary::new(source.clone());
    let mut approved = notary.approved_releases(Some(product)).await?;
    approved.retain(|it| is_wanted(&it.release));
    let names: Vec<_> = approved.iter().map(|it| it.release.artifact()).collect();
    let of_releases = objections(&notary, &names, false).await?;
    let by_name = approved
        .iter()
        .zip(&names)
        .map(|(it, name)| standing_by_name(source, it, of_releases.get(&name.sha256)));
    let standings = try_join_all(by_name).await?;

    let open = approved.iter().zip(&standings).filter(|(_, standing)| **standing == Standing::Sound);
    let digests: BTreeSet<Hash> = open.flat_map(|(it, _)| it.digests.iter().copied()).collect();
    let artifacts: Vec<_> = digests.into_iter().map(Artifact::from_hash).collect();
    let of_artifacts = objections(&notary, &artifacts, withhold_affected).await?;
    // Concurrent responses are proven consistent with each other only by this.
    source.client().flush().await?;

    let observed = approved.into_iter().zip(standings).map(|(it, standing)| {
        let refused = it.digests.iter().find_map(|digest| Some((digest, of_artifacts.get(digest)?.what)));
        let standing = match (standing, refused) {
            (Standing::Sound, Some((digest, what))) => {
                Standing::Withheld(format!("its artifact hash:{digest} is {what}"))
            }
            (standing, _) => standing,
        };
        Observed { release: it.release, digests: it.digests.iter().map(Hash::to_string).collect(), standing }
    });
    Ok(observed.collect())
}

/// The standing of a release without regard to its artifacts.
async fn standing_by_name(
    source: &Ledger,
    approved: &ApprovedRelease,
    objection: Option<&Objection>,
) -> Result<Standing, Error> {
    let Some(objection) = objection else { return Ok(Standing::Sound) };
    Ok(match &approved.public_reason {
        Some(reason) if objection.is_own && !is_lifted_since_reason(source, &approved.release).await? => {
            Standing::Withdrawn(Some(reason.clone()).filter(|reason| !reason.is_empty()))
        }
        _ => Standing::Withheld(format!("it is {}", objection.what)),
    })
}

/// A public reason outlives the lift of its withdrawal, and must not announce a later untrust.
async fn is_lifted_since_reason(source: &Ledger, release: &Release) -> Result<bool, Error> {
    let Some(reason) = source.get(release.reason_key(), ReadOptions::new()).await?.written else {
        return Ok(true);
    };
    let later = source
        .history(release.artifact().key())
        .stream()
        .try_take_while(|it| future::ok(it.index > reason.index));
    Ok(later
        .try_any(|write| future::ready(write.value.is_some_and(|it| it.mark() == Some(Mark::Lift))))
        .await?)
}

async fn objections(
    notary: &Notary,
    artifacts: &[Artifact],
    withhold_affected: bool,
) -> Result<BTreeMap<Hash, Objection>, Error> {
    let (mut parts, mut found) = (Parts::new(artifacts.len()), BTreeMap::new());
    while let Some(part) = parts.next_part().filter(|part| !part.is_empty()) {
        let part = &artifacts[part];
        match objections_in_one_lookup(notary, part, withhold_affected).await {
            Err(quorate_notary::Error::TooLarge { .. }) if parts.split() => {}
            Err(quorate_notary::Error::TooLarge { .. }) => {
                found.insert(
                    part[0].sha256,
                    Objection { what: "beyond the limits of a check", is_own: false },
                );
            }
            more => found.extend(more?),
        }
    }
    Ok(found)
}

async fn objections_in_one_lookup(
    notary: &Notary,
    artifacts: &[Artifact],
    withhold_affected: bool,
) -> Result<Vec<(Hash, Objection)>, quorate_notary::Error> {
    let mut lookup = notary.lookup(artifacts);
    let reviews = lookup.review(artifacts).await?;
    let profiles = if withhold_affected { lookup.examine(&reviews).await? } else { Vec::new() };
    let view = lookup.into_view();
    let judge = |(position, review): (usize, &Review)| {
        let what = direct(&view, review).or_else(|| profiles.get(position).and_then(affected))?;
        let is_own = matches!(review.own.verdict, Verdict::Untrusted | Verdict::Unsupported);
        Some((review.artifact.sha256, Objection { what, is_own }))
    };
    Ok(reviews.iter().enumerate().filter_map(judge).collect())
}

/// A refusal under any identity that is not an advisory about a package.
fn direct(view: &View, review: &Review) -> Option<&'static str> {
    // A review shows only the most severe withdrawal, so an advisory could hide a record. The view ignores ranges.
    let Ok(judgement) = view.judge(&review.artifact) else { return Some(Verdict::Invalid.word()) };
    let withdrawal = judgement.withdrawal.map(|it| it.verdict);
    let withdrawal = withdrawal.or_else(|| review.withdrawn_records().next().map(|it| it.verdict));
    // The name of a release needs no record.
    let is_sound = judgement.own == Verdict::Trusted
        || (judgement.own == Verdict::Unknown && Release::of(&review.artifact.identity()).is_some());
    let is_of_release = |it: &RangeMatch| {
        it.exception.is_none() && Release::of(&Identity::Package(it.package.clone())).is_some()
    };
    let by_range =
        review.advisories.iter().find(|it| is_of_release(it)).map(|it| Verdict::from(it.stated.status));
    (!is_sound).then_some(judgement.own).or(withdrawal).or(by_range).map(Verdict::word)
}

fn affected(profile: &Profile) -> Option<&'static str> {
    let is_affected = profile.review.decisive().verdict.is_withdrawn() || !profile.concerns().is_empty();
    is_affected.then_some("affected by an advisory or a component")
}
