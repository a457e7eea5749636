//! One signature for many requests (`docs/reference/formats.md`, "Signed writes").
//!
//! A client signs the root of a Merkle tree over the requests that are ready at the same moment. Each request carries its own path,
//! so it is committed, retried and verified without the others. Each leaf has a random nonce, so a path reveals nothing about the
//! requests beside it.

use std::collections::BTreeSet;

use crate::{
    hash::{Hash, sha256},
    key::client,
    name::Origin,
};

/// The most hashes in a path, which allows batches of 256 requests.
pub const MAX_PATH: usize = 8;

/// The random part of a leaf.
pub type Nonce = [u8; 16];

/// The leaf of a request with this [subject](crate::authorship::writes_subject).
///
/// ```text
/// H("leaf\n" ‖ nonce 16 ‖ H(origin) ‖ subject 32)
/// ```
#[must_use]
pub fn leaf(nonce: &Nonce, origin: &Origin, subject: &Hash) -> Hash {
    sha256(&[b"leaf\n", nonce, sha256(&[origin.as_str().as_bytes()]).as_bytes(), subject.as_bytes()])
}

/// Children are sorted, so a path needs no positions.
fn node(one: &Hash, other: &Hash) -> Hash {
    sha256(&[b"node\n", one.min(other).as_bytes(), one.max(other).as_bytes()])
}

/// The signed bytes. The same keys sign TLS handshakes, whose messages never start with this text.
fn message(root: &Hash) -> Vec<u8> {
    [b"quorate-request/v2\n".as_slice(), root.as_bytes()].concat()
}

/// The root to which a path of concatenated hashes leads from a leaf. Returns `None` if the path is malformed.
#[must_use]
pub fn root(leaf: Hash, path: &[u8]) -> Option<Hash> {
    let (siblings, []) = path.as_chunks() else { return None };
    let climb = |hash, sibling: &[u8; 32]| node(&hash, &Hash::new(*sibling));
    (siblings.len() <= MAX_PATH).then(|| siblings.iter().fold(leaf, climb))
}

/// The tree over the leaves of one batch.
#[derive(Debug, Clone)]
pub struct BatchTree {
    /// From the leaves to the children of the root. A hash without a sibling moves up unchanged.
    levels: Vec<Vec<Hash>>,
    root: Hash,
}

impl BatchTree {
    /// Builds the tree. Verifiers refuse the paths of more than 256 leaves.
    #[must_use]
    pub fn new(leaves: Vec<Hash>) -> Self {
        let (mut levels, mut level) = (Vec::new(), leaves);
        while level.len() > 1 {
            let (pairs, single) = level.as_chunks();
            let parents = pairs.iter().map(|[one, other]| node(one, other)).chain(single.iter().copied());
            let parents = parents.collect();
            levels.push(std::mem::replace(&mut level, parents));
        }
        Self { levels, root: level.pop().unwrap_or(Hash::ZERO) }
    }

    /// The bytes to sign.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        message(&self.root)
    }

    /// The path of the leaf at a position, as concatenated hashes.
    #[must_use]
    pub fn path(&self, mut position: usize) -> Vec<u8> {
        let mut path = Vec::with_capacity(self.levels.len().saturating_mul(32));
        for level in &self.levels {
            if let Some(sibling) = level.get(position ^ 1) {
                path.extend_from_slice(sibling.as_bytes());
            }
            position /= 2;
        }
        path
    }
}

/// Verifies the signatures of roots, and each only once. What it remembers never changes a result.
#[derive(Debug, Default)]
pub struct RootVerifier {
    valid: BTreeSet<Hash>,
}

impl RootVerifier {
    /// Whether a key, given as the DER of a `SubjectPublicKeyInfo`, signed this root.
    pub fn verify(&mut self, root: &Hash, public_key: &[u8], signature: &[u8]) -> bool {
        let length = public_key.len().to_be_bytes();
        let id = sha256(&[root.as_bytes(), &length, public_key, signature]);
        self.valid.contains(&id)
            || (client::verify(public_key, &message(root), signature) && self.valid.insert(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaves(count: u16) -> Vec<Hash> {
        (0..count).map(|number| sha256(&[&number.to_be_bytes()])).collect()
    }

    #[test]
    fn each_path_leads_from_its_own_leaf_to_the_root() {
        for count in (1..=20).chain([255, 256]) {
            let (leaves, other) = (leaves(count), sha256(&[b"other"]));
            let tree = BatchTree::new(leaves.clone());
            for (position, leaf) in leaves.into_iter().enumerate() {
                assert_eq!(root(leaf, &tree.path(position)), Some(tree.root), "{position} of {count}");
                assert_ne!(root(other, &tree.path(position)), Some(tree.root));
            }
        }
    }

    #[test]
    fn a_long_or_partial_path_is_malformed() {
        assert_eq!(root(leaves(1)[0], &BatchTree::new(leaves(257)).path(0)), None);
        assert_eq!(root(Hash::ZERO, &[0; 33]), None);
    }

    #[test]
    fn a_remembered_signature_holds_for_no_other_root_or_key() {
        use ed25519_dalek::{Signer as _, SigningKey};
        let public_key = |key: &SigningKey| {
            [&crate::system::access::ED25519_HEAD, key.verifying_key().as_bytes().as_slice()].concat()
        };
        let [key, other] = [1, 2].map(|seed| SigningKey::from_bytes(&[seed; 32]));
        let tree = BatchTree::new(leaves(3));
        let signature = key.sign(&tree.message()).to_bytes();
        let mut verifier = RootVerifier::default();
        for _ in 0..2 {
            assert!(verifier.verify(&tree.root, &public_key(&key), &signature));
            assert!(!verifier.verify(&tree.root, &public_key(&other), &signature));
            assert!(!verifier.verify(&Hash::ZERO, &public_key(&key), &signature));
            assert!(!verifier.verify(&tree.root, &public_key(&key), &[0; 64]));
        }
    }
}
