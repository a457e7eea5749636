//! The operator's clients of one cluster, kept from round to round.
//!
//! A verifying client follows the addresses that the cluster records, which may lead out of Kubernetes. So members are watched
//! through a client for each, and changed through one for the leader, which keep the address that they were given.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use k8s_openapi::api::core::v1::Secret;
use quorate_client::{
    Checkpoint, Client, ClientBuilder, MemoryTrust, Policy, SignedNote, Status, Swap, TrustError, TrustStore,
};
use tokio::net::TcpStream;
use tokio::sync::Mutex;

use super::found::Identity;
use super::rotation::pair;
use crate::authority::Pair;
use crate::kubernetes::entry;
use crate::objects::names::{AUTHORITIES, CLIENT_PORT};
use crate::plan::state::Id;

/// Longer than a transfer of leadership may take.
const TIMEOUT: Duration = Duration::from_secs(12);

/// A name that every member's certificate has, and that the cluster never records as an address.
const UNRECORDED_HOST: &str = "localhost";

#[derive(PartialEq, Eq)]
pub(super) struct Credentials {
    identity: Identity,
    pub(super) operator: Pair,
    pub(super) authority: String,
}

impl Credentials {
    pub(super) fn new(identity: Identity, secret: &Secret) -> Result<Self> {
        let authority = entry(secret, AUTHORITIES).or_else(|_| entry(secret, "ca.crt"))?;
        Ok(Self { identity, operator: pair(secret)?, authority })
    }
}

/// A trust store without the changes of members. With them, a new client would begin at addresses that may be gone.
#[derive(Debug, Default)]
struct Checkpoints(MemoryTrust);

impl TrustStore for Checkpoints {
    fn load(&self, origin: &str) -> Result<Option<SignedNote>, TrustError> {
        self.0.load(origin)
    }

    fn compare_and_swap(&self, expected: Option<&Checkpoint>, new: &SignedNote) -> Result<Swap, TrustError> {
        self.0.compare_and_swap(expected, new)
    }

    fn is_instant(&self) -> bool {
        true
    }
}

pub(crate) struct Connection {
    pub(super) credentials: Credentials,
    /// The checkpoints that this process has verified: what members show later has to continue them.
    trust: Arc<Checkpoints>,
    direct: Mutex<BTreeMap<String, Client>>,
    /// With the leader's host and the epoch that it was made for.
    signing: Mutex<Option<(String, u64, Client)>>,
    /// With the addresses that it was made for.
    verifying: Mutex<Option<(Vec<String>, Client)>>,
}

pub(super) fn address(host: &str) -> String {
    format!("{host}:{CLIENT_PORT}")
}

impl Connection {
    pub(super) fn new(credentials: Credentials) -> Self {
        Self {
            credentials,
            trust: Arc::default(),
            direct: Mutex::default(),
            signing: Mutex::default(),
            verifying: Mutex::default(),
        }
    }

    fn builder(&self, addresses: &[String], trust: Arc<Checkpoints>) -> Result<ClientBuilder> {
        let Credentials { identity, operator, authority } = &self.credentials;
        let builder = Client::builder()
            .endpoints(addresses.iter().map(|address| format!("https://{address}")))
            .policies(identity.policies.iter().map(Policy::parse).collect::<Result<Vec<_>, _>>()?)
            .ca_pem(authority.as_str())
            .identity_pem(operator.certificate.as_str(), operator.key.as_str());
        Ok(builder.trust(trust).timeout(TIMEOUT))
    }

    /// For calls to one member whose answers are not proven.
    pub(super) async fn direct(&self, host: &str) -> Result<Client> {
        let mut clients = self.direct.lock().await;
        if !clients.contains_key(host) {
            clients.insert(host.to_owned(), self.builder(&[address(host)], Arc::default())?.build()?);
        }
        Ok(clients[host].clone())
    }

    /// For administrative changes, which read `_system` with proofs.
    pub(super) async fn signing(&self, leader_host: &str, epoch: u64) -> Result<Client> {
        let mut kept = self.signing.lock().await;
        if let Some((_, _, client)) =
            kept.as_ref().filter(|(host, made_in, _)| host == leader_host && *made_in == epoch)
        {
            return Ok(client.clone());
        }
        let client = self.signing_as(leader_host, &self.credentials.operator)?;
        *kept = Some((leader_host.to_owned(), epoch, client.clone()));
        Ok(client)
    }

    /// A verifying client abandons a member's former address, which its name in Kubernetes is once it has been exposed. This one
    /// must still reach the leader when the recorded addresses are gone, to record new ones. So it calls the leader by another name.
    pub(super) fn signing_as(&self, leader_host: &str, signer: &Pair) -> Result<Client> {
        let leader_host = leader_host.to_owned();
        let connect = move |host: &str, port| {
            let host = if host == UNRECORDED_HOST { leader_host.clone() } else { host.to_owned() };
            async move {
                let stream = TcpStream::connect((host, port)).await?;
                stream.set_nodelay(true)?;
                Ok(stream)
            }
        };
        let builder = self.builder(&[address(UNRECORDED_HOST)], Arc::clone(&self.trust))?;
        Ok(builder
            .identity_pem(signer.certificate.as_str(), signer.key.as_str())
            .connect_with(connect)
            .build()?)
    }

    /// For verified calls to the members at these addresses.
    pub(super) async fn verifying(&self, addresses: Vec<String>) -> Result<Client> {
        let mut kept = self.verifying.lock().await;
        if let Some((_, client)) = kept.as_ref().filter(|(before, _)| *before == addresses) {
            return Ok(client.clone());
        }
        // Some of them may be for members that are gone.
        self.direct.lock().await.clear();
        let client = self.builder(&addresses, Arc::clone(&self.trust))?.build()?;
        *kept = Some((addresses, client.clone()));
        Ok(client)
    }

    /// Makes the next verified call begin at the recorded addresses again, and ask who the members are.
    pub(super) async fn start_over(&self) {
        *self.verifying.lock().await = None;
        *self.signing.lock().await = None;
    }

    /// What the member `id` says of itself at this host.
    pub(super) async fn status(&self, host: &str, id: Id) -> Result<Status> {
        let answers = self.direct(host).await?.status().await;
        // It has learnt of other members, or its connection leads to a Pod that is gone.
        if !matches!(answers.as_slice(), [(_, Ok(_))]) {
            self.direct.lock().await.remove(host);
        }
        let status = answers.into_iter().next().ok_or_else(|| anyhow!("{host} was not asked"))?.1?;
        ensure!(status.node_id == id, "member {} answers at {host}", status.node_id);
        Ok(status)
    }
}
