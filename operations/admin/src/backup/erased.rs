//! Removes the values that a trail has erased from an archive, and proves offline why they are missing.
//!
//! The archive keeps an [`ErasureProof`] for each cluster that has erased values in it. There are several after a restore, which
//! changes the signers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_archive::{ArchiveError, Export, Folder, Recipients, Removal, Storage as _, ValuePosition};
use quorate_client::{Client, Error, MembershipFile, OpKind, Policy, Signers};
use quorate_core::entry::Operation;
use quorate_core::name::LedgerName;
use quorate_trail::{ErasureProof, Erasures, EventRef, Trail};
use serde::{Deserialize, Serialize};

use super::error::BackupError;

const FORMAT: &str = "quorate-erasures/1";

#[derive(Serialize, Deserialize)]
struct Stored {
    format: String,
    clusters: BTreeMap<String, Signed>,
}

/// A proof, with what it takes to verify it when the archive's own cosigners have been replaced.
#[derive(Serialize, Deserialize)]
struct Signed {
    policy: String,
    /// The membership file, in base64.
    membership: String,
    proof: String,
}

/// The proofs of a file that were verified.
#[derive(Default)]
struct Verified {
    clusters: BTreeMap<String, Signed>,
    events: BTreeSet<EventRef>,
    /// The number of other proofs.
    refused: usize,
}

/// A put in an archive that an erasure names.
struct Matched<'a> {
    event: &'a EventRef,
    has_value: bool,
}

/// What the erasures that are stored with an archive say about it.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ProvenErasures {
    /// The values that may be missing; pass them to [`Export::erased_elsewhere`].
    pub values: BTreeSet<ValuePosition>,
    /// The number of erased values that the archive still holds.
    pub kept: usize,
    /// The number of proofs that are invalid, or that no given policy accepts.
    pub unverified: usize,
}

/// Verifies the proofs of erasure in the archive of a rotated ledger, without the cluster. Each must be accepted by one of the
/// `trusted` policies. With `None`, the policies in the archive are used, which does not prove who signed.
///
/// # Errors
/// [`ArchiveError`] if the archive cannot be read.
pub fn proven_erasures(export: &Export, trusted: Option<&[Policy]>) -> Result<ProvenErasures, ArchiveError> {
    let (Some(stored), Some(ledger)) = (export.erasure_proofs()?, export.ledgers().last()) else {
        return Ok(ProvenErasures::default());
    };
    let Verified { events, refused: unverified, .. } = verify(&stored, ledger, trusted);
    let matched = find(export, ledger, &events)?;
    let kept = matched.iter().filter(|it| it.has_value).count();
    Ok(ProvenErasures { values: positions(&matched), kept, unverified })
}

/// The same with the cluster as the authority: a value may be missing only if the control ledger records its erasure and the
/// archive has the proof, and every recorded erasure counts for [`ProvenErasures::kept`].
pub(super) async fn recorded_erasures(
    client: &Client,
    export: &Export,
    ledger: &LedgerName,
) -> Result<ProvenErasures, BackupError> {
    let erasures = erasures_of(client, ledger).await?;
    let mut matched = find(export, ledger, erasures.in_ledger(ledger.as_str()).map(|(event, _)| event))?;
    let kept = matched.iter().filter(|it| it.has_value).count();
    let proven = verify(&export.erasure_proofs()?.unwrap_or_default(), ledger, None).events;
    matched.retain(|it| proven.contains(it.event));
    Ok(ProvenErasures { values: positions(&matched), kept, unverified: 0 })
}

/// Opens a new export that nobody else uses yet, and removes the values that its ledger's trail has erased.
pub(super) async fn open_without_erased(
    client: &Client,
    directory: &Path,
    ledger: &str,
    (identities, recipients): (quorate_archive::Identities, Option<&Recipients>),
) -> Result<Export, BackupError> {
    let export = Export::open(directory)?.decrypt_with(identities);
    let ledger = LedgerName::new(ledger)?;
    let erasures = erasures_of(client, &ledger).await?;
    if let Removal::NotWritable(error) =
        remove_erased(client, &export, &ledger, &erasures, recipients).await?
    {
        return Err(error.into());
    }
    // In an object store, a copy of the lock file would look like another writer's lock.
    Folder::new(directory).remove("lock")?;
    let erased = proven_erasures(&export, None)?.values;
    Ok(export.erased_elsewhere(erased))
}

