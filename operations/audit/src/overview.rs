//! The audits of a service, and which of their ledgers are public.
//!
//! A ledger counts as private until `_system` has shown that callers without credentials may read its checkpoints.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prost::Message as _;
use quorate_client::{Client, Error, ReadOptions};
use quorate_core::hash::sha256;
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::system::access::{
    ACCESS_KEY, ANONYMOUS, AccessRecord, PrincipalRecord, Right, principal_key,
};

use crate::progress::Progress;

/// The ledgers that a [`Service`](crate::Service) audits, for metrics and readiness checks.
#[derive(Debug, Default)]
pub struct Overview(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    audits: Vec<Listed>,
    public: PublicLedgers,
    may_lack_ledgers: bool,
}

/// One audit.
#[derive(Debug, Clone)]
pub struct Listed {
    pub name: LedgerName,
    /// What stands for the name if the ledger is private.
    pub label: String,
    pub is_public: bool,
    pub progress: Arc<Progress>,
}

#[derive(Debug, Default)]
pub(crate) enum PublicLedgers {
    #[default]
    None,
    All,
    GrantedTo(PrincipalRecord),
}

impl Overview {
    /// All audits, in the order in which they began.
    #[must_use]
    pub fn audits(&self) -> Vec<Listed> {
        let state = self.lock();
        let judged =
            |audit: &Listed| Listed { is_public: state.public.contains(&audit.name), ..audit.clone() };
        state.audits.iter().map(judged).collect()
    }

    /// Whether all ledgers are to be audited, and the last search for new ones has failed.
    #[must_use]
    pub fn may_lack_ledgers(&self) -> bool {
        self.lock().may_lack_ledgers
    }

    pub(crate) fn add(&self, name: LedgerName, label: String, progress: Arc<Progress>) {
        self.lock().audits.push(Listed { name, label, is_public: false, progress });
    }

    pub(crate) fn set_public(&self, public: PublicLedgers) {
        self.lock().public = public;
    }

    pub(crate) fn set_may_lack_ledgers(&self, may_lack_ledgers: bool) {
        self.lock().may_lack_ledgers = may_lack_ledgers;
    }

    /// Each update is a single step, so a panic leaves nothing half done.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PublicLedgers {
    pub(crate) async fn read(client: &Client) -> Result<Self, Error> {
        let system = client.ledger(LedgerName::SYSTEM);
        let access = system.get(ACCESS_KEY, ReadOptions::new()).await?.value;
        if access.is_none_or(|it| AccessRecord::decode(&*it.value).is_ok_and(|access| !access.closed)) {
            return Ok(Self::All);
        }
        let anonymous = system.get(principal_key(ANONYMOUS), ReadOptions::new()).await?.value;
        let anonymous = anonymous.and_then(|it| PrincipalRecord::decode(&*it.value).ok());
        Ok(anonymous.map_or(Self::None, Self::GrantedTo))
    }

    fn contains(&self, ledger: &LedgerName) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::GrantedTo(anonymous) => anonymous.grants.iter().any(|it| it.allows(Right::Prove, ledger)),
        }
    }
}

/// A label that survives restarts. A hash of the name could be guessed, but only callers with credentials learn the log's key.
pub(crate) fn opaque_label(log_key: &VerifierKey) -> String {
    format!("_private-{:.10}", sha256(&[log_key.to_string().as_bytes()]).to_string())
}
