//! Signed requests: that the holder of a key asked for a transaction, whatever any node says (`docs/reference/formats.md` §1.8).
//!
//! Contract: a [`Signer`] exists only if its key signed `not_after` and every write shown, for a ledger of this name. A
//! [`Statement`] also covers the author's name and the request id, whereas a [`BatchSignature`] leaves them to the replicas. The
//! signature is kept in the transaction's meta, with one digest per write. So it can be verified without the values, after they
//! were erased, and in a receipt that shows only some of the writes.
//!
//! Whose key it is, `_system` says ([`crate::system::access`]). Revisions and times are the cluster's, and not signed.

use ed25519_dalek::{Signer as _, SigningKey};
use getter_methods::Getters;
use prost::{Message, bytes::Bytes};

use crate::answer::IncludedTransaction;
use crate::batch::{self, RootVerifier};
use crate::entry::{OpKind, Operation, Salt, TransactionLeaf, value_digest};
use crate::hash::{Hash, PRECONDITIONS_PREFIX, WRITE_PREFIX, sha256};
use crate::key::ed25519;
use crate::name::{LedgerName, Origin};
use crate::position::{Micros, Revision};
use crate::precondition::Precondition;
use crate::system::access::{ED25519_HEAD, credential_id};

const CONTEXT: &[u8] = b"quorate-request/v1\n";

/// The digest of a write as it was asked for: an [`Operation`] without what the cluster adds.
///
/// ```text
/// H(0x07 ‖ kind u8 ‖ number u64 ‖ value_digest 32 ‖ key)     number: expires_at of a put, the revision of an erase, else 0
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteDigest(Hash);

impl WriteDigest {
    fn new(kind: OpKind, number: u64, value: &Hash, key: &[u8]) -> Self {
        Self(sha256(&[&[WRITE_PREFIX, kind.to_byte()], &number.to_be_bytes(), value.as_bytes(), key]))
    }

    /// Of a put. `expires_at` is in microseconds since the Unix epoch; 0: never.
    #[must_use]
    pub fn put(key: &[u8], salt: &Salt, attributes: &[u8], value: &[u8], expires_at: u64) -> Self {
        Self::new(OpKind::Put, expires_at, &value_digest(salt, attributes, value), key)
    }

    /// Of a delete.
    #[must_use]
    pub fn delete(key: &[u8]) -> Self {
        Self::new(OpKind::Delete, 0, &Hash::ZERO, key)
    }

    /// Of an erase.
    #[must_use]
    pub fn erase(key: &[u8], revision: u64) -> Self {
        Self::new(OpKind::Erase, revision, &Hash::ZERO, key)
    }

    /// One digest after the other, as metadata stores them.
    #[must_use]
    pub fn concat(writes: &[Self]) -> Vec<u8> {
        writes.iter().flat_map(|write| *write.0.as_bytes()).collect()
    }

    /// The digest of the write that produced an operation.
    #[must_use]
    pub fn of(operation: &Operation) -> Self {
        let number = match operation.kind {
            OpKind::Put | OpKind::Delete => operation.expires_at.map_or(0, Micros::get),
            OpKind::Erase => operation.revision.get(),
        };
        Self::new(operation.kind, number, &operation.value_digest, &operation.key)
    }
}

/// The digest of a request's preconditions. They are not in the log: replicas compare them, later verifiers cannot.
///
/// ```text
/// H(0x08 ‖ for each: kind u8 ‖ number u64 ‖ H(key))
/// ```
#[must_use]
pub fn hash_preconditions<'a>(preconditions: impl IntoIterator<Item = &'a Precondition>) -> Hash {
    let mut bytes = vec![PRECONDITIONS_PREFIX];
    for precondition in preconditions {
        let (kind, number) = match precondition {
            Precondition::Exists(_) => (2, 0),
            Precondition::Absent(_) => (3, 0),
            Precondition::RevisionEquals(_, revision) => (4, revision.map_or(0, Revision::get)),
            Precondition::NotModifiedAfter(_, index) => (5, index.get()),
        };
        bytes.push(kind);
        bytes.extend_from_slice(&number.to_be_bytes());
        bytes.extend_from_slice(sha256(&[precondition.key()]).as_bytes());
    }
    sha256(&[&bytes])
}

