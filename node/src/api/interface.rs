//! The shared handle of the interface, and how a call finds a ledger.
//!
//! If a ledger or size that the caller names is missing here, it is looked up again after a read barrier before the call is refused:
//! this replica may only be behind.

use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use quorate_core::{
    block::BlockKey,
    name::LedgerName,
    position::{LogIndex, TreeSize},
};
use tokio::sync::watch;

use super::{
    auth::{announcements::Announcements, expiry_watch::ExpiryWatch, unnamed_callers::UnnamedCallers},
    backend::Backend,
    errors::{self, Problem, Reason},
    keys::prepared_pages::PreparedPages,
    limits::{accounts::Accounts, shares::Pool},
    log::proofs::RecentProofs,
    monitoring::{call_metrics::CallMetrics, stalls::Stalls},
};
use crate::{
    activity::Activity,
    audit_trail::AuditTrail,
    clock::Clock,
    config::SharedQuotas,
    consensus::{LogId, Preview, ReadError},
    context::NodeContext,
    conviction::Convictions,
    evidence::EvidenceFiles,
    health::DiskGuard,
    host,
    membership::MembershipService,
    oidc::IssuerKeys,
    peer::Peers,
    sequencer::SubmitError,
    signer::Requirement,
    store::{
        faults::StoreFault,
        state::{LedgerView, ReadView},
    },
    throttle::{Load, Rates, Throttle},
};

/// Maximum concurrent log streams.
pub(super) const MAX_STREAMS: usize = 512;

/// Maximum concurrent commit streams; each waits for its client most of the time.
pub(super) const MAX_COMMIT_STREAMS: usize = 1_024;

/// The parts that the interface of a node is made of.
pub struct ApiParts {
    /// The node's identity and its applied state.
    pub node: NodeContext,
    /// Consensus, sequencer and signer.
    pub backend: Arc<dyn Backend>,
    /// Where this node's files are, to report the free space.
    pub data_dir: PathBuf,
    /// Whether there is enough free space for writes.
    pub disk: DiskGuard,
    /// Changes the members; `None` where that is not possible.
    pub membership: Option<MembershipService>,
    /// Records actions and denials; `None` where that is not possible.
    pub audit_trail: Option<AuditTrail>,
    /// Proofs that another node lied.
    pub evidence: EvidenceFiles,
    /// Acts on submitted evidence; `None` where there are no peers.
    pub convictions: Option<Convictions>,
    /// Attests logins; `None` where there are no peers.
    pub attester: Option<Attester>,
    /// Background activity, for the status and the metrics.
    pub activity: Activity,
    /// How much clients write; reads of the log are slower while they do.
    pub load: Load,
    pub quotas: SharedQuotas,
    /// Whether metrics leave out the names of ledgers that are not public.
    pub hides_private_ledgers: bool,
}

/// What a node needs to attest logins, and to have its peers attest them.
pub struct Attester {
    /// This node's block key.
    pub key: BlockKey,
    pub peers: Peers,
}

/// The interface of a node. Cheap to clone.
#[derive(Clone)]
pub struct Api(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub(super) parts: ApiParts,
    /// Calls in flight.
    pub(super) calls: Arc<Pool>,
    /// What counts towards rates and quotas.
    pub(super) accounts: Accounts,
    /// Log streams.
    pub(super) streams: Arc<Pool>,
    pub(super) commit_streams: Arc<Pool>,
    /// True once this node stops; this ends streams that have no end of their own.
    pub(super) stopping: watch::Sender<bool>,
    pub(super) call_metrics: CallMetrics,
    pub(super) recent_proofs: RecentProofs,
    pub(super) prepared_pages: PreparedPages,
    /// Limits how fast log contents are read.
    pub(super) contents_throttle: Mutex<Throttle>,
    /// When the last question to the leader began that was asked before refusing a caller, monotonic.
    pub(super) caught_up: tokio::sync::Mutex<Option<Duration>>,
    /// Whether a read barrier has passed since the start, and since the last long time without a leader.
    pub(super) is_caught_up: AtomicBool,
    pub(super) stalls: Stalls,
    pub(super) unnamed: UnnamedCallers,
    pub(super) expiry: ExpiryWatch,
    /// How many keys were announced of late.
    pub(super) announcements: Announcements,
    /// The same limit for reports of backups, which any reader of all ledgers can send.
    pub(super) backup_reports: Announcements,
    /// The public keys of identity providers.
    pub(super) issuer_keys: IssuerKeys,
    /// Held while the login of a certificate is recorded, so that concurrent writes record only one.
    pub(super) certificate_logins: tokio::sync::Mutex<()>,
}

