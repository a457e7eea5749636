//! The reports of a backup and of an archived ledger that were verified offline.

use quorate_archive::{Archive, FrozenLedger, LatestWrite, Verified, VerifiedLedger};
use quorate_archive_s3::Location;
use quorate_base::time::rfc3339;
use quorate_client::Policy;
use quorate_client::report::Checkpoint;
use quorate_core::report::Bytes;
use serde::Serialize;

/// The document `backup_verified`.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct VerifiedBackup {
    pub directory: String,
    pub cluster: String,
    /// `given`, or `inside`: the policy in the backup itself.
    pub policy: &'static str,
    pub policy_fingerprint: String,
    /// Whether another backup to the same place is running or was interrupted.
    pub unfinished: bool,
    pub leaves: String,
    pub ledgers: Vec<BackedUpLedger>,
    /// What a backup of a cluster without signed writes lacks, or keeps although it was erased.
    pub gaps: Vec<String>,
}

/// A ledger of a [`VerifiedBackup`].
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct BackedUpLedger {
    pub ledger: String,
    #[serde(flatten)]
    pub checkpoint: Checkpoint,
    pub state_root: String,
    /// Time of the last block.
    pub time: String,
    pub transactions: String,
    pub keys: String,
    /// Values that were erased and are not in the backup.
    pub erased: String,
    pub bytes: String,
}

impl VerifiedBackup {
    /// `origin` says where the policy came from.
    pub fn of(
        location: &Location,
        archive: &Archive,
        verified: &Verified,
        (policy, origin): (&Policy, &'static str),
    ) -> Self {
        let ledger = |ledger: &VerifiedLedger| BackedUpLedger {
            ledger: ledger.name().to_string(),
            checkpoint: Checkpoint::of(ledger.certified()),
            state_root: ledger.state_root().to_string(),
            time: rfc3339(ledger.time()),
            transactions: ledger.transactions().to_string(),
            keys: ledger.keys().to_string(),
            erased: ledger.erased().to_string(),
            bytes: ledger.bytes().to_string(),
        };
        Self {
            directory: location.to_string(),
            cluster: verified.cluster().to_string(),
            policy: origin,
            policy_fingerprint: policy.fingerprint().to_string(),
            unfinished: archive.is_unfinished(),
            leaves: archive.manifest().leaves().to_string(),
            ledgers: verified.ledgers().iter().map(ledger).collect(),
            gaps: verified.gaps().iter().map(ToString::to_string).collect(),
        }
    }
}

/// The document `archived_ledger`.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct ArchivedLedger {
    pub directory: String,
    pub cluster: String,
    pub ledger: String,
    pub reason: String,
    pub revision: String,
    /// `given`, or `inside`: the policy in the archive itself.
    pub policy: &'static str,
    pub transactions: String,
    pub keys: String,
    pub erased: String,
    pub state_root: String,
    pub checkpoint: Checkpoint,
    /// With `--key`.
    pub value: Option<ArchivedValue>,
    /// With `--receipt`: the file, which is part of this history.
    pub receipt: Option<String>,
}

/// What an archived ledger holds under a key.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct ArchivedValue {
    pub key: Bytes,
    /// `present`, `deleted`, `erased` or `never_written`. A value that has expired is still `present`.
    pub state: &'static str,
    pub index: Option<String>,
    pub revision: Option<String>,
    pub value: Option<Bytes>,
}

impl ArchivedValue {
    /// `write` is the latest one of the key, if it has any.
    pub fn of(key: &[u8], write: Option<&LatestWrite>) -> Self {
        Self {
            key: Bytes::of(key),
            state: match write {
                None => "never_written",
                Some(write) if write.is_delete() => "deleted",
                Some(LatestWrite { value: None, .. }) => "erased",
                Some(_) => "present",
            },
            index: write.map(|write| write.index.to_string()),
            revision: write.map(|write| write.operation.revision.to_string()),
            value: write.and_then(|write| write.value.as_deref()).map(Bytes::of),
        }
    }
}

impl ArchivedLedger {
    /// `policy` says where the policy came from.
    pub fn of(dir: &Location, frozen: &FrozenLedger, policy: &'static str) -> Self {
        let ledger = frozen.ledger();
        Self {
            directory: dir.to_string(),
            cluster: frozen.cluster().to_string(),
            ledger: ledger.name().to_string(),
            reason: frozen.reason().to_owned(),
            revision: frozen.revision().to_string(),
            policy,
            transactions: ledger.transactions().to_string(),
            keys: ledger.keys().to_string(),
            erased: ledger.erased().to_string(),
            state_root: ledger.state_root().to_string(),
            checkpoint: Checkpoint::of(ledger.certified()),
            value: None,
            receipt: None,
        }
    }
}
