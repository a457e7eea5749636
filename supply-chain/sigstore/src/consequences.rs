//! What follows from the untrust of a signer: which signatures stop counting, and which of its keys still count.
//!
//! Finds the artifacts that an untrusted signer has signed.
//!
//! The log entry of a statement does not name its subjects, and an outside signer has no entries. This therefore reads every stored
//! attestation of the ledger. Whatever it cannot resolve is reported, so a short list is never mistaken for a complete one.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::Error::{Config, Denied, NotFound, TrustStore};
use quorate_client::{Ledger, LogIndex, Micros, Query, ReadOptions};
use quorate_keys::registry::ATTESTATION;
use quorate_notary::Record;
use quorate_signature::HashAlgorithm::{Sha256, Sha384, Sha512};
use serde::Serialize;

use crate::attestation::{Attestation, Attestations, GONE, Stored};
use crate::error::Error;
use crate::log::search::{LoggedEntry, Search};
use crate::log::signers::SignerRegistry;
use crate::signer::credential::{Credential, SignerId};
use crate::signer::registry::{Signers, Standing};
use crate::signer::rule::Rule;

/// The document `sigstore_entries`, with the fields that only an untrust has.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
#[expect(
    missing_docs,
    reason = "docs/reference/documents.md describes the fields, and a test compares them with it"
)]
pub struct Consequences {
    pub entries: Vec<LoggedEntry>,
    pub artifacts: Vec<SignedArtifact>,
    pub unresolved: Vec<String>,
    pub warnings: Vec<String>,
    /// Whether the ledger of artifacts could be read.
    #[serde(skip)]
    pub is_searched: bool,
    /// Whether anything shows that the signer exists. If not, its name may be mistyped.
    #[serde(skip)]
    pub is_known: bool,
}

impl Signers {
    /// The time from which an untrusted signer's signatures do not count. An earlier untrust may reach further back than the last.
    pub fn untrusted_from(&self, signer: &SignerId) -> Micros {
        self.untrusted().find(|(id, _)| *id == signer).map(|(_, since)| since).unwrap_or_default()
    }

    /// The rules under which the holders of an untrusted key can still sign, each with its registered name. An untrust covers one
    /// key, which is not enough if the signer itself is compromised.
    pub fn remaining_rules(&self, key: &SignerId) -> Vec<(&str, &Rule)> {
        let key_of = |rule: &Rule| rule.public_key().map(|key| SignerId::key(key.id()));
        let holds_key = |name: &str| {
            self.registrations().any(|(own, rule)| own == name && key_of(rule).as_ref() == Some(key))
        };
        let is_untrusted =
            |rule: &Rule| key_of(rule).is_some_and(|own| self.untrusted().any(|(id, _)| *id == own));
        self.registrations().filter(|(name, rule)| holds_key(name) && !is_untrusted(rule)).collect()
    }
}

impl SignerRegistry {
    /// Finds what an untrusted signer has signed, in the log and in a `ledger` of artifacts. `signers` are those after the untrust.
    pub async fn consequences(
        &self,
        signers: &Signers,
        signer: &SignerId,
        ledger: &Ledger,
    ) -> Result<Consequences, Error> {
        let is_known = signers.rules().values().any(|rule| rule.signer() == *signer);
        let mut found = Consequences { is_known, ..Consequences::default() };
        if let Some(log) = self.log() {
            let search = Search::Signer(signer.clone());
            found.entries =
                log.search(&search, signers.untrusted_from(signer)..Micros::new(u64::MAX)).await?;
            found.is_known = is_known || !log.search_page(&search, u64::MAX, 1).await?.is_empty();
        }
        let store = Attestations::open(ledger.clone(), Some(self.clone())).await?;
        match store.exposure(signer, &found.entries).await {
            Ok(exposure) => {
                let warning =
                    |(document, why)| format!("the signers of attestation {document} are not known: {why}");
                found.is_searched = true;
                found.is_known |= exposure.has_attestations;
                found.artifacts = exposure.artifacts;
                found.unresolved = exposure.unresolved.iter().map(u64::to_string).collect();
                found.warnings = exposure.unreadable.into_iter().map(warning).collect();
            }
            // The right to untrust a signer does not include the right to read that ledger.
            Err(Error::Client(error @ (Config(_) | Denied { .. } | NotFound { .. } | TrustStore(_)))) => {
                found.unresolved = found.entries.iter().map(|logged| logged.index.to_string()).collect();
                found.warnings.push(format!(
                    "no artifact is listed, because ledger {} cannot be read: {error}",
                    ledger.name()
                ));
            }
            Err(error) => return Err(error),
        }
        Ok(found)
    }
}

