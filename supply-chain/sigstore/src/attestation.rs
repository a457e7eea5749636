//! Stores in-toto attestations under the digests of their subjects, and lists them.
//!
//! A document is written before the keys that refer to it, so a crash leaves no dangling reference. Any writer of the ledger can
//! write these keys, so listing trusts none of them: it checks each document's hash, subjects and signatures again.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::time::clock::now;
use quorate_client::{Hash, Ledger, LogIndex, Micros, PutOptions, ReadOptions, Transaction, Value};
use quorate_core::hash::sha256;
use quorate_keys::Key;
use quorate_keys::registry::{ATTESTATION, ATTESTATION_DOCUMENT};
use quorate_notary::StoredFile;
use quorate_signature::PublicKey;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::format::document::{Document, Format};
use crate::format::envelope::MAX_SIGNATURES;
use crate::format::json::{self, Base64};
use crate::log::handle::{Log, write_at};
use crate::log::signers::SignerRegistry;
use crate::signer::credential::Credential;
use crate::signer::outside::OutsideSignature;
use crate::signer::registry::{Signers, Standing};
use crate::signer::report::Signer;
use crate::signer::rule::Rule;

const SUBJECTS_PER_TRANSACTION: usize = 500;
pub(crate) const GONE: Error = Error::Unverified("it was deleted or erased, or has expired");

/// The attestations in one ledger.
#[derive(Debug, Clone)]
pub struct Attestations {
    pub(crate) ledger: Ledger,
    log: Option<Log>,
    signers: Signers,
}

/// A document that is unsigned, or has at least one valid signature.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Attestation {
    /// The SHA-256 of the document.
    pub sha256: Hash,
    /// The document.
    pub document: Document,
    /// The signers whose signatures are valid; empty if it is unsigned.
    pub signers: Vec<Signer>,
    /// Its index in the Sigstore log, if it is a bundle of that log.
    pub log_entry: Option<u64>,
    /// If it has such an entry, the earliest ledger time at which one of its signatures was logged, in any encoding. A signer cannot
    /// backdate this time, and submitting a signature again does not advance it.
    pub logged_at: Option<Micros>,
    /// Whether its entry was lost in a restore, so that it counts as a document that was never logged.
    pub is_entry_lost: bool,
    /// For a bundle of another Sigstore instance, the latest time at which a signer's trusted root proves that it existed.
    pub signed_at: Option<Micros>,
    /// Its signatures under the rules with a trusted root.
    outside: Vec<OutsideSignature>,
}

/// A stored document, with the keys that its reference names. Nothing about it has been verified except its hash.
pub(crate) struct Stored {
    pub(crate) document: Document,
    pub(crate) keys: Vec<PublicKey>,
}

/// The value of `attestation/<subject>/<document>`.
#[derive(Serialize, Deserialize)]
struct Reference {
    size: usize,
    format: Format,
    predicate_type: String,
    /// An envelope does not contain the keys that verify it.
    keys: BTreeSet<Base64>,
}

impl Attestation {
    /// The signers that the log or a trusted root vouches for, and the time from which their signatures count as an approval.
    ///
    /// `all` are the attestations of the same artifact. If one of them has the same signature in another bundle, the earlier time
    /// applies to both, so that an approval cannot be renewed by moving it to another log or certificate.
    pub fn approval(&self, all: &[Self]) -> Option<(Vec<Signer>, Micros)> {
        let own_time = self.approved_from()?;
        let ids = self.signature_ids();
        let copies = all
            .iter()
            .filter(|other| other.approved_from().is_some() && !other.signature_ids().is_disjoint(&ids));
        let time = copies.filter_map(Self::approved_from).fold(own_time, Micros::min);
        let signers = match self.logged_at {
            Some(_) => self.signers.clone(),
            None => self.proven().map(|it| it.signer.clone()).collect(),
        };
        Some((signers, time))
    }

    fn proven(&self) -> impl Iterator<Item = &OutsideSignature> {
        self.outside.iter().filter(|it| it.signed_at.is_some())
    }

    fn approved_from(&self) -> Option<Micros> {
        self.logged_at.or_else(|| self.proven().map(OutsideSignature::not_before).min())
    }

    fn signature_ids(&self) -> BTreeSet<Hash> {
        let signatures = self.document.envelope.iter().flat_map(|it| it.signatures().unwrap_or_default());
        let ids =
            signatures.flat_map(|it| self.signers.iter().map(|by| by.credential.key().signature_id(&it.0)));
        ids.collect()
    }
}

impl Attestations {
    /// Reads the signers of `registry`. Without one, every signer is unregistered.
    pub async fn open(ledger: Ledger, registry: Option<SignerRegistry>) -> Result<Self, Error> {
        let signers = match &registry {
            Some(registry) => registry.signers().await?,
            None => Signers::default(),
        };
        Ok(Self { ledger, log: registry.and_then(|it| it.log().cloned()), signers })
    }

