//! What this node may sign: never two roots for one size, never a smaller size later, and never anything that is not
//! durable first.
//!
//! The log store keeps a record per ledger, key `signed/<ledger>`: size u64, root (32), time u64, big-endian. It is
//! written before the signature is handed out. *Crash before the record is durable:* nobody saw the signature; the
//! checkpoint is signed again after the restart. *Crash after:* the replay of the same block signs the same
//! statement with the same time, and Ed25519 is deterministic: the very same signature.
//!
//! A key in another process signs later, so a crash can come after the record and before the signature. That costs nothing where
//! a newer checkpoint covers the older. The beginning of an epoch needs signatures of its own, so its statement is kept too, under
//! `epoch-statement/<size>`.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{
    checkpoint::Checkpoint,
    hash::Hash,
    name::{ClusterOrigin, LedgerName},
    note::Cosignature,
    position::TreeSize,
};

use crate::store::{faults::StoreFault, log::LogStore, state::ReadView};

const PREFIX: &[u8] = b"signed/";
const EPOCHS: &[u8] = b"epoch-statement/";

/// Why this node must not sign any more. Fatal for it.
#[derive(Debug, thiserror::Error)]
pub enum SigningFault {
    #[error(
        "ledger {ledger} at size {size}: this node signed the root {signed} and now computed {computed}: \
         its state is wrong; keep its files and replace it by a new node under a new id"
    )]
    TwoRoots { ledger: LedgerName, size: TreeSize, signed: Hash, computed: Hash },
    #[error(
        "the record of what was signed for {0:?} is damaged: replace this node by a new one under a new id"
    )]
    Record(String),
    #[error("the clock says {0} seconds, which cannot be signed: correct the clock")]
    Time(u64),
    #[error(transparent)]
    Store(#[from] StoreFault),
}

/// What was last signed for a ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LastSigned {
    pub(super) size: TreeSize,
    pub(super) root: Hash,
    /// Seconds since the Unix epoch.
    pub(super) time: u64,
}

impl LastSigned {
    fn encode(&self) -> Bytes {
        let mut record = Vec::with_capacity(48);
        record.extend_from_slice(&self.size.to_be_bytes());
        record.extend_from_slice(self.root.as_bytes());
        record.extend_from_slice(&self.time.to_be_bytes());
        record.into()
    }

    fn decode(record: &[u8]) -> Option<Self> {
        let (size, rest) = record.split_first_chunk::<8>()?;
        let (root, rest) = rest.split_first_chunk::<32>()?;
        let time = <[u8; 8]>::try_from(rest).ok()?;
        Some(Self {
            size: TreeSize::from_be_bytes(*size),
            root: Hash::new(*root),
            time: u64::from_be_bytes(time),
        })
    }
}

#[derive(Debug, Clone)]
pub(super) struct CheckpointToSign {
    pub(super) ledger: LedgerName,
    pub(super) size: TreeSize,
    pub(super) root: Hash,
    /// Whether to sign it again with the present time if it was the last one signed.
    pub(super) refresh: bool,
    pub(super) begins_epoch: bool,
}

/// What this node has bound itself to. No two contradict each other, whenever and in whatever order they are signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) ledger: LedgerName,
    pub(super) size: TreeSize,
    pub(super) root: Hash,
    /// Seconds since the Unix epoch.
    pub(super) time: u64,
    pub(super) begins_epoch: bool,
}

impl Statement {
    fn new(ledger: LedgerName, LastSigned { size, root, time }: LastSigned, begins_epoch: bool) -> Self {
        Self { ledger, size, root, time, begins_epoch }
    }

    pub(super) fn checkpoint(&self, cluster: &ClusterOrigin) -> Checkpoint {
        Checkpoint {
            origin: cluster.ledger(&self.ledger).as_str().to_owned(),
            size: self.size,
            root: self.root,
        }
    }
}

/// The only source of statements: the cosigner key signs no other checkpoint.
#[derive(Debug)]
pub(super) struct SigningGuard {
    log: LogStore,
    last: BTreeMap<LedgerName, LastSigned>,
}

impl SigningGuard {
    pub(super) fn open(log: LogStore) -> Result<Self, SigningFault> {
        let last = last_signed(&log)?;
        Ok(Self { log, last })
    }

