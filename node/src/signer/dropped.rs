//! What the signer forgets of a dropped ledger. It keeps signing the final checkpoint, as for any idle ledger.

use quorate_core::name::LedgerName;

use super::signer::Signer;
use crate::sync::lock;

impl Signer {
    /// Frees what is in memory about the earlier checkpoints of a dropped ledger. The record of what this node signed stays.
    pub(crate) fn forget_dropped(&self, ledger: &LedgerName) {
        lock(&self.0.cosignatures).keep_only_head(ledger);
        self.0.witnesses.release_views(ledger);
    }
}
