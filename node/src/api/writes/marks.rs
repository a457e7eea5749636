//! The leader's check of marks, and its stamp ([`quorate_ledger::marks`]), for every transaction of a client.
//!
//! Replicas repeat the check only in a cluster with signed writes, so it must use the roles as they were when the call began, or later ones. A leader has applied
//! everything that it has acknowledged, but a new one must first apply what its predecessors have.

use bytes::Bytes;
use quorate_core::{
    answer::Meta, entry::request_id, name::LedgerName, position::LogIndex, system::access::ANONYMOUS,
};
use quorate_ledger::{
    block::Request,
    marks,
    outcome::{Rejection, RequestOutcome},
};

use crate::api::{
    errors::Problem,
    interface::{Api, blocking},
};

impl Api {
    /// Stamps a request and its metadata. Returns an outcome if the request must not be submitted.
    pub(super) async fn admit_marks(
        &self,
        request: &mut Request,
        meta: &mut Meta,
        ledger: &LedgerName,
        is_signed: bool,
    ) -> Result<Option<RequestOutcome>, Problem> {
        // The rare paths are boxed, so that the future of an ordinary write stays small.
        if self.backend().is_taking_over() {
            Box::pin(self.wait_for_leader_position(None)).await?;
        }
        let check = || marks::admit(&self.view().cluster().access, request, ledger, is_signed, meta.salt);
        let mut checked = check();
        if checked.is_err() {
            // This node may be a follower that has not applied a grant yet.
            Box::pin(self.catch_up()).await;
            checked = check();
        }
        match checked {
            Ok(salt) => {
                (meta.salt, request.meta_salt) = (salt, Bytes::copy_from_slice(&salt));
                Ok(None)
            }
            Err(denial) => Ok(Some(match Box::pin(self.committed_before(request, ledger)).await? {
                Some(index) => RequestOutcome::Known { index },
                None => RequestOutcome::Rejected(Rejection::Denied(denial)),
            })),
        }
    }

    /// Finds an earlier attempt as the transition function does. A denial states that the request had no effect, which is untrue if
    /// it was committed before an upgrade or a change of roles.
    async fn committed_before(
        &self,
        request: &Request,
        name: &LedgerName,
    ) -> Result<Option<LogIndex>, Problem> {
        let Some(ledger) = self.view().ledger(name).cloned() else { return Ok(None) };
        let now = self.parts().node.clock.agreed().max(ledger.head().time);
        let ids =
            [request.author.as_str(), ANONYMOUS].map(|author| request_id(author, &request.idempotency_key));
        blocking(move || {
            for id in ids.iter().flatten() {
                if let Some(known) = ledger.request(id)?.filter(|known| now <= known.not_after) {
                    return Ok(Some(known.index));
                }
            }
            Ok(None)
        })
        .await
    }
}