/// The erasures of the trail that a ledger belongs to. There are none unless that trail was rotated.
async fn erasures_of(client: &Client, ledger: &LedgerName) -> Result<Erasures, Error> {
    Box::pin(Erasures::read(&Trail::single(&client.ledger(ledger.as_str())))).await
}

/// Removes the values that `erasures` names from the archive of `ledger`, after storing their proofs in it.
pub(crate) async fn remove_erased(
    client: &Client,
    export: &Export,
    ledger: &LedgerName,
    erasures: &Erasures,
    recipients: Option<&Recipients>,
) -> Result<Removal, BackupError> {
    let matched = find(export, ledger, erasures.in_ledger(ledger.as_str()).map(|(event, _)| event))?;
    if matched.is_empty() {
        return Ok(Removal::Done { removed: 0 });
    }
    let mut stored = export.erasure_proofs()?.unwrap_or_default();
    let Verified { mut clusters, events, .. } = verify(&stored, ledger, None);
    if matched.iter().any(|it| !events.contains(it.event)) {
        clusters
            .insert(client.cluster().to_string(), Box::pin(Signed::fetch(client, ledger, erasures)).await?);
        stored = serde_json::json!(Stored { format: FORMAT.to_owned(), clusters }).to_string().into_bytes();
    }
    Ok(export.remove_values(ledger, &positions(&matched), &stored, recipients)?)
}

fn positions(matched: &[Matched<'_>]) -> BTreeSet<ValuePosition> {
    matched.iter().map(|it| (it.event.index, it.event.position)).collect()
}

/// Keeps the events that name a put of the archive exactly. Any other may be of a history that a restore lost, or was made up.
fn find<'a>(
    export: &Export,
    ledger: &LedgerName,
    events: impl IntoIterator<Item = &'a EventRef>,
) -> Result<Vec<Matched<'a>>, ArchiveError> {
    let mut events: Vec<_> = events.into_iter().collect();
    let mut matched = Vec::new();
    if events.is_empty() {
        return Ok(matched);
    }
    let size = export.note(ledger)?.checkpoint().size;
    events.retain(|event| size.contains(event.index));
    let mut entries = export.entries(ledger)?;
    for events in events.chunk_by(|a, b| a.index == b.index) {
        let entry = entries.get(events[0].index)?;
        for &event in events {
            let position = event.position as usize;
            let operation = entry.operations.get(position).and_then(|bytes| Operation::decode(bytes).ok());
            if operation.is_some_and(|it| it.kind == OpKind::Put && event.matches(&it.key, &it.value_digest))
            {
                let has_value = entry.contents.get(position).is_some_and(|content| !content.salt.is_empty());
                matched.push(Matched { event, has_value });
            }
        }
    }
    Ok(matched)
}

fn verify(stored: &[u8], ledger: &LedgerName, trusted: Option<&[Policy]>) -> Verified {
    let mut verified = Verified::default();
    let Some(stored) = serde_json::from_slice::<Stored>(stored).ok().filter(|it| it.format == FORMAT) else {
        return Verified { refused: 1, ..verified };
    };
    for (cluster, signed) in stored.clusters {
        let inside = Policy::parse(&signed.policy).ok();
        let policies = trusted.unwrap_or(inside.as_slice());
        if let Some(events) = policies.iter().find_map(|policy| signed.verify(policy, ledger)) {
            verified.events.extend(events);
            verified.clusters.insert(cluster, signed);
        } else {
            verified.refused += 1;
        }
    }
    verified
}

impl Signed {
    async fn fetch(client: &Client, ledger: &LedgerName, erasures: &Erasures) -> Result<Self, Error> {
        // If the members change meanwhile, the membership file leads from this policy to the signers.
        let policy = client.policy().to_string();
        let trail = Trail::single(&client.ledger(ledger.as_str()));
        let proof = ErasureProof::fetch(&trail, erasures, ledger.as_str()).await?.to_string();
        let membership = client.membership_file().await?.to_bytes().unwrap_or_default();
        Ok(Self { policy, membership: STANDARD.encode(membership), proof })
    }

    fn verify(&self, policy: &Policy, ledger: &LedgerName) -> Option<BTreeSet<EventRef>> {
        let mut signers = Signers::new(policy);
        if let Some(file) =
            STANDARD.decode(&self.membership).ok().and_then(|bytes| MembershipFile::parse(&bytes).ok())
        {
            // An invalid file adds no signers, which only matters to a proof that needs them.
            signers.add(&file).ok();
        }
        ErasureProof::parse(self.proof.as_bytes()).ok()?.verify(&signers, ledger.as_str()).ok()
    }
}
