//! The vulnerabilities that an import looks for: those that the user names, and those that the ledger remembers.

use std::collections::{BTreeMap, BTreeSet};

use quorate_notary::rule::{Names, Selected};

/// Which advisories to import besides malware reports and those that the ledger follows.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// The ids or aliases of vulnerabilities.
    pub ids: Vec<String>,
    /// Ecosystems or releases, such as `npm` or `Debian:12`. If empty, all are selected.
    pub ecosystems: Vec<String>,
    /// Whether a dry run also [proposes](crate::Report::proposals) the vulnerabilities that it would not import.
    pub previews_all: bool,
}

pub(crate) struct Wanted {
    all: Vec<Vulnerability>,
    /// From each name in uppercase to positions in `all`.
    by_name: BTreeMap<String, Vec<usize>>,
}

pub(crate) struct Vulnerability {
    pub(crate) selected: Selected,
    /// The name as the user has typed it for this import.
    pub(crate) given: Option<String>,
    /// What the ledger remembers about it.
    remembered: Option<Selected>,
}

impl Wanted {
    pub(crate) fn new(remembered: Vec<Selected>, selection: &Selection) -> Self {
        let known =
            |selected: Selected| Vulnerability { remembered: Some(selected.clone()), selected, given: None };
        let mut all: Vec<_> = remembered.into_iter().map(known).collect();
        for id in &selection.ids {
            let place = all.iter().position(|it| it.selected.names.has_id(id)).unwrap_or(all.len());
            if place == all.len() {
                let names = Names { id: id.clone(), aliases: Vec::new() };
                let selected = Selected { names, ecosystems: selection.ecosystems.clone() };
                all.push(Vulnerability { selected, given: None, remembered: None });
            }
            // An empty list stands for all ecosystems. The selection only grows, because each feed may be imported with other options.
            let ecosystems = &mut all[place].selected.ecosystems;
            *ecosystems = union([&*ecosystems, &selection.ecosystems]);
            all[place].given = Some(id.clone());
        }
        let mut wanted = Self { all, by_name: BTreeMap::new() };
        for (place, vulnerability) in wanted.all.iter().enumerate() {
            for name in vulnerability.selected.names.all() {
                wanted.by_name.entry(name.to_uppercase()).or_default().push(place);
            }
        }
        wanted
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Those that have any of these names.
    pub(crate) fn called<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> Vec<&Vulnerability> {
        self.places(names).into_iter().map(|place| &self.all[place]).collect()
    }

    fn places<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> BTreeSet<usize> {
        names
            .into_iter()
            .filter_map(|name| self.by_name.get(&name.to_uppercase()))
            .flatten()
            .copied()
            .collect()
    }

    /// Takes `names` for the names of one vulnerability. Returns whether a wanted one has gained any.
    ///
    /// Some records give several CVEs as aliases. Following those would block vulnerabilities that were never selected.
    pub(crate) fn learn(&mut self, names: &[String]) -> bool {
        let mut has_grown = false;
        for place in self.places(names) {
            let own = &mut self.all[place].selected.names;
            let new: BTreeSet<_> = names.iter().filter(|name| !own.is_called(name)).collect();
            if own
                .all()
                .chain(new.iter().copied())
                .filter(|name| name.to_uppercase().starts_with("CVE-"))
                .count()
                > 1
            {
                continue;
            }
            for name in new {
                self.by_name.entry(name.to_uppercase()).or_default().push(place);
                own.aliases.push(name.clone());
                has_grown = true;
            }
            own.aliases.sort();
        }
        has_grown
    }

    /// What the ledger does not remember yet. A name that is `missing` from the feed is probably a mistake.
    pub(crate) fn to_remember(&self, missing: &[String]) -> Vec<Selected> {
        let is_news = |it: &&Vulnerability| {
            it.remembered.as_ref() != Some(&it.selected)
                && it.given.as_ref().is_none_or(|id| !missing.contains(id))
        };
        self.all.iter().filter(is_news).map(|it| it.selected.clone()).collect()
    }
}

/// The union of lists of ecosystems, of which an empty one stands for all.
pub(crate) fn union<'a>(lists: impl IntoIterator<Item = &'a Vec<String>>) -> Vec<String> {
    let lists: Option<Vec<_>> = lists.into_iter().map(|list| (!list.is_empty()).then_some(list)).collect();
    Vec::from_iter(lists.into_iter().flatten().flatten().cloned().collect::<BTreeSet<_>>())
}
