//! The attestations and log entries that `quorate inspect` shows for an artifact.

use std::ops::Range;
use std::path::Path;

use quorate_client::Micros;
use quorate_client::files::{create_directory, write_atomically};
use quorate_notary::Inspection;
use quorate_sigstore::{
    AttestationReport, Attestations, Error, ListedAttestation, LoggedEntry, Search, SignerRegistry,
};
use serde::Serialize;

use crate::args::LogArgs;
use crate::error::CliError;
use crate::output::sigstore;
use crate::output::text;
use crate::session::Session;

#[derive(Debug, Default, Serialize)]
pub(super) struct Signed {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attestations: Vec<AttestationReport>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    signatures: Vec<LoggedEntry>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl Signed {
    pub(super) async fn find(
        session: &Session,
        inspection: &Inspection,
        log: &LogArgs,
        times: Range<Micros>,
        save_to: Option<&Path>,
    ) -> Result<Self, CliError> {
        let (mut found, digests) = (Self::default(), inspection.digests());
        let (mut saved, mut no_log) = (Ok(()), None);
        if session.verify && !digests.is_empty() {
            let registry =
                log.open_if_readable(&session.client).await?.map_err(|reason| no_log = Some(reason)).ok();
            let lookup = async {
                for search in digests.iter().filter_map(|digest| Search::digest(digest)) {
                    let Some(log) = registry.as_ref().and_then(SignerRegistry::log) else { break };
                    found.signatures.extend(log.search(&search, times.clone()).await?);
                }
                let store = Attestations::open(session.ledger.clone(), registry).await?;
                let add = |listed| {
                    if saved.is_ok() {
                        saved = found.add(listed, save_to);
                    }
                };
                store.for_each(&digests, None, add).await
            };
            match lookup.await {
                // The artifact's records are still worth showing.
                Err(error @ Error::Damaged(_)) => found.warnings.push(error.to_string()),
                result => result?,
            }
        }
        saved?;
        found.warnings.iter().for_each(|warning| session.output.warn(&text::line(warning)));
        if let Some(reason) = no_log.filter(|it| !matches!(it, Error::NoLog(_))) {
            let message =
                format!("the Sigstore log is not consulted, so signers appear as not registered: {reason}");
            if found.attestations.is_empty() {
                session.output.hint(&message)
            } else {
                session.output.warn(&message)
            }
        }
        if save_to.is_some() && found.attestations.is_empty() {
            return Err(CliError::not_found(
                format!("{} has no attestation", text::key(&inspection.key)),
                "`quorate attest FILE` stores one",
            ));
        }
        Ok(found)
    }

    fn add(
        &mut self,
        ListedAttestation { key, index, verified }: ListedAttestation,
        save_to: Option<&Path>,
    ) -> Result<(), CliError> {
        match verified {
            Ok(attestation) => {
                if let Some(directory) = save_to {
                    create_directory(directory)?;
                    let path = directory.join(format!("{}.json", attestation.sha256));
                    write_atomically(&path, attestation.document.bytes())?;
                }
                self.attestations.push((&attestation).into());
            }
            Err(error) => self.warnings.push(format!("{key}, written at index {index}, is ignored: {error}")),
        }
        Ok(())
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.attestations.is_empty() && self.signatures.is_empty()
    }

    pub(super) fn tables(&self) -> String {
        let mut text = String::new();
        if !self.attestations.is_empty() {
            text += &format!("\n{}", sigstore::attestations(&self.attestations));
        }
        if !self.signatures.is_empty() {
            text += &format!("\n{}", sigstore::entries(&self.signatures));
        }
        text
    }
}
