//! Reads the facts that a policy needs from the ledger as it is now, and passes them to the [evaluation](crate::evaluate).

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Ledger, LogIndex, Micros, Signer as KeySigner, VerifiedReceipt};
use quorate_core::hash::{Hash, sha256};
use quorate_core::login::LoginMeta;
use quorate_notary::authorship::{signer_of, value_in};
use quorate_notary::rule::Profile;
use quorate_notary::{Artifact, Lookup, Notary, Review, TrustedRecord};
use quorate_sigstore::{Attestation, Attestations, SignerRegistry, Standing};

use crate::decision::Decision;
use crate::error::Error;
use crate::evaluation::{adverse_facts, decide, needs_profile};
use crate::people;
use crate::policy::{ApprovalRule, Components, GatePolicy};
use crate::support::{Attested, Login, Signature, Signer, Support, Writer};

/// The statement that `cosign sign` signs for an image. Other attestations describe an artifact without approving it.
const COSIGN_SIGNATURE: &str = "https://sigstore.dev/cosign/sign/v1";
const ARTIFACTS_IN_FLIGHT: usize = 32;
const TRANSACTIONS_IN_FLIGHT: usize = 8;

pub(crate) struct Gathering<'a> {
    pub(crate) policy: &'a GatePolicy,
    pub(crate) ledger: &'a Ledger,
    /// The ledger of the Sigstore log, if the policy needs it.
    pub(crate) log: Option<&'a Ledger>,
}

/// Who wrote a transaction, as far as the policy needs to know.
#[derive(Default)]
struct Authorship {
    author: Option<String>,
    time: Micros,
    login: Option<Login>,
    signed: Option<(KeySigner, VerifiedReceipt)>,
}

impl Gathering<'_> {
    /// Sets the decision of each artifact. A refusal is added as soon as it is proven, so that it survives a later error.
    pub(crate) async fn run(&self, artifacts: &[Artifact], decisions: &mut [Decision]) -> Result<(), Error> {
        let mut lookup = Notary::new(self.ledger.clone()).lookup();
        let mut reviews = Vec::new();
        let mut pending = Vec::new();
        for (review, decision) in lookup.review(artifacts).await?.into_iter().zip(decisions) {
            decision.refusals = adverse_facts(self.policy, &review, None);
            if needs_profile(&review) {
                reviews.push(review);
                pending.push(decision);
            }
        }
        let digests = if self.policy.needs_attestations() {
            lookup.content_digests(&reviews).await?
        } else {
            Vec::new()
        };
        let (profiles, support) =
            futures::join!(self.profiles(&mut lookup, &reviews), self.support(&reviews, &digests));
        let profiles = profiles?;
        for (position, (review, decision)) in reviews.iter().zip(pending).enumerate() {
            let profile = profiles.get(position);
            match &support {
                Ok(support) => {
                    // The digest stays the one that was asked about, even if a commit has only a record of `immudb_wrapper`.
                    *decision = Decision {
                        sha256: decision.sha256,
                        ..decide(self.policy, review, profile, &support[position])
                    };
                }
                Err(_) => decision.refusals = adverse_facts(self.policy, review, profile),
            }
        }
        support.map(drop)
    }

    async fn profiles(&self, lookup: &mut Lookup, reviews: &[Review]) -> Result<Vec<Profile>, Error> {
        match self.policy.components {
            Components::Ignore => Ok(Vec::new()),
            Components::Check | Components::Require => Ok(lookup.examine(reviews).await?),
        }
    }

    /// `digests` has those of each artifact if the policy needs attestations.
    async fn support(&self, reviews: &[Review], digests: &[Vec<String>]) -> Result<Vec<Support>, Error> {
        let (authorship, signed) =
            futures::try_join!(self.authorship(reviews), self.signed(reviews, digests))?;
        let mut signed = signed.into_iter();
        let support = |review: &Review| {
            let writer = |record: &TrustedRecord| {
                Some((record.index, authorship.get(&record.index)?.writer(&review.artifact, record)))
            };
            let writers = review.background.records.iter().filter_map(writer).collect();
            Support { writers, ..signed.next().unwrap_or_default() }
        };
        let mut support: Vec<_> = reviews.iter().map(support).collect();
        if let Some(rule) = &self.policy.approvals {
            let time_of = |index| authorship.get(&index).map(|it| it.time).unwrap_or_default();
            for (review, support) in reviews.iter().zip(&mut support) {
                people::resolve(self.ledger.client(), rule, review, support, time_of).await?;
            }
        }
        Ok(support)
    }

    async fn authorship(&self, reviews: &[Review]) -> Result<BTreeMap<LogIndex, Authorship>, Error> {
        let Some(rule) = &self.policy.approvals else { return Ok(BTreeMap::new()) };
        let indexes: BTreeSet<_> =
            reviews.iter().flat_map(|it| &it.background.records).map(|it| it.index).collect();
        let reads: Vec<_> =
            indexes.into_iter().map(|index| Authorship::read(self.ledger, rule, index)).collect();
        futures::stream::iter(reads).buffer_unordered(TRANSACTIONS_IN_FLIGHT).try_collect().await
    }

    async fn signed(&self, reviews: &[Review], digests: &[Vec<String>]) -> Result<Vec<Support>, Error> {
        if digests.is_empty() {
            return Ok(Vec::new());
        }
        let registry = match self.log {
            Some(ledger) => Some(SignerRegistry::open(ledger.clone()).await?),
            None => None,
        };
        let store = Attestations::with_registry(self.ledger.clone(), registry.clone()).await?;
        let registry = registry.as_ref().filter(|_| self.policy.needs_signatures());
        let artifacts = reviews.iter().zip(digests);
        let reads: Vec<_> =
            artifacts.map(|(it, digests)| read_signed(&store, registry, &it.artifact, digests)).collect();
        futures::stream::iter(reads).buffered(ARTIFACTS_IN_FLIGHT).try_collect().await
    }
}

