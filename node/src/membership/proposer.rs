//! Proposes system records, with the signature of the administrator who asked for them.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    position::Micros,
    precondition::Precondition,
    system::hardening::{ADMIN_SIGNATURE_KEY, AdminSignature},
};
use quorate_ledger::{
    access::Denial,
    outcome::{Rejection, RequestOutcome},
};

use super::refusal::Refusal;
use crate::{
    clock::Clock,
    sequencer::{Sequencer, system_records},
};

pub(crate) struct Proposer<'a> {
    pub(super) sequencer: &'a Sequencer,
    pub(super) clock: &'a Clock,
    pub(super) signature: Option<&'a AdminSignature>,
}

impl Proposer<'_> {
    /// The time from which the times in records are derived. A signed record must be exactly the one that the client built.
    pub(super) fn now(&self) -> Micros {
        self.signature.map_or_else(|| self.clock.now(), |signature| Micros::new(signature.signed_at))
    }

    /// Commits records if the conditions hold.
    pub(crate) async fn submit(
        &self,
        records: Vec<(Vec<u8>, Vec<u8>)>,
        conditions: Vec<Precondition>,
    ) -> Result<RequestOutcome, Refusal> {
        self.submit_with_attributes(records, Bytes::new(), conditions).await
    }

    /// The same, with attributes for the first record.
    pub(super) async fn submit_with_attributes(
        &self,
        mut records: Vec<(Vec<u8>, Vec<u8>)>,
        attributes: Bytes,
        conditions: Vec<Precondition>,
    ) -> Result<RequestOutcome, Refusal> {
        records.extend(
            self.signature.map(|signature| (ADMIN_SIGNATURE_KEY.to_vec(), signature.encode_to_vec())),
        );
        let mut request = system_records::request(system_records::salt()?, records, conditions, self.clock)?;
        if let Some(put) = request.writes.first_mut().and_then(|write| write.put.as_mut()) {
            put.attributes = attributes;
        }
        match self.sequencer.submit(request).await? {
            RequestOutcome::Rejected(Rejection::Denied(Denial::Hardening(error))) => Err(error.into()),
            outcome => Ok(outcome),
        }
    }
}
