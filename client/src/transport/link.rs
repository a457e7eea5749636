//! The connection to one replica with one set of credentials.
//!
//! When the credentials change, the replica gets a new link. The old one closes after its last call, so no request is interrupted.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_proto::v1::{admin_client::AdminClient, ledger_client::LedgerClient};
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use super::commit_stream::CommitSender;
use super::connect::{Dialling, EndpointAddress};
use super::failure::Failure;
use crate::credentials::{Credentials, Snapshot};
use crate::error::{ConfigError, Error, Outcome};
use crate::expiry::ExpiringCredential;

/// Largest answer that is read, bytes: a page of large values.
const MAX_ANSWER: usize = 256 << 20;
/// Largest request that is sent, bytes; the server has its own, lower limit.
const MAX_REQUEST: usize = 256 << 20;

/// Connects when it is first used. All calls share one channel.
#[derive(Debug)]
pub(crate) struct Link {
    pub(super) endpoint: Arc<str>,
    /// The credentials with which it connects.
    pub(super) snapshot: Snapshot,
    credentials: Credentials,
    pub(super) channel: Channel,
    pub(super) client: LedgerClient<Channel>,
    pub(super) admin: AdminClient<Channel>,
    pub(super) commits: CommitSender,
    /// What the latest response reported.
    expiring: Mutex<Vec<ExpiringCredential>>,
}

impl Link {
    pub(super) fn new(
        address: &EndpointAddress,
        dialling: &Dialling,
        snapshot: Snapshot,
        is_of_other_authority: &Arc<AtomicBool>,
    ) -> Result<Arc<Self>, ConfigError> {
        let channel =
            address.channel(snapshot.tls(), dialling.connector.clone(), Arc::clone(is_of_other_authority))?;
        let client = LedgerClient::new(channel.clone())
            .max_decoding_message_size(MAX_ANSWER)
            .max_encoding_message_size(MAX_REQUEST);
        Ok(Arc::new(Self {
            endpoint: Arc::clone(address.text()),
            snapshot,
            credentials: dialling.credentials.clone(),
            admin: AdminClient::new(channel.clone()),
            commits: CommitSender::new(client.clone(), Arc::clone(address.text())),
            channel,
            client,
            expiring: Mutex::default(),
        }))
    }

    /// Keeps what the headers of a response say about credentials that expire, and warns of them.
    pub(super) fn note_expiry(&self, headers: &MetadataMap) {
        let header = |name: &'static str| headers.get(name)?.to_str().ok();
        let reported = ExpiringCredential::reported(header, || self.snapshot.identity.key_id());
        for credential in &reported {
            self.credentials.warnings.remind(credential);
        }
        *self.expiring.lock().unwrap_or_else(PoisonError::into_inner) = reported;
    }

    pub(super) fn expiring(&self) -> Vec<ExpiringCredential> {
        self.expiring.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Makes a denial temporary if the identity has been replaced, because the old one may be revoked immediately afterwards.
    ///
    /// A read is then repeated. A write is not: the replica may have executed it and lied, and the cluster would not recognise the
    /// idempotency key under another principal.
    pub(super) fn allow_for_rotation(&self, failure: Failure, is_write: bool) -> Failure {
        let Failure::Final(denial @ Error::Denied { .. }) = &failure else { return failure };
        if !self.credentials.has_replaced(&self.snapshot.identity) {
            return failure;
        }
        let message =
            format!("{}: the client's identity was replaced during the call ({denial})", self.endpoint);
        if is_write {
            Failure::Final(Error::unavailable(Outcome::Unknown, 1, message))
        } else {
            Failure::try_again(message, true)
        }
    }
}