/// When a call must be answered.
#[derive(Debug, Clone)]
pub(crate) struct Deadline {
    clock: Clock,
    /// Monotonic.
    end: Duration,
}

impl Deadline {
    /// `time` from now.
    pub(crate) fn after(clock: &Clock, time: Duration) -> Self {
        Self { clock: clock.clone(), end: clock.monotonic().saturating_add(time) }
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.end.saturating_sub(self.clock.monotonic())
    }

    /// How long to wait for something: slightly less than the time left, so that the caller still learns why
    /// it did not happen.
    pub(crate) fn patience(&self) -> Duration {
        let left = self.remaining();
        left.saturating_sub(left / 16)
    }
}

impl Api {
    #[must_use]
    pub fn new(parts: ApiParts) -> Self {
        let calls = Pool::new("calls", parts.node.limits.calls);
        let rates = Rates { idle: 0, busy: parts.node.limits.busy_log_bytes_per_second };
        let contents_throttle =
            Mutex::new(Throttle::new(rates, parts.load.clone(), parts.node.clock.clone()));
        Self(Arc::new(Inner {
            issuer_keys: IssuerKeys::new(parts.node.clock.clone()),
            parts,
            calls,
            accounts: Accounts::default(),
            streams: Pool::new("streams", MAX_STREAMS),
            commit_streams: Pool::new("commit_streams", MAX_COMMIT_STREAMS),
            stopping: watch::Sender::new(false),
            call_metrics: CallMetrics::default(),
            recent_proofs: RecentProofs::default(),
            prepared_pages: PreparedPages::default(),
            contents_throttle,
            caught_up: tokio::sync::Mutex::default(),
            is_caught_up: AtomicBool::new(false),
            stalls: Stalls::default(),
            unnamed: UnnamedCallers::default(),
            expiry: ExpiryWatch::default(),
            certificate_logins: tokio::sync::Mutex::default(),
            announcements: Announcements::default(),
            backup_reports: Announcements::default(),
        }))
    }

    pub(super) fn parts(&self) -> &ApiParts {
        &self.0.parts
    }

    pub(super) fn backend(&self) -> &dyn Backend {
        &*self.0.parts.backend
    }

    /// The currently applied state.
    pub(super) fn view(&self) -> Arc<ReadView> {
        self.0.parts.node.state.view()
    }

    /// Waits until the applied state includes everything that was acknowledged before the call, revocations too.
    pub(super) async fn read_barrier(&self) -> Result<(), Problem> {
        self.read_barrier_with(None).await.map(drop)
    }

    /// The same with a [`Preview`]. Returns the position that was waited for.
    pub(super) async fn read_barrier_with(&self, preview: Option<Preview<'_>>) -> Result<LogId, Problem> {
        let position = self.wait_for_leader_position(preview).await?;
        // A new cluster has a leader shortly before it has its ledgers. Clients would take "not found" as final.
        if self.is_bootstrapping() {
            return Err(SubmitError::NotFounded.into());
        }
        Ok(position)
    }

    /// Whether this node has yet to apply the first transaction of a new cluster.
    pub(super) fn is_bootstrapping(&self) -> bool {
        self.view().cluster().registry.cosigners().is_none()
    }