    /// Makes statements of the checkpoints in order, with the time `now` (seconds) or the last one signed, whichever is later.
    /// Returns when the record of it is durable. Smaller sizes than the last signed are skipped: they had their turn
    /// before a crash.
    pub(super) async fn promise(
        &mut self,
        checkpoints: &[CheckpointToSign],
        now: u64,
    ) -> Result<Vec<Statement>, SigningFault> {
        if now > Cosignature::MAX_TIME {
            return Err(SigningFault::Time(now));
        }
        let (mut statements, mut records) = (Vec::with_capacity(checkpoints.len()), Vec::new());
        let mut changed: BTreeMap<LedgerName, LastSigned> = BTreeMap::new();
        for wanted in checkpoints {
            let last = changed.get(&wanted.ledger).or_else(|| self.last.get(&wanted.ledger));
            let Some(next) = permitted(wanted, last, now)? else {
                continue;
            };
            statements.push(Statement::new(wanted.ledger.clone(), next, wanted.begins_epoch));
            if last != Some(&next) {
                changed.insert(wanted.ledger.clone(), next);
                if wanted.begins_epoch {
                    records.push(([EPOCHS, &next.size.to_be_bytes()].concat(), next.encode()));
                }
            }
        }
        let key = |ledger: &LedgerName| [PREFIX, ledger.as_str().as_bytes()].concat();
        records.extend(changed.iter().map(|(ledger, last)| (key(ledger), last.encode())));
        if !records.is_empty() {
            self.log.put_records(records).await;
        }
        self.last.extend(changed);
        Ok(statements)
    }
}

/// What this node has stated about the beginnings of epochs.
pub(super) fn epoch_statements(log: &LogStore) -> Result<Vec<Statement>, SigningFault> {
    let records = log.records_with_prefix(EPOCHS).into_iter();
    let statements = records
        .map(|(_, record)| Some(Statement::new(LedgerName::system(), LastSigned::decode(&record)?, true)));
    statements.collect::<Option<_>>().ok_or_else(|| SigningFault::Record(LedgerName::SYSTEM.to_owned()))
}

/// What this node last signed, per ledger.
pub(super) fn last_signed(log: &LogStore) -> Result<BTreeMap<LedgerName, LastSigned>, SigningFault> {
    let mut last = BTreeMap::new();
    for (name, record) in log.records_with_prefix(PREFIX) {
        let name = String::from_utf8_lossy(name.strip_prefix(PREFIX).unwrap_or(&name)).into_owned();
        let ledger = LedgerName::new(&name).map_err(|_| SigningFault::Record(name.clone()))?;
        last.insert(ledger, LastSigned::decode(&record).ok_or(SigningFault::Record(name))?);
    }
    Ok(last)
}

/// Checks that a state continues what this node signed: for each ledger, the root at the size last signed is the root
/// that was signed (docs/security.md, rule 3). A state that ends before that size says nothing; the guard refuses to sign it
/// again differently.
///
/// # Errors
/// [`SigningFault::TwoRoots`], or a store that cannot be read, in words.
pub(super) fn check_state(log: &LogStore, view: &ReadView) -> Result<(), SigningFault> {
    for (name, last) in last_signed(log)? {
        let Some(ledger) = view.ledger(&name).filter(|ledger| last.size <= ledger.size()) else {
            continue;
        };
        // Only the final root of a dropped ledger is left.
        if ledger.dropped().is_some() && last.size < ledger.size() {
            continue;
        }
        let computed = ledger.root_at(last.size)?.unwrap_or(Hash::ZERO);
        if computed != last.root {
            return Err(SigningFault::TwoRoots {
                ledger: name,
                size: last.size,
                signed: last.root,
                computed,
            });
        }
    }
    Ok(())
}

