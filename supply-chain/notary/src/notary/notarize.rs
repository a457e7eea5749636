//! Records artifacts as trusted, untrusted or unsupported.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use quorate_client::files::read_list;
use quorate_core::hash::{Hash, sha256};
use quorate_keys::registry::SBOM;
use quorate_verdict::rule::{AdvisoryRange, listing_of};
use quorate_verdict::{Artifact, Identity, Kind, Record, Release, Status};

use super::advisories::range_of;
use super::change::Change;
use super::handle::Notary;
use super::lookup::Lookup;
use super::write::{Operation, Recorded};
use crate::error::{AdvisoryError, Error, ReleaseError};
use crate::observer::Notice;
use crate::source::{Artifacts, OTHER_DIGEST_LENGTHS, ParsedSbom, blocking, other_digests, parse_sbom};

/// What the writer states in a record. The ledger proves that it was stated, not that it is true.
#[derive(Debug, Clone, Default)]
pub struct Claim {
    /// The claimed signer; may be empty.
    pub signer: String,
    /// Metadata, as names and values. These replace existing attributes with the same name.
    pub attributes: Vec<(String, String)>,
}

impl Claim {
    /// The range that withdrawing an artifact with this claim would state; `None` if the artifact would get a record.
    /// Fails for a package URL that names neither a version nor a range.
    pub fn range_of(&self, artifact: &Artifact, status: Status) -> Result<Option<AdvisoryRange>, Error> {
        require_version(artifact)?;
        Ok(range_of(artifact, status, &self.attributes)?)
    }
}

/// Withdrawing a package without a version would stop none of its releases. A component of an SBOM may really have no version, so it
/// is withdrawn as it is listed.
fn require_version(artifact: &Artifact) -> Result<(), AdvisoryError> {
    match (artifact.kind, artifact.identity()) {
        (Kind::Package, Identity::Package(package))
            if package.version().is_empty() && package.range()?.is_none() =>
        {
            Err(AdvisoryError::NoVersion(package.to_string()))
        }
        _ => Ok(()),
    }
}

/// Options for [`Notary::notarize`].
#[derive(Debug, Clone, Default)]
pub struct NotarizeOptions {
    /// The signer and metadata of each record.
    pub claim: Claim,
    /// SBOMs to store in the ledger and attach to every artifact that is not a component; `-` is standard input.
    /// They add to those that were attached earlier.
    pub sboms: Vec<PathBuf>,
    /// Adds the artifacts to this release, so that its withdrawal stops them. The release must not be withdrawn.
    pub release: Option<Release>,
    /// A directory in which to save a receipt for each artifact; see [`receipt_file`](crate::receipt_file).
    pub receipt_dir: Option<PathBuf>,
    /// Lifts an untrust or the status unsupported, which is otherwise an error. It needs the right to lift, and does not apply to
    /// the components of an SBOM.
    pub retrust: bool,
    /// Repeating a call with the same key returns the first result and writes nothing.
    pub idempotency_key: Option<Vec<u8>>,
}

impl Notary {
    /// Records artifacts as trusted. An approval adds to an earlier record, and components of an SBOM keep theirs.
    ///
    /// Without [`NotarizeOptions::retrust`], nothing is written if any artifact is withdrawn. Large sets take several
    /// transactions, so a failure can leave some artifacts recorded: see [`Error::Incomplete`].
    pub async fn notarize(
        &self,
        artifacts: &Artifacts,
        options: &NotarizeOptions,
    ) -> Result<Recorded, Error> {
        let Claim { signer, attributes } = &options.claim;
        let mut artifacts = artifacts.clone();
        let mut with_sbom = attributes.clone();
        if let Some(release) = &options.release {
            self.admit_to_release(&artifacts, release).await?;
            artifacts.add_alias(&Identity::Package(release.package()));
            with_sbom.push((Record::RELEASE.to_owned(), release.to_string()));
        }
        if !options.sboms.is_empty() {
            // A refusal must leave no SBOM behind.
            let change = Change::Record {
                status: Status::Trusted,
                encode: &|_, _| Vec::new(),
                retrust: options.retrust,
            };
            self.admit(artifacts.distinct(), &change).await?;
            with_sbom.extend(self.attach(&options.sboms, &mut artifacts).await?);
        }
        let digests = other_digests_of(artifacts.distinct()).await?;
        let encode = |artifact: &Artifact, previous: Option<Record>| {
            let attributes = if artifact.kind == Kind::Component { attributes } else { &with_sbom };
            let mut record = Record::new(artifact, Status::Trusted, signer, attributes);
            record.digests = digests.get(&artifact.sha256).cloned().unwrap_or_default();
            previous.into_iter().fold(record, Record::added_to).to_bytes()
        };
        let change = Change::Record { status: Status::Trusted, encode: &encode, retrust: options.retrust };
        let (receipt_dir, idempotency_key) =
            (options.receipt_dir.as_deref(), options.idempotency_key.as_deref());
        self.write(artifacts, Operation { change, receipt_dir, idempotency_key }).await
    }

