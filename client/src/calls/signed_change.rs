//! Makes an administrative change in a hardened cluster.
//!
//! The client never signs what a node proposes. It builds the records itself from proven state, signs them with their revisions,
//! and reports success only when it has proof that they were written.

use std::time::Duration;

use quorate_base::time::clock;
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;
use quorate_core::system::access::{credential_id, credential_key, principal_key};
use quorate_core::system::hardening::{
    ADMIN_SIGNATURE_KEY, HARDENING_KEY, RecordWrite, SystemRecords, records_subject,
};

use super::system_records::ProvenState;
use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::transport::{Rpc, Signed};

/// How often a change is signed again because another change came first.
const ATTEMPTS: u32 = 10;

impl Client {
    /// Sends an administrative request without a signature. Returns `None` if the cluster is hardened.
    pub(super) async fn try_unsigned<R: Rpc>(&self, request: &R) -> Result<Option<R::Response>, Error> {
        if self.must_sign().await {
            return Ok(None);
        }
        match self.shared.replicas.call(request, self.deadline()).await {
            Err(error) if error.needs_signature() => Ok(None),
            answered => Ok(Some(answered?.response)),
        }
    }

    /// Sends an administrative request, which is signed if the cluster is hardened. `records` builds what it writes.
    pub(super) async fn administer<R: Rpc>(
        &self,
        request: R,
        records: impl Fn(&R, &SystemRecords, Micros) -> Result<Vec<RecordWrite>, Error>,
    ) -> Result<R::Response, Error>
    where
        Signed<R>: Rpc<Response = R::Response>,
    {
        match self.try_unsigned(&request).await? {
            Some(response) => Ok(response),
            None => {
                self.send_signed(|state, now| Ok((request.clone(), records(&request, &state.records, now)?)))
                    .await
            }
        }
    }

    /// Signs and sends the request and the records that `build` derives from the current state and the signing time.
    pub(super) async fn send_signed<R>(
        &self,
        mut build: impl FnMut(&ProvenState, Micros) -> Result<(R, Vec<RecordWrite>), Error>,
    ) -> Result<<Signed<R> as Rpc>::Response, Error>
    where
        Signed<R>: Rpc,
    {
        let origin = self.cluster().ledger(&LedgerName::system());
        let mut state = self.proven_state().await?;
        for _ in 0..ATTEMPTS {
            let now = clock::now();
            let (request, writes) = build(&state, now)?;
            let sequence = state.records.revision(ADMIN_SIGNATURE_KEY).saturating_add(1);
            let identity = self.shared.replicas.identity();
            let signature = identity.sign(&origin, now, &records_subject(sequence, &writes))?;
            let changes_caller = changes_owner(&signature.public_key, &state.records, &writes);
            let signed = Signed { request, signature };
            let response =
                match self.shared.replicas.call_as(&identity, &signed, self.deadline(), Duration::ZERO).await
                {
                    Err(error) if error.is_rejection("admin_signature_stale") => None,
                    answered => Some(answered?.response),
                };
            state = match (self.proven_state_after_change().await, response) {
                (Ok(after), Some(response)) if are_written(&writes, &after.records) => return Ok(response),
                (Ok(after), _) => after,
                // A caller that has removed its own access cannot read the proof.
                (Err(Error::Denied { .. }), Some(response))
                    if changes_caller && self.is_denied_by_most().await =>
                {
                    return Ok(response);
                }
                (Err(error), _) => return Err(error),
            };
        }
        let last =
            "the signed change is not in `_system`: other changes came first, or the leader withholds it"
                .to_owned();
        Err(Error::unavailable(Outcome::Unknown, ATTEMPTS, last))
    }
}

/// A later revision does not count, because the revision before it need not be the one that was signed.
fn are_written(writes: &[RecordWrite], records: &SystemRecords) -> bool {
    writes.iter().all(|write| records.get(&write.key) == Some(write))
}

/// Whether the writes change this key's credential or its principal.
fn changes_owner(public_key: &[u8], records: &SystemRecords, writes: &[RecordWrite]) -> bool {
    let id = credential_id(public_key);
    let view = records.view();
    let own_keys = match view.credentials.get(&id) {
        _ if view.hardening.is_some_and(|hardening| hardening.recovery_key == public_key) => {
            vec![HARDENING_KEY.to_vec()]
        }
        Some(credential) => vec![credential_key(&id), principal_key(&credential.principal)],
        None => Vec::new(),
    };
    writes.iter().any(|write| own_keys.iter().any(|key| write.key == *key))
}