    /// Verifies a document. If `keys` are given, one of them must have signed it. Otherwise, the registered keys are tried.
    pub async fn verify(&self, document: Document, keys: &[PublicKey]) -> Result<Attestation, Error> {
        if keys.is_empty() {
            let registered: Vec<_> = self.signers.rules().values().filter_map(Rule::public_key).collect();
            return self.verify_at(document, &registered, now()).await;
        }
        let attestation = self.verify_at(document, keys, now()).await?;
        let is_signed = attestation
            .signers
            .iter()
            .any(|signer| keys.iter().any(|key| key.der() == signer.credential.key().der()));
        is_signed
            .then_some(attestation)
            .ok_or(Error::Unverified("the attestation is not signed with a given key"))
    }

    /// `stored_at` stands in for the time of signing, unless the document is in the log or a trusted root proves it.
    async fn verify_at(
        &self,
        document: Document,
        keys: &[PublicKey],
        stored_at: Micros,
    ) -> Result<Attestation, Error> {
        let sha256 = sha256(&[&document.bytes]);
        let mut is_entry_lost = false;
        if let (Some(log), Some(bundle), Some(envelope)) = (&self.log, &document.bundle, &document.envelope) {
            match log.verify_bundle(bundle).await.map(|verified| verified.entry) {
                Ok(entry) => {
                    let logged_at = log.first_submission(&entry, envelope).await?;
                    return Ok(Attestation {
                        sha256,
                        document,
                        signers: entry.signers,
                        log_entry: Some(entry.index),
                        logged_at: Some(logged_at),
                        is_entry_lost,
                        signed_at: None,
                        outside: Vec::new(),
                    });
                }
                Err(Error::NotLogged(_)) => {}
                Err(Error::Lost(_)) => is_entry_lost = true,
                Err(error) => return Err(error),
            }
        }
        let mut signers = self.signers.assess(&valid_signers(&document, keys)?, stored_at);
        let mut outside = Vec::new();
        // A lost entry stays lost, even if a rule has this log's own trusted root.
        if let Some(bundle) = document.bundle.as_ref().filter(|_| !is_entry_lost) {
            for signer in &mut signers {
                if let Some(signature) = self.signers.assess_outside(bundle, &signer.credential, stored_at) {
                    let standing = signature.combined_with(signer.standing.clone());
                    *signer = self.signers.signer(&signer.credential, standing);
                    outside.push(signature);
                }
            }
        }
        let signed_at = outside.iter().filter_map(|it| it.signed_at).max();
        Ok(Attestation {
            sha256,
            document,
            signers,
            log_entry: None,
            logged_at: None,
            is_entry_lost,
            signed_at,
            outside,
        })
    }

