//! Authenticates artifacts and the components of their SBOMs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use quorate_client::files::create_directory;
use quorate_client::{CertifiedCheckpoint, Hash, LogIndex};
use quorate_core::hash::sha256;

use super::assessment::Assessment;
use super::handle::Notary;
use super::lookup::Lookup;
use super::receipts::save_receipts;
use crate::artifact::{Artifact, Kind};
use crate::authorship::{not_signed_by, signer_of, value_in};
use crate::error::Error;
use crate::identity::Identity;
use crate::rule::{Slot, Withdrawal};
use crate::source::{Artifacts, Unchecked, blocking, parse_sbom};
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
    /// The requested artifacts in order, followed by the components of attached SBOMs and by withdrawn subjects of SBOMs.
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
        let notary = self.for_verdicts();
        let mut check = Check::start(&notary, requirements, artifacts.all()).await?;
        check.add_withdrawn(&artifacts.subjects).await?;
        if requirements.components {
            check.add_components().await?;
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
            findings: check.rows.into_iter().map(|row| row.finding(requirements, &check.lookup)).collect(),
            unchecked: artifacts.unchecked().to_vec(),
            checkpoint: check.lookup.checkpoint,
        })
    }

    /// One row for each artifact, without any requirements.
    pub(super) async fn rows(&self, artifacts: &[Artifact]) -> Result<(Vec<Row>, Lookup), Error> {
        let requirements = Requirements::default();
        let notary = self.for_verdicts();
        let Check { rows, lookup, .. } = Check::start(&notary, &requirements, artifacts).await?;
        Ok((rows, lookup))
    }

    /// Finds the most severe withdrawal under the other identities of an artifact. Its own record is left to the caller.
    pub async fn withdrawal(&self, artifact: &Artifact) -> Result<Option<Assessment>, Error> {
        self.for_verdicts().find_withdrawal(&mut Lookup::default(), artifact).await
    }

    async fn find_withdrawal(
        &self,
        lookup: &mut Lookup,
        artifact: &Artifact,
    ) -> Result<Option<Assessment>, Error> {
        let judgement = self.judge(lookup, std::slice::from_ref(artifact), &()).await?.pop();
        let withdrawal = judgement.and_then(|judgement| judgement.withdrawal);
        Ok(withdrawal.map(|it| Assessment::withdrawn(artifact, &it, lookup.keys.get(&it.slot))))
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
    lookup: Lookup,
    rows: Vec<Row>,
}

/// A finding in progress.
pub(super) struct Row {
    pub(super) artifact: Artifact,
    component_of: Option<String>,
    /// The requirements apply to this alone, so they cannot hide a withdrawal.
    pub(super) own: Assessment,
    pub(super) withdrawal: Option<Withdrawal>,
}

impl Row {
    fn finding(self, requirements: &Requirements, lookup: &Lookup) -> Finding {
        let Self { artifact, component_of, own, withdrawal } = self;
        let severity = |verdict| requirements.severity(artifact.kind, verdict);
        let assessment = match withdrawal.filter(|it| severity(it.verdict) > severity(own.verdict)) {
            Some(withdrawal) => {
                Assessment::withdrawn(&artifact, &withdrawal, lookup.keys.get(&withdrawal.slot))
            }
            None => own,
        };
        let (outcome, _) = severity(assessment.verdict);
        Finding { artifact, component_of, assessment, outcome }
    }
}

impl<'a> Check<'a> {
    async fn start(
        notary: &'a Notary,
        requirements: &'a Requirements,
        artifacts: &[Artifact],
    ) -> Result<Self, Error> {
        let mut check = Self { notary, requirements, lookup: Lookup::default(), rows: Vec::new() };
        check.add(artifacts, None).await?;
        check.use_wrapper_records().await?;
        Ok(check)
    }

    async fn add(&mut self, artifacts: &[Artifact], component_of: Option<&str>) -> Result<(), Error> {
        let judgements = self.notary.judge(&mut self.lookup, artifacts, &*self.notary.observer).await?;
        for (artifact, judgement) in artifacts.iter().zip(judgements) {
            let key = self.lookup.keys.get(&Slot::Record(artifact.sha256));
            let mut own = Assessment::own(artifact, judgement.own, key);
            if let Some(signer) = &self.requirements.signer {
                own.require_signer(signer);
            }
            let (artifact, component_of) = (artifact.clone(), component_of.map(str::to_owned));
            self.rows.push(Row { artifact, component_of, own, withdrawal: judgement.withdrawal });
        }
        Ok(())
    }

    /// Adds only those that are withdrawn under one of their aliases.
    async fn add_withdrawn(&mut self, artifacts: &[Artifact]) -> Result<(), Error> {
        for artifact in artifacts {
            if let Some(own) = self.notary.find_withdrawal(&mut self.lookup, artifact).await? {
                let artifact = Artifact { sha256: own.key, ..artifact.clone() };
                self.rows.push(Row { artifact, component_of: None, own, withdrawal: None });
            }
        }
        Ok(())
    }

    /// A commit without a record of its own may have one of `immudb_wrapper`, under a key that is also computed from its bytes.
    async fn use_wrapper_records(&mut self) -> Result<(), Error> {
        for position in 0..self.rows.len() {
            let Row { artifact: commit, own, .. } = &self.rows[position];
            if commit.kind == Kind::Git
                && own.written.is_none()
                && let Some(sha256) = commit.aliases.iter().find_map(Identity::key)
                && self.lookup.keys.contains_key(&Slot::Record(sha256))
            {
                let mut artifact = Artifact { sha256, ..commit.clone() };
                artifact.aliases.push(Identity::Digest(commit.sha256));
                self.add(&[artifact], None).await?;
                self.rows.swap_remove(position);
            }
        }
        Ok(())
    }

    /// An SBOM that several artifacts share is listed once, under the first.
    async fn add_components(&mut self) -> Result<(), Error> {
        let (mut sboms, mut seen) = (Vec::new(), BTreeSet::new());
        for Row { artifact, own, .. } in
            self.rows.iter_mut().filter(|row| row.artifact.kind != Kind::Component)
        {
            match &own.sbom {
                Some(sbom) if seen.insert(sbom.clone()) => sboms.push((sbom.clone(), artifact.name.clone())),
                None if own.verdict == Verdict::Trusted => {
                    own.verdict = Verdict::NoSbom;
                    own.reason = "no SBOM is attached to its latest record".to_owned();
                }
                _ => {}
            }
        }
        for (sbom, name) in sboms {
            let parsed = parse_sbom(format!("what is attached to {name}"), &sbom.fetch(self.notary).await?)?;
            parsed.notices.iter().for_each(|notice| self.notary.observer.notice(notice));
            self.add(&parsed.components, Some(&name)).await?;
            self.add_withdrawn(parsed.subject.as_slice()).await?;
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
