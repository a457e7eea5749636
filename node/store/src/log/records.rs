//! Durable records: small facts that must never be forgotten, synced together with the log.
//!
//! The signer keeps here what it last signed. Writes are counted, and there is a digest over *all* records: the XOR of
//! `pair_digest(key, value)`. At a start both are compared with the floor. A lost or damaged record is a fault.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_proto::peer::v1 as pb;

use super::{checksum::pair_digest, fault::LogFault};

/// Sums up all records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordsState {
    /// Counts the writes, from 1; 0 = never written.
    pub(crate) sequence: u64,
    /// XOR of the digests of all records.
    pub(crate) digest: [u8; 32],
}

impl From<RecordsState> for pb::RecordsState {
    fn from(state: RecordsState) -> Self {
        Self { sequence: state.sequence, digest: Bytes::copy_from_slice(&state.digest) }
    }
}

impl TryFrom<pb::RecordsState> for RecordsState {
    type Error = LogFault;

    fn try_from(message: pb::RecordsState) -> Result<Self, LogFault> {
        let digest = message.digest.as_ref().try_into().map_err(|_| {
            LogFault::undecodable(
                "records",
                format!("digest of {} bytes instead of 32", message.digest.len()),
            )
        })?;
        Ok(Self { sequence: message.sequence, digest })
    }
}

/// Key and value.
pub(super) type Record = (Vec<u8>, Bytes);

/// The records in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Records {
    state: RecordsState,
    values: BTreeMap<Vec<u8>, Bytes>,
}

impl Records {
    /// The records that were found on disk, if they match their digest.
    pub(super) fn recover(state: RecordsState, values: BTreeMap<Vec<u8>, Bytes>) -> Result<Self, LogFault> {
        let records = Self { state, values };
        records.check().map(|()| records)
    }

    pub(super) fn check(&self) -> Result<(), LogFault> {
        let mut digest = [0; 32];
        for (key, value) in &self.values {
            xor(&mut digest, &pair_digest(key, value));
        }
        if digest != self.state.digest {
            return Err(LogFault::RecordsDamaged { sequence: self.state.sequence });
        }
        Ok(())
    }

    pub(super) fn state(&self) -> RecordsState {
        self.state
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.values.get(key).cloned()
    }

    /// By ascending key.
    pub(super) fn with_prefix(&self, prefix: &[u8]) -> Vec<Record> {
        self.values
            .range(prefix.to_vec()..)
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// One write.
    pub(super) fn put(&mut self, records: &[Record]) {
        self.state.sequence = self.state.sequence.saturating_add(1);
        for (key, value) in records {
            xor(&mut self.state.digest, &pair_digest(key, value));
            if let Some(old) = self.values.insert(key.clone(), value.clone()) {
                xor(&mut self.state.digest, &pair_digest(key, &old));
            }
        }
    }
}

fn xor(into: &mut [u8; 32], other: &[u8; 32]) {
    for (a, b) in into.iter_mut().zip(other) {
        *a ^= b;
    }
}
