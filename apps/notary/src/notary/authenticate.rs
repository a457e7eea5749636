//! Authenticates artifacts, the components of their SBOMs, and the packages of those components.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_client::files::create_directory;
use quorate_client::{CertifiedCheckpoint, Hash, LogIndex, Read, Value};
use quorate_core::hash::sha256;

use super::assessment::Assessment;
use super::handle::{Notary, bytes_in};
use super::receipts::save_receipts;
use crate::artifact::{Artifact, Kind};
use crate::authorship::{not_signed_by, signer_of, value_in};
use crate::error::Error;
use crate::source::{Artifacts, blocking, parse_sbom};
use crate::verdict::{Outcome, Verdict};

/// What [`Notary::authenticate`] requires of the latest record. By default, any trusted record passes.
#[derive(Debug, Clone, Default)]
pub struct Requirements {
    /// The signer that the record must claim. Any writer can claim any signer.
    pub signer: Option<String>,
    /// The principal that must have written the record.
    pub author: Option<String>,
    /// The ids of signing keys, one of which must have signed the record. If empty, no signature is required.
    pub signed_by: Vec<Hash>,
    /// Requires an attached SBOM, and authenticates its components too.
    pub components: bool,
    /// Lets components pass whose outcome would be [`Outcome::Unknown`].
    pub allow_unknown_components: bool,
    /// Lets components pass whose outcome would be [`Outcome::Unsupported`].
    pub allow_unsupported_components: bool,
}

/// The result of [`Notary::authenticate`].
#[derive(Debug, Clone)]
#[must_use = "an untrusted artifact is not an error: check `passed`"]
#[non_exhaustive]
pub struct Authentication {
    /// The requested artifacts in order, followed by components and by withdrawn packages.
    pub findings: Vec<Finding>,
    /// The newest checkpoint on which a finding is based; `None` if reads were not verified.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

/// The result for one artifact.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Finding {
    /// The artifact. If a record of `immudb_wrapper` decided the verdict for a commit, the digest is that record's key.
    pub artifact: Artifact,
    /// The name of the artifact whose attached SBOM lists this one.
    pub component_of: Option<String>,
    /// The verdict and its basis.
    pub assessment: Assessment,
    /// The outcome of the verdict, after the allowances for components.
    pub outcome: Outcome,
}

impl Authentication {
    /// The worst outcome of all findings; [`Outcome::Unknown`] if there are none.
    pub fn outcome(&self) -> Outcome {
        self.findings.iter().map(|finding| finding.outcome).max().unwrap_or(Outcome::Unknown)
    }

    /// Whether all artifacts may be used.
    pub fn passed(&self) -> bool {
        self.outcome() == Outcome::Passed
    }
}

impl Requirements {
    fn outcome(&self, kind: Kind, verdict: Verdict) -> Outcome {
        match (kind, verdict.outcome()) {
            (Kind::Component, Outcome::Unknown) if self.allow_unknown_components => Outcome::Passed,
            (Kind::Component, Outcome::Unsupported) if self.allow_unsupported_components => Outcome::Passed,
            (_, outcome) => outcome,
        }
    }
}

impl Notary {
    /// Checks whether artifacts are recorded as trusted. `Ok` means only that the check ran: see [`Authentication::passed`].
    pub async fn authenticate(
        &self,
        artifacts: &Artifacts,
        requirements: &Requirements,
    ) -> Result<Authentication, Error> {
        let mut check = Check {
            notary: self,
            requirements,
            artifacts: Vec::new(),
            assessments: BTreeMap::new(),
            checkpoint: None,
        };
        check.add_named(artifacts).await?;
        if requirements.components {
            check.add_components().await?;
        }
        check.add_withdrawn_packages().await?;
        if let Some(author) = &requirements.author {
            check.require_author(author).await?;
        }
        if !requirements.signed_by.is_empty() {
            check.require_signature(&requirements.signed_by).await?;
        }
        let findings = check.artifacts.into_iter().map(|(artifact, component_of)| {
            let assessment = check.assessments[&artifact.sha256].clone();
            let outcome = requirements.outcome(artifact.kind, assessment.verdict);
            Finding { artifact, component_of, assessment, outcome }
        });
        Ok(Authentication { findings: findings.collect(), checkpoint: check.checkpoint })
    }

