//! Reads the signatures and attestations that speak for an artifact.
//!
//! An attestation is read only if a rule that is not met yet asks for its type, newest first. One that does not verify speaks for
//! nothing. What it says against the artifact is in the profile.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use quorate_client::{Bytes, LogIndex, Micros};
use quorate_notary::{Artifact, BatchLimit, Lookup};
use quorate_sigstore::{Attestation, Attestations, Error as SigstoreError, SignerRegistry, Standing};
use quorate_verdict::authorship::Author;
use quorate_verdict::gate::{Attested, GatePolicy, Signature, Signer, Support};
use quorate_verdict::rule::{Content, Contents, Document, Origin, Profile};
use quorate_verdict::{Kind, Predicate, StoredFile, is_of_type};

use crate::error::Error;

/// The statement that `cosign sign` signs for an image. Other attestations describe an artifact without approving it.
const COSIGN_SIGNATURE: &str = "https://sigstore.dev/cosign/sign/v1";
/// The attestations that are read at once.
const WAVE: BatchLimit = BatchLimit { items: 64, bytes: 2 << 20 };
/// A document is held as it was stored, as its payload, and as the message that is signed.
const COPIES: usize = 3;

pub(crate) struct Signed<'a> {
    pub(crate) policy: &'a GatePolicy,
    pub(crate) lookup: &'a Lookup,
    pub(crate) store: &'a Attestations,
    /// Given if signatures can be approvals.
    pub(crate) approvers: Option<&'a SignerRegistry>,
}

/// An attestation that has not been read. Its length and type are the claims of whoever stored it.
struct Candidate<'a> {
    subject: &'a str,
    sha256: &'a str,
    reference: &'a Bytes,
    index: LogIndex,
    size: usize,
    kind: String,
}

impl Signed<'_> {
    /// `digests` are those by which an attestation can vouch for the artifact.
    pub(crate) async fn read(&self, profile: &Profile, digests: &[String]) -> Result<Support, Error> {
        let artifact = &profile.review.artifact;
        let mut support = Support::default();
        if artifact.kind == Kind::Component {
            return Ok(support);
        }
        let candidates: Vec<_> =
            profile.documents.iter().rev().filter_map(|it| self.candidate(it, digests)).collect();
        (support.signatures, support.attestations) =
            futures::try_join!(self.signatures(artifact, &candidates), self.attestations(&candidates))?;
        Ok(support)
    }

    fn candidate<'a>(&'a self, document: &'a Document, digests: &[String]) -> Option<Candidate<'a>> {
        let Origin::Attested(sha256) = &document.origin else { return None };
        if matches!(document.contents, Contents::Lost(_)) {
            return None;
        }
        let subject =
            document.key.split('/').nth(1).filter(|subject| digests.iter().any(|it| it == subject))?;
        let write = self.lookup.reference(document)?;
        let Content::Put { value: reference, has_lapsed: false, .. } = &write.content else { return None };
        let (size, kind) = Attestations::described_by(reference)?;
        Some(Candidate { subject, sha256, reference, index: write.index, size, kind })
    }

    /// Oldest first.
    async fn attestations(&self, candidates: &[Candidate<'_>]) -> Result<Vec<Attested>, Error> {
        let mut unmet: Vec<_> = self.policy.attestations.iter().collect();
        let mut pending: Vec<_> = candidates.iter().collect();
        let mut attested = Vec::new();
        // The newest usually meets the rule.
        let mut limit = BatchLimit { items: unmet.len(), ..WAVE };
        loop {
            pending.retain(|it| unmet.iter().any(|rule| is_of_type(&it.kind, &rule.predicate_type)));
            let count = std::mem::replace(&mut limit, WAVE).fitting(&pending, |it| it.size);
            let wave: Vec<_> = pending.drain(..count).collect();
            if wave.is_empty() {
                attested.reverse();
                return Ok(attested);
            }
            let _reserved = self.lookup.reserve(footprint(&wave)).await?;
            for (attestation, author) in self.load(&wave).await? {
                let Some(predicate) = Predicate::of(attestation.document.bytes()) else { continue };
                let signers = attestation.signers.iter().map(signer).collect();
                let read = Attested { sha256: attestation.sha256, predicate, signers, author };
                unmet.retain(|rule| !rule.is_met_by(&read));
                attested.push(read);
            }
        }
    }

    async fn signatures(
        &self,
        artifact: &Artifact,
        candidates: &[Candidate<'_>],
    ) -> Result<Vec<Signature>, Error> {
        let Some(approvers) = self.approvers else { return Ok(Vec::new()) };
        let mut signatures = Vec::new();
        let mut add = |signers: &[quorate_sigstore::Signer], counts_from: Micros, covers_manifest| {
            signatures.extend(signers.iter().map(|by| Signature {
                signer: signer(by),
                counts_from,
                covers_manifest,
            }));
        };
        if let Some(log) = approvers.log() {
            for logged in log.first_signatures(artifact).await? {
                let covers_manifest =
                    artifact.manifests.iter().any(|it| it.as_bytes() == logged.entry.digest());
                add(&logged.signers, logged.time, covers_manifest);
            }
        }
        // All are held together, because a copy of a signature can show that it is older.
        let pending: Vec<_> = candidates.iter().filter(|it| it.kind == COSIGN_SIGNATURE).collect();
        let _reserved = self.lookup.reserve(footprint(&pending)).await?;
        let mut verified = Vec::new();
        for wave in WAVE.split(pending, |it| it.size) {
            verified.extend(self.load(&wave).await?.into_iter().map(|(attestation, _)| attestation));
        }
        for attestation in &verified {
            let statement = attestation.document.statement();
            if statement.predicate_type == COSIGN_SIGNATURE
                && let Some((signers, counts_from)) = attestation.approval(&verified)
            {
                let covers_manifest =
                    artifact.manifests.iter().any(|it| statement.subjects.contains(&it.to_string()));
                add(&signers, counts_from, covers_manifest);
            }
        }
        Ok(signatures)
    }

    /// Those that verify, each with the principal that stored it.
    async fn load(&self, wave: &[&Candidate<'_>]) -> Result<Vec<(Attestation, Option<Author>)>, Error> {
        let indexes: BTreeSet<_> = wave.iter().map(|it| it.index).collect();
        let provenances = self.lookup.provenances(indexes).await?;
        let mut loads = Vec::new();
        for Candidate { subject, sha256, reference, index, .. } in wave {
            let provenance = &provenances[index];
            loads.push(async move {
                match self.store.load_referenced(subject, sha256, reference, provenance.time).await {
                    Err(SigstoreError::Client(error)) => Err(error),
                    verified => Ok(verified.ok().map(|it| (it, provenance.author.clone()))),
                }
            });
        }
        Ok(try_join_all(loads).await?.into_iter().flatten().collect())
    }
}

fn footprint(candidates: &[&Candidate<'_>]) -> usize {
    candidates.iter().map(|it| it.size.saturating_mul(COPIES).min(StoredFile::MAX_CHECKED_SIZE)).sum()
}

fn signer(signer: &quorate_sigstore::Signer) -> Signer {
    Signer {
        names: signer.names().map(str::to_owned).collect(),
        identity: signer.credential.identity().map(str::to_owned),
        key_id: signer.credential.key().id(),
        is_untrusted: matches!(signer.standing, Standing::Untrusted(_)),
    }
}