/// What this node will have signed last after signing a checkpoint; `None` if it is older than what it signed.
fn permitted(
    wanted: &CheckpointToSign,
    last: Option<&LastSigned>,
    now: u64,
) -> Result<Option<LastSigned>, SigningFault> {
    let at = |time| LastSigned { size: wanted.size, root: wanted.root, time };
    let Some(last) = last else {
        return Ok(Some(at(now)));
    };
    if wanted.size < last.size {
        return Ok(None);
    }
    if wanted.size > last.size {
        return Ok(Some(at(now.max(last.time))));
    }
    if wanted.root != last.root {
        return Err(SigningFault::TwoRoots {
            ledger: wanted.ledger.clone(),
            size: wanted.size,
            signed: last.root,
            computed: wanted.root,
        });
    }
    Ok(Some(at(if wanted.refresh { now.max(last.time) } else { last.time })))
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;
    use crate::store::log::{Identity, LogConfig};

    fn wanted(size: u64, root: u8, refresh: bool) -> CheckpointToSign {
        let ledger = LedgerName::new("default").unwrap();
        CheckpointToSign {
            ledger,
            size: TreeSize::new(size),
            root: sha256(&[&[root]]),
            refresh,
            begins_epoch: false,
        }
    }

    fn last(size: u64, root: u8, time: u64) -> LastSigned {
        LastSigned { size: TreeSize::new(size), root: sha256(&[&[root]]), time }
    }

    #[test]
    fn never_two_roots_for_one_size() {
        assert!(matches!(
            permitted(&wanted(5, 2, false), Some(&last(5, 1, 10)), 20),
            Err(SigningFault::TwoRoots { .. })
        ));
        assert!(matches!(
            permitted(&wanted(5, 2, true), Some(&last(5, 1, 10)), 20),
            Err(SigningFault::TwoRoots { .. })
        ));
    }

    #[test]
    fn never_a_smaller_size_again() {
        assert_eq!(permitted(&wanted(4, 9, false), Some(&last(5, 1, 10)), 20).unwrap(), None);
        assert_eq!(permitted(&wanted(4, 9, true), Some(&last(5, 1, 10)), 20).unwrap(), None);
    }

    #[test]
    fn times_never_fall_and_a_replay_says_the_same() {
        assert_eq!(permitted(&wanted(6, 2, false), Some(&last(5, 1, 10)), 3).unwrap(), Some(last(6, 2, 10)));
        assert_eq!(permitted(&wanted(5, 1, false), Some(&last(5, 1, 10)), 99).unwrap(), Some(last(5, 1, 10)));
        assert_eq!(permitted(&wanted(5, 1, true), Some(&last(5, 1, 10)), 99).unwrap(), Some(last(5, 1, 99)));
        assert_eq!(permitted(&wanted(5, 1, true), Some(&last(5, 1, 10)), 3).unwrap(), Some(last(5, 1, 10)));
    }

    #[test]
    fn records_round_trip_and_damage_is_seen() {
        let record = last(7, 3, 11).encode();
        assert_eq!(LastSigned::decode(&record), Some(last(7, 3, 11)));
        assert_eq!(LastSigned::decode(&record[1..]), None);
        assert_eq!(LastSigned::decode(&[record.as_ref(), &[0]].concat()), None);
    }

    fn copy(from: &std::path::Path, to: &std::path::Path) {
        std::fs::create_dir_all(to).unwrap();
        for entry in std::fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let target = to.join(entry.file_name());
            if entry.file_type().unwrap().is_dir() {
                copy(&entry.path(), &target);
            } else {
                std::fs::copy(entry.path(), target).unwrap();
            }
        }
    }

    fn guard(directory: &std::path::Path) -> SigningGuard {
        let identity = Identity { cluster_id: [7; 16], node_id: 1 };
        if !LogStore::exists(directory) {
            LogStore::create(directory, identity).unwrap();
        }
        let log = LogStore::open(directory, identity, LogConfig::default()).unwrap();
        SigningGuard::open(log).unwrap()
    }

    /// Rule 2 of docs/security.md, with its crash: the disk is as it was when the signature was handed out.
    #[tokio::test]
    async fn what_was_signed_before_a_crash_binds_after_it() {
        let home = tempfile::tempdir().unwrap();
        let (disk, image) = (home.path().join("log"), home.path().join("image"));
        let mut before = guard(&disk);
        let signed = before.promise(&[wanted(4, 1, false), wanted(5, 1, false)], 10).await.unwrap();
        copy(&disk, &image);
        let mut after = guard(&image);
        let other = after.promise(&[wanted(5, 2, false)], 20).await;
        assert!(matches!(other, Err(SigningFault::TwoRoots { .. })), "{other:?}");
        assert!(after.promise(&[wanted(4, 2, false)], 20).await.unwrap().is_empty());
        // The same block again: the same statement, byte for byte.
        let again = after.promise(&[wanted(5, 1, false)], 20).await.unwrap();
        assert_eq!(again, signed[1..]);
    }
}