    /// Saves a receipt for each finding whose key has been written; see [`receipt_file`](crate::receipt_file).
    pub async fn save_receipts(
        &self,
        authentication: &Authentication,
        directory: &Path,
    ) -> Result<(), Error> {
        create_directory(directory)?;
        let mut by_index: BTreeMap<LogIndex, BTreeSet<String>> = BTreeMap::new();
        for finding in &authentication.findings {
            if let Some((index, _)) = finding.assessment.written {
                by_index.entry(index).or_default().insert(finding.artifact.key());
            }
        }
        for (index, keys) in by_index {
            let receipt = self.ledger.receipt_for(index).await?;
            let (directory, keys) = (directory.to_owned(), Vec::from_iter(keys));
            blocking("saving receipts", move || save_receipts(&directory, &receipt, &keys)).await?;
        }
        Ok(())
    }
}

/// An authentication in progress.
struct Check<'a> {
    notary: &'a Notary,
    requirements: &'a Requirements,
    /// Each with the name of the artifact that it is a component of.
    artifacts: Vec<(Artifact, Option<String>)>,
    assessments: BTreeMap<Hash, Assessment>,
    checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

impl Check<'_> {
    async fn add_named(&mut self, named: &Artifacts) -> Result<(), Error> {
        let mut keys = BTreeMap::new();
        let reads = self.notary.read_records(named.distinct()).await?;
        for (artifact, own) in named.distinct().iter().zip(reads) {
            let repository = named.repositories.get(&artifact.sha256).map(PathBuf::as_path);
            let (sha256, read) = self
                .notary
                .wrapper_record(artifact, &own, repository)
                .await?
                .unwrap_or((artifact.sha256, own));
            keys.insert(artifact.sha256, sha256);
            self.assess(&Artifact { sha256, ..artifact.clone() }, &read);
        }
        let keyed =
            |artifact: &Artifact| (Artifact { sha256: keys[&artifact.sha256], ..artifact.clone() }, None);
        self.artifacts.extend(named.all().iter().map(keyed));
        Ok(())
    }

    /// An SBOM that several artifacts share is listed once, under the first.
    async fn add_components(&mut self) -> Result<(), Error> {
        let (mut components, mut seen) = (Vec::new(), BTreeSet::new());
        for (artifact, _) in &self.artifacts {
            match self.assessments.get_mut(&artifact.sha256) {
                _ if artifact.kind == Kind::Component => {}
                Some(Assessment { sbom: Some(sbom), .. }) if seen.insert(sbom.clone()) => {
                    let bytes = sbom.fetch(self.notary).await?;
                    let (_, listed) = parse_sbom(format!("what is attached to {}", artifact.name), &bytes)?;
                    components.extend(listed.into_iter().map(|one| (one, Some(artifact.name.clone()))));
                }
                Some(assessment @ Assessment { sbom: None, verdict: Verdict::Trusted, .. }) => {
                    assessment.verdict = Verdict::NoSbom;
                    assessment.reason = "no SBOM is attached to its latest record".to_owned();
                }
                _ => {}
            }
        }
        for (component, read) in self.read_new(&components).await? {
            self.assess(&component, &read);
        }
        self.artifacts.append(&mut components);
        Ok(())
    }

    /// The name of a package cannot make bytes trusted, but what is recorded against the name counts for them.
    async fn add_withdrawn_packages(&mut self) -> Result<(), Error> {
        let mut packages: Vec<_> = self
            .artifacts
            .iter()
            .filter_map(|(artifact, of)| Some((artifact.package()?, of.clone())))
            .collect();
        let mut withdrawn = BTreeSet::new();
        for (package, read) in self.read_new(&packages).await? {
            let verdict = Verdict::of(package.key().as_bytes(), bytes_in(&read));
            if matches!(verdict.outcome(), Outcome::Untrusted | Outcome::Unsupported) {
                withdrawn.insert(package.sha256);
                self.assess(&package, &read);
            }
        }
        packages.retain(|(package, _)| withdrawn.contains(&package.sha256));
        self.artifacts.append(&mut packages);
        Ok(())
    }

    /// Reads the records of those that have no verdict yet, each once.
    async fn read_new(
        &self,
        artifacts: &[(Artifact, Option<String>)],
    ) -> Result<Vec<(Artifact, Read<Option<Value>>)>, Error> {
        let mut seen = BTreeSet::new();
        let new: Vec<Artifact> = artifacts
            .iter()
            .filter(|(it, _)| !self.assessments.contains_key(&it.sha256) && seen.insert(it.sha256))
            .map(|(artifact, _)| artifact.clone())
            .collect();
        let reads = self.notary.read_records(&new).await?;
        Ok(new.into_iter().zip(reads).collect())
    }

    fn assess(&mut self, artifact: &Artifact, read: &Read<Option<Value>>) {
        let assessment = Assessment::new(artifact, read, self.requirements.signer.as_deref());
        self.assessments.insert(artifact.sha256, assessment);
        let both = self.checkpoint.take().into_iter().chain(read.checkpoint.clone());
        self.checkpoint = both.max_by_key(|checkpoint| checkpoint.checkpoint().size);
    }

    async fn require_author(&mut self, required: &str) -> Result<(), Error> {
        for (index, assessments) in trusted_by_transaction(&mut self.assessments) {
            let author = match index {
                Some(index) => self.notary.ledger.transaction(index).await?.author,
                None => None,
            };
            for (_, assessment) in assessments {
                assessment.require_author(author.as_deref(), required);
            }
        }
        Ok(())
    }

    async fn require_signature(&mut self, keys: &[Hash]) -> Result<(), Error> {
        for (index, assessments) in trusted_by_transaction(&mut self.assessments) {
            let (_, receipt) = self.notary.receipt(index.unwrap_or_default()).await?;
            let signer = signer_of(&receipt)?;
            for (hash, assessment) in assessments {
                // That this transaction wrote the record is otherwise only the word of the nodes.
                let signed = value_in(&receipt, hash.to_string().as_bytes()).map(|value| sha256(&[value]));
                let wrote_it = signed == assessment.value_sha256;
                if let Some(reason) = not_signed_by(keys, signer.as_ref().filter(|_| wrote_it)) {
                    (assessment.verdict, assessment.reason) = (Verdict::OtherAuthor, reason);
                }
            }
        }
        Ok(())
    }
}

