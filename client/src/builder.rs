//! Setting up a client.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use quorate_base::service::Reloading;
use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;
use quorate_core::system::dropped::DroppedLedger;
use quorate_verifier::{ClusterPolicyError, cluster_of, one_policy};
use rustls::RootCertStore;
use tokio::io::{AsyncRead, AsyncWrite};
use zeroize::Zeroizing;

use crate::api_key::ApiKey;
use crate::archive::{ArchiveSource, Archives, Offline};
use crate::client::Client;
use crate::credentials::{self, Credentials, Identity, LoadError, Warnings};
use crate::error::{ConfigError, Error};
use crate::evidence_dir::EvidenceDir;
use crate::membership::MembershipTracker;
use crate::options::{Agreement, Consistency, Settings};
use crate::policy_files::{Offer, PolicyFiles};
use crate::routing::{BeforeCall, Replicas};
use crate::session::Shared;
use crate::transport::{Connector, Diagnostics, Dialling, EndpointAddress};
use crate::trust::{MemoryTrust, TrustStore};

/// A credential, if one was set. An error is kept for [`ClientBuilder::build`]. Clones of a builder share the reloading.
type Source<T> = Option<Result<Arc<Reloading<T>>, Error>>;

fn fixed<T>(value: Result<T, Error>) -> Source<T> {
    Some(value.map(|value| Arc::new(Reloading::fixed(value))))
}

fn reload_from<T: 'static, const N: usize>(
    source: &mut Source<T>,
    paths: [PathBuf; N],
    load: fn(&[PathBuf; N]) -> Result<T, LoadError>,
) {
    if let Some(Ok(source)) = source {
        *source = Arc::new(Reloading::new(source.value(), paths, load));
    }
}

/// Builds a [`Client`]. Made by [`Client::builder`].
///
/// [Endpoints](ClientBuilder::endpoints) and a [policy](ClientBuilder::policy) are required. The rest has defaults.
#[derive(Clone, Default, derive_more::Debug)]
#[must_use]
// Leaves out keys and certificates.
#[debug("ClientBuilder {{ endpoints: {endpoints:?}, timeout: {:?}, trust: {trust:?}, .. }}", settings.timeout)]
pub struct ClientBuilder {
    endpoints: Vec<String>,
    policies: Vec<Policy>,
    trust: Option<Arc<dyn TrustStore>>,
    policy_files: Option<Arc<Reloading<Offer>>>,
    roots: Source<RootCertStore>,
    identity: Source<Identity>,
    warnings: Warnings,
    diagnostics: Diagnostics,
    connector: Option<Connector>,
    before_call: Option<BeforeCall>,
    archives: Option<Arc<dyn ArchiveSource>>,
    offline: Option<Offline>,
    plaintext: bool,
    accept_weaker_sets: bool,
    settings: Settings,
}

impl Client {
    /// Starts to set up a client.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }
}

