//! Decides what a status lists, from the previous status and the present state. This is pure.
//!
//! A release that was listed stays listed, and one that was withdrawn stays withdrawn, whatever the ledger says now. A restore, a
//! retraction or a run with other arguments therefore cannot undo what customers were told.

use std::collections::{BTreeMap, BTreeSet};

use quorate_notary::Release;

use super::observation::{Observed, Standing};
use crate::check::{Entry, State};

/// With this many digests, a status still fits into the largest value of a default cluster.
const MAX_DIGESTS: usize = 50_000;

/// Returns the entries in the order of their versions, and warnings for the publisher.
pub(super) fn compose(
    mut previous: BTreeMap<Release, Entry>,
    observed: Vec<Observed>,
) -> (Vec<Entry>, Vec<String>) {
    let mut room = MAX_DIGESTS.saturating_sub(previous.values().map(|entry| entry.digests.len()).sum());
    let (mut entries, mut warnings, mut withdrawn) = (BTreeMap::new(), Vec::new(), Vec::new());
    for Observed { release, digests, standing } in observed {
        let before = previous.remove(&release);
        if before.is_none() && !matches!(standing, Standing::Withheld(_)) {
            // A release that is too large must not hold back the withdrawal of another.
            let Some(left) = room.checked_sub(digests.len()) else {
                warnings.push(format!(
                    "{release} is left out, because a status lists at most {MAX_DIGESTS} artifacts; --forget makes room"
                ));
                continue;
            };
            room = left;
        }
        let entry = |status, reason, digests| Entry { release: release.to_string(), status, reason, digests };
        let entry = match (standing, before) {
            (Standing::Withdrawn(reason), before) => {
                withdrawn.push((release.clone(), digests.clone()));
                let earlier = before.into_iter().flat_map(|before| before.digests);
                entry(State::Withdrawn, reason, earlier.chain(digests).collect())
            }
            (standing, Some(before)) if before.status == State::Withdrawn => {
                if standing == Standing::Sound {
                    warnings.push(format!(
                        "{release} stays withdrawn, although the ledger no longer says so; if a restore lost the withdrawal, \
                         repeat it, and if it was lifted, publish once with --forget {release}"
                    ));
                }
                before
            }
            (Standing::Sound, _) => entry(State::Published, None, digests),
            (Standing::Withheld(why), before) => {
                warnings.push(format!(
                    "{release} is unknown to customers, because {why}; to announce a withdrawal, a notary runs \
                     `quorate release withdraw {release}`"
                ));
                let Some(before) = before else { continue };
                Entry { status: State::Unknown, ..before }
            }
        };
        entries.insert(release, entry);
    }
    for (release, mut entry) in previous {
        if entry.status != State::Withdrawn {
            warnings.push(format!("{release} is unknown to customers, because it is no longer approved"));
            entry.status = State::Unknown;
        }
        entries.insert(release, entry);
    }
    free_shared(&mut entries, withdrawn);
    (entries.into_values().collect(), warnings)
}

/// A withdrawal in the ledger stops every approved digest of its release. If one is sound in another release, a notary has freed it.
fn free_shared(entries: &mut BTreeMap<Release, Entry>, withdrawn: Vec<(Release, BTreeSet<String>)>) {
    let published = entries.values().filter(|entry| entry.status == State::Published);
    let sound: BTreeSet<String> = published.flat_map(|entry| entry.digests.iter().cloned()).collect();
    for (release, approved) in withdrawn {
        if let Some(entry) = entries.get_mut(&release) {
            entry.digests.retain(|digest| !(approved.contains(digest) && sound.contains(digest)));
        }
    }
}
