//! What a node signs when it has verified a token or a certificate itself, so that a login does not rest on the leader's word.

use std::collections::BTreeMap;

use prost::Message as _;

use super::{
    issuer::IssuerRecord,
    record::{Attestation, LoginRecord},
};
use crate::{
    block::{BlockKey, BlockPublicKey},
    hash::sha256,
    position::NodeId,
    system::nodes::NodeRecord,
};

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
