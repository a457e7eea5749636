//! Applies a selection to each ledger of a trail that it concerns.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use quorate_client::{Bytes, CheckpointOptions, Error, Ledger, Revision};
use quorate_keys::registry::is_protected;
use quorate_trail::{Erasures, EventRef, Member, Trail, names};

use super::archives::Destruction;
use super::error::{MAX_STAND_INS, MAX_VALUES, RetentionError};
use super::list::Row;
use super::select::{Scan, Selected, Selection, Target};

/// The values that will be erased in a ledger or a trail.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct TrailPlan {
    /// The ledgers that were searched, oldest first.
    pub ledgers: Vec<LedgerPlan>,
    /// The number of different keys among the values.
    pub keys: usize,
    /// How many of them are the latest write of their key in the ledgers that were searched. `None` if the caller may not read the log,
    /// so that the list was taken as it is, and may include values that are erased already.
    pub current: Option<usize>,
    /// The number of values that match, but are left out because their keys are protected.
    pub protected: usize,
    /// The number of rows that were not found, and that may be in a ledger outside [`Selection::written`].
    pub unlocated: usize,
}

/// The part of a [`TrailPlan`] that is in one ledger.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct LedgerPlan {
    /// The ledger.
    pub ledger: Ledger,
    /// Whether it was rotated, so that its erasures go to the control ledger.
    pub is_rotated: bool,
    /// The values, in the order of the log if it was read.
    pub values: Vec<Selected>,
    /// The number of further values that match, and whose erasure the control ledger records already. The nodes or an archive may
    /// still hold them.
    pub recorded: usize,
    /// The number of rows of the list that are in this ledger, whether they are erased or not.
    pub listed: usize,
}

impl TrailPlan {
    /// All values, each with the name of its ledger.
    pub fn values(&self) -> impl Iterator<Item = (&str, &Selected)> {
        self.ledgers.iter().flat_map(|part| part.values.iter().map(|value| (part.ledger.name(), value)))
    }

    /// The number of values.
    #[must_use]
    pub fn count(&self) -> usize {
        self.ledgers.iter().map(|part| part.values.len()).sum()
    }
}

/// Finds the values that match and are not erased yet. `rows` adds to [`Selection::listed`]. A row without a ledger is looked up in all.
///
/// This reads logs without values, which the role `auditor` permits. A list alone needs no permission if it says where its values are.
/// A dropped ledger is read through the client's archives, unless the times or the rows exclude it.
///
/// # Errors
/// [`RetentionError`].
pub async fn plan_trail(
    scope: &Scope,
    selection: &Selection,
    rows: Option<&BTreeSet<Row>>,
) -> Result<TrailPlan, RetentionError> {
    let members = scope.members();
    let is_unknown = |name: &&String| !members.iter().any(|member| member.ledger.name() == *name);
    if let Some(ledger) = rows.into_iter().flatten().filter_map(|row| row.ledger.as_ref()).find(is_unknown) {
        return Err(RetentionError::OtherLedger(ledger.clone()));
    }
    let without_ledger = rows.into_iter().flatten().filter(|row| row.ledger.is_none()).map(|row| &row.target);
    let anywhere = selection.listed.iter().flatten().chain(without_ledger).map(|target| (target, None));
    let mut planner = Planner {
        scope,
        selection,
        rows,
        anywhere: anywhere.collect(),
        latest: HashMap::new(),
        erasures: None,
        plan: TrailPlan::default(),
        is_checked: true,
    };
    let mut has_skipped = false;
    for member in members {
        let listed = planner.listed_in(member);
        let is_in_time = is_in_time(scope, member, selection);
        let can_match = is_in_time && listed.as_ref().is_none_or(|listed| !listed.is_empty());
        let can_replace = selection.keep_current && !planner.latest.is_empty();
        if can_match || can_replace || !scope.trail().is_rotated() {
            Box::pin(planner.add(member, listed)).await?;
        } else {
            has_skipped |= !is_in_time;
        }
    }
    planner.finish(has_skipped)
}

fn is_in_time(scope: &Scope, member: &Member, selection: &Selection) -> bool {
    let (since, until) = selection.written.as_ref().map(|written| (written.start, written.end)).unzip();
    scope.trail().members_between(since, until).any(|it| it.ledger.name() == member.ledger.name())
}

struct Planner<'a> {
    scope: &'a Scope,
    selection: &'a Selection,
    rows: Option<&'a BTreeSet<Row>>,
    /// The rows that name no ledger, each with the one in which it was found.
    anywhere: BTreeMap<&'a Target, Option<&'a str>>,
    /// The selected values that no later write has replaced so far, each as the number of its part and its revision.
    latest: HashMap<Bytes, (usize, Revision)>,
    erasures: Option<(Erasures, Destruction)>,
    plan: TrailPlan,
    is_checked: bool,
}

