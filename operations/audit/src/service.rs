//! A complete auditor: all checks on several ledgers, and optionally a witness, with their state in one directory.
//!
//! ```text
//! <dir>/<ledger>.audit        the recomputed state
//! <dir>/<ledger>.values       the log index up to which values were checked
//! <dir>/<ledger>.signatures   the log index up to which the signatures of authors were checked
//! <dir>/<ledger>.sigstore     the log index up to which its Sigstore log was recomputed
//! <dir>/<ledger>.retired      its origins in earlier clusters, which are no longer cosigned
//! <dir>/witness.key           if it exists, recomputed checkpoints are cosigned
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quorate_client::files::{FileError, create_directory};
use quorate_client::{Client, Error, Ledger, LogIndex, Policy, ReadOptions};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::report::{optional_text, text};
use quorate_sigstore::Log;
use quorate_trail::Trail;
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::auditor::{AuditError, Auditor, Bounds};
use crate::follow::{FollowError, Followed, Options, Submissions, follow, lacks_cosigners};
use crate::log_witness::LogWitness;
use crate::overview::{Overview, PublicLedgers, opaque_label};
use crate::progress::Progress;
use crate::signatures::SignatureCheck;
use crate::sigstore::{self, GatewayError, SigstoreConfig};
use crate::store::StoreError;
use crate::succession::{Succession, SuccessionError, carry_over, is_retired, state_file};
use crate::transactions::{Bookmark, Check, check_values};
use crate::witness::{self, Witness, WitnessKeyError};
use crate::witness_server::{self, Witnesses};

/// Submissions of a ledger that wait for its audit, at most.
const SUBMISSIONS: usize = 64;
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const GATEWAY_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after `_system` could not be read.
const SYSTEM_RETRY: Duration = Duration::from_secs(10);

/// The configuration of a [`Service`].
#[derive(Debug, Clone)]
pub struct ServiceConfig {
    /// The directory for the state. It is created if it does not exist.
    pub directory: PathBuf,
    /// The ledgers to audit; see [`all_ledgers`].
    pub ledgers: Vec<LedgerName>,
    /// Also audit every other ledger of the cluster, as soon as it exists. This has no effect with `once`.
    pub new_ledgers: bool,
    /// Also audit the later ledgers of this trail, as soon as they exist; see [`trail_ledgers`]. This has no effect with `once`.
    pub trail: Option<LedgerName>,
    /// Check the signatures of authors and administrators.
    pub signatures: bool,
    /// Count an audit as complete although its ledger was dropped before it reached the end.
    pub allow_dropped: bool,
    /// Stop when everything that is certified has been checked.
    pub once: bool,
    /// Also read and check every value.
    pub values: bool,
    /// How often the replicas are compared.
    pub compare_every: Duration,
    /// Cache sizes for each ledger.
    pub bounds: Bounds,
    /// Also serve as a witness. This requires a [key](crate::ensure_witness_key).
    pub witness: Option<WitnessConfig>,
    /// Also audit a Sigstore log.
    pub sigstore: Option<SigstoreConfig>,
}

/// The configuration of the witness endpoint, `POST /add-checkpoint` (c2sp.org/tlog-witness).
#[derive(Debug, Clone)]
pub struct WitnessConfig {
    /// The address of the HTTP server.
    pub listen: SocketAddr,
    /// The logs whose checkpoints are accepted.
    pub logs: Policy,
}

