//! The authors that the leader impersonates. The test signs for them, and the leader sees only their signatures.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    authorship::{BatchSignature, SignedMeta, request_digest, writes_subject},
    batch::{self, BatchTree},
    hash::Hash,
    name::{LedgerName, Origin},
    system::access::credential_id,
};
use quorate_ledger::{
    block::{Request, Write},
    signatures,
    signed_writes::{author_meta, batch_signature},
};
use quorate_liar::leader::Leader;
use rustls::{SignatureScheme, crypto::ring::sign::any_supported_type, sign::SigningKey};
use rustls_pki_types::PrivatePkcs8KeyDer;

use super::requests::{OWN_KEY, request, signing_key};

/// What precedes the seed of an Ed25519 key in PKCS #8 (RFC 8410).
const PKCS8_HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// A principal, and its key.
pub(super) struct Author {
    pub(super) name: &'static str,
    pub(super) key: Arc<dyn SigningKey>,
}

impl Author {
    pub(super) fn from_seed(name: &'static str, seed: u8) -> Self {
        let der = PrivatePkcs8KeyDer::from([PKCS8_HEAD, &[seed; 32]].concat());
        Self { name, key: any_supported_type(&der.into()).unwrap() }
    }

    /// The leader with its own key.
    pub(super) fn attacker(leader: &Leader) -> Self {
        Self { name: "mallory", key: signing_key(leader, OWN_KEY) }
    }

    pub(super) fn public_key(&self) -> Bytes {
        self.key.public_key().unwrap().to_vec().into()
    }

    pub(super) fn key_id(&self) -> Hash {
        credential_id(&self.public_key())
    }

    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        let schemes = [SignatureScheme::ED25519, SignatureScheme::ECDSA_NISTP256_SHA256];
        self.key.choose_scheme(&schemes).unwrap().sign(message).unwrap()
    }

    /// A request in this author's name that lacks only the signature.
    pub(super) fn request(&self, leader: &Leader, write: Write) -> Request {
        let credential = self.key_id().as_bytes().to_vec().into();
        let request = Request { credential, ..request("default", self.name, vec![write]) };
        let meta = author_meta(&leader.view().cluster().access, &request, &ledger_of(&request));
        Request { meta: meta.into(), ..request }
    }

    /// Signs a request as a batch of one.
    pub(super) fn signature(&self, leader: &Leader, request: &Request) -> BatchSignature {
        let (signed, nonce) = (signatures::statement(request, origin_of(leader, request)).unwrap(), [3; 16]);
        let digest = request_digest(&signed.preconditions, &request.idempotency_key);
        let leaf =
            batch::leaf(&nonce, &signed.origin, &writes_subject(&digest, signed.not_after, &signed.writes));
        BatchSignature {
            public_key: self.public_key(),
            signature: self.sign(&BatchTree::new(vec![leaf]).message()).into(),
            nonce: nonce.to_vec().into(),
            ..BatchSignature::default()
        }
    }
}

/// Adds a signature to an unsigned request, with the digests of that request.
pub(super) fn with_signature(leader: &Leader, request: &Request, signature: BatchSignature) -> Request {
    let batch = batch_signature(request, &origin_of(leader, request), signature);
    let field = SignedMeta { batch, ..SignedMeta::default() }.encode_to_vec();
    Request { meta: [&*request.meta, &field].concat().into(), ..request.clone() }
}

fn ledger_of(request: &Request) -> LedgerName {
    LedgerName::new(&request.ledger).unwrap()
}

fn origin_of(leader: &Leader, request: &Request) -> Origin {
    leader.stolen.cluster.origin.ledger(&ledger_of(request))
}