    /// Components are refused, because the withdrawal of a release would stop every other product that contains them.
    pub(super) async fn admit_to_release(
        &self,
        artifacts: &Artifacts,
        release: &Release,
    ) -> Result<(), Error> {
        if let Some(name) =
            artifacts.all().iter().find(|it| matches!(it.kind, Kind::Package | Kind::Component))
        {
            return Err(ReleaseError::NotAnArtifact(name.name.clone()).into());
        }
        let judgements = Lookup::new(self).quiet().judge(&[release.artifact()]).await?;
        match judgements.iter().any(|it| it.standing.is_some()) {
            true => Err(ReleaseError::Withdrawn(release.clone()).into()),
            false => Ok(()),
        }
    }

    /// Like [`Notary::notarize`], for records that the caller has encoded, as the Python package does for `immudb_wrapper`.
    ///
    /// A caller that repeats the call after an outage can pass the same `idempotency_key` to write only once.
    pub async fn notarize_encoded(
        &self,
        records: Vec<(Artifact, Vec<u8>)>,
        retrust: bool,
        idempotency_key: Option<&[u8]>,
    ) -> Result<Recorded, Error> {
        let (mut artifacts, mut values) = (Vec::new(), BTreeMap::new());
        for (mut artifact, value) in records {
            artifact
                .aliases
                .extend(Record::read(artifact.key().as_bytes(), &value).iter().flat_map(Record::identities));
            values.insert(artifact.sha256, value);
            artifacts.push(artifact);
        }
        let encode = |artifact: &Artifact, _| values[&artifact.sha256].clone();
        let change = Change::Record { status: Status::Trusted, encode: &encode, retrust };
        self.write(artifacts.into(), Operation { idempotency_key, ..change.into() }).await
    }

    /// Records that artifacts must not be used, whether or not they were notarized. The name and metadata of a record
    /// of up to 512 KiB are kept.
    ///
    /// Each identity of a component gets a record, because another SBOM may give only one of them.
    ///
    /// A package whose version is a [range](crate::PackageRange) gets no record, but an advisory: see [`Recorded::ranges`]. So does
    /// every package if the claim has the attribute [`Record::ADVISORY`].
    pub async fn untrust(&self, artifacts: &Artifacts, claim: &Claim) -> Result<Recorded, Error> {
        self.change_status(artifacts, Status::Untrusted, claim, None).await
    }

    /// Like [`Notary::untrust`]. Repeating the call with the same `idempotency_key` returns the first result and writes nothing.
    pub async fn untrust_once(
        &self,
        artifacts: &Artifacts,
        claim: &Claim,
        idempotency_key: &[u8],
    ) -> Result<Recorded, Error> {
        // An untrust must not fail because the caller has used the key for another kind of write, such as the approval itself.
        let key = sha256(&[b"untrust\n", idempotency_key]);
        self.change_status(artifacts, Status::Untrusted, claim, Some(key.as_bytes())).await
    }

    /// Like [`Notary::untrust`], but records that the artifacts are no longer maintained.
    pub async fn unsupport(&self, artifacts: &Artifacts, claim: &Claim) -> Result<Recorded, Error> {
        self.change_status(artifacts, Status::Unsupported, claim, None).await
    }

