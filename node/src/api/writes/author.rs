//! Completes a request with its author, and with the signature that proves it. Every replica verifies that signature when it applies
//! the request, so nothing here confers authority.
//!
//! The leader also checks the marks of every transaction of a client, and stamps it ([`quorate_ledger::marks`]).
//! Replicas repeat the check only in a cluster with signed writes, so it must use the roles as they were when the call began, or later ones. A leader has applied
//! everything that it has acknowledged, but a new one must first apply what its predecessors have.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    answer::Meta,
    authorship::{BatchSignature, SignedMeta},
    entry::request_id,
    name::LedgerName,
    position::LogIndex,
    precondition::Precondition,
    system::{
        access::{ANONYMOUS, credential_id, ed25519_key},
        hardening::AdminSignature,
    },
};
use quorate_ledger::{
    block::{self, Request},
    credentials, hardening, marks,
    outcome::{Rejection, RequestOutcome},
    signatures, signed_writes,
};

use super::salts::draw;
use crate::api::{
    auth::caller::Caller,
    errors::{Problem, Reason},
    interface::{Api, blocking},
    validation::SentSignature,
};

impl Api {
    /// A request for the sequencer, completed with its author. `once` is the idempotency key and its `not_after`.
    pub(in crate::api) fn completed(
        &self,
        ledger: &LedgerName,
        (idempotency_key, not_after): (Bytes, u64),
        writes: Vec<block::Write>,
        preconditions: Vec<Precondition>,
        caller: &Caller,
    ) -> Result<block::Request, Problem> {
        let mut request = block::Request {
            ledger: ledger.to_string(),
            author: caller.name.clone(),
            idempotency_key,
            not_after,
            meta: Bytes::new(),
            meta_salt: Bytes::copy_from_slice(&draw()?),
            preconditions: preconditions.into_iter().map(Into::into).collect(),
            writes,
            credential: caller.credential.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(id.as_bytes())),
        };
        request.meta = signed_writes::author_meta(&self.view().cluster().access, &request, ledger).into();
        Ok(request)
    }

    /// Adds the caller's signature to the metadata of a request. Returns whether there is one.
    pub(super) fn add_signature(
        &self,
        request: &mut block::Request,
        ledger: &LedgerName,
        sent: Option<SentSignature>,
        caller: &Caller,
    ) -> Result<bool, Problem> {
        let fields = match (sent, &caller.admin_signature) {
            (Some(SentSignature::OfSigningKey(signature)), _) => {
                request.meta = self.signed_meta(request, ledger, &signature, caller)?.into();
                return Ok(true);
            }
            (_, Some(signature)) => self.admin_meta(request, ledger, signature)?,
            (Some(SentSignature::OfBatch(signature)), None) if self.stores_signature(request, ledger) => {
                self.batch_meta(request, ledger, signature, caller)?
            }
            (_, None) => return Ok(false),
        };
        request.meta = [&*request.meta, &fields].concat().into();
        Ok(true)
    }

    /// Clients sign whenever they can, but a signature that no replica verifies must not be stored.
    fn stores_signature(&self, request: &block::Request, ledger: &LedgerName) -> bool {
        let view = self.view();
        let access = &view.cluster().access;
        access.has_signed_writes() && !ledger.is_registry() && !credentials::is_unsigned(access, request)
    }

    /// The field of the metadata that holds the signature of a batch.
    fn batch_meta(
        &self,
        request: &block::Request,
        ledger: &LedgerName,
        signature: BatchSignature,
        caller: &Caller,
    ) -> Result<Vec<u8>, Problem> {
        if caller.shown_key != Some(credential_id(&signature.public_key)) {
            let problem = "it is not the key that the connection presented";
            return Err(Reason::SignatureInvalid.of("author_signature.public_key", problem).into());
        }
        let origin = self.parts().node.cluster.origin.ledger(ledger);
        let batch =
            signed_writes::batch_signature(request, &origin, signature).ok_or_else(cannot_be_signed)?;
        Ok(SignedMeta { batch: Some(batch), ..SignedMeta::default() }.encode_to_vec())
    }

    /// A restore invalidates the signing keys that make replicas demand a signature, but must not let logins write in their place.
    pub(super) fn check_duty_to_sign(&self, ledger: &LedgerName, caller: &Caller) -> Result<(), Problem> {
        let name = &caller.name;
        if caller.issuer.is_none()
            || ledger.is_system()
            || !self.view().cluster().access.awaits_signing_key(name)
        {
            return Ok(());
        }
        let problem = format!(
            "{name} had a signing key before this cluster was restored, so it must still sign: `quorate access key {name}` creates \
             its next signing key"
        );
        Err(Reason::SignatureMissing.refuse(problem).into())
    }

    /// The metadata of a request that a signing key has signed.
    fn signed_meta(
        &self,
        request: &block::Request,
        ledger: &LedgerName,
        signature: &[u8],
        caller: &Caller,
    ) -> Result<Vec<u8>, Problem> {
        let view = self.view();
        let record = caller.credential.and_then(|id| view.cluster().access.credentials().get(&id));
        let key = record.filter(|record| record.signs).and_then(|record| ed25519_key(&record.public_key));
        let key = key.ok_or_else(|| {
            let problem = "the caller presented no signing key that this cluster knows: `quorate access key NAME --sign` creates one";
            Reason::SignatureInvalid.of("signature", problem)
        })?;
        let statement = signatures::statement(request, self.parts().node.cluster.origin.ledger(ledger));
        let statement = statement.ok_or_else(cannot_be_signed)?;
        Ok(statement.meta(&key, signature).encode_to_vec())
    }

    /// The fields of the metadata that hold an administrator's signature.
    fn admin_meta(
        &self,
        request: &block::Request,
        ledger: &LedgerName,
        signature: &AdminSignature,
    ) -> Result<Vec<u8>, Problem> {
        let origin = self.parts().node.cluster.origin.ledger(ledger);
        let (meta, _) =
            hardening::admin_meta(request, &origin, signature.clone()).ok_or_else(cannot_be_signed)?;
        Ok(meta.encode_to_vec())
    }
}