/// Groups the trusted records so that each transaction is fetched once.
fn trusted_by_transaction(
    assessments: &mut BTreeMap<Hash, Assessment>,
) -> BTreeMap<Option<LogIndex>, Vec<(Hash, &mut Assessment)>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (hash, assessment) in assessments.iter_mut().filter(|(_, it)| it.verdict == Verdict::Trusted) {
        groups.entry(assessment.written.map(|(index, _)| index)).or_default().push((*hash, assessment));
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowances_apply_only_to_components_and_never_to_untrusted_ones() {
        let lenient = Requirements {
            allow_unknown_components: true,
            allow_unsupported_components: true,
            ..Requirements::default()
        };
        for verdict in [Verdict::Unknown, Verdict::Unsupported] {
            assert_eq!(lenient.outcome(Kind::Component, verdict), Outcome::Passed);
            assert_eq!(lenient.outcome(Kind::File, verdict), verdict.outcome());
            assert_eq!(Requirements::default().outcome(Kind::Component, verdict), verdict.outcome());
        }
        assert_eq!(lenient.outcome(Kind::Component, Verdict::Untrusted), Outcome::Untrusted);
    }

    #[test]
    fn an_empty_set_does_not_pass() {
        assert!(!Authentication { findings: Vec::new(), checkpoint: None }.passed());
    }
}
