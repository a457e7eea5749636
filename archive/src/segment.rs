//! Segments: consecutive leaves in one file, each a length-delimited `quorate.v1.LogEntry` with its contents.

use bytes::Bytes;
use prost::{DecodeError, Message};
use quorate_core::{hash::sha256, name::LedgerName, position::LogIndex};
use quorate_proto::v1::LogEntry;

use crate::{
    encryption::{Identities, Recipients},
    error::ArchiveError,
    manifest::{ArchivedLedger, Segment},
    storage::{self, NEXT, Storage},
};

/// A segment is closed once it has this many bytes, so it may be longer by one entry.
pub(crate) const SEGMENT_BYTES: usize = 16 << 20;

/// Memory for the last entry beyond that. Few entries are longer.
const ROOM: usize = 1 << 20;

/// What may be stored in the message of an entry beside the fields of [`LogEntry`]. Readers who do not know it skip it.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Beside {
    /// In the first entry that a run adds to `_system`: a `quorate.v1.ListEpochsResponse`, with the proofs of all cosigner
    /// sets until then.
    #[prost(bytes = "bytes", tag = "1000")]
    pub(crate) epochs: Bytes,
}

/// A segment that is being written, in memory.
pub(crate) struct SegmentWriter {
    name: String,
    first: LogIndex,
    entries: u64,
    bytes: Vec<u8>,
}

impl SegmentWriter {
    /// Begins the segment with the leaf `first`.
    pub(crate) fn begin(ledger: &LedgerName, first: LogIndex) -> Self {
        // All at once, because growing by doubling would hold the segment three times.
        let bytes = Vec::with_capacity(SEGMENT_BYTES.saturating_add(ROOM));
        Self { name: storage::segment_of(ledger, first), first, entries: 0, bytes }
    }

    /// Adds the next leaf, with what is stored beside it, and says whether the segment is full.
    pub(crate) fn push(&mut self, entry: &LogEntry, beside: &Beside) -> Result<bool, ArchiveError> {
        let length = entry.encoded_len().saturating_add(beside.encoded_len());
        // The fields of both are one message: readers take those that they know.
        let encoded = prost::encode_length_delimiter(length, &mut self.bytes)
            .and_then(|()| entry.encode(&mut self.bytes))
            .and_then(|()| beside.encode(&mut self.bytes));
        encoded.map_err(|error| ArchiveError::file(&self.name, error))?;
        self.entries = self.entries.saturating_add(1);
        Ok(self.bytes.len() >= SEGMENT_BYTES)
    }

    /// Ends the segment. It is stored when this returns.
    pub(crate) fn finish(
        self,
        storage: &dyn Storage,
        recipients: Option<&Recipients>,
    ) -> Result<Segment, ArchiveError> {
        self.finish_as(storage, recipients, "")
    }

    /// The same beside the present segment, whose place it will take.
    pub(crate) fn finish_as_next(
        self,
        storage: &dyn Storage,
        recipients: Option<&Recipients>,
    ) -> Result<Segment, ArchiveError> {
        self.finish_as(storage, recipients, NEXT)
    }

    fn finish_as(
        self,
        storage: &dyn Storage,
        recipients: Option<&Recipients>,
        ending: &str,
    ) -> Result<Segment, ArchiveError> {
        let Self { name, first, entries, mut bytes } = self;
        if let Some(recipients) = recipients {
            bytes = recipients.encrypt(&bytes).map_err(ArchiveError::io("encrypt", storage.path(&name)))?;
        }
        storage.write(&format!("{name}{ending}"), &bytes)?;
        let len = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        Ok(Segment { first, entries, bytes: len, sha256: sha256(&[&bytes]) })
    }
}

/// The messages in the bytes of a segment: each as a [`LogEntry`], or as what is stored [beside](Beside) one.
pub(crate) fn decode<M: Message + Default>(mut bytes: Bytes) -> Result<Vec<M>, DecodeError> {
    let mut messages = Vec::new();
    while !bytes.is_empty() {
        messages.push(M::decode_length_delimited(&mut bytes)?);
    }
    Ok(messages)
}

/// Reads a whole segment, checks it against the manifest, and decrypts it if `identities` are given.
pub(crate) fn read_bytes(
    storage: &dyn Storage,
    ledger: &ArchivedLedger,
    segment: &Segment,
    identities: Option<&Identities>,
) -> Result<Bytes, ArchiveError> {
    let name = ledger.file(segment);
    let stored = read_named(storage, &name, segment).or_else(|error| {
        // An interrupted run may not have put it in its place yet.
        read_named(storage, &format!("{name}{NEXT}"), segment).map_err(|_| error)
    })?;
    match identities {
        Some(identities) => identities.decrypt(&stored, &storage.path(&name)).map(Bytes::from),
        None => Ok(stored),
    }
}

/// Reads a file that has to be this segment.
pub(crate) fn read_named(
    storage: &dyn Storage,
    name: &str,
    segment: &Segment,
) -> Result<Bytes, ArchiveError> {
    let wrong = |problem: String| ArchiveError::file(storage.path(name), problem);
    let bytes = storage.read(name)?.ok_or_else(|| wrong("the segment is missing".to_owned()))?;
    if u64::try_from(bytes.len()).ok() != Some(segment.bytes) {
        return Err(wrong(format!(
            "it has {} bytes, and had {} when it was written",
            bytes.len(),
            segment.bytes
        )));
    }
    let found = sha256(&[&bytes]);
    if found != segment.sha256 {
        return Err(wrong(format!("its SHA-256 is {found}, and was {} when it was written", segment.sha256)));
    }
    Ok(Bytes::from(bytes))
}

/// The entries of a segment, checked against the manifest. The values share its memory.
pub(crate) fn read(
    storage: &dyn Storage,
    ledger: &ArchivedLedger,
    segment: &Segment,
    identities: Option<&Identities>,
) -> Result<Vec<LogEntry>, ArchiveError> {
    let wrong = |problem: String| ArchiveError::file(storage.path(&ledger.file(segment)), problem);
    let bytes = read_bytes(storage, ledger, segment, identities)?;
    let entries: Vec<LogEntry> = decode(bytes).map_err(|error| wrong(error.to_string()))?;
    if u64::try_from(entries.len()).ok() != Some(segment.entries) {
        return Err(wrong(format!("it has {} leaves, not {}", entries.len(), segment.entries)));
    }
    Ok(entries)
}
