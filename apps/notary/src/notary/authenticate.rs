//! Authenticates artifacts and the components of their SBOMs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use quorate_client::files::create_directory;
use quorate_client::{CertifiedCheckpoint, Hash, LogIndex};
use quorate_core::hash::sha256;

use super::handle::Notary;
use super::receipts::save_receipts;
use crate::artifact::{Artifact, Kind};
use crate::authorship::{not_signed_by, signer_of, value_in};
use crate::error::Error;
use crate::observer::Notice;
use crate::rule::{Assessment, Concern, Contents, Origin, Profile, Review};
use crate::source::{Artifacts, Unchecked, blocking};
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
    /// Requires an SBOM, and authenticates the components of all attached and attested SBOMs too.
    pub components: bool,
    /// Lets components pass whose outcome would be [`Outcome::Unknown`].
    pub allow_unknown_components: bool,
    /// Lets components pass whose outcome would be [`Outcome::Unsupported`].
    pub allow_unsupported_components: bool,
}

/// The result of checking an artifact by other means than its record, such as a Sigstore bundle.
#[derive(Debug, Clone)]
pub struct Endorsement {
    /// [`Verdict::Trusted`] if the check passed.
    pub verdict: Verdict,
    /// An explanation for users.
    pub reason: String,
}

type Endorse<'a> = &'a (dyn Fn(&Artifact) -> Endorsement + Sync);

/// The result of [`Notary::authenticate`].
#[derive(Debug, Clone)]
#[must_use = "an untrusted artifact is not an error: check `passed`"]
#[non_exhaustive]
pub struct Authentication {
    /// The requested artifacts in order, followed by withdrawn subjects of SBOMs and by the components of their SBOMs.
    pub findings: Vec<Finding>,
    /// The directory entries whose contents were not hashed. Each counts as [`Outcome::Unknown`].
    pub unchecked: Vec<Unchecked>,
    /// The newest checkpoint on which a finding is based; `None` if reads were not verified.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

/// The result for one artifact.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Finding {
    /// The artifact. If a commit has only a record of `immudb_wrapper`, the digest is that record's key.
    pub artifact: Artifact,
    /// The name of the artifact whose SBOM lists this one.
    pub component_of: Option<String>,
    /// The verdict and its basis.
    pub assessment: Assessment,
    /// The outcome of the verdict, after the allowances for components.
    pub outcome: Outcome,
    /// Its untrusted components and unreadable documents. They do not affect the outcome, unless components are required.
    pub concerns: Vec<Concern>,
}

impl Authentication {
    /// The worst outcome of all findings; [`Outcome::Unknown`] if there are none.
    pub fn outcome(&self) -> Outcome {
        let unchecked = self.unchecked.first().map(|_| Outcome::Unknown);
        self.findings.iter().map(|finding| finding.outcome).chain(unchecked).max().unwrap_or(Outcome::Unknown)
    }

    /// Whether all artifacts may be used.
    pub fn passed(&self) -> bool {
        self.outcome() == Outcome::Passed
    }
}

impl Requirements {
    const fn need_record(&self) -> bool {
        self.signer.is_some() || self.author.is_some() || !self.signed_by.is_empty() || self.components
    }

    fn outcome(&self, kind: Kind, verdict: Verdict) -> Outcome {
        match (kind, verdict.outcome()) {
            (Kind::Component, Outcome::Unknown) if self.allow_unknown_components => Outcome::Passed,
            (Kind::Component, Outcome::Unsupported) if self.allow_unsupported_components => Outcome::Passed,
            (_, outcome) => outcome,
        }
    }

    /// Orders verdicts by their outcome after the allowances, and then by their own.
    fn severity(&self, kind: Kind, verdict: Verdict) -> (Outcome, Outcome) {
        (self.outcome(kind, verdict), verdict.outcome())
    }
}

