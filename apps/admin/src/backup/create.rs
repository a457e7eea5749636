//! Backs up a running cluster.
//!
//! Each ledger is read up to one certified checkpoint of its own, `_system` first: it lists the other ledgers. The client
//! verifies what it reads before it is written; the archive verifies once more, before it replaces the old backup, that all of
//! it leads to the checkpoint's root.

use std::collections::BTreeSet;

use quorate_archive::{Published, Writer};
use quorate_client::{CertifiedCheckpoint, Client, Error, MembershipFile, Query, ReadOptions, TrustStore};
use quorate_core::dropped::DROPPED_PREFIX;
use quorate_core::name::LedgerName;

use super::copy::{LedgerCopy, Progress, copy_ledger, joined_policy};
use super::error::BackupError;

/// Keys of the registry: this prefix, and a ledger's name.
pub(super) const REGISTRY: &[u8] = b"ledgers/";

/// A completed backup.
#[derive(Debug)]
pub struct Backup {
    /// What changed in the storage.
    pub published: Published,
    /// The ledgers that it holds, with `_system` first.
    pub ledgers: Vec<LedgerCopy>,
    /// The dropped ledgers, which only their archives hold.
    pub dropped: BTreeSet<LedgerName>,
}

/// Backs up every ledger that was not dropped, or adds the new entries to the backup that `writer` was opened on.
/// With a client whose reads are linearizable, the backup holds every write that was acknowledged before the call.
///
/// `epochs` is the result of [`epoch_proofs`]. Writes to the storage block the calling thread. If the call is
/// interrupted, the previous backup remains valid, and the next call resumes the work.
pub async fn create(
    client: &Client,
    mut writer: Writer,
    epochs: Option<Vec<u8>>,
    mut progress: impl FnMut(Progress),
) -> Result<Backup, BackupError> {
    if let Some(proofs) = epochs {
        writer.keep_epochs(proofs);
    }
    let system = copy_ledger(client, &mut writer, &LedgerName::system(), None, &mut progress).await?;
    let mut ledgers = Vec::new();
    // The registry as of the checkpoint that is archived: a ledger that is created meanwhile is in the next backup.
    let dropped = names_under(DROPPED_PREFIX, client, &system.certified).await?;
    for name in names_under(REGISTRY, client, &system.certified).await?.difference(&dropped) {
        ledgers.push(match copy_ledger(client, &mut writer, name, None, &mut progress).await {
            Err(BackupError::Client(error)) if error.is_dropped() => {
                return Err(BackupError::DroppedMeanwhile(name.to_string()));
            }
            copied => copied?,
        });
    }
    dropped.iter().for_each(|name| writer.leave_out(name));
    let published = writer.publish(&joined_policy(&system, &ledgers)?)?;
    ledgers.insert(0, system);
    Ok(Backup { published, ledgers, dropped })
}

/// Returns the proofs of all changes to the cosigner set since the client's policy was written. A backup that includes
/// them can be verified with that policy. `trust` must be the trust store of `client`.
pub async fn epoch_proofs(client: &Client, trust: &dyn TrustStore) -> Result<Option<Vec<u8>>, Error> {
    // This call fetches the changes and stores their proofs.
    client.ledger(LedgerName::SYSTEM).policy().await?;
    let Some(stored) = trust.load_epochs(client.cluster().ledger(&LedgerName::system()).as_str())? else {
        return Ok(None);
    };
    // Concatenated protobuf messages read as one.
    Ok(Some([epochs_before(client, &stored).await.unwrap_or_default(), stored].concat()))
}

/// The proofs before those in the trust store, which begin with this client's policy. A reader may have an earlier policy.
async fn epochs_before(client: &Client, stored: &[u8]) -> Option<Vec<u8>> {
    let first = MembershipFile::parse(stored).ok()?.epochs().first()?.epoch;
    if first == 1 {
        return None;
    }
    let all = client.membership_file().await.ok()?;
    let earlier = all.epochs().iter().filter(|proof| proof.epoch < first);
    MembershipFile::new(earlier.cloned().collect()).to_bytes().ok()
}

/// The ledgers that have a record with this prefix in `_system` at a checkpoint.
pub(super) async fn names_under(
    prefix: &[u8],
    client: &Client,
    certified: &CertifiedCheckpoint,
) -> Result<BTreeSet<LedgerName>, BackupError> {
    let system = client.ledger(LedgerName::SYSTEM);
    let last = certified.checkpoint().size.last_index().unwrap_or_default();
    let options = ReadOptions::new().at(last);
    let entries = system.scan(Query::Prefix(prefix.to_vec()), options).all().await?;
    let names = entries.iter().filter_map(|entry| entry.key.strip_prefix(prefix));
    names
        .map(|name| {
            let name = String::from_utf8_lossy(name);
            LedgerName::new(&name).map_err(|source| BackupError::Registry { name: name.to_string(), source })
        })
        .collect()
}
