//! Finds advisories by any of their names, and remembers the vulnerabilities that imports follow.

use quorate_client::{PutOptions, Transaction};
use quorate_keys::registry::{ADVISORY, SELECTION};
use quorate_verdict::Record;
use quorate_verdict::rule::{Facts, Names, Selected, SelectionChange};

use super::handle::Notary;
use super::lookup::Lookup;
use crate::error::Error;

impl Notary {
    /// The vulnerabilities that imports follow by name.
    pub async fn selected(&self) -> Result<Vec<Selected>, Error> {
        Lookup::new(self).quiet().complete(Facts::selected).await
    }

    /// Makes later imports follow these vulnerabilities. Returns whether the caller may do that: it needs the right to lift.
    pub async fn select(&self, selects: Vec<Selected>) -> Result<bool, Error> {
        let change = SelectionChange { selects, ..SelectionChange::default() };
        match self.ledger.commit(put_selection(Transaction::new(), &change)).await {
            Err(error) if error.is_sealed() || error.needs_signature() => Ok(false),
            result => Ok(result.map(|_| true)?),
        }
    }

    /// The advisories that have `name` as their id or as an alias. This reads the decisions of all advisories.
    pub(super) async fn advisories_called(&self, name: &str) -> Result<Vec<Names>, Error> {
        let mut found = Vec::new();
        let keep = |names: Vec<Names>| found.extend(names.into_iter().filter(|it| it.is_called(name)));
        self.survey(ADVISORY.prefix(), Facts::names, keep).await?;
        Ok(found)
    }
}

pub(super) fn put_selection(transaction: Transaction, change: &SelectionChange) -> Transaction {
    let value = serde_json::to_vec(change).expect("a selection contains only strings");
    transaction.put_reserved(SELECTION.key(""), value, PutOptions::new().content_type(Record::CONTENT_TYPE))
}
