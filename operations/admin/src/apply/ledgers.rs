//! Reads what the ledgers of a cluster hold, for plans and exports.

use quorate_client::{Client, LedgerInfo};
use quorate_sigstore::{SignerRegistry, Signers};

use crate::trail::find;

/// How many ledgers or records are read at the same time.
pub(super) const CONCURRENT_READS: usize = 16;

/// The signers in a ledger, unless it has none, does not exist or was dropped.
pub(super) async fn read_signers(
    client: &Client,
    ledgers: &[LedgerInfo],
    log: &str,
) -> Result<Option<(SignerRegistry, Signers)>, quorate_sigstore::Error> {
    if find(ledgers, log).is_none_or(|ledger| ledger.archive.is_some()) {
        return Ok(None);
    }
    let registry = match Box::pin(SignerRegistry::open(client.ledger(log).single_ledger())).await {
        Err(quorate_sigstore::Error::NoLog(_)) => return Ok(None),
        opened => opened?,
    };
    let signers = Box::pin(registry.signers()).await?;
    Ok(Some((registry, signers)))
}

/// Any writer can put junk under the keys of a log, which must not block the administration of the cluster.
pub(super) const fn is_junk(error: &quorate_sigstore::Error) -> bool {
    matches!(error, quorate_sigstore::Error::Damaged(_) | quorate_sigstore::Error::Invalid { .. })
}
