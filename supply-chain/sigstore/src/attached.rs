//! Decides which attachments of an image may be stored.
//!
//! Contract: permission to push to a repository must not become permission to write to the ledger. So a document is accepted only
//! if a registered signer or a given key signed it, and if its signed subject is a manifest of the image.

use quorate_client::Hash;
use quorate_signature::PublicKey;

use crate::attestation::{Attestation, Attestations};
use crate::error::Error;
use crate::format::document::Document;
use crate::signer::registry::Standing;
use crate::signer::report::Signer;

impl Attestations {
    /// Verifies a result of [`Document::from_layer`] for the image that has these `manifests`.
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
