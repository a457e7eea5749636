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
use quorate_client::{Client, Error, Ledger, LogIndex, Policy};
use quorate_core::name::LedgerName;
use quorate_sigstore::Log;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::auditor::{Auditor, Bounds};
use crate::bookmark::{Bookmark, Check};
use crate::follow::{FollowError, Followed, Options, Submissions, follow};
use crate::log_witness::LogWitness;
use crate::progress::{Progress, Snapshot};
use crate::signatures::SignatureCheck;
use crate::sigstore::{self, GatewayError, SigstoreConfig};
use crate::store::StoreError;
use crate::succession::{Succession, SuccessionError, carry_over, is_retired, state_file};
use crate::values::check_values;
use crate::witness::Witness;
use crate::witness_key::{self, WitnessKeyError};
use crate::witness_server::{self, Witnesses};

/// Submissions of a ledger that wait for its audit, at most.
const SUBMISSIONS: usize = 64;
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const GATEWAY_INTERVAL: Duration = Duration::from_secs(10);

/// The configuration of a [`Service`].
#[derive(Debug, Clone)]
pub struct ServiceConfig {
    /// The directory for the state. It is created if it does not exist.
    pub directory: PathBuf,
    /// The ledgers to audit; see [`all_ledgers`].
    pub ledgers: Vec<LedgerName>,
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
    /// The state of a ledger was opened, and its audit starts at `next`.
    Opened { ledger: &'a LedgerName, next: LogIndex },
    /// A ledger was dropped. Its entries from `recomputed` on are not audited, unless the client reads archives.
    Dropped { ledger: &'a LedgerName, size: u64, recomputed: u64 },
    /// The audit of a ledger makes no progress, and keeps trying.
    Stalled { ledger: &'a LedgerName, problem: &'a str },
    /// A gateway will be asked for its checkpoint again later.
    GatewayUnchecked(&'a GatewayError),
    /// A restart will repeat some checks of values or signatures.
    ProgressNotSaved(&'a FileError),
    /// The signatures of authors cannot be checked at the moment.
    SignaturesUnchecked { ledger: &'a LedgerName, error: &'a Error },
}

/// A ledger that passed its audit.
#[derive(Debug, Clone)]
pub struct AuditedLedger {
    pub name: LedgerName,
    /// The size and the root that were recomputed.
    pub followed: Followed,
    /// The number of author signatures that this run verified, or `None` if it could not check them.
    pub signatures: Option<u64>,
    /// The final size, if the audit ended because the ledger was dropped. It may be larger than the recomputed one.
    pub dropped_at: Option<u64>,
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

/// An auditor that has opened its files and its port, and is ready to [run](Service::run).
pub struct Service {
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
        let (directory, bounds) = (&config.directory, config.bounds);
        create_directory(directory)?;
        for step in carry_over(client, directory, &config.ledgers, &[]).await? {
            report(Event::CarriedOver(&step));
        }
        let (mut audits, mut audited) = (Vec::new(), BTreeMap::new());
        for name in &config.ledgers {
            let ledger = client.ledger(name.as_str());
            let origin = origin_of(&ledger, name).await?;
            let witness = witness_key::load(directory)?.map(Witness::new);
            if witness.is_some() && is_retired(directory, &origin)? {
                return Err(ServiceError::Retired(origin));
            }
            let path = state_file(directory, name);
            let auditor =
                tokio::task::spawn_blocking(move || Auditor::open(&path, &origin, bounds)).await??;
            let submissions = config.witness.as_ref().map(|witness| {
                let (sender, queue) = mpsc::channel(SUBMISSIONS);
                audited.insert(auditor.origin().to_owned(), sender);
                Submissions { logs: witness.logs.clone(), queue }
            });
            let options =
                Options { once: config.once, compare_every: config.compare_every, witness, submissions };
            report(Event::Opened { ledger: name, next: auditor.next() });
            let progress = Arc::new(Progress::new());
            audits.push(LedgerAudit { name: name.clone(), ledger, auditor, options, progress });
        }
        let mut witness = None;
        if let Some(WitnessConfig { listen: address, logs }) = config.witness.clone() {
            let key = witness_key::load(directory)?.ok_or(ServiceError::NoKey)?;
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
        Ok(Self { signatures: SignatureCheck::new(client.clone(), config.once), config, audits, witness })
    }

    /// The progress of each ledger, for metrics and readiness checks.
    #[must_use]
    pub fn progress(&self) -> Vec<(LedgerName, Arc<Progress>)> {
        self.audits.iter().map(|audit| (audit.name.clone(), Arc::clone(&audit.progress))).collect()
    }

    /// Audits until the future is dropped. With [`ServiceConfig::once`], it returns the ledgers sorted by name.
    ///
    /// # Errors
    /// The first failure in any ledger stops all audits. Their files are closed before this returns.
    pub async fn run(self, report: impl Fn(Event<'_>)) -> Result<Vec<AuditedLedger>, ServiceError> {
        let Self { config, signatures, audits, witness } = self;
        let closed = join_all(audits.iter().map(|audit| audit.auditor.closed()));
        let audits: FuturesUnordered<_> =
            audits.into_iter().map(|audit| audit.run(&config, &signatures, &report)).collect();
        let witnessing = async {
            match witness {
                Some((listener, witnesses)) => witness_server::serve(listener, witnesses).await,
                None => std::future::pending().await,
            }
        };
        let result = tokio::select! {
            () = witnessing => Err(ServiceError::WitnessStopped),
            done = audits.try_collect::<Vec<_>>() => done,
        };
        // A cancelled audit may still be recomputing on a blocking thread, which holds the lock on its file.
        closed.await;
        let mut done = result?;
        done.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(done)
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
            check_values(&ledger, bookmark.read(), config.once, |next| save(&bookmark, next)).await
        };
        let signatures = async {
            let bookmark = bookmark(Check::Signatures);
            let hindered = |error: &Error| report(Event::SignaturesUnchecked { ledger: &name, error });
            check.run(&name, bookmark.read(), |next| save(&bookmark, next), hindered).await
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
        Ok(AuditedLedger { name, followed, signatures, dropped_at: progress.snapshot().dropped_at })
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
    let mut was_stalled = false;
    loop {
        let ended = tokio::time::timeout(REPORT_INTERVAL, &mut audit).await;
        let Snapshot { dropped_at, size: recomputed, problem, .. } = progress.snapshot();
        if let Some(problem) = problem.as_deref().filter(|_| !was_stalled) {
            report(Event::Stalled { ledger, problem });
        }
        was_stalled = problem.is_some();
        if let Some(size) = dropped_at {
            report(Event::Dropped { ledger, size, recomputed });
        }
        match (ended, dropped_at) {
            (Ok(ended), _) => return ended,
            (Err(_), Some(_)) => return audit.await,
            (Err(_), None) => {}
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

/// The origin of a ledger, from the policy by which its checkpoints are verified.
async fn origin_of(ledger: &Ledger, name: &LedgerName) -> Result<String, ServiceError> {
    let policy = ledger.policy().await?;
    let mut origins = policy.logs().iter().map(|log| log.key().name());
    let ending = format!("/{name}");
    let found = origins.find(|origin| origin.ends_with(&ending)).map(str::to_owned);
    found.ok_or_else(|| ServiceError::NotInPolicy(name.clone()))
}