    async fn change_status(
        &self,
        artifacts: &Artifacts,
        status: Status,
        claim: &Claim,
        idempotency_key: Option<&[u8]>,
    ) -> Result<Recorded, Error> {
        let encode = |artifact: &Artifact, current: Option<Record>| match current {
            Some(record) => {
                record.given_to(artifact).with_status(status, &claim.signer, &claim.attributes).to_bytes()
            }
            None => Record::new(artifact, status, &claim.signer, &claim.attributes).to_bytes(),
        };
        let mut ranges = Vec::new();
        for artifact in artifacts.separate() {
            ranges.extend(claim.range_of(artifact, status)?.map(|range| (artifact.clone(), range)));
        }
        let mut artifacts = artifacts.clone();
        artifacts.remove(&ranges.iter().map(|(artifact, _)| artifact.sha256).collect());
        artifacts.extend(artifacts.all().iter().flat_map(other_identities).collect());
        let change = Change::Record { status, encode: &encode, retrust: false };
        let mut recorded = self.write(artifacts, Operation { idempotency_key, ..change.into() }).await?;
        self.state_ranges(ranges, &mut recorded, idempotency_key).await?;
        Ok(recorded)
    }

    /// Writes SBOMs to the ledger, and returns the metadata by which a record names them. The record is written afterwards, so a
    /// crash leaves no record without its SBOMs.
    async fn attach(
        &self,
        paths: &[PathBuf],
        artifacts: &mut Artifacts,
    ) -> Result<Vec<(String, String)>, Error> {
        if artifacts.distinct().iter().all(|artifact| artifact.kind == Kind::Component) {
            return Err(Error::SbomWithoutSubject);
        }
        let mut sboms = Vec::new();
        for path in paths {
            let file = path.clone();
            let bytes = blocking("reading the SBOM", move || Ok(read_list(&file)?)).await?;
            let ParsedSbom { format, components, subject, unnamed, notices, .. } =
                parse_sbom(path.display(), &bytes)?;
            notices.into_iter().for_each(|notice| artifacts.notify(&*self.observer, notice));
            if components.is_empty() {
                artifacts.notify(&*self.observer, Notice::EmptySbom(path.clone()));
            }
            sboms.push((bytes, format, components.len(), listing_of(components, subject, unnamed)));
        }
        let mut attributes = Vec::new();
        for (number, (bytes, format, components, listing)) in (1..).zip(sboms) {
            let file =
                super::files::store_file(&self.ledger, self.read_options, SBOM.directory(), &bytes).await?;
            let fields = [
                ("sha256", file.sha256),
                ("size", file.size.to_string()),
                ("format", format.to_owned()),
                ("components", components.to_string()),
                ("listing", listing.to_string()),
            ];
            attributes.extend(fields.map(|(field, value)| (Record::sbom_attribute(number, field), value)));
        }
        Ok(attributes)
    }
}

/// The digests of files under the other algorithms by which an attestation can name them, by SHA-256. A record stores them, so that
/// a check without the file finds the same attestations.
async fn other_digests_of(artifacts: &[Artifact]) -> Result<BTreeMap<Hash, Vec<String>>, Error> {
    // An application may have given the artifact another name than its path.
    let is_present = |it: &&Artifact| it.kind == Kind::File && Path::new(&it.name).is_file();
    let files: Vec<_> = artifacts.iter().filter(is_present).cloned().collect();
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let hash = |files: &[Artifact]| {
        let files = files.to_vec();
        let digests = |file: &Artifact| Ok((file.sha256, other_digests(file, &OTHER_DIGEST_LENGTHS)?));
        blocking("hashing", move || files.iter().map(digests).collect::<Result<Vec<_>, Error>>())
    };
    let parts =
        futures::future::try_join_all(files.chunks(files.len().div_ceil(threads).max(1)).map(hash)).await?;
    Ok(parts.into_iter().flatten().collect())
}

/// An artifact for each further identity of a component that can have a record, except its source package.
fn other_identities(component: &Artifact) -> impl Iterator<Item = Artifact> {
    let is_other =
        |alias: &&Identity| alias.key() != Some(component.sha256) && !component.is_built_from(alias);
    let others = component.aliases.iter().filter(is_other);
    others.filter(|_| component.kind == Kind::Component).filter_map(|alias| match alias {
        Identity::Digest(digest) => Some(Artifact::new(component.name.clone(), Kind::Component, *digest)),
        Identity::Package(package) => Some(Artifact::from_package(package.clone(), Kind::Component)),
        Identity::Commit(_) => None,
    })
}
