//! One replica: its address, its connection, and which node it says it is.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use quorate_core::position::NodeId;
use quorate_proto::v1::{admin_client::AdminClient, ledger_client::LedgerClient};
use tonic::transport::Channel;

use super::commit_stream::CommitSender;
use super::{Dialling, EndpointAddress};
use crate::error::ConfigError;

/// Largest answer that is read, bytes: a page of large values.
const MAX_ANSWER: usize = 256 << 20;
/// Largest request that is sent, bytes; the server has its own, lower limit.
const MAX_REQUEST: usize = 256 << 20;

/// A replica that calls are sent to. All calls share one channel.
#[derive(Debug)]
pub(crate) struct Replica {
    address: EndpointAddress,
    /// Which node answers there, once it has said so. Unverified: only used to follow hints about the leader.
    node: OnceLock<NodeId>,
    has_left: AtomicBool,
    /// Whether it last showed a certificate of another authority.
    is_of_other_authority: Arc<AtomicBool>,
    answers: AtomicUsize,
    pub(super) channel: Channel,
    client: LedgerClient<Channel>,
    admin: AdminClient<Channel>,
    commits: CommitSender,
}

impl Replica {
    /// A replica at this address; nothing is dialled yet.
    pub(crate) fn new(address: EndpointAddress, dialling: Dialling) -> Result<Self, ConfigError> {
        let is_of_other_authority = Arc::default();
        let channel = address.channel(dialling, Arc::clone(&is_of_other_authority))?;
        let admin = AdminClient::new(channel.clone());
        let client = LedgerClient::new(channel.clone())
            .max_decoding_message_size(MAX_ANSWER)
            .max_encoding_message_size(MAX_REQUEST);
        Ok(Self {
            commits: CommitSender::new(client.clone(), Arc::clone(address.text())),
            address,
            node: OnceLock::new(),
            has_left: AtomicBool::new(false),
            is_of_other_authority,
            answers: AtomicUsize::new(0),
            channel,
            client,
            admin,
        })
    }

    /// Stands for something else that answers requests, so that errors can name it. Nothing is ever sent to it.
    pub(crate) fn stand_in(name: String) -> Result<Self, ConfigError> {
        let unused = EndpointAddress::parse("http://unused.invalid:1", true)?;
        let replica = Self::new(unused.clone(), Dialling { tls: None, connector: None })?;
        Ok(Self { address: unused.shown_as(name), ..replica })
    }

    /// Its address, as text.
    pub(crate) const fn endpoint(&self) -> &Arc<str> {
        self.address.text()
    }

    pub(crate) const fn address(&self) -> &EndpointAddress {
        &self.address
    }

    /// Which node it is, if it has said so.
    pub(crate) fn node(&self) -> Option<NodeId> {
        self.node.get().copied()
    }

    /// Remembers which node it is; the first claim counts.
    pub(crate) fn set_node(&self, node: NodeId) {
        self.node.get_or_init(|| node);
    }

    /// Notes that it has left the cluster.
    pub(crate) fn set_left(&self) {
        self.has_left.store(true, Ordering::Relaxed);
    }

    /// Whether it has left the cluster.
    pub(crate) fn has_left(&self) -> bool {
        self.has_left.load(Ordering::Relaxed)
    }

    /// Whether it last showed a certificate that the cluster's authority did not issue.
    pub(crate) fn is_of_other_authority(&self) -> bool {
        self.is_of_other_authority.load(Ordering::Relaxed)
    }

    /// How many calls of this client it has answered.
    pub(crate) fn answers(&self) -> usize {
        self.answers.load(Ordering::Relaxed)
    }

    pub(crate) fn count_answer(&self) {
        self.answers.fetch_add(1, Ordering::Relaxed);
    }

    /// Sends calls about ledgers.
    pub(super) fn client(&self) -> LedgerClient<Channel> {
        self.client.clone()
    }

    /// Sends calls of operators.
    pub(super) fn admin(&self) -> AdminClient<Channel> {
        self.admin.clone()
    }

    /// Sends commits that may share a stream.
    pub(super) const fn commits(&self) -> &CommitSender {
        &self.commits
    }
}