/// The digest of the parts of a request that its transaction does not show.
///
/// ```text
/// H("request\n" ‖ digest of the preconditions 32 ‖ idempotency key)
/// ```
#[must_use]
pub fn request_digest(preconditions: &Hash, idempotency_key: &[u8]) -> Hash {
    sha256(&[b"request\n", preconditions.as_bytes(), idempotency_key])
}

/// The digest of a transaction outside `_system`. It executes at most once: until `not_after` its idempotency
/// key is known, and afterwards it is too late.
///
/// ```text
/// H("writes\n" ‖ request digest 32 ‖ not_after u64 ‖ write digests)
/// ```
#[must_use]
pub fn writes_subject(request: &Hash, not_after: Micros, writes: &[WriteDigest]) -> Hash {
    subject(request, not_after, &WriteDigest::concat(writes))
}

fn subject(request: &Hash, not_after: Micros, writes: &[u8]) -> Hash {
    sha256(&[b"writes\n", request.as_bytes(), &not_after.to_be_bytes(), writes])
}

/// What the holder of a signing key signs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement<'a> {
    /// The ledger.
    pub origin: Origin,
    /// The name of the principal.
    pub author: &'a str,
    /// [`request_id`](crate::entry::request_id): with `not_after`, it keeps a signed request from being executed twice.
    pub request_id: Hash,
    /// The request is not executed after this time.
    pub not_after: Micros,
    /// [`hash_preconditions`].
    pub preconditions: Hash,
    /// The writes, in order.
    pub writes: Vec<WriteDigest>,
}

impl Statement<'_> {
    /// The signed bytes, 187 of them.
    ///
    /// ```text
    /// "quorate-request/v1\n" ‖ H(origin) ‖ H(author) ‖ request_id 32 ‖ not_after u64 ‖ preconditions 32 ‖ H(write digests)
    /// ```
    fn encode(&self) -> Vec<u8> {
        let [origin, author, writes] =
            [self.origin.as_str().as_bytes(), self.author.as_bytes(), &WriteDigest::concat(&self.writes)]
                .map(|part| sha256(&[part]));
        [
            CONTEXT,
            origin.as_bytes(),
            author.as_bytes(),
            self.request_id.as_bytes(),
            &self.not_after.to_be_bytes(),
            self.preconditions.as_bytes(),
            writes.as_bytes(),
        ]
        .concat()
    }

    /// The meta of the transaction, with a signature that is not verified here.
    #[must_use]
    pub fn meta(&self, public_key: &[u8], signature: &[u8]) -> SignedMeta {
        let signature = RequestSignature {
            origin: self.origin.as_str().to_owned(),
            preconditions: self.preconditions.as_bytes().to_vec(),
            writes: WriteDigest::concat(&self.writes),
            public_key: public_key.to_vec(),
            signature: signature.to_vec(),
        };
        SignedMeta { author: self.author.to_owned(), signature: Some(signature), ..SignedMeta::default() }
    }

    /// Verifies that an Ed25519 key signed this.
    ///
    /// # Errors
    /// [`SignatureError::Invalid`].
    pub fn verify(self, public_key: &[u8], signature: &[u8]) -> Result<Signer, SignatureError> {
        let (Ok(key), Ok(signature)) = (public_key.try_into(), signature.try_into()) else {
            return Err(SignatureError::Invalid);
        };
        if !ed25519::verify_encoded(key, &self.encode(), signature) {
            return Err(SignatureError::Invalid);
        }
        let key_id = credential_id(&[&ED25519_HEAD, public_key].concat());
        Ok(Signer { author: self.author.to_owned(), origin: self.origin, key_id })
    }
}

/// The secret with which an author signs. [`Debug`] shows only its public half.
#[derive(Debug, Clone)]
pub struct AuthorKey(SigningKey);

impl AuthorKey {
    /// The Ed25519 key of this seed.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// Its public half, as a credential holds it.
    #[must_use]
    pub fn public_key(&self) -> Vec<u8> {
        [&ED25519_HEAD, self.0.verifying_key().as_bytes().as_slice()].concat()
    }