impl Notary {
    /// Checks whether artifacts are recorded as trusted. `Ok` means only that the check ran: see [`Authentication::passed`].
    pub async fn authenticate(
        &self,
        artifacts: &Artifacts,
        requirements: &Requirements,
    ) -> Result<Authentication, Error> {
        self.check(artifacts, requirements, None).await
    }

    /// Like [`Notary::authenticate`], but each artifact needs an endorsement. That takes the place of a record, unless the
    /// requirements refer to one. It never overrides an untrust.
    pub async fn authenticate_endorsed(
        &self,
        artifacts: &Artifacts,
        requirements: &Requirements,
        endorse: Endorse<'_>,
    ) -> Result<Authentication, Error> {
        self.check(artifacts, requirements, Some(endorse)).await
    }

    async fn check(
        &self,
        artifacts: &Artifacts,
        requirements: &Requirements,
        endorse: Option<Endorse<'_>>,
    ) -> Result<Authentication, Error> {
        let mut lookup = self.lookup();
        let reviews = lookup.review(artifacts.all()).await?;
        let profiles = lookup.examine(&reviews).await?;
        let notary = self.for_verdicts();
        let mut check = Check { notary: &notary, requirements, rows: Vec::new() };
        for profile in &profiles {
            check.add(&profile.review, None, profile.concerns());
        }
        for subject in lookup.review(artifacts.subjects()).await? {
            check.add(&subject, None, Vec::new());
        }
        if requirements.components {
            check.add_components(&profiles)?;
        }
        if let Some(author) = &requirements.author {
            check.require_author(author).await?;
        }
        if !requirements.signed_by.is_empty() {
            check.require_signature(&requirements.signed_by).await?;
        }
        if let Some(endorse) = endorse {
            for (Row { own, .. }, artifact) in check.rows.iter_mut().zip(artifacts.all()) {
                let Endorsement { verdict, reason } = endorse(artifact);
                let replaces_record = own.verdict == Verdict::Unknown && !requirements.need_record();
                let severity = |verdict| requirements.severity(artifact.kind, verdict);
                if replaces_record || severity(verdict) >= severity(own.verdict) {
                    (own.verdict, own.reason) = (verdict, reason);
                }
            }
        }
        Ok(Authentication {
            findings: check.rows.into_iter().map(|row| row.finding(requirements)).collect(),
            unchecked: artifacts.unchecked().to_vec(),
            checkpoint: lookup.checkpoint,
        })
    }

