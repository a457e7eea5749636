//! `quorate attest`: stores in-toto attestations.

use std::path::PathBuf;

use quorate_sigstore::{Attestations, Document, read_public_key};
use serde::Serialize;

use crate::args::{Global, LogArgs, read_file};
use crate::error::{CliError, Exit};
use crate::output::sigstore::{self, AttestationRow};
use crate::output::text;
use crate::session::online;

/// Store in-toto attestations, such as provenance, SBOMs and VEX statements
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Stores each document under the digest of each of its subjects. A signed document must verify with a
key given here, a key registered in the Sigstore log, or its own certificate. If any document does
not, nothing is stored. An attestation does not make an artifact trusted.

  quorate attest provenance.sigstore.json
  quorate attest build.intoto.jsonl --key builder.pub
  quorate inspect release.tar.gz --save-attestations attestations/")]
pub(crate) struct Args {
    /// An in-toto statement, a DSSE envelope, a Sigstore bundle, or JSON Lines of these; - for stdin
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
    attestations: Vec<AttestationRow>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let keys = args
        .key
        .iter()
        .map(|path| read_file(path, |file| read_public_key(&file)))
        .collect::<Result<Vec<_>, _>>()?;
    let files =
        args.files.iter().map(|path| read_file(path, Document::parse_all)).collect::<Result<Vec<_>, _>>()?;
    online(global, async |session| {
        let log = args.log.open_if_readable(&session.client).await?;
        // Without any key to try, a failure does not show that the document was altered.
        let no_keys = log.as_ref().err().filter(|_| keys.is_empty()).map(ToString::to_string);
        let (store, mut verified) = (Attestations::open(session.ledger.clone(), log.ok()).await?, Vec::new());
        for (path, documents) in args.files.iter().zip(files) {
            for document in documents {
                verified.push(store.verify(document, &keys).await.map_err(|error| match &no_keys {
                    Some(reason) => CliError::usage(
                        format!("{}: {error}; {reason}", path.display()),
                        "give the signer's public key with --key, or use a principal that may read the log",
                    ),
                    None => CliError::in_file(path)(error),
                })?);
            }
        }
        for attestation in &verified {
            store.store(attestation).await?;
            if attestation.is_entry_lost {
                session.output.warn(&format!(
                    "the log entry of attestation {} was lost in a restore, so it is no approval; sign it again",
                    attestation.sha256
                ));
            }
        }
        let stored = Stored {
            ledger: session.ledger_name.clone(),
            attestations: verified.iter().map(Into::into).collect(),
        };
        session.output.result("attestations", &stored, |Stored { ledger, attestations }| {
            format!(
                "{}stored {} in ledger {ledger}\n",
                sigstore::attestations(attestations),
                text::count(attestations.len(), "attestation")
            )
        })
    })
}
