//! Invitations that the leader cannot use itself.
//!
//! A leader that saw an invitation's secret could register keys of its own under the reserved ID, and the administrator would then
//! promote them. In a hardened cluster, the secret is therefore the seed of a key with which the new node signs its record. The
//! leader sees only the public key.

use ed25519_dalek::{Signature, Signer as _, SigningKey};
use prost::{Message as _, bytes::Bytes};

use crate::{
    key::read_public_key,
    system::nodes::{NodeRecord, SECRET_LEN},
};

const CONTEXT: &[u8] = b"quorate-registration/v1\n";

/// The key that an invitation's secret seeds.
#[derive(Debug)]
pub struct InvitationKey(SigningKey);

impl InvitationKey {
    /// Derives the key.
    #[must_use]
    pub fn new(secret: &[u8; SECRET_LEN]) -> Self {
        Self(SigningKey::from_bytes(secret))
    }

    /// The public key, which the cluster receives in place of the secret.
    #[must_use]
    pub fn public_key(&self) -> [u8; SECRET_LEN] {
        self.0.verifying_key().to_bytes()
    }

    /// Sets a record's `invitation_secret` to the public key and its signature of the other fields.
    #[must_use]
    pub fn sign(&self, record: NodeRecord) -> NodeRecord {
        let signature = self.0.sign(&message(&record)).to_bytes();
        let proof = [self.public_key().as_slice(), &signature].concat();
        NodeRecord { invitation_secret: proof.into(), ..record }
    }

    /// Returns the public key that signed a record, or `None` if the record has no valid signature.
    #[must_use]
    pub fn signer_of(record: &NodeRecord) -> Option<[u8; SECRET_LEN]> {
        let (public_key, signature) = record.invitation_secret.split_first_chunk::<SECRET_LEN>()?;
        let signature = Signature::from_slice(signature).ok()?;
        read_public_key(public_key).ok()?.verify_strict(&message(record), &signature).ok()?;
        Some(*public_key)
    }
}

fn message(record: &NodeRecord) -> Vec<u8> {
    let unsigned = NodeRecord { invitation_secret: Bytes::new(), ..record.clone() };
    [CONTEXT, &unsigned.encode_to_vec()].concat()
}
