//! Records artifacts as trusted, untrusted or unsupported.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_client::Precondition;
use quorate_client::files::read_list;

use super::attachment::Attachment;
use super::handle::{Notary, record_in};
use super::write::{NewRecord, Recorded};
use crate::artifact::{Artifact, Kind};
use crate::error::Error;
use crate::observer::Notice;
use crate::record::{Record, Status};
use crate::source::{Artifacts, blocking, parse_sbom};

/// What the writer states in a record. The ledger proves that it was stated, not that it is true.
#[derive(Debug, Clone, Default)]
pub struct Claim {
    /// The claimed signer; may be empty.
    pub signer: String,
    /// Metadata, as names and values. These replace existing attributes with the same name.
    pub attributes: Vec<(String, String)>,
}

/// Options for [`Notary::notarize`].
#[derive(Debug, Clone, Default)]
pub struct NotarizeOptions {
    /// The signer and metadata of each record.
    pub claim: Claim,
    /// An SBOM to store in the ledger and attach to every artifact that is not a component; `-` is standard input.
    pub sbom: Option<PathBuf>,
    /// A directory in which to save a receipt for each artifact; see [`receipt_file`](crate::receipt_file).
    pub receipt_dir: Option<PathBuf>,
}

impl Notary {
    /// Records artifacts as trusted, replacing any earlier status. Components of an SBOM keep an existing record.
    ///
    /// Large sets take several transactions, so a failure can leave some artifacts recorded: see [`Error::Incomplete`].
    pub async fn notarize(
        &self,
        artifacts: &Artifacts,
        options: &NotarizeOptions,
    ) -> Result<Recorded, Error> {
        let Claim { signer, attributes } = &options.claim;
        let mut artifacts = artifacts.clone();
        self.remove_recorded_components(&mut artifacts).await?;
        let mut with_sbom = attributes.clone();
        if let Some(path) = &options.sbom {
            with_sbom.extend(self.attach(path, &mut artifacts).await?);
        }
        let record = |artifact: &Artifact| {
            let (attributes, precondition) = match artifact.kind {
                Kind::Component => {
                    (attributes, Some(Precondition::RevisionEquals(artifact.key().into(), None)))
                }
                _ => (&with_sbom, None),
            };
            let value = Record::new(artifact, Status::Trusted, signer, attributes).to_bytes();
            NewRecord { sha256: artifact.sha256, value, precondition }
        };
        let records = artifacts.distinct().iter().map(record).collect();
        self.write_records(artifacts, Status::Trusted, records, options.receipt_dir.as_deref()).await
    }

    /// Records that artifacts must not be used, whether or not they were notarized. Existing names and metadata are kept.
    ///
    /// A transaction is rejected if another client changes one of its records concurrently.
    pub async fn untrust(&self, artifacts: &Artifacts, claim: &Claim) -> Result<Recorded, Error> {
        self.change_status(artifacts, Status::Untrusted, claim).await
    }

    /// Like [`Notary::untrust`], but records that the artifacts are no longer maintained.
    pub async fn unsupport(&self, artifacts: &Artifacts, claim: &Claim) -> Result<Recorded, Error> {
        self.change_status(artifacts, Status::Unsupported, claim).await
    }

    async fn change_status(
        &self,
        artifacts: &Artifacts,
        status: Status,
        claim: &Claim,
    ) -> Result<Recorded, Error> {
        let reads = self.read_records(artifacts.distinct()).await?;
        let mut records = Vec::with_capacity(reads.len());
        for (artifact, read) in artifacts.distinct().iter().zip(reads) {
            let key = artifact.key();
            let record = match record_in(key.as_bytes(), &read) {
                Some(record) => {
                    record.given_to(artifact).with_status(status, &claim.signer, &claim.attributes)
                }
                None => Record::new(artifact, status, &claim.signer, &claim.attributes),
            };
            let revision = read.written.map(|written| written.revision);
            let precondition = Some(Precondition::RevisionEquals(key.into(), revision));
            records.push(NewRecord { sha256: artifact.sha256, value: record.to_bytes(), precondition });
        }
        self.write_records(artifacts.clone(), status, records, None).await
    }

    /// A build that notarizes all of its SBOM must not undo an `untrust`, nor replace what the maker of a component recorded.
    async fn remove_recorded_components(&self, artifacts: &mut Artifacts) -> Result<(), Error> {
        let components: Vec<_> =
            artifacts.distinct().iter().filter(|it| it.kind == Kind::Component).cloned().collect();
        let reads = self.read_records(&components).await?;
        let mut recorded = BTreeSet::new();
        for (component, read) in components.into_iter().zip(&reads).filter(|(_, read)| read.written.is_some())
        {
            recorded.insert(component.sha256);
            let status = record_in(component.key().as_bytes(), read).map(|record| record.status);
            if status != Some(Status::Trusted) {
                artifacts.notify(&*self.observer, Notice::ComponentNotTrusted { component, status });
            }
        }
        if !recorded.is_empty() {
            artifacts.notify(&*self.observer, Notice::ComponentsKept(recorded.len()));
        }
        artifacts.remove(&recorded);
        Ok(())
    }

    /// Writes an SBOM to the ledger, and gives the metadata by which a record names it.
    async fn attach(&self, path: &Path, artifacts: &mut Artifacts) -> Result<Vec<(String, String)>, Error> {
        if artifacts.distinct().iter().all(|artifact| artifact.kind == Kind::Component) {
            return Err(Error::SbomWithoutSubject);
        }
        let file = path.to_owned();
        let bytes = blocking("reading the SBOM", move || Ok(read_list(&file)?)).await?;
        let (format, components) = parse_sbom(path.display(), &bytes)?;
        if components.is_empty() {
            artifacts.notify(&*self.observer, Notice::EmptySbom(path.to_owned()));
        }
        let mut attributes = Attachment::store(self, &bytes).await?.attributes().to_vec();
        attributes.push(("sbom.format".to_owned(), format.to_owned()));
        attributes.push(("sbom.components".to_owned(), components.len().to_string()));
        Ok(attributes)
    }
}