impl<'a> Planner<'a> {
    fn rows_of(&self, member: &'a Member) -> impl Iterator<Item = &'a Row> + use<'a> {
        self.rows.into_iter().flatten().filter(|row| row.ledger.as_deref() == Some(member.ledger.name()))
    }

    fn listed_in(&self, member: &'a Member) -> Option<BTreeSet<&'a Target>> {
        let listed =
            || self.rows_of(member).map(|row| &row.target).chain(self.anywhere.keys().copied()).collect();
        (self.rows.is_some() || self.selection.listed.is_some()).then(listed)
    }

    async fn add(
        &mut self,
        member: &'a Member,
        listed: Option<BTreeSet<&'a Target>>,
    ) -> Result<(), RetentionError> {
        let ledger = &member.ledger;
        let is_rotated = member.rotation.is_some();
        let count = listed.as_ref().map_or(0, BTreeSet::len);
        let mut part =
            LedgerPlan { ledger: ledger.clone(), is_rotated, values: Vec::new(), recorded: 0, listed: count };
        let mut scan = Scan::new(self.selection, listed);
        match self.search(ledger, &mut scan).await {
            Ok(()) => self.take_found(member, scan, &mut part)?,
            Err(RetentionError::Client(error)) if error.denial() == Some("not_permitted") => {
                // Proofs need the least permission. If they are denied too, the caller has no role on this ledger.
                ledger.checkpoint(CheckpointOptions::latest()).await?;
                part.values = self.take_listed(member)?;
            }
            Err(RetentionError::Client(source)) if is_about_archive(&source) && is_rotated => {
                return Err(RetentionError::Archive { ledger: ledger.name().to_owned(), source });
            }
            Err(RetentionError::TooMany) if is_rotated => return Err(RetentionError::TooManyRotated),
            Err(error) => return Err(error),
        }
        if is_rotated && !part.values.is_empty() {
            self.leave_out_recorded(member, &mut part).await?;
        }
        self.plan.ledgers.push(part);
        // With `keep_current`, the count is not final yet, so only memory limits it here.
        self.check_size(!self.selection.keep_current)
    }

    async fn search(&mut self, ledger: &Ledger, scan: &mut Scan<'a>) -> Result<(), RetentionError> {
        // Reading every log of a trail for a few keys would take hours.
        if self.scope.trail().is_rotated() && !self.selection.keep_current && scan.look_up(ledger).await? {
            return Ok(());
        }
        let latest = &mut self.latest;
        scan.read_log(ledger, |key| _ = latest.remove(key)).await
    }

    fn take_found(
        &mut self,
        member: &'a Member,
        scan: Scan<'a>,
        part: &mut LedgerPlan,
    ) -> Result<(), RetentionError> {
        let unseen = scan.unseen.unwrap_or_default();
        // Such a list was made for another ledger or was altered, so its other entries may name the wrong values too.
        if let Some(row) = self.rows_of(member).find(|row| unseen.contains(&row.target)) {
            return Err(not_written(&row.target));
        }
        for (target, found_in) in self.anywhere.iter_mut().filter(|(target, _)| !unseen.contains(**target)) {
            if let Some(first) = found_in.replace(member.ledger.name()) {
                let ledgers = [first, member.ledger.name()].map(str::to_owned);
                return Err(RetentionError::Ambiguous {
                    name: target.key.to_vec(),
                    revision: target.revision,
                    ledgers,
                });
            }
        }
        part.listed -= unseen.len();
        self.plan.protected += scan.protected;
        for (target, found) in scan.found {
            if found.is_current {
                self.latest.insert(target.key.clone(), (self.plan.ledgers.len(), target.revision));
            }
            part.values.push(Selected { target, place: Some(found.place) });
        }
        // Values that were written together are then erased together, which keeps the proof of an exported range short.
        part.values.sort_by_key(|value| value.place.map(|place| place.index));
        Ok(())
    }

    /// Takes the list as it is, for a caller who may not read the log.
    fn take_listed(&mut self, member: &'a Member) -> Result<Vec<Selected>, RetentionError> {
        let Selection { prefix, written, listed, keep_current, include_protected } = self.selection;
        if (listed.is_none() && self.rows.is_none()) || written.is_some() || *keep_current {
            return Err(RetentionError::CannotReadLog);
        }
        let mut places: BTreeMap<&Target, _> = self.anywhere.keys().map(|target| (*target, None)).collect();
        places.extend(self.rows_of(member).map(|row| (&row.target, row.place)));
        let is_undecided = !self.anywhere.is_empty() && self.scope.has_several();
        if is_undecided || (member.rotation.is_some() && places.values().any(Option::is_none)) {
            return Err(RetentionError::CannotLocate);
        }
        self.is_checked = false;
        self.anywhere.clear();
        let (values, protected): (Vec<_>, Vec<_>) = places
            .into_iter()
            .filter(|(target, _)| target.key.starts_with(prefix))
            .map(|(target, place)| Selected { target: target.clone(), place })
            .partition(|value| *include_protected || !is_protected(&value.target.key));
        self.plan.protected += protected.len();
        Ok(values)
    }

    /// An erasure that the nodes have not carried out stays in the plan if repeating it makes them do so.
    async fn leave_out_recorded(&mut self, member: &Member, part: &mut LedgerPlan) -> Result<(), Error> {
        let (erasures, destruction) = match self.erasures.take() {
            Some(known) => known,
            None => {
                (Erasures::read(self.scope.trail()).await?, Destruction::read(member.ledger.client()).await?)
            }
        };
        let selected = part.values.len();
        let name = part.ledger.name();
        let can_destroy = destruction.is_enabled() && member.ledger.dropped().await?.is_none();
        let is_done = |event: EventRef| match member.rotation.as_ref().filter(|_| can_destroy) {
            Some(rotation) => destruction.has_destroyed(&erasures, rotation.time, &event),
            None => erasures.erased_at(&event).is_some(),
        };
        part.values.retain(|value| !value.event(name).is_some_and(is_done));
        part.recorded = selected - part.values.len();
        self.erasures = Some((erasures, destruction));
        Ok(())
    }

    fn check_size(&self, counts_rotated: bool) -> Result<(), RetentionError> {
        let rotated = self.plan.ledgers.iter().filter(|part| part.is_rotated && counts_rotated);
        if rotated.map(|part| part.values.len()).sum::<usize>() > MAX_STAND_INS {
            return Err(RetentionError::TooManyRotated);
        }
        if self.plan.count() > MAX_VALUES { Err(RetentionError::TooMany) } else { Ok(()) }
    }

    fn finish(mut self, has_skipped: bool) -> Result<TrailPlan, RetentionError> {
        let mut unlocated = self.anywhere.iter().filter(|(_, found_in)| found_in.is_none());
        if let Some((target, _)) = unlocated.next() {
            if !has_skipped {
                return Err(not_written(target));
            }
            self.plan.unlocated = 1 + unlocated.count();
        }
        let mut current = 0;
        for (number, part) in self.plan.ledgers.iter_mut().enumerate() {
            let is_current = |value: &Selected| {
                self.latest.get(&value.target.key) == Some(&(number, value.target.revision))
            };
            part.values.retain(|value| !(self.selection.keep_current && is_current(value)));
            current += part.values.iter().filter(|value| is_current(value)).count();
        }
        self.check_size(true)?;
        self.plan.current = self.is_checked.then_some(current);
        self.plan.keys = self.plan.values().map(|(_, value)| &value.target.key).collect::<HashSet<_>>().len();
        Ok(self.plan)
    }
}

fn not_written(target: &Target) -> RetentionError {
    RetentionError::NotWritten { name: target.key.to_vec(), revision: target.revision }
}

fn is_about_archive(error: &Error) -> bool {
    error.is_dropped() || matches!(error, Error::Rejected(why) if why.reason == "archive_unreadable")
}

/// A trail, or one ledger of it. Unlike [`Trail::single`], it knows whether that ledger was rotated, which decides how it is erased.
#[derive(Debug, Clone)]
pub struct Scope {
    trail: Trail,
    only: Option<String>,
}

impl Scope {
    /// The trail that starts with `ledger`. With `is_single`, or for a later ledger of a trail, that ledger alone.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn open(ledger: &Ledger, is_single: bool) -> Result<Self, Error> {
        let first = names::split(ledger.name()).0;
        let trail = Box::pin(Trail::open(&ledger.client().ledger(first))).await?;
        if !trail.members().iter().any(|member| member.ledger.name() == ledger.name()) {
            return Ok(Self { trail: Trail::single(ledger), only: None });
        }
        let only = (is_single || first != ledger.name()).then(|| ledger.name().to_owned());
        Ok(Self { trail, only })
    }

    /// The whole trail.
    #[must_use]
    pub const fn trail(&self) -> &Trail {
        &self.trail
    }

    /// Whether any of its ledgers was rotated.
    #[must_use]
    pub fn has_rotated(&self) -> bool {
        self.members().iter().any(|member| member.rotation.is_some())
    }

    /// Whether it has more than one ledger.
    #[must_use]
    pub fn has_several(&self) -> bool {
        self.only.is_none() && self.trail.is_rotated()
    }

    pub(super) fn members(&self) -> Vec<&Member> {
        let is_covered =
            |member: &&Member| self.only.as_ref().is_none_or(|only| only == member.ledger.name());
        self.trail.members().iter().filter(is_covered).collect()
    }
}
