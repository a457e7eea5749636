//! Repeats reads on other nodes after a false response or a refusal, which the client otherwise never does.

use std::sync::Arc;

use quorate_core::agreement::AgreementError;
use quorate_core::evidence::EvidenceKind;

use crate::client::Client;
use crate::error::{Distrust, Error};
use crate::transport::Replica;

/// The nodes on which a read can still be repeated, for callers that a single node must not be able to block.
#[derive(Debug)]
pub struct Failover {
    client: Client,
    untried: std::vec::IntoIter<Arc<Replica>>,
}

impl Client {
    /// Prepares to repeat a read once on each other node. Call this before the first attempt.
    #[must_use]
    pub fn failover(&self) -> Failover {
        Failover { client: self.clone(), untried: self.shared.replicas.other_readers().into_iter() }
    }
}

impl Failover {
    /// If a single node can have caused `error` and another one is left, directs the client's reads there and returns true.
    /// Two certified histories that contradict each other are always final.
    pub fn retry_after(&mut self, error: &Error) -> bool {
        let is_final = match error {
            Error::Untrusted { what, .. } => matches!(
                &**what,
                Distrust::Agreement(AgreementError::Contradiction(evidence)) if evidence.kind() != EvidenceKind::Rollback
            ),
            Error::Unavailable { .. } | Error::NotAgreed { .. } | Error::TrustStore(_) | Error::Config(_) => {
                true
            }
            _ => false,
        };
        let Some(next) = self.untried.next().filter(|_| !is_final) else { return false };
        self.client.shared.replicas.prefer(&next);
        true
    }
}
