//! Which key a token is good for, and whom it stands for.
//!
//! A node signs a [`LoginStatement`] when it has verified a token or a certificate itself, so that a login does not rest on the leader's word.

use std::collections::BTreeMap;

use prost::{Message, bytes::Bytes};

use super::{issuer::IssuerRecord, token::TokenId};
use crate::{
    block::{BlockKey, BlockPublicKey},
    hash::{Hash, sha256},
    name::ClusterId,
    position::{Micros, NodeId},
    system::{
        access::{ANONYMOUS, AccessError, credential_id, validate_principal},
        nodes::NodeRecord,
    },
};

/// The longest time that a login holds, microseconds.
pub const MAX_LOGIN: u64 = 3_600 * Micros::PER_SECOND;
/// A login is recorded under a [`TokenId`] that expires within this time, microseconds. That bounds what a node reads at its start.
pub const MAX_TOKEN_LIFE: u64 = 24 * MAX_LOGIN;
/// Longest public key, bytes: those of elliptic curves fit.
const MAX_PUBLIC_KEY: usize = 160;

/// A token, and the one key that it is good for. Written once when the key is announced, and again when a node has seen the token.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoginRecord {
    /// As in a [credential](crate::system::access::CredentialRecord::cluster_id); empty in an announcement.
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster_id: Bytes,
    /// As in a [credential](crate::system::access::CredentialRecord::public_key).
    #[prost(bytes = "bytes", tag = "2")]
    pub public_key: Bytes,
    /// Whom the token stands for. Empty: the key is only announced.
    #[prost(string, tag = "3")]
    pub principal: String,
    /// Until when the key is known, microseconds since the Unix epoch; 0 in an announcement.
    #[prost(uint64, tag = "4")]
    pub expires_at: u64,
    /// The name of the issuer; empty in an announcement.
    #[prost(string, tag = "5")]
    pub issuer: String,
    /// The principals of a person's other groups.
    #[prost(string, repeated, tag = "6")]
    pub other_principals: Vec<String>,
    /// In a cluster with signed writes, the nodes that have verified the token or the certificate.
    #[prost(message, repeated, tag = "7")]
    pub attestations: Vec<Attestation>,
    /// Whether the issuer is a CA. Such a login only lets replicas verify signatures: a node still checks the certificate of each
    /// connection.
    #[prost(bool, tag = "8")]
    pub by_certificate: bool,
}

/// A node's signature of a [`LoginStatement`](super::LoginStatement). Unverified.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Attestation {
    /// The node.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// Ed25519, by its block key.
    #[prost(bytes = "bytes", tag = "2")]
    pub signature: Bytes,
}

/// The fields of a transaction's meta that describe the login of its author. Replicas check them in a cluster with signed writes.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoginMeta {
    /// The ID of the login's key, 32 bytes. Empty if the author did not log in with a token.
    #[prost(bytes = "vec", tag = "3")]
    pub key_id: Vec<u8>,
    /// The principals of the login besides the author. A gate needs them to count a person in several groups once.
    #[prost(string, repeated, tag = "6")]
    pub other_principals: Vec<String>,
}

impl LoginMeta {
    /// Reads the bytes of a meta. Returns `None` if they are malformed.
    #[must_use]
    pub fn read(meta: &[u8]) -> Option<Self> {
        Self::decode(meta).ok()
    }

    /// The key ID in the bytes of a meta, if there is one.
    #[must_use]
    pub fn key_id_in(meta: &[u8]) -> Option<Hash> {
        Hash::try_from(&*Self::read(meta)?.key_id).ok()
    }
}

impl LoginRecord {
    /// The id of the key.
    #[must_use]
    pub fn credential(&self) -> Hash {
        credential_id(&self.public_key)
    }

    /// Whether it only announces a key.
    #[must_use]
    pub const fn is_announcement(&self) -> bool {
        self.cluster_id.is_empty()
            && self.principal.is_empty()
            && self.expires_at == 0
            && self.issuer.is_empty()
            && self.other_principals.is_empty()
            && !self.needs_signed_writes()
    }

