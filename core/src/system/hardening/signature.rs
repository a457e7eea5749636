//! What an administrator signs, and the keys that verify it (`docs/reference/formats.md`, "Hardened clusters").

use prost::{Message, bytes::Bytes};

use super::error::HardeningError;
use crate::{
    hash::{Hash, sha256},
    key::client,
    name::Origin,
    position::Micros,
    system::{access::credential_id, epochs::COSIGNERS_KEY},
};

/// The key of the system record that holds the [`AdminSignature`] of the latest administrative change.
pub const ADMIN_SIGNATURE_KEY: &[u8] = b"admin-signature";

/// How long a signature of system records stays valid, in microseconds of block time.
pub const SIGNATURE_LIFETIME: u64 = 15 * 60 * Micros::PER_SECOND;

/// An administrator's signature. Unverified.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AdminSignature {
    /// The origin of the ledger that is changed, which names the cluster.
    #[prost(string, tag = "1")]
    pub origin: String,
    /// The signer's time, in microseconds since the Unix epoch. Times in the signed records are derived from it.
    #[prost(uint64, tag = "2")]
    pub signed_at: u64,
    /// The digest of the change, 32 bytes, such as [`records_subject`] or [`writes_subject`](crate::authorship::writes_subject).
    #[prost(bytes = "bytes", tag = "3")]
    pub subject: Bytes,
    /// The DER of a `SubjectPublicKeyInfo`.
    #[prost(bytes = "bytes", tag = "4")]
    pub public_key: Bytes,
    /// The signature of [`AdminSignature::message`].
    #[prost(bytes = "bytes", tag = "5")]
    pub signature: Bytes,
}

impl AdminSignature {
    /// Signs a change. `sign` signs a message with the secret of `public_key`.
    ///
    /// # Errors
    /// The error of `sign`.
    pub fn sign<E>(
        origin: &Origin,
        signed_at: Micros,
        subject: &Hash,
        public_key: &[u8],
        sign: impl FnOnce(&[u8]) -> Result<Vec<u8>, E>,
    ) -> Result<Self, E> {
        let unsigned = Self {
            origin: origin.as_str().to_owned(),
            signed_at: signed_at.get(),
            subject: Bytes::copy_from_slice(subject.as_bytes()),
            public_key: Bytes::copy_from_slice(public_key),
            signature: Bytes::new(),
        };
        Ok(Self { signature: sign(&unsigned.message())?.into(), ..unsigned })
    }

    /// The signed bytes. The same keys sign TLS handshakes, whose messages never start with this text.
    ///
    /// ```text
    /// "quorate-admin/v1\n" ‖ H(origin) ‖ signed_at u64 ‖ subject 32
    /// ```
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        let origin = sha256(&[self.origin.as_bytes()]);
        [b"quorate-admin/v1\n".as_slice(), origin.as_bytes(), &self.signed_at.to_be_bytes(), &self.subject]
            .concat()
    }

    /// Verifies that this is a signature of the given change, and returns the ID of the key. The caller must check that the key
    /// has authority.
    ///
    /// # Errors
    /// [`HardeningError`].
    pub fn verify(&self, origin: &Origin, subject: &Hash) -> Result<Hash, HardeningError> {
        if self.origin != origin.as_str() {
            return Err(HardeningError::OtherOrigin);
        }
        if *self.subject != *subject.as_bytes() {
            return Err(HardeningError::OtherChange);
        }
        AdminPublicKey::parse(&self.public_key)?.verify(&self.message(), &self.signature)?;
        Ok(credential_id(&self.public_key))
    }
}

/// A write of a system record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordWrite {
    /// The key in `_system`.
    pub key: Bytes,
    /// The revision that the write creates.
    pub revision: u64,
    /// The encoded record.
    pub value: Bytes,
}

/// The digest of a change to `_system`. `sequence` is the revision of [`ADMIN_SIGNATURE_KEY`] that the change creates.
///
/// The cosigner set is left out, because replicas accept only the set that follows from the records of the nodes.
///
/// ```text
/// H("records\n" ‖ sequence u64 ‖ for each record in key order: H(key) ‖ revision u64 ‖ H(value))
/// ```
#[must_use]
pub fn records_subject(sequence: u64, writes: &[RecordWrite]) -> Hash {
    let mut signed: Vec<_> = writes
        .iter()
        .filter(|write| write.key != ADMIN_SIGNATURE_KEY && write.key != COSIGNERS_KEY)
        .collect();
    signed.sort_by_key(|write| &write.key);
    let mut bytes = Vec::new();
    for write in signed {
        bytes.extend_from_slice(sha256(&[&write.key]).as_bytes());
        bytes.extend_from_slice(&write.revision.to_be_bytes());
        bytes.extend_from_slice(sha256(&[&write.value]).as_bytes());
    }
    sha256(&[b"records\n", &sequence.to_be_bytes(), &bytes])
}

/// The fields of a transaction's metadata that hold an administrator's signature. Earlier releases skip them.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AdminMeta {
    /// The signature of the [`writes_subject`](crate::authorship::writes_subject).
    #[prost(message, optional, tag = "4")]
    pub signature: Option<AdminSignature>,
    /// The [`request_digest`](crate::authorship::request_digest), 32 bytes.
    #[prost(bytes = "bytes", tag = "5")]
    pub request: Bytes,
}

/// A public key that can verify administrative signatures.
#[derive(Debug, Clone)]
pub struct AdminPublicKey(Vec<u8>);

impl AdminPublicKey {
    /// Parses the DER of a `SubjectPublicKeyInfo`.
    ///
    /// # Errors
    /// [`HardeningError::KeyType`].
    pub fn parse(der: &[u8]) -> Result<Self, HardeningError> {
        client::can_sign(der).then(|| Self(der.to_vec())).ok_or(HardeningError::KeyType)
    }

    /// Verifies a signature in the encoding that TLS uses: 64 bytes for Ed25519, and ASN.1 DER over SHA-256 for P-256.
    ///
    /// # Errors
    /// [`HardeningError::InvalidSignature`].
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), HardeningError> {
        client::verify(&self.0, message, signature).then_some(()).ok_or(HardeningError::InvalidSignature)
    }
}
