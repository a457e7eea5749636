//! Finds the version ranges that cover a package. One key lists all candidates, so a verified read proves that there is no other.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::position::LogIndex;
use quorate_keys::registry::{ADVISORY, EXCEPTION, RANGE, SELECTION};

use super::advisory::{AdvisoryRange, Decision, Exception, StatedRange};
use super::exempt::{Exempt, ProductException, Transactions};
use super::footprint;
use super::history::{Content, Write};
use super::names::{self, Names, Selected};
use super::needs::Needs;
use super::retraction::{Fact, Retractions};
use crate::package::{Coverage, Doubt, Package, PackageRange};
use crate::verdict::Verdict;

/// An advisory that covers an artifact.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RangeMatch {
    /// The range that covers it.
    pub stated: AdvisoryRange,
    /// The transaction that stated the range.
    pub index: LogIndex,
    /// The identity of the artifact that is covered, which may be its source package.
    pub package: Package,
    /// What is unknown about it, if it is covered only because of that.
    pub doubt: Option<Doubt>,
    /// The names of the advisory.
    pub names: Names,
    /// If there is one, the advisory does not count against the artifact.
    pub exception: Option<Exception>,
}

/// What the ranges of a ledger say about one artifact.
#[derive(Debug, Default)]
pub(super) struct Cover {
    /// One for each advisory, ordered by id.
    pub(super) matches: Vec<RangeMatch>,
    /// The packages for which a value cannot be read, with the transaction that wrote it.
    pub(super) unreadable: Vec<(Package, LogIndex)>,
}

/// The ranges, decisions and exceptions that have been read, by ledger key, without what is retracted.
#[derive(Debug, Default)]
pub(super) struct Ranges {
    lists: BTreeMap<String, RangeList>,
    decisions: BTreeMap<String, Vec<(Decision, LogIndex)>>,
    exceptions: BTreeMap<String, Option<Exception>>,
    /// Their keys are in `exceptions` too.
    products: BTreeMap<String, (ProductException, LogIndex)>,
    selected: Option<Vec<Selected>>,
}

/// What a ledger holds about one advisory.
#[derive(Debug)]
pub(crate) struct AdvisoryFacts {
    pub(super) decisions: Vec<(Decision, LogIndex)>,
    pub(super) ranges: Vec<StatedRange>,
}

#[derive(Debug, Default)]
struct RangeList {
    /// By [scope](Package::scope), oldest first.
    ranges: BTreeMap<String, Vec<(AdvisoryRange, LogIndex)>>,
    unreadable: Option<LogIndex>,
}

impl RangeMatch {
    fn footprint(&self) -> usize {
        let range = footprint::of_parsed(self.stated.range.to_string().as_bytes());
        2 * footprint::ITEM + self.stated.reason.len() + range + self.package.text_len()
    }
}

impl RangeList {
    /// Every value counts, so a deletion or an overwrite removes nothing.
    fn new(key: &str, writes: &[&Write], retractions: &Retractions) -> Self {
        let mut list = Self::default();
        for write in writes {
            let unreadable_since = match &write.content {
                Content::Delete => continue,
                Content::Erased { at } => *at,
                Content::Put { value, .. } => match AdvisoryRange::read_all(value) {
                    Some(ranges) => {
                        for stated in ranges {
                            let scope = stated.range.package().scope();
                            list.ranges.entry(scope).or_default().push((stated, write.index));
                        }
                        continue;
                    }
                    None => write.index,
                },
            };
            if !retractions.covers_fact(key, || Fact::Erasure, unreadable_since) {
                list.unreadable.get_or_insert(write.index);
            }
        }
        list
    }
}

impl Ranges {
    pub(super) fn owns(key: &str) -> bool {
        [RANGE, ADVISORY, EXCEPTION, SELECTION].iter().any(|family| key.starts_with(family.prefix()))
    }