    /// Signs a request.
    #[must_use]
    pub fn sign(&self, statement: &Statement<'_>) -> [u8; 64] {
        self.0.sign(&statement.encode()).to_bytes()
    }

    /// Signs a batch of requests.
    #[must_use]
    pub fn sign_batch(&self, tree: &batch::BatchTree) -> [u8; 64] {
        self.0.sign(&tree.message()).to_bytes()
    }
}

/// A [`TransactionMeta`](crate::receipt::TransactionMeta) with its signature. Unverified.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SignedMeta {
    /// The principal that sent the request.
    #[prost(string, tag = "1")]
    pub author: String,
    /// The signature of a signing key.
    #[prost(message, optional, tag = "2")]
    pub signature: Option<RequestSignature>,
    /// The signature of any other key.
    #[prost(message, optional, tag = "7")]
    pub batch: Option<BatchSignature>,
    /// Whether the author's credential was declared unsigned. A leader could have forged such a transaction, so its author must not
    /// count towards a verdict.
    #[prost(bool, tag = "8")]
    pub unsigned: bool,
}

/// The signature of a [batch], and the parts of one request that its transaction does not show. Unverified.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct BatchSignature {
    /// The ledger's origin at that time.
    #[prost(string, tag = "1")]
    pub origin: String,
    /// The [`request_digest`], 32 bytes.
    #[prost(bytes = "bytes", tag = "2")]
    pub request: Bytes,
    /// One [`WriteDigest`] after the other, 32 bytes each.
    #[prost(bytes = "bytes", tag = "3")]
    pub writes: Bytes,
    /// The DER of a `SubjectPublicKeyInfo`.
    #[prost(bytes = "bytes", tag = "4")]
    pub public_key: Bytes,
    /// The signature of the batch's root.
    #[prost(bytes = "bytes", tag = "5")]
    pub signature: Bytes,
    /// The nonce of the request's [leaf](batch::leaf), 16 bytes.
    #[prost(bytes = "bytes", tag = "6")]
    pub nonce: Bytes,
    /// The hashes from that leaf to the root, 32 bytes each.
    #[prost(bytes = "bytes", tag = "7")]
    pub path: Bytes,
}

impl BatchSignature {
    /// Verifies that the key signed [`Self::request`] and [`Self::writes`] for this ledger and deadline, and returns its ID. The
    /// caller must compare those fields with the request.
    ///
    /// # Errors
    /// [`SignatureError`].
    pub fn verify(
        &self,
        origin: &Origin,
        not_after: Micros,
        verifier: &mut RootVerifier,
    ) -> Result<Hash, SignatureError> {
        let request = Hash::try_from(&*self.request).map_err(|_| SignatureError::Malformed("request"))?;
        let nonce = (*self.nonce).try_into().map_err(|_| SignatureError::Malformed("nonce"))?;
        let leaf = batch::leaf(&nonce, origin, &subject(&request, not_after, &self.writes));
        let root = batch::root(leaf, &self.path).ok_or(SignatureError::Malformed("path"))?;
        match verifier.verify(&root, &self.public_key, &self.signature) {
            true => Ok(credential_id(&self.public_key)),
            false => Err(SignatureError::Invalid),
        }
    }
}

/// A signature, and the parts of its [`Statement`] that are not in the leaf. Unverified.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RequestSignature {
    /// The ledger's origin at that time.
    #[prost(string, tag = "1")]
    pub origin: String,
    /// [`hash_preconditions`], 32 bytes.
    #[prost(bytes = "vec", tag = "2")]
    pub preconditions: Vec<u8>,
    /// One [`WriteDigest`] after the other, 32 bytes each.
    #[prost(bytes = "vec", tag = "3")]
    pub writes: Vec<u8>,
    /// Ed25519, 32 bytes.
    #[prost(bytes = "vec", tag = "4")]
    pub public_key: Vec<u8>,
    /// Ed25519, 64 bytes.
    #[prost(bytes = "vec", tag = "5")]
    pub signature: Vec<u8>,
}