    /// Waits until this node has applied what the leader had committed before the call.
    pub(super) async fn wait_for_leader_position(
        &self,
        preview: Option<Preview<'_>>,
    ) -> Result<LogId, ReadError> {
        // The coercion shortens the lifetime of the trait object to that of the call.
        let preview = preview.map(|preview| -> Preview<'_> { preview });
        let position = self.backend().read_barrier(preview).await?;
        // Every read passes here, and a store would move the flag's cache line between CPUs each time.
        if !self.0.is_caught_up.load(Ordering::Relaxed) {
            self.0.is_caught_up.store(true, Ordering::Release);
        }
        Ok(position)
    }

    /// A ledger of the current view. If it is missing or `enough` refuses it, it is looked up again after a
    /// read barrier.
    pub(super) async fn find(
        &self,
        name: &LedgerName,
        enough: impl Fn(&LedgerView) -> Result<(), tonic::Status>,
    ) -> Result<Arc<LedgerView>, Problem> {
        let look = || find(&self.view(), name).and_then(|ledger| enough(&ledger).map(|()| ledger));
        if let Ok(ledger) = look() {
            return Ok(ledger);
        }
        self.check_not_dropped(name)?;
        self.read_barrier().await?;
        Ok(look()?)
    }

    /// A drop is final, so this needs no read barrier.
    pub(super) fn check_not_dropped(&self, name: &LedgerName) -> Result<(), tonic::Status> {
        self.view().cluster().dropped.get(name).map_or(Ok(()), |dropped| Err(errors::dropped(dropped)))
    }

    /// The latest certified size within a view; zero if there is none.
    pub(super) async fn latest_certified(&self, ledger: &LedgerView) -> TreeSize {
        self.backend().certify_deferred(ledger, ledger.size()).await;
        self.backend().certified_size(&ledger.head().name).min(ledger.size())
    }

    /// Refuses to wait for more cosignatures than there are cosigners. Outside witnesses are checked when
    /// they are waited for.
    pub(super) fn check_cosigners(&self, need: &Requirement, field: &str) -> Result<(), Problem> {
        let wanted = need.cosigners.saturating_sub(need.named().count());
        if wanted == 0 {
            return Ok(());
        }
        let view = self.view();
        let known = view.cluster().registry.cosigners().map_or(usize::MAX, |set| set.cosigners.len());
        if wanted > known {
            let problem = format_args!("{wanted} cosignatures: the cluster has {known} cosigners");
            return Err(Reason::TooManyCosigners.of(field, problem).into());
        }
        Ok(())
    }
}

/// A ledger whose entries are stored here.
pub(super) fn find(view: &ReadView, name: &LedgerName) -> Result<Arc<LedgerView>, tonic::Status> {
    let ledger = view.ledger(name).ok_or_else(|| {
        Reason::UnknownLedger.of("ledger", format_args!("there is no ledger {name}: create it first"))
    })?;
    match ledger.dropped() {
        None => Ok(Arc::clone(ledger)),
        Some(dropped) => Err(errors::dropped(dropped)),
    }
}

/// Refuses a size beyond the end of a ledger.
pub(crate) fn check_size(ledger: &LedgerView, size: TreeSize, field: &str) -> Result<(), tonic::Status> {
    if size > ledger.size() {
        let problem = format_args!("{size} is beyond the end: the ledger has size {}", ledger.size());
        return Err(Reason::SizeBeyondEnd.of(field, problem));
    }
    Ok(())
}

/// Refuses a log index beyond the end of a ledger.
pub(crate) fn check_index(
    ledger: &LedgerView,
    index: Option<LogIndex>,
    field: &str,
) -> Result<(), tonic::Status> {
    match index {
        Some(index) if !ledger.size().contains(index) => {
            let problem =
                format_args!("log index {index} is beyond the end: the ledger has size {}", ledger.size());
            Err(Reason::IndexBeyondEnd.of(field, problem))
        }
        _ => Ok(()),
    }
}

/// Runs work that may read a lot on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    match host::blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(StoreFault::io("a thread that reads", error).into()),
    }
}