impl ClientBuilder {
    /// Sets the addresses of the replicas, `https://host:port` each. List all of them, so that writes find the leader
    /// and the replicas can be compared.
    pub fn endpoints<I>(mut self, endpoints: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        self.endpoints = endpoints.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the trust policy: the keys of the logs and of the cosigners, and how many cosigners must have signed.
    ///
    /// A ledger whose log is not in the policy can be used if the log of `_system` is: its key is then looked up there.
    pub fn policy(self, policy: Policy) -> Self {
        self.policies([policy])
    }

    /// Sets the trust policies of several ledgers of one cluster, such as all the files that `quorate init` writes. They must
    /// have the same cosigners and quorum.
    pub fn policies(mut self, policies: impl IntoIterator<Item = Policy>) -> Self {
        self.policies = policies.into_iter().collect();
        self.policy_files = None;
        self
    }

    /// Replaces the [policies](Self::policies) when these files change. Call it after [`Self::policies`].
    ///
    /// The new policy must be for the same cluster, and name the current replicas or a set that a proven membership change
    /// leads to. Otherwise the old one stays in use. Trusted checkpoints and convictions are kept.
    pub fn reload_policies_from(mut self, paths: impl IntoIterator<Item = impl Into<PathBuf>>) -> Self {
        let paths: Vec<PathBuf> = paths.into_iter().map(Into::into).collect();
        let files = Reloading::new(Offer::default(), paths, |paths: &Vec<PathBuf>| Offer::read(paths));
        self.policy_files = Some(Arc::new(files));
        self
    }

    /// Sets where the last trusted checkpoints are kept. Default: in memory, so that they are lost when the process
    /// ends.
    pub fn trust(mut self, trust: Arc<dyn TrustStore>) -> Self {
        self.trust = Some(trust);
        self
    }

    /// Sets the certificates of the authorities that issued the replicas' certificates: the contents of a PEM file.
    pub fn ca_pem(mut self, pem: impl Into<Vec<u8>>) -> Self {
        self.roots = fixed(credentials::roots(&pem.into()));
        self
    }

    /// Replaces the [CA certificates](Self::ca_pem) when this file changes. Call it after [`Self::ca_pem`].
    ///
    /// A client that is in use checks its files once a second, and opens new connections after a change. While a file is unusable,
    /// it keeps the previous contents and [warns](Self::on_warning). A pipe is never read again.
    pub fn reload_ca_from(mut self, path: impl Into<PathBuf>) -> Self {
        reload_from(&mut self.roots, [path.into()], credentials::read_roots);
        self
    }

    /// Sets this client's certificate chain and private key: the contents of two PEM files. Takes the place of an
    /// [API key](Self::api_key).
    pub fn identity_pem(mut self, chain: impl Into<Vec<u8>>, key: impl Into<Vec<u8>>) -> Self {
        self.identity = fixed(Identity::from_pem(&chain.into(), &Zeroizing::new(key.into())));
        self
    }

    /// Replaces the [certificate and key](Self::identity_pem) when these files change, [like the CA](Self::reload_ca_from). Call it
    /// after [`Self::identity_pem`]. A write that is in progress keeps the certificate with which it began.
    pub fn reload_identity_from(mut self, chain: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        reload_from(&mut self.identity, [chain.into(), key.into()], Identity::read_pem);
        self
    }

    /// Sets the key by which the cluster knows this client. It needs TLS. Takes the place of a
    /// [certificate](Self::identity_pem). Every transaction is signed with it.
    pub fn api_key(mut self, key: ApiKey) -> Self {
        self.identity = fixed(Identity::from_api_key(&key));
        self
    }

    /// Replaces the [API key](Self::api_key) when this file changes, [like the CA](Self::reload_ca_from). Call it after
    /// [`Self::api_key`]. A write that is in progress keeps the key with which it began.
    pub fn reload_api_key_from(mut self, path: impl Into<PathBuf>) -> Self {
        reload_from(&mut self.identity, [path.into()], Identity::read_api_key);
        self
    }

    /// Sets a function that is told once when a [reloaded file](Self::reload_ca_from) is unusable, and when the policy is
    /// replaced. It is also told once a day of each [credential that expires soon](Client::expiring_credentials), and if the trust
    /// store fails after a [write](crate::Ledger::commit). It must not block or call the client. Default: nothing is reported.
    pub fn on_warning(mut self, warn: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.warnings = Warnings::to(Arc::new(warn));
        self
    }

    /// Sets a function that is told the ID of the client's key, and the endpoint, duration and result of each attempt at a call.
    /// The messages are for people and may change. They hold no secrets, and no contents of requests or responses. The function
    /// must not block or call the client. Default: nothing is reported.
    pub fn on_diagnostic(mut self, report: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.diagnostics = Diagnostics::to(Arc::new(report));
        self
    }

    /// Forgets the API key or certificate that was set: the client gets what is public.
    pub fn anonymous(mut self) -> Self {
        self.identity = None;
        self
    }

    /// Connects without TLS to endpoints that name no scheme. Answers are verified all the same, but others on the
    /// network can read them.
    pub const fn plaintext(mut self) -> Self {
        self.plaintext = true;
        self
    }

    /// Sets how a connection to a host and port is opened: through a proxy, a tunnel or a simulated network. TLS goes on top
    /// of it. Default: the name is looked up, and TCP is used.
    pub fn connect_with<F, S>(mut self, connect: impl Fn(&str, u16) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<S>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        self.connector = Some(Connector::new(connect));
        self
    }

    /// Sets how long a call may take, with all its attempts. Default: 10 seconds.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.timeout = timeout;
        self
    }

    /// Sets for how long the cluster recognises a repeated idempotency key, from 1 to 14 minutes, unless a transaction has its own
    /// [`not_after`](crate::Transaction::not_after). Default: twice the timeout, which is also the minimum.
    pub const fn idempotency_window(mut self, window: Duration) -> Self {
        self.settings.idempotency_window = window;
        self
    }

