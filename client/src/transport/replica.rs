//! One replica: its address, its connection, and which node it says it is.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use quorate_core::position::NodeId;

use super::diagnostics::Diagnostics;
use super::link::Link;
use super::{Dialling, EndpointAddress};
use crate::credentials::Identity;
use crate::error::ConfigError;
use crate::expiry::ExpiringCredential;

/// A replica that calls are sent to.
#[derive(Debug)]
pub(crate) struct Replica {
    address: EndpointAddress,
    /// Which node answers there, once it has said so. Unverified: only used to follow hints about the leader.
    node: OnceLock<NodeId>,
    has_left: AtomicBool,
    /// Whether it last showed a certificate of another authority.
    is_of_other_authority: Arc<AtomicBool>,
    answers: AtomicUsize,
    dialling: Dialling,
    /// The link for the current credentials.
    link: Mutex<Arc<Link>>,
}

impl Replica {
    /// A replica at this address; nothing is dialled yet.
    pub(crate) fn new(address: EndpointAddress, dialling: Dialling) -> Result<Self, ConfigError> {
        let is_of_other_authority = Arc::default();
        let link = Link::new(&address, &dialling, dialling.credentials.current(), &is_of_other_authority)?;
        Ok(Self {
            address,
            node: OnceLock::new(),
            has_left: AtomicBool::new(false),
            is_of_other_authority,
            answers: AtomicUsize::new(0),
            dialling,
            link: Mutex::new(link),
        })
    }

    /// Stands for something else that answers requests, so that errors can name it. Nothing is ever sent to it.
    pub(crate) fn stand_in(name: String) -> Result<Self, ConfigError> {
        let unused = EndpointAddress::parse("http://unused.invalid:1", true)?;
        let replica = Self::new(unused.clone(), Dialling::default())?;
        Ok(Self { address: unused.shown_as(name), ..replica })
    }

    /// Its address, as text.
    pub(crate) const fn endpoint(&self) -> &Arc<str> {
        self.address.text()
    }

    pub(crate) const fn address(&self) -> &EndpointAddress {
        &self.address
    }

    pub(super) const fn diagnostics(&self) -> &Diagnostics {
        &self.dialling.diagnostics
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

    /// What its latest response said about the current credentials.
    pub(crate) fn expiring(&self) -> Vec<ExpiringCredential> {
        self.link(None).map(|link| link.expiring()).unwrap_or_default()
    }

    /// The link for the current credentials. If an operation began with an earlier identity, it gets a link of its own.
    pub(super) fn link(&self, identity: Option<&Arc<Identity>>) -> Result<Arc<Link>, ConfigError> {
        let open = |snapshot| Link::new(&self.address, &self.dialling, snapshot, &self.is_of_other_authority);
        let current = self.dialling.credentials.current();
        if let Some(earlier) = identity.filter(|identity| !Arc::ptr_eq(identity, &current.identity)) {
            return open(current.with_identity(earlier));
        }
        let mut link = self.link.lock().unwrap_or_else(PoisonError::into_inner);
        if !link.snapshot.is_same(&current) {
            *link = open(current)?;
        }
        Ok(Arc::clone(&link))
    }
}
