//! Closes a gate after a restore, which may have lost untrusts, until an administrator accepts it.

use quorate_client::{Client, Ledger};

use crate::decision::{Refusal, Rule};
use crate::error::Error;

/// Why a gate refuses every artifact for now.
#[derive(Debug)]
pub(crate) struct UnacceptedRestore(String);

impl UnacceptedRestore {
    /// `ledgers` are those that the gate's decisions depend on.
    pub(crate) async fn find(client: &Client, ledgers: &[&Ledger]) -> Result<Option<Self>, Error> {
        let Some(restore) = client.restore().await?.filter(|restore| !restore.accepted) else {
            return Ok(None);
        };
        if restore.hardened {
            return Ok(Some(Self("it may have lost untrusts".to_owned())));
        }
        for ledger in ledgers {
            if let Some(seen) = ledger.lost_checkpoint(&restore).await? {
                let loss = format!(
                    "it has lost entries that this gate has seen ({} at size {})",
                    seen.origin, seen.size
                );
                return Ok(Some(Self(loss)));
            }
        }
        Ok(None)
    }

    pub(crate) fn refusal(&self, artifact: &str) -> Refusal {
        Refusal::new(
            Rule::Restore,
            artifact,
            format!("the cluster was restored, {}, and no administrator has accepted that", self.0),
            "an administrator runs `quorate backup reconcile` and `quorate backup accept` (docs/operations/restore.md); until \
             then, use the break-glass procedure (docs/gates.md)",
        )
    }
}
