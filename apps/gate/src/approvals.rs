//! Counts the distinct parties that have approved an artifact since it was last untrusted.
//!
//! An approval is a trusted record by a listed principal or signing key, or a logged signature by a listed Sigstore signer.
//! Approvals that share a name or a key count once, so one party cannot meet the count by writing twice, by being listed under
//! two of its names, or by rotating its key.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Ledger, LogIndex, Micros, Signer as KeySigner, VerifiedReceipt};
use quorate_core::hash::sha256;
use quorate_notary::authorship::{signer_of, value_in};
use quorate_notary::{Artifact, Background, Notary, TrustedRecord};
use quorate_sigstore::{Attestation, Log, Signer};

use crate::error::Error;
use crate::policy::ApprovalRule;

/// The statement that `cosign sign` signs for an image. Other attestations describe an artifact without approving it.
const COSIGN_SIGNATURE: &str = "https://sigstore.dev/cosign/sign/v1";
const TRANSACTIONS_IN_FLIGHT: usize = 8;

/// One record or signature that counts.
#[derive(Debug, Clone)]
pub(crate) struct Approval {
    /// Every name and key that its party is known by.
    party: BTreeSet<String>,
    /// Whether it names an image's manifest, and not only its configuration.
    pub(crate) covers_manifest: bool,
}

/// A signature of an artifact in the Sigstore log.
pub(crate) struct Signature {
    signer: Signer,
    logged_at: Micros,
    covers_manifest: bool,
}

/// Who wrote each transaction, as far as a rule needs to know.
#[derive(Default)]
pub(crate) struct Writers(BTreeMap<LogIndex, Writer>);

#[derive(Default)]
struct Writer {
    author: Option<String>,
    signed: Option<(KeySigner, VerifiedReceipt)>,
}

impl Writers {
    pub(crate) async fn read(
        ledger: &Ledger,
        rule: &ApprovalRule,
        backgrounds: &[Background],
    ) -> Result<Self, Error> {
        let indexes: BTreeSet<_> = backgrounds.iter().flat_map(|it| &it.records).map(|it| it.index).collect();
        let reads: Vec<_> = indexes.into_iter().map(|index| Writer::read(ledger, rule, index)).collect();
        futures::stream::iter(reads).buffer_unordered(TRANSACTIONS_IN_FLIGHT).try_collect().await.map(Self)
    }
}

impl Writer {
    async fn read(ledger: &Ledger, rule: &ApprovalRule, index: LogIndex) -> Result<(LogIndex, Self), Error> {
        let mut writer = Self::default();
        if !rule.authors.is_empty() {
            writer.author = ledger.transaction(index).await?.author;
        }
        if !rule.keys.is_empty() {
            let (_, receipt) = Notary::new(ledger.clone()).receipt(index).await?;
            let signer = signer_of(&receipt).map_err(quorate_notary::Error::from)?;
            writer.signed = signer.map(|signer| (signer, receipt));
        }
        Ok((index, writer))
    }
}

/// The logged signatures of the artifact's digests, and those among its stored attestations.
pub(crate) async fn signatures(
    log: &Log,
    artifact: &Artifact,
    attestations: &[Attestation],
) -> Result<Vec<Signature>, Error> {
    let mut found = Vec::new();
    let mut add = |signers: &[Signer], logged_at, covers_manifest| {
        found.extend(signers.iter().cloned().map(|signer| Signature { signer, logged_at, covers_manifest }));
    };
    for logged in log.search_artifact(artifact, Micros::new(0)..Micros::new(u64::MAX)).await? {
        let covers_manifest = artifact.manifests.iter().any(|it| it.as_bytes() == logged.entry.digest());
        add(&logged.signers, logged.time, covers_manifest);
    }
    for attestation in attestations {
        let statement = attestation.document.statement();
        if let Some(logged_at) =
            attestation.logged_at.filter(|_| statement.predicate_type == COSIGN_SIGNATURE)
        {
            let covers_manifest =
                artifact.manifests.iter().any(|it| statement.subjects.contains(&it.to_string()));
            add(&attestation.signers, logged_at, covers_manifest);
        }
    }
    Ok(found)
}

