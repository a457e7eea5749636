//! Answers the retry of a large request without replicating it again.
//!
//! Retries are normally recognised when their block is applied. On a slow link, that would put a second copy of a large request
//! behind the first one, so every retry would time out too, and delay all other writes.

use quorate_core::{entry::request_id, name::LedgerName};
use quorate_ledger::{block::Request, outcome::RequestOutcome};

use crate::{
    consensus::{Consensus, Role, Status},
    context::NodeContext,
    host,
};

/// Smaller requests are cheaper to replicate twice than to keep out of the pipeline.
pub(super) const LARGE_REQUEST_BYTES: usize = 2 << 20;

/// Waits for the entries in flight, which may hold an earlier attempt, and returns the outcome if one was committed. In case of
/// doubt it returns `None`, and applying the request decides.
pub(super) async fn earlier_outcome(
    node: &NodeContext,
    consensus: &Consensus,
    request: &Request,
) -> Option<RequestOutcome> {
    let last = consensus.log().bounds().last;
    let leads = |status: &Status| status.role == Role::Leader && status.isolation.is_none();
    let is_leader =
        leads(&*consensus.status().wait_for(|status| status.applied >= last || !leads(status)).await.ok()?);
    if !is_leader || !node.health.is_good() {
        return None;
    }
    let ledger = node.state.view().ledger(&LedgerName::new(&request.ledger).ok()?)?.clone();
    if ledger.dropped().is_some() {
        return None;
    }
    let now = node.clock.agreed().max(ledger.head().time);
    let id = request_id(&request.author, &request.idempotency_key).ok()?;
    let known = host::blocking(move || ledger.request(&id)).await.ok()?.ok()??;
    (now <= known.not_after).then_some(RequestOutcome::Known { index: known.index })
}