const DOCUMENTS_IN_FLIGHT: usize = 8;
const RECORDS_PER_READ: usize = 256;

/// What the untrust of a signer affects in one ledger.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Exposure {
    /// One for each artifact and signature, ordered by digest.
    pub artifacts: Vec<SignedArtifact>,
    /// The log entries whose digest is neither that of a recorded artifact nor that of a stored attestation.
    pub unresolved: Vec<u64>,
    /// The stored attestations whose signers could not be established, by SHA-256, each with the reason.
    pub unreadable: BTreeMap<String, String>,
    /// Whether the signer has any stored attestation, even one that the untrust does not cover.
    pub has_attestations: bool,
}

/// An artifact that a signer has signed directly, or named in a statement.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct SignedArtifact {
    /// Its digest in hex.
    pub digest: String,
    /// The name in its current record, if it has one.
    pub name: Option<String>,
    /// The type of the statement, unless the artifact was signed directly.
    pub predicate_type: Option<String>,
    /// The SHA-256 of the stored document with that statement.
    pub attestation: Option<String>,
    /// The index of the log entry in decimal, if there is one.
    pub log_entry: Option<String>,
}

/// One value under which a transaction listed a document. Any of the subjects leads to it.
type Listing = (String, LogIndex, Vec<u8>);

impl Attestations {
    /// The artifacts of a signer's `entries`, and those of the stored attestations in which its signature is untrusted.
    pub async fn exposure(&self, signer: &SignerId, entries: &[LoggedEntry]) -> Result<Exposure, Error> {
        let mut exposure = Exposure::default();
        let mut artifacts = BTreeSet::new();
        let mut readable = BTreeSet::new();
        let mut pending: BTreeMap<u64, &LoggedEntry> = entries.iter().map(|it| (it.index, it)).collect();
        let indexes: BTreeSet<u64> = pending.keys().copied().collect();
        let listings = self.listings(&mut exposure.unreadable).await?;
        let reads = listings.iter().map(async |(listing, subject)| {
            (&listing.0, self.load_if_signed(listing, subject, signer, &indexes).await)
        });
        let mut reads = futures::stream::iter(reads).buffer_unordered(DOCUMENTS_IN_FLIGHT);
        while let Some((document, read)) = reads.next().await {
            match read {
                Err(Error::Client(error)) => return Err(error.into()),
                Err(error) => {
                    exposure.unreadable.insert(document.clone(), error.to_string());
                }
                Ok(attestation) => {
                    readable.insert(document);
                    exposure.has_attestations |=
                        attestation.iter().flat_map(|it| &it.signers).any(|it| it.credential.is(signer));
                    artifacts.extend(
                        attestation.iter().flat_map(|it| subjects(it, signer, entries, &mut pending)),
                    );
                }
            }
        }
        exposure.unreadable.retain(|document, _| !readable.contains(document));

        let digests = artifacts.iter().map(|it| it.digest.clone());
        let direct = pending.values().map(|it| hex::encode(it.entry.digest()));
        let names = self.record_names(digests.chain(direct).collect()).await?;
        for (index, logged) in pending {
            let digest = hex::encode(logged.entry.digest());
            if names.contains_key(&digest) {
                let log_entry = Some(index.to_string());
                artifacts.insert(SignedArtifact {
                    digest,
                    name: None,
                    predicate_type: None,
                    attestation: None,
                    log_entry,
                });
            } else {
                exposure.unresolved.push(index);
            }
        }
        let named = |it: SignedArtifact| SignedArtifact { name: names.get(&it.digest).cloned(), ..it };
        exposure.artifacts = artifacts.into_iter().map(named).collect();
        Ok(exposure)
    }