    /// Sets the consistency of reads that do not choose their own. Default: [`Consistency::Linearizable`].
    pub const fn consistency(mut self, consistency: Consistency) -> Self {
        self.settings.consistency = consistency;
        self
    }

    /// Rejects answers about the present whose checkpoint was cosigned longer ago than this, by this machine's clock.
    /// Default: no limit, except for [verdicts](Self::max_age) and reads with [`Consistency::MaxStaleness`].
    pub const fn freshness(mut self, bound: Duration) -> Self {
        self.settings.freshness = Some(bound);
        self
    }

    /// Sets how old the cosignatures behind a [verdict](crate::Ledger::for_verdicts) may be, by this machine's clock. Nodes
    /// renew them after 10 seconds, and the remainder allows for clock skew. Default: [`Self::freshness`], or five minutes.
    pub const fn max_age(mut self, limit: Duration) -> Self {
        self.settings.max_age = Some(limit);
        self
    }

    /// Sets the name by which the cluster knows this client: the principal to which its API key or certificate belongs, or
    /// `anonymous`. Transactions of this client that the cluster attributes to
    /// anybody else are then rejected.
    pub fn author(mut self, author: impl Into<String>) -> Self {
        self.settings.author = Some(author.into());
        self
    }

    /// Chooses the author of this client's transactions, for a person whose login has several principals. A commit is denied
    /// unless the client has this principal, and the principal may make the write. Default: the first one that may.
    pub fn act_as(mut self, principal: impl Into<String>) -> Self {
        self.settings.act_as = Some(principal.into());
        self
    }

    /// Sets a function that is asked before each call, such as one that renews an expired login. If it returns a future, the
    /// call waits for it within its timeout. It must not use this client.
    pub fn before_call(
        mut self,
        prepare: impl Fn() -> Option<BoxFuture<'static, ()>> + Send + Sync + 'static,
    ) -> Self {
        self.before_call = Some(BeforeCall(Arc::new(prepare)));
        self
    }

    /// Compares the checkpoints of all replicas in the background, for every ledger in use. Default: only on demand,
    /// with [`Ledger::compare_replicas`](crate::Ledger::compare_replicas).
    pub const fn agreement(mut self, agreement: Agreement) -> Self {
        self.settings.agreement = Some(agreement);
        self
    }

    /// Sets the directory in which a file is written for every signed contradiction that this client sees, even if the
    /// caller ignores the error. Default: none; the errors carry the evidence.
    pub fn evidence_dir(mut self, directory: impl Into<PathBuf>) -> Self {
        self.settings.evidence = Some(EvidenceDir::new(directory));
        self
    }

    /// Refuses ledgers of which the trust store holds no checkpoint, with
    /// [`TrustError::FirstContact`](crate::TrustError::FirstContact). Use it where a checkpoint must be there already,
    /// so that a lost trust store is noticed.
    ///
    /// Default: the first answer about such a ledger is accepted if it satisfies the policy, and every later answer has
    /// to be consistent with it. [`Client::first_contacts`] lists these ledgers.
    pub const fn known_only(mut self) -> Self {
        self.settings.known_only = true;
        self
    }

    /// Follows every membership change that the members have signed, even if the new set tolerates fewer lying nodes than the
    /// policy. This gives up a protection against a compromised leader: use it to obtain a new [policy](crate::Ledger::policy)
    /// after a removal that you know to be intended. Other clients that share the trust store are not affected.
    ///
    /// Default: such a change must be signed by one of the [policy's administrators](Policy::administrators), or by this client.
    pub const fn accept_weaker_sets(mut self) -> Self {
        self.accept_weaker_sets = true;
        self
    }

    /// Sends every commit as a call of its own. Default: small commits that are in flight at the same time share a
    /// stream to the leader, which is less work for both sides. A commit that is alone is a call in any case.
    pub const fn single_commits(mut self) -> Self {
        self.settings.stream_commits = false;
        self
    }

    /// Sends every get as a call of its own. Default: gets of small values that begin at the same moment share a call,
    /// which is less work for both sides. Up to three in flight are calls in any case.
    pub const fn single_gets(mut self) -> Self {
        self.settings.share_gets = false;
        self
    }

    /// Reads dropped ledgers from their archives, with the same proofs. The four archives that were used last stay open. One
    /// without an index is read completely when it is opened, which the timeout does not limit.
    ///
    /// Default: reads of a dropped ledger fail like its writes ([`Error::is_dropped`]).
    pub fn archives(mut self, source: impl ArchiveSource + 'static) -> Self {
        self.archives = Some(Arc::new(source));
        self
    }

