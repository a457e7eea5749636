//! Collects the attachments of an image that may be stored, and reports the others.

use quorate_notary::{Attachment, RegistryImage};
use quorate_sigstore::{Attestation, Attestations, Document, Error, PublicKey};
use serde::Serialize;

use crate::attached;
use crate::error::CliError;
use crate::session::Session;

/// An attachment that is not stored.
#[derive(Debug, Serialize)]
pub(super) struct Skipped {
    image: String,
    attachment: String,
    reason: String,
}

#[derive(Default)]
pub(super) struct Selection {
    pub(super) attestations: Vec<Attestation>,
    pub(super) skipped: Vec<Skipped>,
    /// Whether a failure of a registry or a limit may have hidden an attestation.
    pub(super) is_incomplete: bool,
}

impl Selection {
    /// Fails if the image has no attestation that may be stored.
    pub(super) async fn add_image(
        &mut self,
        session: &Session,
        store: &Attestations,
        image: &RegistryImage,
        keys: &[PublicKey],
    ) -> Result<(), CliError> {
        let found = attached::fetch(session, image).await?;
        let mut skipped: Vec<_> = found.unread.into_iter().map(|it| (it.origin, it.reason)).collect();
        let mut has_any = false;
        for Attachment { origin, media_type, bytes, annotations, .. } in found.documents {
            let document = Document::from_layer(&media_type, &bytes, &annotations);
            match async { store.verify_attached(document?, &found.subjects, keys).await }.await {
                Ok(attestation) => {
                    has_any = true;
                    if self.attestations.iter().all(|it| it.sha256 != attestation.sha256) {
                        self.attestations.push(attestation);
                    }
                }
                // Only a failure of the cluster stops the others.
                Err(Error::Client(error)) => return Err(error.into()),
                Err(error) => {
                    attached::warn_skipped(session, image, &origin, &error.to_string());
                    skipped.push((origin, error.to_string()));
                }
            }
        }
        if !has_any {
            return Err(nothing_to_store(image, found.is_incomplete, skipped.is_empty()));
        }
        self.is_incomplete |= found.is_incomplete;
        let describe = |(attachment, reason)| Skipped { image: image.to_string(), attachment, reason };
        self.skipped.extend(skipped.into_iter().map(describe));
        Ok(())
    }
}

fn nothing_to_store(image: &RegistryImage, is_incomplete: bool, has_no_attachments: bool) -> CliError {
    if is_incomplete {
        let message = format!("the attachments of {image} could not be read, so nothing was stored");
        CliError::failed(message, "correct the cause in the warnings, and try again")
    } else if has_no_attachments {
        let message = format!("{image} has no signatures or attestations, so nothing was stored");
        CliError::not_found(
            message,
            "check that they were pushed or copied to the same repository as the image",
        )
    } else {
        let message = format!("{image} has no attestation of an accepted signer, so nothing was stored");
        CliError::unverified(
            message,
            "register the signer with `quorate sigstore allow`, or give its public key with --key",
        )
    }
}
