//! Finds the earliest certified checkpoint that covers a size.
//!
//! Not every block has one: busy nodes skip checkpoints that nobody requests, and new members never sign earlier sizes.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::TreeSize;

use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::CheckpointOptions;
use crate::transport::{Failure, Rpc as _};

/// How long a replica has to respond. It may first wait a second for deferred signatures.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

impl Ledger {
    /// Like [`Ledger::checkpoint`], but returns a later checkpoint if the requested size is not certified: the earliest that a
    /// replica offers, or else the latest. It is not proven that no earlier one exists.
    ///
    /// # Errors
    /// Those of [`Ledger::checkpoint`], if no certified checkpoint covers the size.
    pub async fn checkpoint_covering(
        &self,
        options: CheckpointOptions,
    ) -> Result<Arc<CertifiedCheckpoint>, Error> {
        let Some(size) = options.size else { return self.checkpoint(options).await };
        let offered = self.earliest_offered(size, options.min_cosigners).await?;
        let error = match self.checkpoint(CheckpointOptions { size: Some(offered), ..options }).await {
            Err(error) if is_uncertified(&error, offered != size) => error,
            result => return result,
        };
        let latest = self.checkpoint(CheckpointOptions { size: None, ..options }).await?;
        if latest.checkpoint().size >= size { Ok(latest) } else { Err(error) }
    }

    /// Asks every replica, because one that was down or received a snapshot lacks cosignatures that the others have.
    async fn earliest_offered(&self, size: TreeSize, min_cosigners: Option<u32>) -> Result<TreeSize, Error> {
        let session = self.begin(None).await?;
        let request = session.checkpoint_request(Some(size), min_cosigners, Duration::ZERO);
        let replicas = session.state.shared.replicas.distinct();
        let mut responses = FuturesUnordered::new();
        for replica in &replicas {
            responses.push(request.clone().probe(replica, PROBE_TIMEOUT));
        }
        let mut offers = Vec::new();
        while let Some(response) = responses.next().await {
            match response {
                Ok(_) => return Ok(size),
                Err(Failure::Uncertified { next: Some(next), .. }) if next > size => offers.push(next),
                Err(_) => {}
            }
        }
        Ok(offers.into_iter().min().unwrap_or(size))
    }
}

/// Whether a later checkpoint may avoid this error. A size that a replica offered is unproven, and may not exist at all.
fn is_uncertified(error: &Error, was_offered: bool) -> bool {
    match error {
        Error::Unavailable { .. } => true,
        Error::NotFound { reason, .. } => was_offered || reason == "former_members",
        _ => false,
    }
}