fn cannot_be_signed() -> Problem {
    Reason::Malformed.refuse("such a request cannot be signed").into()
}

impl Api {
    /// Stamps a request and its metadata. Returns an outcome if the request must not be submitted.
    pub(super) async fn admit_marks(
        &self,
        request: &mut Request,
        meta: &mut Meta,
        ledger: &LedgerName,
        is_signed: bool,
    ) -> Result<Option<RequestOutcome>, Problem> {
        // The rare paths are boxed, so that the future of an ordinary write stays small.
        if self.backend().is_taking_over() {
            Box::pin(self.wait_for_leader_position(None)).await?;
        }
        let check = || marks::admit(&self.view().cluster().access, request, ledger, is_signed, meta.salt);
        let mut checked = check();
        if checked.is_err() {
            // This node may be a follower that has not applied a grant yet.
            Box::pin(self.catch_up()).await;
            checked = check();
        }
        match checked {
            Ok(salt) => {
                (meta.salt, request.meta_salt) = (salt, Bytes::copy_from_slice(&salt));
                Ok(None)
            }
            Err(denial) => Ok(Some(match Box::pin(self.committed_before(request, ledger)).await? {
                Some(index) => RequestOutcome::Known { index },
                None => RequestOutcome::Rejected(Rejection::Denied(denial)),
            })),
        }
    }

    /// Finds an earlier attempt as the transition function does. A denial states that the request had no effect, which is untrue if
    /// it was committed before an upgrade or a change of roles.
    async fn committed_before(
        &self,
        request: &Request,
        name: &LedgerName,
    ) -> Result<Option<LogIndex>, Problem> {
        let Some(ledger) = self.view().ledger(name).cloned() else { return Ok(None) };
        let now = self.parts().node.clock.agreed().max(ledger.head().time);
        let ids =
            [request.author.as_str(), ANONYMOUS].map(|author| request_id(author, &request.idempotency_key));
        blocking(move || {
            for id in ids.iter().flatten() {
                if let Some(known) = ledger.request(id)?.filter(|known| now <= known.not_after) {
                    return Ok(Some(known.index));
                }
            }
            Ok(None)
        })
        .await
    }
}