/// Why a signature says nothing about a transaction.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SignatureError {
    /// The part of this name cannot be read.
    #[error("the author's signature is malformed ({0})")]
    Malformed(&'static str),
    /// It was made for the ledger of this name.
    #[error("the author's signature is for another ledger, {0}")]
    OtherLedger(LedgerName),
    /// A write was changed, added or left out.
    #[error("the author's signature is for other writes")]
    OtherWrites,
    /// The key did not sign this.
    #[error("the author's signature does not verify")]
    Invalid,
}

impl SignedMeta {
    /// Reads the bytes of a meta.
    ///
    /// # Errors
    /// [`SignatureError::Malformed`].
    pub fn read(bytes: &[u8]) -> Result<Self, SignatureError> {
        Self::decode(bytes).map_err(|_| SignatureError::Malformed("meta"))
    }

    /// Who signed the transaction of this leaf, with these operations at these positions; `None` if nobody did.
    ///
    /// # Errors
    /// [`SignatureError`] if there is a signature, and it is not one of this transaction.
    pub fn signer<'a>(
        &self,
        ledger: &LedgerName,
        leaf: &TransactionLeaf,
        operations: impl IntoIterator<Item = (u32, &'a Operation)>,
    ) -> Result<Option<Signer>, SignatureError> {
        let (origin, writes) = match (&self.signature, &self.batch) {
            (None, None) => return Ok(None),
            (Some(signed), _) => (&signed.origin, &*signed.writes),
            (None, Some(signed)) => (&signed.origin, &*signed.writes),
        };
        let origin = Origin::parse(origin).map_err(|_| SignatureError::Malformed("origin"))?;
        // Not the cluster: a restored one has another origin, and keeps the signatures of its history.
        if origin.ledger() != ledger {
            return Err(SignatureError::OtherLedger(origin.ledger().clone()));
        }
        let (digests, []) = writes.as_chunks() else {
            return Err(SignatureError::Malformed("writes"));
        };
        let writes: Vec<_> = digests.iter().map(|digest| WriteDigest(Hash::new(*digest))).collect();
        let is_signed = |(position, operation)| {
            usize::try_from(position).is_ok_and(|at| writes.get(at) == Some(&WriteDigest::of(operation)))
        };
        if usize::try_from(leaf.op_count) != Ok(writes.len()) || !operations.into_iter().all(is_signed) {
            return Err(SignatureError::OtherWrites);
        }
        let TransactionLeaf { request_id, not_after, .. } = *leaf;
        if let Some(signed) = &self.signature {
            let preconditions = Hash::try_from(&*signed.preconditions)
                .map_err(|_| SignatureError::Malformed("preconditions"))?;
            let statement =
                Statement { origin, author: &self.author, request_id, not_after, preconditions, writes };
            return statement.verify(&signed.public_key, &signed.signature).map(Some);
        }
        let verify =
            |signed: &BatchSignature| signed.verify(&origin, not_after, &mut RootVerifier::default());
        let key_id = self.batch.as_ref().map(verify).transpose()?;
        Ok(key_id.map(|key_id| Signer { author: self.author.clone(), origin, key_id }))
    }
}

/// Who signed a request. Only verifying the signature makes one.
#[derive(Debug, Clone, PartialEq, Eq, Getters)]
pub struct Signer {
    /// The author's name. Only a signing key signs it; for other keys, the replicas have checked that the key is this author's.
    author: String,
    /// The ledger that it signed for. After a restore, that is the one of the earlier cluster.
    origin: Origin,
    /// The [id](credential_id) of its key.
    #[getters(copy)]
    key_id: Hash,
}