    pub(super) fn insert(&mut self, key: String, history: &[Write], retractions: &Retractions) {
        let mut writes = retractions.remaining(history);
        if key.starts_with(RANGE.prefix()) {
            let list = RangeList::new(&key, &writes, retractions);
            self.lists.insert(key, list);
            return;
        }
        if key.starts_with(SELECTION.prefix()) {
            self.selected = Some(names::selected(&writes));
            return;
        }
        // A retraction that cannot be read may cover any lift or exception.
        if retractions.unreadable.is_some() {
            writes.clear();
        }
        if key.starts_with(ADVISORY.prefix()) {
            let read = |write: &Write| Some((serde_json::from_slice(write.value()?).ok()?, write.index));
            self.decisions.insert(key, writes.into_iter().filter_map(read).collect());
        } else {
            let current = retractions.value_in_force(history);
            let of_product =
                current.and_then(|(value, index)| Some((ProductException::read(&key, value)?, index)));
            self.products.extend(of_product.map(|it| (key.clone(), it)));
            let exception = current.and_then(|(value, index)| Exception::read(&key, value, index));
            self.exceptions.insert(key, exception);
        }
    }

    /// The result is incomplete if this adds to `needs`.
    pub(super) fn cover(
        &self,
        packages: &[Package],
        exempt: &Exempt,
        transactions: &Transactions,
        needs: &mut Needs,
    ) -> Cover {
        let Needs { keys: needs, transactions: authors, room, .. } = needs;
        let mut cover = Cover::default();
        for package in packages {
            let Some(list) = known(&self.lists, AdvisoryRange::key(package).to_string(), needs) else {
                continue;
            };
            cover.unreadable.extend(list.unreadable.map(|index| (package.clone(), index)));
            if list.ranges.is_empty() {
                continue;
            }
            for (stated, index) in list.ranges.get(&package.scope()).into_iter().flatten() {
                if !room.take(footprint::STEP) {
                    return cover;
                }
                let coverage = stated.range.coverage(package);
                if coverage == Coverage::Outside || self.lifted_at(stated, *index, needs).is_some() {
                    continue;
                }
                let keys =
                    exempt.digests.iter().map(|digest| Exception::key(*digest, &stated.advisory).to_string());
                let exceptions: Vec<_> = keys.filter_map(|key| self.exception(key, needs)).collect();
                let of_product = exempt.label.as_ref().and_then(|label| {
                    let key = ProductException::key(&label.product, &stated.advisory).to_string();
                    let (exception, index) =
                        self.product_exception(&key, needs).filter(|(it, _)| it.names(package))?;
                    exception.grant(*index, label, transactions, authors)
                });
                // Any writer can flag a range, but only a notary can store a decision in the same transaction.
                let decisions = self.decisions(&stated.advisory, needs);
                let is_vulnerability = stated.vulnerability && decisions.iter().any(|(_, at)| at == index);
                let granted = exempt.granted(&stated.advisory, package).filter(|_| is_vulnerability);
                cover.matches.push(RangeMatch {
                    stated: stated.clone(),
                    index: *index,
                    package: package.clone(),
                    doubt: coverage.doubt(),
                    names: names_in(&stated.advisory, decisions),
                    exception: exceptions
                        .into_iter()
                        .max_by_key(|it| it.expires)
                        .cloned()
                        .or(of_product)
                        .or(granted),
                });
                room.take(cover.matches.last().map_or(0, RangeMatch::footprint));
            }
        }
        // The exception of a product names one package, and must not hide another that the same advisory covers.
        let rank = |it: &RangeMatch| (it.exception.is_none(), it.weight());
        cover.matches.sort_by(|a, b| a.stated.advisory.cmp(&b.stated.advisory).then(rank(b).cmp(&rank(a))));
        cover.matches.dedup_by(|a, b| a.stated.advisory == b.stated.advisory);
        cover
    }

    /// The ranges under a key, of the advisories whose id `is_wanted`.
    pub(super) fn stated(
        &self,
        key: String,
        is_wanted: impl Fn(&str) -> bool,
        needs: &mut BTreeSet<String>,
    ) -> Vec<StatedRange> {
        let ranges =
            known(&self.lists, key, needs).into_iter().flat_map(|list| list.ranges.values().flatten());
        let wanted = ranges.filter(|(stated, _)| is_wanted(&stated.advisory));
        let state = |(stated, index): &(AdvisoryRange, LogIndex)| StatedRange {
            stated: stated.clone(),
            index: *index,
            lifted_at: self.lifted_at(stated, *index, needs),
        };
        wanted.map(state).collect()
    }

