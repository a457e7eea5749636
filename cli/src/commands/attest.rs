//! `quorate attest`: stores in-toto attestations.
//!
//! Of the attachments of an image, it collects those that may be stored, and reports the others.

use std::path::PathBuf;

use quorate_notary::{Attachment, RegistryImage};
use quorate_sigstore::{
    Attestation, AttestationReport, Attestations, Document, Error, PublicKey, read_public_key,
};
use serde::Serialize;

use crate::args::{Global, LogArgs, in_file, read_file};
use crate::attached::{self, image_in};
use crate::error::{CliError, Exit};
use crate::output::{sigstore, text};
use crate::session::{Session, online};

const NO_KEYS: &str = "give the signer's public key with --key, or use a principal that may read the log";

/// Store in-toto attestations, such as provenance, SBOMs and VEX statements
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Stores each document under the digest of each of its subjects. A signed document must verify with a
key given here, a key registered in the Sigstore log, or its own certificate. If any document does
not, nothing is stored. An attestation does not make an artifact trusted. A bundle of another Sigstore
instance counts once its signer is registered with `quorate sigstore allow --trusted-root`.

With registry://IMAGE, fetches what is attached to the image and to its platforms. It stores the
documents that a registered signer or a given key signed for that image, and reports the others.

  quorate attest registry://registry.example.org/app:1.0
  quorate attest provenance.sigstore.json
  quorate attest build.intoto.jsonl --key builder.pub
  quorate inspect release.tar.gz --save-attestations attestations/")]
pub(crate) struct Args {
    /// An in-toto statement, a DSSE envelope, a Sigstore bundle, or JSON Lines of these; - for stdin; or registry://IMAGE
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,

    /// Require a signature by this public key (PEM); may be repeated to accept any of several keys
    #[arg(long, value_name = "FILE")]
    key: Vec<PathBuf>,

    #[command(flatten)]
    log: LogArgs,
}

/// The document `attestations`.
#[derive(Debug, Serialize)]
struct Stored {
    ledger: String,
    attestations: Vec<AttestationReport>,
    skipped: Vec<Skipped>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let keys = args
        .key
        .iter()
        .map(|path| read_file(path, |file| read_public_key(&file)))
        .collect::<Result<Vec<_>, _>>()?;
    let mut files = Vec::new();
    let mut images = Vec::new();
    for path in &args.files {
        match image_in(path)? {
            Some(image) => images.push(image),
            None => files.push((path, read_file(path, Document::parse_all)?)),
        }
    }
    online(global, async |session| {
        let log = args.log.open_if_readable(&session.client).await?;
        // Without any key to try, a failure does not show that the document was altered.
        let no_keys = log.as_ref().err().filter(|_| keys.is_empty()).map(ToString::to_string);
        if let Some((reason, image)) = no_keys.as_ref().zip(images.first()) {
            return Err(CliError::usage(
                format!("the signers of {image} cannot be checked: {reason}"),
                NO_KEYS,
            ));
        }
        let store = Attestations::open(session.ledger.clone(), log.ok()).await?;
        let mut selection = Selection::default();
        for (path, documents) in files {
            for document in documents {
                selection.attestations.push(store.verify(document, &keys).await.map_err(|error| {
                    match &no_keys {
                        Some(reason) => {
                            CliError::usage(format!("{}: {error}; {reason}", path.display()), NO_KEYS)
                        }
                        None => in_file(path)(error),
                    }
                })?);
            }
        }
        for image in &images {
            selection.add_image(session, &store, image, &keys).await?;
        }
        for attestation in &selection.attestations {
            store.store(attestation).await?;
            attestation.warning().iter().for_each(|warning| session.output.warn(warning));
        }
        let stored = Stored {
            ledger: session.ledger_name.clone(),
            attestations: selection.attestations.iter().map(Into::into).collect(),
            skipped: selection.skipped,
        };
        let exit =
            session.output.result("attestations", &stored, |Stored { ledger, attestations, .. }| {
                format!(
                    "{}stored {} in ledger {ledger}\n",
                    sigstore::attestations(attestations),
                    text::count(attestations.len(), "attestation")
                )
            })?;
        if selection.is_incomplete {
            session
                .output
                .warn("some attachments could not be read, so attestations may be missing; try again");
            return Ok(Exit::Error);
        }
        Ok(exit)
    })
}

/// An attachment that is not stored.
#[derive(Debug, Serialize)]
struct Skipped {
    image: String,
    attachment: String,
    reason: String,
}

#[derive(Default)]
struct Selection {
    attestations: Vec<Attestation>,
    skipped: Vec<Skipped>,
    /// Whether a failure of a registry or a limit may have hidden an attestation.
    is_incomplete: bool,
}

impl Selection {
    /// Fails if the image has no attestation that may be stored.
    async fn add_image(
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