impl Signer {
    /// Who signed a transaction of this ledger; `None` if nobody did, or if its meta is not shown.
    ///
    /// # Errors
    /// As [`SignedMeta::signer`].
    pub fn of(
        transaction: &IncludedTransaction,
        ledger: &LedgerName,
    ) -> Result<Option<Self>, SignatureError> {
        let operations = transaction.operations().iter().map(|shown| (shown.position(), shown.operation()));
        SignedMeta::read(transaction.meta().unwrap_or_default())?.signer(
            ledger,
            transaction.leaf(),
            operations,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::request_id;
    use crate::position::LogIndex;
    use crate::system::access::ed25519_key;

    /// The example of `docs/reference/formats.md`, and what the log holds of it.
    fn example() -> (SignedMeta, TransactionLeaf, [Operation; 3]) {
        let (request_id, not_after) = (request_id("ci", b"r").unwrap(), Micros::new(5));
        let conditions = [
            Precondition::Exists("k".into()),
            Precondition::Absent("k".into()),
            Precondition::at_revision("k", 6),
            Precondition::NotModifiedAfter("k".into(), LogIndex::new(7)),
        ];
        let statement = Statement {
            origin: Origin::parse("test.example/a/07070707/builds").unwrap(),
            author: "ci",
            request_id,
            not_after,
            preconditions: hash_preconditions(&conditions),
            writes: vec![
                WriteDigest::put(b"p", &[2; 16], b"a", b"v", 9),
                WriteDigest::delete(b"d"),
                WriteDigest::erase(b"e", 3),
            ],
        };
        let key = AuthorKey::from_seed(&[1; 32]);
        let meta = statement.meta(&ed25519_key(&key.public_key()).unwrap(), &key.sign(&statement));
        let bare = |kind, key: &str| Operation {
            kind,
            revision: Revision::new(3),
            prev_index: None,
            expires_at: None,
            value_len: 0,
            value_digest: Hash::ZERO,
            key: key.into(),
        };
        let value_digest = value_digest(&[2; 16], b"a", b"v");
        let put = Operation {
            expires_at: Some(Micros::new(9)),
            value_len: 1,
            value_digest,
            ..bare(OpKind::Put, "p")
        };
        let leaf = TransactionLeaf {
            time: not_after,
            not_after,
            op_count: 3,
            ops_root: Hash::ZERO,
            request_id,
            meta_digest: Hash::ZERO,
        };
        (meta, leaf, [put, bare(OpKind::Delete, "d"), bare(OpKind::Erase, "e")])
    }

    fn builds() -> LedgerName {
        LedgerName::new("builds").unwrap()
    }

    /// The signature on that page was computed by another program, with OpenSSL.
    #[test]
    fn the_signed_bytes_are_those_of_the_formats_page() {
        let signature = example().0.signature.unwrap().signature;
        for half in signature.chunks(32) {
            assert!(
                include_str!("../../docs/reference/formats.md")
                    .contains(&Hash::try_from(half).unwrap().to_string())
            );
        }
    }

    #[test]
    fn a_signature_holds_for_its_transaction_or_a_part_of_it_and_for_no_other() {
        let (meta, leaf, operations) = example();
        let signer = meta.signer(&builds(), &leaf, (0..).zip(&operations)).unwrap().unwrap();
        assert_eq!(signer.key_id(), credential_id(&AuthorKey::from_seed(&[1; 32]).public_key()));
        assert_eq!(meta.signer(&builds(), &leaf, [(2, &operations[2])]), Ok(Some(signer)));
        assert_eq!(meta.signer(&LedgerName::audit(), &leaf, []), Err(SignatureError::OtherLedger(builds())));
        let [put, delete, erase] = operations;
        for (position, other) in [
            (0, Operation { expires_at: None, ..put.clone() }),
            (0, Operation { value_digest: Hash::ZERO, ..put }),
            (1, Operation { key: b"e".into(), ..delete.clone() }),
            (2, Operation { revision: Revision::FIRST, ..erase }),
            (0, delete.clone()),
            (3, delete),
        ] {
            assert_eq!(meta.signer(&builds(), &leaf, [(position, &other)]), Err(SignatureError::OtherWrites));
        }
        for other in [
            TransactionLeaf { op_count: 2, ..leaf },
            TransactionLeaf { not_after: Micros::new(6), ..leaf },
            TransactionLeaf { request_id: Hash::ZERO, ..leaf },
        ] {
            assert!(meta.signer(&builds(), &other, []).is_err(), "{other:?}");
        }
    }

    #[test]
    fn no_bit_of_a_meta_can_be_changed() {
        let (meta, leaf, _) = example();
        let bytes = meta.encode_to_vec();
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let signer = SignedMeta::read(&flipped).and_then(|meta| meta.signer(&builds(), &leaf, []));
            assert!(!matches!(signer, Ok(Some(_))), "bit {bit}");
        }
    }
}
