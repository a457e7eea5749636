//! Selects the attachments of an image that may be stored.
//!
//! Contract: permission to push to a repository must not become permission to write to the ledger. So a document is selected only
//! if a registered signer or a given key signed it, and if its signed subject is a manifest of the image.

use quorate_client::Hash;
use quorate_notary::{Attachment, RegistryImage};
use quorate_sigstore::{Attestation, Attestations, Document, Error, PublicKey, Signer, Standing};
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
        for attachment in found.documents {
            match select(store, &attachment, &found.subjects, keys).await? {
                Ok(attestation) => {
                    has_any = true;
                    if self.attestations.iter().all(|it| it.sha256 != attestation.sha256) {
                        self.attestations.push(attestation);
                    }
                }
                Err(reason) => {
                    attached::warn_skipped(session, image, &attachment.origin, &reason);
                    skipped.push((attachment.origin, reason));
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

/// The inner error says why the attachment is not stored. Only a failure of the cluster stops the others.
async fn select(
    store: &Attestations,
    attachment: &Attachment,
    subjects: &[Hash],
    keys: &[PublicKey],
) -> Result<Result<Attestation, String>, CliError> {
    let document = match Document::from_layer(
        &attachment.media_type,
        &attachment.bytes,
        &attachment.annotations,
    ) {
        Ok(Some(document)) => document,
        Ok(None) => {
            let reason = "it is a signature without a statement; `quorate authenticate --bundle registry://IMAGE` checks it";
            return Ok(Err(reason.to_owned()));
        }
        Err(error) => return Ok(Err(error.to_string())),
    };
    if !subjects.iter().any(|digest| document.statement().subjects.contains(&digest.to_string())) {
        return Ok(Err("its statement is about another artifact".to_owned()));
    }
    let attestation = match store.verify(document, keys).await {
        Ok(attestation) => attestation,
        Err(Error::Client(error)) => return Err(error.into()),
        Err(error) => return Ok(Err(error.to_string())),
    };
    let is_accepted = |signer: &Signer| match signer.standing {
        Standing::Registered(_) => true,
        Standing::Unregistered(_) => keys.iter().any(|key| key.der() == signer.credential.key().der()),
        Standing::Untrusted(_) => false,
    };
    Ok(match attestation.signers.as_slice() {
        [] => Err("it is not signed".to_owned()),
        signers if signers.iter().any(is_accepted) => Ok(attestation),
        [signer, ..] => Err(format!("it is signed by {signer}")),
    })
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
