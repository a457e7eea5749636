//! Backs up a running cluster, in one [round](super::round).
//!
//! Each ledger is read up to one certified checkpoint of its own. The client verifies what it reads before it is written; the archive
//! verifies once more, before it replaces the old backup, that all of it leads to the checkpoint's root.

use std::collections::BTreeSet;

use quorate_archive::{Published, Writer};
use quorate_client::{Client, Error, MembershipFile, TrustStore};
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::report::{text, texts};
use serde::Serialize;

use super::copy::{LedgerCopy, Progress};
use super::error::{BackupError, Unreached};
use super::round::{Copied, Rounds};

/// A completed backup, and the document `backup`.
#[derive(Debug, Serialize)]
pub struct Backup {
    /// The cluster that it is of.
    #[serde(serialize_with = "text")]
    pub cluster: ClusterOrigin,
    /// What changed in the storage.
    #[serde(flatten)]
    pub published: Published,
    /// Its copies of the ledgers that the nodes hold, with `_system` first.
    pub ledgers: Vec<LedgerCopy>,
    /// The dropped ledgers that it holds too.
    #[serde(serialize_with = "texts")]
    pub dropped: BTreeSet<LedgerName>,
    /// The dropped ledgers that it has never held, and whose archives could not be read. In a cluster with signed writes, that is an error.
    #[serde(skip)]
    pub lacking: Vec<Unreached>,
}

/// Backs up every ledger that has not expired, or adds the new entries to the backup that `writer` was opened on.
/// With a client whose reads are linearizable, the backup holds every write that was acknowledged before the call.
///
/// `epochs` is the result of [`epoch_proofs`]. Writes to the storage block the calling thread. If the call is
/// interrupted, the previous backup remains valid, and the next call resumes the work.
///
/// What the backup lacks of a dropped ledger is read through the client's [`Archives`](super::Archives). If that fails, everything else
/// is published, and the result is [`BackupError::Incomplete`].
pub async fn create(
    client: &Client,
    mut writer: Writer,
    epochs: Option<Vec<u8>>,
    mut progress: impl FnMut(Progress),
) -> Result<Backup, BackupError> {
    if let Some(proofs) = epochs {
        writer.keep_epochs(proofs);
    }
    let mut rounds = Rounds::new(client);
    let targets = rounds.targets(writer.before()).await?;
    let Copied { ledgers, policy } = Box::pin(rounds.copy(&mut writer, targets, 0, &mut progress)).await?;
    let published = writer.publish(&policy)?;
    rounds.check_complete()?;
    Ok(Backup {
        cluster: client.cluster().clone(),
        published,
        ledgers,
        dropped: rounds.dropped().cloned().collect(),
        lacking: rounds.unreached,
    })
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