    /// Stores an attestation under each of its subjects. Repeating this writes nothing, so the original time stands.
    pub async fn store(&self, attestation: &Attestation) -> Result<(), Error> {
        let Attestation { sha256, document, signers, .. } = attestation;
        document.check_limits()?;
        let reference = |stored: Option<&Value>| {
            // An earlier call may have verified other signatures of the same envelope.
            let earlier = stored.and_then(|it| serde_json::from_slice::<Reference>(&it.value).ok());
            let mut keys: BTreeSet<_> =
                signers.iter().map(|signer| Base64(signer.credential.key().der().into())).collect();
            for key in earlier.into_iter().flat_map(|it| it.keys) {
                keys.extend((keys.len() < MAX_SIGNATURES).then_some(key));
            }
            let predicate_type = document.statement.predicate_type.clone();
            json::encode(&Reference {
                size: document.bytes.len(),
                format: document.format(),
                predicate_type,
                keys,
            })
        };
        quorate_notary::store_file(
            &self.ledger,
            ReadOptions::new(),
            ATTESTATION_DOCUMENT.directory(),
            &document.bytes,
        )
        .await?;
        let keys: Vec<Key> = document
            .statement
            .subjects
            .iter()
            .map(|subject| prefix(subject).join(sha256.to_string()))
            .collect();
        for keys in keys.chunks(SUBJECTS_PER_TRANSACTION) {
            let mut transaction = Transaction::new();
            for (key, read) in keys.iter().zip(self.ledger.get_many(keys, ReadOptions::new()).await?) {
                let reference = reference(read.value.as_ref());
                if read.value.is_none_or(|stored| stored.value != reference || stored.expires_at.is_some()) {
                    let mut options = PutOptions::new().content_type("application/json");
                    if read.written.is_some() {
                        // The role builder may write a key again only as an amendment, even after a delete.
                        options = options.amendment();
                    }
                    transaction = transaction.put_reserved(key.clone(), reference, options);
                }
            }
            if !transaction.is_empty() {
                self.ledger.commit(transaction).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn load(
        &self,
        subject: &str,
        document: &str,
        index: LogIndex,
    ) -> Result<Attestation, Error> {
        require_hash(document)?;
        let (value, time) = write_at(&self.ledger, &prefix(subject).join(document), index).await?;
        self.load_referenced(subject, document, &value.value, time).await
    }

    /// The length and the predicate type that the value of a key in the index claims for its document.
    pub fn described_by(reference: &[u8]) -> Option<(usize, String)> {
        let Reference { size, predicate_type, .. } = serde_json::from_slice(reference).ok()?;
        Some((size, predicate_type))
    }

    /// Reads and verifies the attestation with this SHA-256, given the value that lists it for a subject, and the time of that write.
    pub async fn load_referenced(
        &self,
        subject: &str,
        document: &str,
        reference: &[u8],
        time: Micros,
    ) -> Result<Attestation, Error> {
        let Stored { document, keys } = self.fetch(document, reference).await?;
        if !document.statement.subjects.contains(subject) {
            return Err(Error::Unverified("the stored document is about another artifact"));
        }
        self.verify_at(document, &keys, time).await
    }

    /// Reads the document with this SHA-256, given the value of a key that lists it.
    pub(crate) async fn fetch(&self, document: &str, reference: &[u8]) -> Result<Stored, Error> {
        require_hash(document)?;
        let Reference { size, keys, .. } = json::parse("attestation reference", reference)?;
        let file = StoredFile { prefix: ATTESTATION_DOCUMENT.directory(), sha256: document.to_owned(), size };
        let bytes = quorate_notary::fetch_file(&file, &self.ledger, ReadOptions::new()).await?;
        let bytes = bytes.ok_or(Error::Unverified("the stored document is missing or was changed"))?;
        let keys = keys.iter().take(MAX_SIGNATURES).filter_map(|der| PublicKey::from_der(&der.0).ok());
        Ok(Stored { document: Document::parse(bytes)?, keys: keys.collect() })
    }

    /// Verifies a result of [`Document::from_layer`] for the image that has these `manifests`.
    ///
    /// Permission to push to a repository must not become permission to write to the ledger. So a document is accepted only if a
    /// registered signer or a given key signed it, and if its signed subject is a manifest of the image.
    pub async fn verify_attached(
        &self,
        document: Option<Document>,
        manifests: &[Hash],
        keys: &[PublicKey],
    ) -> Result<Attestation, Error> {
        let document = document.ok_or(Error::Unverified(
            "it is a signature without a statement; `quorate authenticate --bundle registry://IMAGE` checks it",
        ))?;
        if !manifests.iter().any(|digest| document.statement().subjects.contains(&digest.to_string())) {
            return Err(Error::Unverified("its statement is about another artifact"));
        }
        let attestation = self.verify(document, keys).await?;
        let is_accepted = |signer: &Signer| match signer.standing {
            Standing::Registered(_) => true,
            Standing::Unregistered(_) => keys.iter().any(|key| key.der() == signer.credential.key().der()),
            Standing::Untrusted(_) => false,
        };
        match attestation.signers.as_slice() {
            [] => Err(Error::Unverified("it is not signed")),
            signers if signers.iter().any(is_accepted) => Ok(attestation),
            [signer, ..] => Err(Error::SignerRefused(format!("it is signed by {signer}"))),
        }
    }
}

fn require_hash(document: &str) -> Result<(), Error> {
    Hash::from_hex(document).map(drop).map_err(|error| Error::invalid("attestation key", error))
}

pub(crate) fn prefix(subject: &str) -> Key {
    ATTESTATION.key(format!("{subject}/"))
}

/// The signers of a document, among its own certificate and `keys`. A signed document must have at least one.
fn valid_signers(document: &Document, keys: &[PublicKey]) -> Result<Vec<Credential>, Error> {
    let Some(envelope) = &document.envelope else { return Ok(Vec::new()) };
    let certificate = document.bundle.as_ref().and_then(|bundle| bundle.certificate.as_deref());
    let certificate = certificate.map(Credential::from_certificate).transpose()?;
    // A key counts once, and with its certificate if it has one.
    let candidates: BTreeMap<_, _> =
        keys.iter().cloned().map(Credential::from).chain(certificate).map(|it| (it.key().id(), it)).collect();
    let (message, signatures) = (envelope.signed_message(), envelope.signatures()?);
    let has_signed = |it: &Credential| {
        signatures.iter().any(|signature| it.key().verifies_message(&message, &signature.0))
    };
    let signers: Vec<_> = candidates.into_values().filter(has_signed).collect();
    if signers.is_empty() && !signatures.is_empty() {
        return Err(Error::Unverified("no registered or given key verifies the attestation's signature"));
    }
    Ok(signers)
}
