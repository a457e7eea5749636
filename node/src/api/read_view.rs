//! Chooses the view from which a read is served. A read uses one view of one ledger and nothing else.
//!
//! A read with bounded staleness uses the newest view if its checkpoint was cosigned recently enough. A linearizable read may use any
//! view that includes the position of its read barrier. While others write, the cosignatures of the newest view are another round trip
//! away. A read with proofs therefore takes an *early view* when the barrier begins, and has it certified while the barrier is confirmed.

use std::{sync::Arc, time::Duration};

use quorate_core::{
    name::LedgerName,
    position::{Epoch, TreeSize},
};

use super::{
    errors::Problem,
    interface::{Api, Deadline, check_index, check_size, find},
    validation::{Consistency, Options},
};
use crate::{
    clock::Clock,
    consensus::{LogId, PreviewStep},
    signer::Requirement,
    store::{
        faults::StoreFault,
        log::next_index,
        state::{LedgerView, ReadView},
    },
};

/// The pause before an outdated read is repeated. The block that outdated it may not be published yet.
const READ_AGAIN_AFTER: Duration = Duration::from_millis(10);

/// The longest barrier after which an early view is still used. A read must have time left to prove that a value has expired.
const LONGEST_BARRIER: Duration = Duration::from_secs(1);

/// The greatest age of an early view's last block, in seconds. Clients limit the age of cosignatures, and those of a checkpoint cannot
/// be renewed once the ledger has grown.
const OLDEST_BLOCK_S: u64 = 5;

/// A ledger as it was before a read barrier ended.
struct EarlyView {
    ledger: Arc<LedgerView>,
    applied: Option<LogId>,
    epoch: Epoch,
    /// When it was taken, on the monotonic clock.
    taken: Duration,
}

impl EarlyView {
    fn includes(&self, position: LogId) -> bool {
        next_index(self.applied) > position.index
    }

    /// Whether clients will accept its cosignatures. After a change of members, the new set signs only the newest checkpoint.
    fn is_recent(&self, newest: &ReadView, clock: &Clock) -> bool {
        self.epoch == newest.cluster().epoch
            && clock.monotonic().saturating_sub(self.taken) <= LONGEST_BARRIER
            && clock.agreed().as_secs().saturating_sub(self.ledger.head().time.as_secs()) <= OLDEST_BLOCK_S
    }
}

impl Api {
    /// Calls `respond` with the view for a read with these options, and again with the newest view while the result is
    /// [`Problem::Outdated`]. That needs no second barrier, because a later view includes the same position.
    pub(super) async fn read<T: prost::Message, F: Future<Output = Result<T, Problem>>>(
        &self,
        name: &LedgerName,
        options: &Options,
        deadline: &Deadline,
        respond: impl Fn(Arc<LedgerView>) -> F,
    ) -> Result<T, Problem> {
        self.check_cosigners(&options.need, "options.min_cosigners")?;
        let mut ledger = self.first_view(name, options).await?;
        loop {
            if options.prove && options.need.names_witnesses() {
                // Witnesses sign only some sizes: respond at a witnessed size that is not older than the view.
                let size = ledger.size();
                ledger = self.backend().reach(ledger, size, options.need, deadline.patience()).await?.view;
            }
            match respond(ledger).await {
                Err(Problem::Outdated) => {}
                result => return Ok(options.within_limit(result?)?),
            }
            tokio::time::sleep(READ_AGAIN_AFTER).await;
            ledger = find(&self.view(), name)?;
        }
    }

    async fn first_view(&self, name: &LedgerName, options: &Options) -> Result<Arc<LedgerView>, Problem> {
        if let Consistency::Stale(bound) = options.consistency
            && self.is_fresh(name, bound, options.need).await?
            && let Ok(ledger) = find_sufficient(&self.view(), name, options)
        {
            return Ok(ledger);
        }
        let mut early = None;
        let mut preview = |step| match step {
            PreviewStep::Take => early = self.early_view(name),
            PreviewStep::Discard => early = None,
        };
        let position = self.read_barrier_with(if options.prove { Some(&mut preview) } else { None }).await?;
        // The newest view decides whether the read is refused, for example because the ledger was dropped meanwhile.
        let newest = self.view();
        let ledger = find_sufficient(&newest, name, options)?;
        let is_usable = |early: &EarlyView| {
            early.ledger.size() < ledger.size()
                && early.includes(position)
                && early.is_recent(&newest, &self.parts().node.clock)
                && check_sufficient(&early.ledger, options).is_ok()
        };
        Ok(early.filter(is_usable).map_or(ledger, |early| early.ledger))
    }

    /// Takes the current view of a ledger, and starts its certification.
    fn early_view(&self, name: &LedgerName) -> Option<EarlyView> {
        let view = self.view();
        let ledger = Arc::clone(view.ledger(name).filter(|ledger| ledger.dropped().is_none())?);
        self.backend().prepare_certificate(name, ledger.size());
        let taken = self.parts().node.clock.monotonic();
        Some(EarlyView { ledger, applied: view.applied().last, epoch: view.cluster().epoch, taken })
    }

    /// Whether the newest certified checkpoint was cosigned at most `bound` ago.
    async fn is_fresh(&self, name: &LedgerName, bound: Duration, need: Requirement) -> Result<bool, Problem> {
        for attempt in 0..2 {
            let Ok(ledger) = find(&self.view(), name) else {
                return Ok(false);
            };
            let size = self.backend().certified_size(name).min(ledger.size());
            let age = self.age_of(&ledger, size, need).await?;
            if age.is_some_and(|age| age <= bound) {
                return Ok(true);
            }
            if attempt == 0 {
                self.backend().refresh(name, need).await;
            }
        }
        Ok(false)
    }

    /// Age of the oldest cosignature that `need` depends on, counting the newest first; `None` if there are
    /// too few.
    async fn age_of(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
        need: Requirement,
    ) -> Result<Option<Duration>, StoreFault> {
        let Some(root) = ledger.root_at(size)?.filter(|_| size > TreeSize::ZERO) else {
            return Ok(None);
        };
        let name = &ledger.head().name;
        let Ok(certified) = self.backend().certified(name, size, root, need, Duration::ZERO).await else {
            return Ok(None);
        };
        let enough = need.enough(self.backend().majority());
        let now = self.0.parts.node.clock.agreed().as_secs();
        Ok(certified.age_s(enough, now).map(Duration::from_secs))
    }
}

fn find_sufficient(
    view: &ReadView,
    name: &LedgerName,
    options: &Options,
) -> Result<Arc<LedgerView>, tonic::Status> {
    let ledger = find(view, name)?;
    check_sufficient(&ledger, options)?;
    Ok(ledger)
}

/// Refuses a view that ends before a size or index in the options.
fn check_sufficient(ledger: &LedgerView, options: &Options) -> Result<(), tonic::Status> {
    check_size(ledger, options.trusted, "options.trusted_size")?;
    check_index(ledger, options.at, "options.at")
}