    /// Whether it has a field that only a cluster with signed writes accepts.
    #[must_use]
    pub const fn needs_signed_writes(&self) -> bool {
        self.by_certificate || !self.attestations.is_empty()
    }

    /// All principals of the login, in the order of the issuer's rules.
    pub fn principals(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.principal).chain(&self.other_principals)
    }

    /// Checks what is written about a token at `time`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn validate(&self, cluster: &ClusterId, token: &TokenId, time: Micros) -> Result<(), LoginError> {
        if !(1..=MAX_PUBLIC_KEY).contains(&self.public_key.len()) {
            return Err(LoginError::PublicKeyLength { len: self.public_key.len() });
        }
        let ends = token.expires_at();
        if ends <= time || ends.get().saturating_sub(time.get()) > MAX_TOKEN_LIFE {
            return Err(LoginError::TokenLifetime);
        }
        if self.is_announcement() {
            return Ok(());
        }
        if *self.cluster_id != *cluster.as_bytes() {
            return Err(LoginError::WrongCluster { cluster: *cluster });
        }
        self.principals().try_for_each(|principal| validate_principal(principal))?;
        if self.principals().any(|principal| principal == ANONYMOUS)
            || self.expires_at == 0
            || self.expires_at > ends.get()
        {
            return Err(LoginError::Scope);
        }
        Ok(())
    }
}

/// Why a [`LoginRecord`] is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum LoginError {
    #[error("public_key: 1 to {MAX_PUBLIC_KEY} bytes, not {len}")]
    PublicKeyLength { len: usize },
    #[error("the token has expired, or is good for more than a day")]
    TokenLifetime,
    #[error("cluster_id is not that of this cluster, {cluster}")]
    WrongCluster { cluster: ClusterId },
    #[error("a login is that of a principal, and ends with its token at the latest")]
    Scope,
    #[error(transparent)]
    Principal(#[from] AccessError),
}

/// The statement that a key stands for some principals until some time.
///
/// It covers the issuer's record, so a leader cannot keep attestations until an administrator has narrowed a rule.
///
/// ```text
/// "quorate-login/v1\n" ‖ H(key of the record) ‖ H(record without attestations) ‖ H(issuer's record)
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginStatement(Vec<u8>);

impl LoginStatement {
    /// The statement about the login that is to be stored under `key`.
    #[must_use]
    pub fn new(key: &[u8], login: &LoginRecord, issuer: &IssuerRecord) -> Self {
        let login = LoginRecord { attestations: Vec::new(), ..login.clone() };
        let [key, login, issuer] =
            [key, &login.encode_to_vec(), &issuer.encode_to_vec()].map(|part| sha256(&[part]));
        Self([b"quorate-login/v1\n".as_slice(), key.as_bytes(), login.as_bytes(), issuer.as_bytes()].concat())
    }

    /// Signs it with a node's block key.
    #[must_use]
    pub fn attest(&self, node: NodeId, key: &BlockKey) -> Attestation {
        Attestation { node_id: node.get(), signature: key.sign_statement(&self.0).to_vec().into() }
    }

    /// The number of cosigning nodes that have signed it.
    #[must_use]
    pub fn attesters(&self, attestations: &[Attestation], nodes: &BTreeMap<NodeId, NodeRecord>) -> usize {
        // One attestation is tried for each node, so repeating one neither counts nor costs anything.
        let has_signed = |node: &&NodeRecord| {
            let attestation = attestations.iter().find(|attestation| attestation.node_id == node.node_id);
            let key = BlockPublicKey::try_from(&*node.block_public_key).ok();
            key.zip(attestation).is_some_and(|(key, it)| key.verify_statement(&self.0, &it.signature))
        };
        nodes.values().filter(|node| node.cosigns()).filter(has_signed).count()
    }
}

/// The number of nodes that must attest a login: a majority of those that cosign.
#[must_use]
pub fn attestations_needed(nodes: &BTreeMap<NodeId, NodeRecord>) -> usize {
    (nodes.values().filter(|node| node.cosigns()).count() / 2).saturating_add(1)
}