/// `approvers` is given if signatures can be approvals.
async fn read_signed(
    store: &Attestations,
    approvers: Option<&SignerRegistry>,
    artifact: &Artifact,
    digests: &[String],
) -> Result<Support, Error> {
    let mut support = Support::default();
    let mut add_signatures = |signers: &[quorate_sigstore::Signer], counts_from, covers_manifest| {
        let signature = |signer| Signature { signer: Signer::from(signer), counts_from, covers_manifest };
        support.signatures.extend(signers.iter().map(signature));
    };
    // One that does not verify speaks for nothing. What it says against the artifact is in the profile.
    let verified: Vec<Attestation> =
        store.list(digests).await?.into_iter().flat_map(|it| it.verified).collect();
    if let Some(log) = approvers.and_then(SignerRegistry::log) {
        for logged in log.first_signatures(artifact).await? {
            let covers_manifest = artifact.manifests.iter().any(|it| it.as_bytes() == logged.entry.digest());
            add_signatures(&logged.signers, logged.time, covers_manifest);
        }
    }
    for attestation in verified.iter().filter(|_| approvers.is_some()) {
        let statement = attestation.document.statement();
        if statement.predicate_type == COSIGN_SIGNATURE
            && let Some((signers, counts_from)) = attestation.approval(&verified)
        {
            let covers_manifest =
                artifact.manifests.iter().any(|it| statement.subjects.contains(&it.to_string()));
            add_signatures(&signers, counts_from, covers_manifest);
        }
    }
    let attested = |attestation: &Attestation| Attested {
        predicate_type: attestation.document.statement().predicate_type.clone(),
        signers: attestation.signers.iter().map(Signer::from).collect(),
    };
    Ok(Support { attestations: verified.iter().map(attested).collect(), ..support })
}

impl Authorship {
    async fn read(ledger: &Ledger, rule: &ApprovalRule, index: LogIndex) -> Result<(LogIndex, Self), Error> {
        let mut authorship = Self::default();
        if !rule.authors.is_empty() {
            let (transaction, receipt) = ledger.transaction_without_values(index).await?;
            // An author does not count if it is unknown whether it has other principals.
            if let (Some(author), Some(meta)) = (transaction.author, LoginMeta::read(&receipt.extra().meta)) {
                authorship.login = Hash::try_from(&*meta.key_id).ok().map(|key_id| Login {
                    key_id,
                    author: author.clone(),
                    other_principals: meta.other_principals,
                    person: Err(people::NOT_READ),
                });
                authorship.author = Some(author);
                authorship.time = transaction.time;
            }
        }
        if !rule.keys.is_empty() {
            let (_, receipt) = Notary::new(ledger.clone()).receipt(index).await?;
            let signer = signer_of(&receipt).map_err(quorate_notary::Error::from)?;
            authorship.signed = signer.map(|signer| (signer, receipt));
        }
        Ok((index, authorship))
    }

    fn writer(&self, artifact: &Artifact, record: &TrustedRecord) -> Writer {
        // That this transaction wrote the record is otherwise only the word of the nodes.
        let signing_key = self.signed.as_ref().and_then(|(signer, receipt)| {
            let signed = value_in(receipt, artifact.key().as_bytes())?;
            (sha256(&[signed]) == record.value_sha256).then(|| (signer.author().to_owned(), signer.key_id()))
        });
        Writer { author: self.author.clone(), signing_key, login: self.login.clone() }
    }
}

impl From<&quorate_sigstore::Signer> for Signer {
    fn from(signer: &quorate_sigstore::Signer) -> Self {
        Self {
            names: signer.standing.names().to_vec(),
            identity: signer.credential.identity().map(str::to_owned),
            key_id: signer.credential.key().id(),
            is_untrusted: matches!(signer.standing, Standing::Untrusted(_)),
        }
    }
}