    /// Reads only this ledger, from its [archive](Self::archives), and contacts no node. It takes the place of
    /// [`Self::endpoints`]. `checkpoint` must have the ledger's size and root, and is checked against the policy, which must list
    /// the ledger's log, and against the trust store.
    ///
    /// The ledger appears as it was archived: the client cannot learn of later writes or erasures.
    pub fn offline(mut self, ledger: DroppedLedger, checkpoint: SignedNote) -> Self {
        self.offline = Some(Offline { ledger, checkpoint });
        self.without_nodes()
    }

    /// Makes every attempt to connect fail.
    pub(crate) fn without_nodes(self) -> Self {
        let refuse =
            |_: &str, _| async { Err::<tokio::net::TcpStream, _>(io::Error::other("the client is offline")) };
        self.endpoints(["http://offline.invalid:1"]).connect_with(refuse)
    }

    /// Builds the client. It connects when it is first used.
    ///
    /// # Errors
    /// [`Error::Config`] names the setting that is missing or wrong.
    pub fn build(self) -> Result<Client, Error> {
        let missing = |setting, help| ConfigError::Missing { setting, help };
        if self.endpoints.is_empty() {
            return Err(missing("endpoints", "list the replicas with ClientBuilder::endpoints").into());
        }
        let help = "pass the cluster's trust policy to ClientBuilder::policy";
        let unusable = |error: ClusterPolicyError| ConfigError::Policy { problem: error.to_string() };
        let policy = one_policy(&self.policies).map_err(unusable)?.ok_or_else(|| missing("policy", help))?;
        let cluster = cluster_of(&policy).map_err(unusable)?;
        let parse = |endpoint: &String| EndpointAddress::parse(endpoint, self.plaintext);
        let addresses = self.endpoints.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        let trust = self.trust.unwrap_or_else(|| Arc::new(MemoryTrust::new()));
        let learnt = trust.load_routes(cluster.as_ref());
        let roots = self.roots.transpose()?;
        let identity = match self.identity {
            Some(identity) if roots.is_some() => identity?,
            Some(Ok(identity)) => Arc::new(Reloading::fixed(identity.value().without_tls())),
            Some(Err(_)) | None => Credentials::default().identity,
        };
        let credentials = Credentials { roots, identity, warnings: self.warnings.clone() };
        let own_key = credentials.identity().key_id();
        if let Some(id) = own_key {
            self.diagnostics.send(format_args!("key ID: {id}"));
        }
        let archives = Archives::new(self.archives, self.offline, self.warnings.clone());
        let dialling = Dialling { credentials, connector: self.connector, diagnostics: self.diagnostics };
        Ok(Client::new(Shared {
            has_unproven_listing: false.into(),
            is_hardened: false.into(),
            final_restore: std::sync::OnceLock::new(),
            replicas: Replicas::new(addresses, dialling, learnt.as_deref())?
                .with_before_call(self.before_call),
            membership: MembershipTracker::new(
                Arc::new(policy),
                PolicyFiles::new(self.policy_files, self.warnings.clone()),
                &cluster,
                Arc::clone(&trust),
                self.settings.timeout,
                own_key,
                self.accept_weaker_sets,
            ),
            archives,
            cluster,
            trust,
            settings: self.settings,
            warnings: self.warnings,
        }))
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::ClusterKeys;

    use super::*;

    #[test]
    fn the_policies_of_one_cluster_are_used_together() {
        let policy = |ledger: &str, seeds: [u8; 3]| {
            let keys = ClusterKeys::new(9);
            let cosigners = seeds.map(|seed| keys.node_key(seed).verifier().clone());
            Policy::majority(keys.log_key(ledger).verifier(), &cosigners).unwrap()
        };
        let (default, system) = (policy("default", [1, 2, 3]), policy("_system", [1, 2, 3]));
        let both = one_policy(&[default.clone(), system, default.clone()]).unwrap().unwrap();
        assert_eq!((both.logs().len(), both.witnesses().len()), (2, 3));
        assert_eq!(one_policy(std::slice::from_ref(&default)).unwrap(), Some(default.clone()));
        let error = one_policy(&[default, policy("_system", [1, 2, 4])]).unwrap_err().to_string();
        assert!(error.contains("same cosigners"), "{error}");
        let client = Client::builder().endpoints(["http://127.0.0.1:1"]).policies([]).build();
        assert!(matches!(client, Err(Error::Config(ConfigError::Missing { .. }))));
    }
}