/// Something that the caller may want to log. The audit continues.
#[derive(Debug, Clone, Copy)]
pub enum Event<'a> {
    /// The state of a ledger was carried over from an earlier cluster.
    CarriedOver(&'a Succession),
    /// The state of a ledger was opened, and its audit starts at `next`. Metrics show `label` while the ledger is private.
    Opened { ledger: &'a LedgerName, next: LogIndex, label: &'a str },
    /// A ledger was dropped. Its entries from `audited` on are not audited, unless the client reads archives.
    Dropped { ledger: &'a LedgerName, size: u64, audited: u64 },
    /// New ledgers cannot be found at the moment.
    LedgersUnlisted(&'a Error),
    /// The audit of a ledger makes no progress, and keeps trying.
    Stalled { ledger: &'a LedgerName, problem: &'a str },
    /// A gateway will be asked for its checkpoint again later.
    GatewayUnchecked(&'a GatewayError),
    /// A restart will repeat some checks of values or signatures.
    ProgressNotSaved(&'a FileError),
    /// The signatures of authors cannot be checked at the moment.
    SignaturesUnchecked { ledger: &'a LedgerName, error: &'a Error },
}

/// A ledger in which the audit found nothing wrong.
#[derive(Debug, Clone, Serialize)]
pub struct AuditedLedger {
    #[serde(rename = "ledger", serialize_with = "text")]
    pub name: LedgerName,
    /// The size and the root that were recomputed.
    #[serde(flatten)]
    pub followed: Followed,
    /// The number of author signatures that this run verified, or `None` if it could not check them.
    #[serde(serialize_with = "optional_text")]
    pub signatures: Option<u64>,
    /// The final size, if the audit ended because the ledger was dropped. It may be larger than the recomputed one.
    #[serde(serialize_with = "optional_text")]
    pub dropped_at: Option<u64>,
    /// The log index from which a dropped ledger lacks some or all checks.
    #[serde(serialize_with = "optional_text")]
    pub unaudited_from: Option<u64>,
}

/// A [`Service`] could not start, or has stopped.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// The audit of a ledger failed, possibly with a [`Finding`](crate::Finding).
    #[error("{source}")]
    Ledger { name: LedgerName, source: Box<FollowError> },
    #[error(transparent)]
    Client(#[from] Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Key(#[from] WitnessKeyError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
    #[error(transparent)]
    Sigstore(#[from] quorate_sigstore::Error),
    #[error(transparent)]
    Gateway(#[from] GatewayError),
    #[error(transparent)]
    Succession(#[from] SuccessionError),
    #[error(
        "this witness key has moved on from {0} to a restored cluster, and never cosigns that origin again"
    )]
    Retired(String),
    #[error("the policy does not list the log of ledger {0}")]
    NotInPolicy(LedgerName),
    #[error("a witness needs a key, and there is none")]
    NoKey,
    #[error("cannot listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("the witness has stopped")]
    WitnessStopped,
}

impl Diagnose for ServiceError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Ledger { source, .. } => match &**source {
                FollowError::Client(error) => error.diagnose(),
                FollowError::Audit { source, .. } if matches!(**source, AuditError::Finding(_)) => {
                    Kind::Unverified.diagnosis()
                }
                FollowError::Audit { .. } => Kind::Failed.diagnosis(),
            },
            Self::Client(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Key(error) => error.diagnose(),
            Self::Sigstore(error) => error.diagnose(),
            Self::Succession(error) => error.diagnose(),
            Self::Retired(_) => {
                Kind::Failed.advise("check the policy; to audit that cluster again, use another --dir")
            }
            Self::NoKey => Kind::Invalid.advise("`quorate audit key` creates one"),
            _ => Kind::Failed.diagnosis(),
        }
    }
}

/// An auditor that has opened its files and its port, and is ready to [run](Service::run).
pub struct Service {
    client: Client,
    overview: Arc<Overview>,
    config: ServiceConfig,
    signatures: SignatureCheck,
    audits: Vec<LedgerAudit>,
    witness: Option<(TcpListener, Witnesses)>,
}

impl Service {
    /// Opens the state of each ledger, and binds the port of the witness.
    ///
    /// # Errors
    /// If the cluster, the directory or the port cannot be used.
    pub async fn open(
        client: &Client,
        config: ServiceConfig,
        report: impl Fn(Event<'_>),
    ) -> Result<Self, ServiceError> {
        let (directory, overview) = (&config.directory, Arc::new(Overview::default()));
        create_directory(directory)?;
        for step in carry_over(client, directory, &config.ledgers, &[]).await? {
            report(Event::CarriedOver(&step));
        }
        let (mut audits, mut audited) = (Vec::new(), BTreeMap::new());
        for name in &config.ledgers {
            let mut audit = LedgerAudit::open(client, &config, name, &overview, &report).await?;
            audit.options.submissions = config.witness.as_ref().map(|witness| {
                let (sender, queue) = mpsc::channel(SUBMISSIONS);
                audited.insert(audit.auditor.origin().to_owned(), sender);
                Submissions { logs: witness.logs.clone(), queue }
            });
            audits.push(audit);
        }
        let mut witness = None;
        if let Some(WitnessConfig { listen: address, logs }) = config.witness.clone() {
            let key = witness::load_key(directory)?.ok_or(ServiceError::NoKey)?;
            let mut retired = BTreeSet::new();
            for origin in logs.logs().iter().map(|log| log.key().name()) {
                retired.extend(is_retired(directory, origin)?.then(|| origin.to_owned()));
            }
            let others = LogWitness::open(directory, key, logs)?;
            let listener = quorate_net::bind(address)
                .and_then(TcpListener::from_std)
                .map_err(|source| ServiceError::Listen { address, source })?;
            witness = Some((listener, Witnesses { others, audited, retired }));
        }
        let signatures = SignatureCheck::new(client.clone(), config.once);
        Ok(Self { client: client.clone(), overview, signatures, config, audits, witness })
    }

    /// The progress of each ledger, for metrics and readiness checks.
    #[must_use]
    pub fn overview(&self) -> Arc<Overview> {
        Arc::clone(&self.overview)
    }

    /// Audits until the future is dropped. With [`ServiceConfig::once`], it returns the ledgers sorted by name.
    ///
    /// # Errors
    /// The first failure in any ledger stops all audits. Their files are closed before this returns.
    pub async fn run(self, report: impl Fn(Event<'_>)) -> Result<Vec<AuditedLedger>, ServiceError> {
        let Self { client, overview, config, signatures, audits, witness } = self;
        let (mut closed, (opened, mut new_audits)) = (Vec::new(), mpsc::unbounded_channel());
        let auditing = async {
            let mut start = |audit: LedgerAudit| {
                closed.push(audit.auditor.closed());
                audit.run(&config, &signatures, &report)
            };
            let mut running: FuturesUnordered<_> = audits.into_iter().map(&mut start).collect();
            let mut done: Vec<AuditedLedger> = Vec::new();
            loop {
                tokio::select! {
                    Some(audit) = new_audits.recv() => running.push(start(audit)),
                    ended = running.try_next() => match ended? {
                        Some(ledger) => done.push(ledger),
                        None => return Ok(done),
                    },
                }
            }
        };
        let witnessing = async {
            match witness {
                Some((listener, witnesses)) => witness_server::serve(listener, witnesses).await,
                None => std::future::pending().await,
            }
        };
        let result = tokio::select! {
            () = witnessing => Err(ServiceError::WitnessStopped),
            error = watch_system(&client, &config, &overview, &opened, &report), if !config.once => Err(error),
            done = auditing => done,
        };
        // A cancelled audit may still be recomputing on a blocking thread, which holds the lock on its file.
        join_all(closed).await;
        let mut done = result?;
        done.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(done)
    }
}

/// Keeps up with the ledgers of the cluster, and with which of them are public. Returns only what must stop the service.
async fn watch_system(
    client: &Client,
    config: &ServiceConfig,
    overview: &Overview,
    opened: &mpsc::UnboundedSender<LedgerAudit>,
    report: &impl Fn(Event<'_>),
) -> ServiceError {
    let (system, mut seen) = (client.ledger(LedgerName::SYSTEM), None);
    loop {
        let look = async {
            let size = system.current_checkpoint(ReadOptions::new()).await?.checkpoint().size;
            if seen == Some(size) {
                return Ok(());
            }
            overview.set_public(PublicLedgers::read(client).await?);
            let known: BTreeSet<_> = overview.audits().into_iter().map(|audit| audit.name).collect();
            let all = match &config.trail {
                _ if config.new_ledgers => all_ledgers(client).await?,
                Some(trail) => trail_ledgers(client, trail).await?,
                None => Vec::new(),
            };
            for name in all.iter().filter(|name| !known.contains(*name)) {
                let mut audit = LedgerAudit::open(client, config, name, overview, report).await?;
                // The port of the witness answers for such a log from another record of what the key has signed.
                if config.witness.as_ref().is_some_and(|it| it.logs.log(audit.auditor.origin()).is_some()) {
                    audit.options.witness = None;
                }
                opened.send(audit).ok();
            }
            seen = Some(size);
            Ok::<_, ServiceError>(())
        };
        let failure = match look.await {
            Ok(()) => None,
            Err(ServiceError::Client(error)) if !error.is_untrusted() || lacks_cosigners(&error) => {
                Some(error)
            }
            Err(error) => return error,
        };
        if let Some(error) = &failure {
            // An outage must not change the labels, because alerts would start again.
            if !matches!(error, Error::Unavailable { .. }) {
                overview.set_public(PublicLedgers::None);
                seen = None;
            }
            if config.new_ledgers && !overview.may_lack_ledgers() {
                report(Event::LedgersUnlisted(error));
            }
        }
        overview.set_may_lack_ledgers(config.new_ledgers && failure.is_some());
        tokio::time::sleep(if failure.is_some() { SYSTEM_RETRY } else { config.compare_every }).await;
    }
}

struct LedgerAudit {
    name: LedgerName,
    ledger: Ledger,
    auditor: Auditor,
    options: Options,
    progress: Arc<Progress>,
}

impl LedgerAudit {
    async fn open(
        client: &Client,
        config: &ServiceConfig,
        name: &LedgerName,
        overview: &Overview,
        report: &impl Fn(Event<'_>),
    ) -> Result<Self, ServiceError> {
        let (directory, bounds) = (&config.directory, config.bounds);
        let ledger = client.ledger(name.as_str()).single_ledger();
        let log_key = log_key_of(&ledger, name).await?;
        let (origin, label) = (log_key.name().to_owned(), opaque_label(&log_key));
        let witness = witness::load_key(directory)?.map(Witness::new);
        if witness.is_some() && is_retired(directory, &origin)? {
            return Err(ServiceError::Retired(origin));
        }
        let path = state_file(directory, name);
        let auditor = tokio::task::spawn_blocking(move || Auditor::open(&path, &origin, bounds)).await??;
        report(Event::Opened { ledger: name, next: auditor.next(), label: &label });
        let progress = Arc::new(Progress::default());
        progress.allow_dropped(config.allow_dropped);
        overview.add(name.clone(), label, Arc::clone(&progress));
        let options =
            Options { once: config.once, compare_every: config.compare_every, witness, submissions: None };
        Ok(Self { name: name.clone(), ledger, auditor, options, progress })
    }

    async fn run(
        self,
        config: &ServiceConfig,
        check: &SignatureCheck,
        report: &impl Fn(Event<'_>),
    ) -> Result<AuditedLedger, ServiceError> {
        let Self { name, ledger, auditor, options, progress } = self;
        let bookmark = |check| Bookmark::of(&config.directory, &name, check);
        let save = |bookmark: &Bookmark, next| {
            bookmark.write(next).unwrap_or_else(|error| report(Event::ProgressNotSaved(&error)));
        };
        let values = async {
            if !config.values {
                return Ok(());
            }
            let bookmark = bookmark(Check::Values);
            let checked = check_values(&ledger, bookmark.read(), config.once, |next| save(&bookmark, next));
            checked.await.inspect(|()| progress.check_ended(bookmark.read()))
        };
        let signatures = async {
            if !config.signatures {
                return Ok(None);
            }
            let bookmark = bookmark(Check::Signatures);
            let hindered = |error: &Error| report(Event::SignaturesUnchecked { ledger: &name, error });
            check.run(&name, bookmark.read(), &progress, |next| save(&bookmark, next), hindered).await
        };
        let failed = |error| ServiceError::Ledger { name: name.clone(), source: Box::new(error) };
        let ledger_checks = async {
            let followed = reporting(follow(&ledger, auditor, options, &progress), &name, &progress, report);
            tokio::try_join!(followed, values, signatures).map_err(failed)
        };
        let sigstore_checks = async {
            let Some(sigstore) = config.sigstore.as_ref().filter(|it| it.ledger == name) else {
                return Ok(());
            };
            let (log, bookmark) = (Log::open(ledger.clone()).await?, bookmark(Check::Sigstore));
            let entries =
                sigstore::check_entries(&ledger, bookmark.read(), config.once, |next| save(&bookmark, next));
            let gateways = async {
                loop {
                    for gateway in &sigstore.gateways {
                        match sigstore::check_gateway(&ledger, &log, gateway).await.map_err(failed)? {
                            Err(error) if !config.once => report(Event::GatewayUnchecked(&error)),
                            result => result?,
                        }
                    }
                    if config.once {
                        return Ok(());
                    }
                    tokio::time::sleep(GATEWAY_INTERVAL).await;
                }
            };
            tokio::try_join!(async { entries.await.map_err(failed) }, gateways).map(drop)
        };
        let ((followed, (), signatures), ()) = tokio::try_join!(ledger_checks, sigstore_checks)?;
        let end = progress.snapshot();
        let unaudited_from = Some(end.audited()).filter(|audited| Some(*audited) < end.dropped_at);
        Ok(AuditedLedger { name, followed, signatures, dropped_at: end.dropped_at, unaudited_from })
    }
}

/// Runs an audit, and reports once that it has stalled or that its ledger was dropped.
async fn reporting<T>(
    audit: impl Future<Output = T>,
    ledger: &LedgerName,
    progress: &Progress,
    report: &impl Fn(Event<'_>),
) -> T {
    let mut audit = std::pin::pin!(audit);
    let (mut was_stalled, mut told) = (false, None);
    loop {
        let ended = tokio::time::timeout(REPORT_INTERVAL, &mut audit).await;
        let now = progress.snapshot();
        if let Some(problem) = now.problem.as_deref().filter(|_| !was_stalled) {
            report(Event::Stalled { ledger, problem });
        }
        was_stalled = now.problem.is_some();
        if let Some(size) = now.dropped_at
            && told.replace(now.audited()) != Some(now.audited())
        {
            report(Event::Dropped { ledger, size, audited: now.audited() });
        }
        if let Ok(ended) = ended {
            return ended;
        }
    }
}

/// Lists all ledgers of a cluster, including `_system` and `_audit`.
///
/// # Errors
/// If a call to the cluster fails.
pub async fn all_ledgers(client: &Client) -> Result<Vec<LedgerName>, Error> {
    let mut names = vec![LedgerName::system()];
    match client.ledger(LedgerName::AUDIT).policy().await {
        Ok(_) => names.push(LedgerName::audit()),
        Err(Error::NotFound { .. }) => {}
        Err(error) => return Err(error),
    }
    for ledger in client.list_ledgers().await? {
        names.extend(LedgerName::new(&ledger.name).ok().filter(|name| !name.is_system()));
    }
    Ok(names)
}

/// The ledger `name`, and if it was rotated, the later ledgers and the control ledger of its trail.
///
/// # Errors
/// If a call to the cluster fails.
pub async fn trail_ledgers(client: &Client, name: &LedgerName) -> Result<Vec<LedgerName>, Error> {
    let trail = Box::pin(Trail::open(&client.ledger(name.as_str()))).await?;
    let control = trail.is_rotated().then(|| trail.control());
    let ledgers = trail.members().iter().map(|member| &member.ledger).chain(&control);
    Ok(ledgers.filter_map(|ledger| LedgerName::new(ledger.name()).ok()).collect())
}

/// The key of a ledger's log, whose name is the origin, from the policy by which its checkpoints are verified.
async fn log_key_of(ledger: &Ledger, name: &LedgerName) -> Result<VerifierKey, ServiceError> {
    let policy = ledger.policy().await?;
    let mut keys = policy.logs().iter().map(|log| log.key());
    let ending = format!("/{name}");
    let found = keys.find(|key| key.name().ends_with(&ending)).cloned();
    found.ok_or_else(|| ServiceError::NotInPolicy(name.clone()))
}