    /// Saves a receipt of each write on which a finding is based; see [`receipt_file`](crate::receipt_file).
    pub async fn save_receipts(
        &self,
        authentication: &Authentication,
        directory: &Path,
    ) -> Result<(), Error> {
        create_directory(directory)?;
        let mut by_index: BTreeMap<LogIndex, BTreeSet<String>> = BTreeMap::new();
        for finding in &authentication.findings {
            if let Some((index, _)) = finding.assessment.written {
                by_index.entry(index).or_default().insert(finding.assessment.key.to_string());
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
    rows: Vec<Row>,
}

/// A finding in progress.
struct Row {
    artifact: Artifact,
    component_of: Option<String>,
    /// The requirements apply to this alone, so they cannot hide a withdrawal.
    own: Assessment,
    withdrawal: Option<Assessment>,
    concerns: Vec<Concern>,
}

impl Row {
    fn require_sboms(&mut self, has_sbom: bool) {
        let unreadable = self.concerns.iter().find(|concern| concern.component.is_none());
        if let Some(concern) = unreadable.filter(|_| self.own.verdict.outcome() != Outcome::Untrusted) {
            self.own.verdict = Verdict::Invalid;
            self.own.reason.clone_from(&concern.description);
        } else if !has_sbom && self.artifact.kind != Kind::Component && self.own.verdict == Verdict::Trusted {
            self.own.verdict = Verdict::NoSbom;
            self.own.reason = "no SBOM is attached to it".to_owned();
        }
    }

    fn finding(self, requirements: &Requirements) -> Finding {
        let Self { artifact, component_of, own, withdrawal, concerns } = self;
        let severity = |verdict| requirements.severity(artifact.kind, verdict);
        let assessment = withdrawal.filter(|it| severity(it.verdict) > severity(own.verdict)).unwrap_or(own);
        let (outcome, _) = severity(assessment.verdict);
        Finding { artifact, component_of, assessment, outcome, concerns }
    }
}

impl Check<'_> {
    fn add(&mut self, review: &Review, component_of: Option<&str>, concerns: Vec<Concern>) {
        let Review { mut artifact, mut own, mut withdrawal, .. } = review.clone();
        let mut component_of = component_of.map(str::to_owned);
        // The subject of an SBOM needs no record, and is listed only if it is withdrawn.
        if artifact.is_sbom_subject() {
            let Some(assessment) = withdrawal.take() else { return };
            artifact.sha256 = assessment.key;
            own = assessment;
            component_of = None;
        }
        if let Some(signer) = &self.requirements.signer {
            own.require_signer(signer);
        }
        self.rows.push(Row { artifact, component_of, own, withdrawal, concerns });
    }

    /// An SBOM that several artifacts share is listed once, under the first. The profiles are those of the first rows.
    fn add_components(&mut self, profiles: &[Profile]) -> Result<(), Error> {
        if !cfg!(feature = "sbom") {
            return Err(Error::FeatureDisabled("sbom"));
        }
        let mut listed_sboms = BTreeSet::new();
        for (position, profile) in profiles.iter().enumerate() {
            let name = &profile.review.artifact.name;
            let mut listed_components = BTreeSet::new();
            let mut has_sbom = false;
            for document in &profile.documents {
                let sbom = match (&document.contents, &document.origin) {
                    (Contents::Sbom(sbom), _) => sbom,
                    (Contents::Lost(_), Origin::Attached(sha256)) => {
                        return Err(Error::SbomChanged(sha256.clone()));
                    }
                    // The concerns have those that cannot be read.
                    (Contents::Other(_) | Contents::Unparsable(_) | Contents::Lost(_), _) => continue,
                };
                has_sbom = true;
                if !listed_sboms.insert(&document.origin) {
                    continue;
                }
                for component in sbom.unnamed.iter().cloned() {
                    let sbom = format!("what is attached to {name}");
                    self.notary.observer.notice(&Notice::UnnamedComponent { sbom, component });
                }
                for review in &sbom.reviews {
                    let Artifact { sha256, name: own_name, aliases, .. } = &review.artifact;
                    if listed_components.insert((sha256, own_name, aliases)) {
                        self.add(review, Some(name), Vec::new());
                    }
                }
            }
            self.rows[position].require_sboms(has_sbom);
        }
        Ok(())
    }

    async fn require_author(&mut self, required: &str) -> Result<(), Error> {
        for (index, assessments) in trusted_by_transaction(&mut self.rows) {
            let author = match index {
                Some(index) => self.notary.ledger.transaction(index).await?.author,
                None => None,
            };
            for assessment in assessments {
                assessment.require_author(author.as_deref(), required);
            }
        }
        Ok(())
    }

    async fn require_signature(&mut self, keys: &[Hash]) -> Result<(), Error> {
        for (index, assessments) in trusted_by_transaction(&mut self.rows) {
            let (_, receipt) = self.notary.receipt(index.unwrap_or_default()).await?;
            let signer = signer_of(&receipt)?;
            for assessment in assessments {
                // That this transaction wrote the record is otherwise only the word of the nodes.
                let signed =
                    value_in(&receipt, assessment.key.to_string().as_bytes()).map(|value| sha256(&[value]));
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
fn trusted_by_transaction(rows: &mut [Row]) -> BTreeMap<Option<LogIndex>, Vec<&mut Assessment>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for assessment in rows.iter_mut().map(|row| &mut row.own).filter(|it| it.verdict == Verdict::Trusted) {
        groups.entry(assessment.written.map(|(index, _)| index)).or_default().push(assessment);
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
        assert!(!Authentication { findings: Vec::new(), unchecked: Vec::new(), checkpoint: None }.passed());
    }
}