    /// Looks for the ranges of an advisory under the packages that its decisions name, and under those of `more`.
    pub(super) fn advisory(
        &self,
        id: &str,
        more: &[PackageRange],
        needs: &mut BTreeSet<String>,
    ) -> AdvisoryFacts {
        let decisions = self.decisions(id, needs).to_vec();
        let named = decisions.iter().flat_map(|(decision, _)| &decision.ranges).chain(more);
        let keys: BTreeSet<_> = named.map(|range| AdvisoryRange::key(range.package()).to_string()).collect();
        let ranges = keys.into_iter().flat_map(|key| self.stated(key, |it| it == id, needs)).collect();
        AdvisoryFacts { decisions, ranges }
    }

    /// Whether a value of a key that has been read is erased or malformed.
    pub(super) fn is_unreadable(&self, key: &str) -> bool {
        self.lists.get(key).is_some_and(|list| list.unreadable.is_some())
    }

    pub(super) fn decisions(&self, advisory: &str, needs: &mut BTreeSet<String>) -> &[(Decision, LogIndex)] {
        known(&self.decisions, Decision::key(advisory).to_string(), needs).map_or(&[], Vec::as_slice)
    }

    /// The names of the advisory whose decisions are under a key, if it has any.
    pub(super) fn names(&self, key: String, needs: &mut BTreeSet<String>) -> Option<Names> {
        let decisions = known(&self.decisions, key, needs)?;
        Some(names_in(&decisions.first()?.0.advisory, decisions))
    }

    pub(super) fn selected(&self, needs: &mut BTreeSet<String>) -> Vec<Selected> {
        needs.extend(self.selected.is_none().then(|| SELECTION.prefix().to_owned()));
        self.selected.clone().unwrap_or_default()
    }

    pub(super) fn exception(&self, key: String, needs: &mut BTreeSet<String>) -> Option<&Exception> {
        known(&self.exceptions, key, needs)?.as_ref()
    }

    pub(super) fn product_exception(
        &self,
        key: &str,
        needs: &mut BTreeSet<String>,
    ) -> Option<&(ProductException, LogIndex)> {
        known(&self.exceptions, key.to_owned(), needs)?;
        self.products.get(key)
    }

    fn lifted_at(
        &self,
        stated: &AdvisoryRange,
        index: LogIndex,
        needs: &mut BTreeSet<String>,
    ) -> Option<LogIndex> {
        let mut decisions = self.decisions(&stated.advisory, needs).iter();
        decisions.find(|(decision, at)| index < *at && decision.lifts(stated, index)).map(|(_, at)| *at)
    }
}

impl RangeMatch {
    /// Orders matches by how well they explain a refusal.
    fn weight(&self) -> impl Ord + use<> {
        (Verdict::from(self.stated.status).outcome(), self.doubt.is_none())
    }
}

impl Cover {
    /// The most severe match that has no exception.
    pub(super) fn decisive(&self) -> Option<&RangeMatch> {
        self.matches.iter().rev().filter(|it| it.exception.is_none()).max_by_key(|it| it.weight())
    }
}

/// A withdrawn record keeps the names of its last version.
fn names_in(id: &str, decisions: &[(Decision, LogIndex)]) -> Names {
    let imports =
        decisions.iter().map(|(it, _)| it).filter(|it| it.modified.is_some() && !it.ranges.is_empty());
    let aliases = imports.max_by_key(|it| it.modified).map(|it| it.aliases.clone()).unwrap_or_default();
    Names { id: id.to_owned(), aliases }
}

fn known<'a, T>(read: &'a BTreeMap<String, T>, key: String, needs: &mut BTreeSet<String>) -> Option<&'a T> {
    let found = read.get(&key);
    if found.is_none() {
        needs.insert(key);
    }
    found
}
