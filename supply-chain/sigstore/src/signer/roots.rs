//! The trusted roots that rules refer to. Each is stored once, however many rules use it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::rule::{RootId, Rule};
use crate::error::Error;
use crate::format::json;
use crate::trust::root::TrustedRoot;

/// The documents of each trusted root, of which a file can have several. They are parsed when they are used, so that one which this
/// release cannot read proves nothing but does not hide the untrusts beside it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Roots(BTreeMap<RootId, Vec<Value>>);

/// A stored trusted root, as it is reported to users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RootSummary {
    /// Its number.
    pub root: RootId,
    /// The URLs of its certificate authorities, logs and timestamp authorities.
    pub services: BTreeSet<String>,
    /// Whether the reconciliation of a restore has emptied it, so that it proves nothing until it is updated.
    pub withdrawn: bool,
}

impl Roots {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn require(&self, id: RootId) -> Result<(), Error> {
        let problem = || format!("there is none with the number {id}; `quorate sigstore signers` lists them");
        self.0.get(&id).map(drop).ok_or_else(|| Error::invalid("trusted root", problem()))
    }

    /// The documents of the root that a rule refers to.
    pub(super) fn of(&self, rule: &Rule) -> Option<Vec<Value>> {
        rule.root().map(|id| self.0.get(&id).cloned().unwrap_or_default())
    }

    pub(super) fn add(&mut self, documents: Vec<Value>) -> RootId {
        if let Some((id, _)) = self.0.iter().find(|(_, stored)| **stored == documents) {
            return *id;
        }
        let mut id = RootId(1);
        while self.0.contains_key(&id) {
            id.0 += 1;
        }
        self.0.insert(id, documents);
        id
    }

    pub(super) fn replace(&mut self, id: RootId, roots: &[TrustedRoot]) -> Result<(), Error> {
        self.require(id)?;
        self.0.insert(id, documents(roots)?);
        Ok(())
    }

    pub(super) fn retain(&mut self, used: &BTreeSet<RootId>) {
        self.0.retain(|id, _| used.contains(id));
    }

    /// Empties each root that has a document which was replaced between two revisions. The replacement may have ended the validity
    /// of a stolen key, but may also trust new keys, so it can be neither ignored nor repeated.
    pub(super) fn withdraw_replaced(&mut self, before: &Self, after: &Self) -> Vec<RootId> {
        let mut replaced = Vec::new();
        for (id, old) in &before.0 {
            let Some(new) = after.0.get(id) else { continue };
            replaced.extend(old.iter().filter(|document| !new.contains(document)).map(|it| (*id, it)));
        }
        let mut withdrawn = Vec::new();
        for (id, document) in replaced {
            if let Some(own) = self.0.get_mut(&id).filter(|own| own.contains(document)) {
                own.clear();
                withdrawn.push(id);
            }
        }
        withdrawn
    }

    pub(super) fn parse(&self, id: RootId) -> impl Iterator<Item = Result<TrustedRoot, Error>> {
        self.0.get(&id).into_iter().flatten().map(|document| TrustedRoot::parse(&json::encode(document)))
    }

    pub(super) fn summaries(&self) -> Vec<RootSummary> {
        let summary = |(id, documents): (&RootId, &Vec<Value>)| {
            let mut services = BTreeSet::new();
            for (list, field) in
                [("certificateAuthorities", "uri"), ("tlogs", "baseUrl"), ("timestampAuthorities", "uri")]
            {
                let listed = documents.iter().filter_map(|document| document[list].as_array()).flatten();
                services.extend(listed.filter_map(|service| service[field].as_str()).map(str::to_owned));
            }
            RootSummary { root: *id, services, withdrawn: documents.is_empty() }
        };
        self.0.iter().map(summary).collect()
    }
}

pub(super) fn documents(roots: &[TrustedRoot]) -> Result<Vec<Value>, Error> {
    if roots.is_empty() {
        return Err(Error::invalid("trusted root", "expected at least one"));
    }
    roots.iter().map(|root| json::parse("trusted root", root.json().as_bytes())).collect()
}