    /// Every listing of a document, with one of its subjects.
    async fn listings(
        &self,
        unreadable: &mut BTreeMap<String, String>,
    ) -> Result<BTreeMap<Listing, String>, Error> {
        let mut listings = BTreeMap::new();
        let query = Query::Prefix(ATTESTATION.prefix().into());
        let mut scan = self.ledger.scan(query, ReadOptions::new()).with_absent().stream();
        while let Some(entry) = scan.try_next().await? {
            let key = String::from_utf8_lossy(&entry.key[ATTESTATION.prefix().len()..]);
            let Some((subject, document)) = key.split_once('/') else { continue };
            match entry.value {
                Some(value) => {
                    listings
                        .insert((document.to_owned(), value.index, value.value.to_vec()), subject.to_owned());
                }
                None => {
                    unreadable.insert(document.to_owned(), GONE.to_string());
                }
            }
        }
        Ok(listings)
    }

    /// Verifying a document takes several reads, so those that the signer cannot have signed are left out first.
    async fn load_if_signed(
        &self,
        (document, index, reference): &Listing,
        subject: &str,
        signer: &SignerId,
        entries: &BTreeSet<u64>,
    ) -> Result<Option<Attestation>, Error> {
        let Stored { document: parsed, keys } = self.fetch(document, reference).await?;
        let bundle = parsed.bundle.as_ref();
        let certificate = bundle.and_then(|it| it.certificate.as_deref()).map(Credential::from_certificate);
        let mut candidates = keys.into_iter().map(Credential::from).chain(certificate.transpose()?);
        let is_logged =
            bundle.is_some_and(|it| it.log_entries.iter().any(|it| entries.contains(&it.log_index)));
        if !is_logged && !candidates.any(|it| it.is(signer)) {
            return Ok(None);
        }
        self.load(subject, document, *index).await.map(Some)
    }

    async fn record_names(&self, digests: BTreeSet<String>) -> Result<BTreeMap<String, String>, Error> {
        let mut names = BTreeMap::new();
        for digests in Vec::from_iter(digests).chunks(RECORDS_PER_READ) {
            for (digest, read) in digests.iter().zip(self.ledger.get_many(digests, ReadOptions::new()).await?)
            {
                let record = read.value.and_then(|value| Record::read(digest.as_bytes(), &value.value));
                names.extend(record.map(|record| (digest.clone(), record.name)));
            }
        }
        Ok(names)
    }
}

/// The subjects of an attestation, if the untrust covers it or one of its entries. Removes those entries from `pending`.
fn subjects(
    attestation: &Attestation,
    signer: &SignerId,
    entries: &[LoggedEntry],
    pending: &mut BTreeMap<u64, &LoggedEntry>,
) -> Vec<SignedArtifact> {
    let Some(envelope) = &attestation.document.envelope else { return Vec::new() };
    let message = envelope.signed_message();
    let mut digests = Vec::from([Sha256, Sha384, Sha512].map(|algorithm| algorithm.digest(&message)));
    digests.push(Sha256.digest(&envelope.payload.0));
    let mut log_entry = attestation.log_entry;
    let mut is_affected = attestation
        .signers
        .iter()
        .any(|it| it.credential.is(signer) && matches!(it.standing, Standing::Untrusted(_)));
    for logged in entries.iter().filter(|logged| digests.iter().any(|it| it == logged.entry.digest())) {
        pending.remove(&logged.index);
        log_entry.get_or_insert(logged.index);
        is_affected = true;
    }
    let statement = attestation.document.statement();
    let artifact = |digest: &String| SignedArtifact {
        digest: digest.clone(),
        name: None,
        predicate_type: Some(statement.predicate_type.clone()),
        attestation: Some(attestation.sha256.to_string()),
        log_entry: log_entry.map(|index| index.to_string()),
    };
    statement.subjects.iter().filter(|_| is_affected).map(artifact).collect()
}
