//! Counts the distinct parties that have approved an artifact since it was last untrusted.
//!
//! An approval is a trusted record by a listed principal or signing key, or a signature by a listed Sigstore signer that is in the
//! log or proven by the signer's trusted root.
//!
//! Approvals that share a name or a key count once, so one party cannot meet the count by writing twice, by being listed under
//! two of its names, or by rotating its key.

use std::collections::BTreeSet;

use quorate_notary::{Artifact, Review, TrustedRecord};

use crate::policy::ApprovalRule;
use crate::support::{Signature, Support, Writer};

/// One record or signature that counts.
#[derive(Debug, Clone)]
pub(crate) struct Approval {
    /// Every name and key that its party is known by.
    party: BTreeSet<String>,
    /// Whether it names an image's manifest, and not only its configuration.
    pub(crate) covers_manifest: bool,
}

/// Whether the record was written for this manifest of an image, whose layers were verified then.
pub(crate) fn names_manifest(record: &TrustedRecord, artifact: &Artifact) -> bool {
    const MANIFEST: &str = "image.manifest";
    let recorded = record.record.metadata.get(MANIFEST).and_then(|value| value.as_str());
    recorded.is_some() && recorded == artifact.metadata.get(MANIFEST).map(String::as_str)
}

impl ApprovalRule {
    pub(crate) fn approvals(&self, review: &Review, support: &Support) -> Vec<Approval> {
        let Review { artifact, background, .. } = review;
        let records = background.records.iter();
        let by_records =
            records.filter_map(|it| self.by_record(artifact, it, support.writers.get(&it.index)?));
        let is_recent = |it: &&Signature| background.reset_at.is_none_or(|reset| it.counts_from > reset);
        let recent = support.signatures.iter().filter(is_recent);
        by_records.chain(recent.filter_map(|signature| self.by_signature(signature))).collect()
    }

    fn by_record(&self, artifact: &Artifact, record: &TrustedRecord, writer: &Writer) -> Option<Approval> {
        let is_listed = writer.author.as_ref().is_some_and(|author| self.authors.contains(author))
            || writer.signing_key.as_ref().is_some_and(|(_, id)| self.keys.contains(id));
        let of_key =
            writer.signing_key.iter().flat_map(|(principal, id)| [principal.clone(), id.to_string()]);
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
        party.insert(signer.key_id.to_string());
        party.extend(signer.identity.as_deref().map(str::to_lowercase));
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
