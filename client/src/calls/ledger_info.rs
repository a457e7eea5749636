//! Looks up one ledger by name.

use super::cluster::LedgerInfo;
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Returns the entry of [`Client::list_ledgers`] with this name.
    ///
    /// # Errors
    /// [`Error::NotFound`] with the reason `unknown_ledger` if there is none.
    pub async fn ledger_info(&self, name: &str) -> Result<LedgerInfo, Error> {
        let found = self.list_ledgers().await?.into_iter().find(|ledger| ledger.name == name);
        found.ok_or_else(|| Error::not_found("unknown_ledger", format!("the cluster has no ledger {name}")))
    }
}