/// Whether the record was written for this manifest of an image, whose layers were verified then.
pub(crate) fn names_manifest(record: &TrustedRecord, artifact: &Artifact) -> bool {
    const MANIFEST: &str = "image.manifest";
    let recorded = record.record.metadata.get(MANIFEST).and_then(|value| value.as_str());
    recorded.is_some() && recorded == artifact.metadata.get(MANIFEST).map(String::as_str)
}

impl ApprovalRule {
    pub(crate) fn approvals(
        &self,
        artifact: &Artifact,
        background: &Background,
        writers: &Writers,
        signatures: &[Signature],
    ) -> Vec<Approval> {
        let records = background.records.iter();
        let by_records = records.filter_map(|it| self.by_record(artifact, it, writers.0.get(&it.index)?));
        let recent =
            signatures.iter().filter(|it| background.reset_at.is_none_or(|reset| it.logged_at > reset));
        by_records.chain(recent.filter_map(|signature| self.by_signature(signature))).collect()
    }

    fn by_record(&self, artifact: &Artifact, record: &TrustedRecord, writer: &Writer) -> Option<Approval> {
        // That this transaction wrote the record is otherwise only the word of the nodes.
        let signer = writer.signed.as_ref().and_then(|(signer, receipt)| {
            let signed = value_in(receipt, artifact.key().as_bytes())?;
            (sha256(&[signed]) == record.value_sha256).then_some(signer)
        });
        let is_listed = writer.author.as_ref().is_some_and(|author| self.authors.contains(author))
            || signer.is_some_and(|signer| self.keys.contains(&signer.key_id()));
        let of_key = signer.into_iter().flat_map(|it| [it.author().to_owned(), it.key_id().to_string()]);
        is_listed.then(|| Approval {
            party: writer.author.iter().cloned().chain(of_key).collect(),
            covers_manifest: names_manifest(record, artifact),
        })
    }

    fn by_signature(&self, Signature { signer, covers_manifest, .. }: &Signature) -> Option<Approval> {
        let mut party: BTreeSet<_> =
            self.sigstore.iter().filter(|name| signer.is_registered_as(name)).cloned().collect();
        if party.is_empty() {
            return None;
        }
        party.insert(signer.credential.key().id().to_string());
        party.extend(signer.credential.identity().map(str::to_lowercase));
        Some(Approval { party, covers_manifest: *covers_manifest })
    }

    /// The listed parties, for a message.
    pub(crate) fn parties(&self) -> String {
        let authors = self.authors.iter().map(|name| format!("author {name}"));
        let keys = self.keys.iter().map(|id| format!("key {id}"));
        let signers = self.sigstore.iter().map(|name| format!("Sigstore signer {name}"));
        authors.chain(keys).chain(signers).collect::<Vec<_>>().join(", ")
    }
}

/// The number of parties, where approvals that are linked by any chain of shared names belong to one.
pub(crate) fn count_parties<'a>(approvals: impl IntoIterator<Item = &'a Approval>) -> usize {
    let mut parties: Vec<BTreeSet<&String>> = Vec::new();
    for approval in approvals {
        let own: BTreeSet<_> = approval.party.iter().collect();
        let linked: Vec<_> = parties.extract_if(.., |party| !party.is_disjoint(&own)).flatten().collect();
        parties.push(own.into_iter().chain(linked).collect());
    }
    parties.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn approvals_that_share_a_name_count_once() {
        let count = |parties: &[&str]| {
            let approval = |names: &&str| Approval {
                party: names.split(' ').map(str::to_owned).collect(),
                covers_manifest: false,
            };
            count_parties(&parties.iter().map(approval).collect::<Vec<_>>())
        };
        assert_eq!(count(&[]), 0);
        assert_eq!(count(&["ci", "ci", "qa"]), 2);
        assert_eq!(count(&["ci old-key", "ci new-key"]), 1);
        assert_eq!(count(&["a", "b", "c", "a b"]), 2);
    }
}
