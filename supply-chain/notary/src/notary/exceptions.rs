//! Grants, ends and lists exceptions. The ledger's own expiry ends an exception, so no reader's clock can prolong it.

use std::collections::BTreeSet;

use quorate_client::{Hash, Micros, Precondition, PutOptions, Query, Transaction};
use quorate_keys::registry::{ADVISORY, EXCEPTION};
use quorate_verdict::rule::{Exception, Facts, Justification, Needs, StoredException};
use quorate_verdict::{Artifact, Kind, Record};

use super::advisories::encode;
use super::handle::{Notary, PAGE};
use super::lookup::Lookup;
use crate::error::{AdvisoryError, Error};

/// Why an exception is granted. A text alone converts to grounds without a justification.
#[derive(Debug, Clone, Copy)]
pub struct Grounds<'a> {
    /// An explanation for people, which must not be empty.
    pub reason: &'a str,
    /// See [`Exception::justification`].
    pub justification: Option<Justification>,
}

impl<'a, T: AsRef<str> + ?Sized> From<&'a T> for Grounds<'a> {
    fn from(reason: &'a T) -> Self {
        Self { reason: reason.as_ref(), justification: None }
    }
}

impl Notary {
    /// Exempts an artifact from each advisory with this id or alias that covers it or one of its components, replacing earlier
    /// exceptions. It confers no trust, and needs the right to lift.
    pub async fn exempt(
        &self,
        artifact: &Artifact,
        name: &str,
        expires: Micros,
        grounds: impl Into<Grounds<'_>>,
    ) -> Result<Vec<Exception>, Error> {
        let Grounds { reason, justification } = grounds.into();
        check_terms(expires, reason)?;
        let mut lookup = Lookup::new(self).quiet();
        let ids = covering(&mut lookup, artifact, name).await?;
        let keys: Vec<_> = ids.iter().map(|id| Exception::key(artifact.sha256, id).to_string()).collect();
        lookup.complete(|facts| facts.exceptions(&keys)).await?;
        // Gates of 0.3.0 ignore an exception with either field, so a plain one has neither.
        let manifests = artifact.manifests.iter().filter(|_| justification.is_some());
        let manifests: Vec<_> = manifests.map(Hash::to_string).collect();
        let mut transaction = Transaction::new();
        for (id, key) in ids.iter().zip(keys) {
            let stored = StoredException {
                advisory: id.clone(),
                expires: expires.get(),
                reason: reason.to_owned(),
                justification,
                manifests: manifests.clone(),
            };
            // Without the precondition, a leader could hold back a renewal until the exception has been ended.
            let revision = lookup.revisions.get(&key).copied();
            let options = PutOptions::new().content_type(Record::CONTENT_TYPE).expires_at(expires);
            transaction = transaction
                .precondition(Precondition::RevisionEquals(key.into(), revision))
                .put_reserved(Exception::key(artifact.sha256, id), encode(&stored), options);
        }
        let (index, artifact) = (self.commit_lift(transaction, name).await?.index, artifact.sha256);
        let exception = |advisory| Exception {
            artifact,
            product: None,
            advisory,
            expires,
            reason: reason.to_owned(),
            justification,
            manifests: manifests.clone(),
            index,
        };
        Ok(ids.into_iter().map(exception).collect())
    }

    /// Like [`Notary::exempt`], for the platforms of an image. It is enough that the advisory covers one of them.
    pub async fn exempt_all(
        &self,
        artifacts: &[Artifact],
        name: &str,
        expires: Micros,
        grounds: impl Into<Grounds<'_>>,
    ) -> Result<Vec<Exception>, Error> {
        let grounds = grounds.into();
        let mut exceptions = Vec::new();
        let mut not_covered = None;
        for artifact in artifacts {
            match self.exempt(artifact, name, expires, grounds).await {
                Err(error @ Error::Advisory(AdvisoryError::NotCovered { .. })) => not_covered = Some(error),
                granted => exceptions.extend(granted?),
            }
        }
        not_covered.filter(|_| exceptions.is_empty()).map_or(Ok(exceptions), Err)
    }

    /// Ends the exceptions from the advisories with this id or alias before they expire. Returns whether there were any.
    pub async fn end_exception(&self, artifact: Hash, name: &str) -> Result<bool, Error> {
        // One that is retracted is deleted too, because that retraction may be retracted in turn.
        let query = Query::Prefix(format!("{}{artifact}/", EXCEPTION.prefix()).into());
        let mut scan = self.ledger.scan(query, self.read_options).page_size(PAGE);
        let (mut lookup, mut existing) = (Lookup::new(self).quiet(), Vec::new());
        while let Some(page) = scan.next_page().await? {
            existing.extend(lookup.add_scanned(page).await?);
        }
        let hashes = existing.iter().filter_map(|key| key.rsplit('/').next());
        let decisions: Vec<_> = hashes.map(|hash| ADVISORY.key(hash).to_string()).collect();
        let names = lookup.complete(|facts| facts.names(&decisions)).await?;
        let ids = names.iter().filter(|it| it.is_called(name)).map(|it| it.id.as_str()).chain([name]);
        let mut keys: BTreeSet<_> = ids.map(|id| Exception::key(artifact, id).to_string()).collect();
        keys.retain(|key| existing.contains(key));
        let exists = !keys.is_empty();
        if exists {
            self.commit_lift(keys.into_iter().fold(Transaction::new(), Transaction::delete), name).await?;
        }
        Ok(exists)
    }

    /// The exceptions of artifacts that are in force.
    pub async fn exceptions(&self) -> Result<Vec<Exception>, Error> {
        self.scan_exceptions(Facts::exceptions).await
    }

    pub(super) async fn scan_exceptions<T>(
        &self,
        read: fn(&Facts, &[String]) -> Result<Vec<T>, Needs>,
    ) -> Result<Vec<T>, Error> {
        let mut scan =
            self.ledger.scan(Query::Prefix(EXCEPTION.prefix().into()), self.read_options).page_size(PAGE);
        let mut exceptions = Vec::new();
        while let Some(page) = scan.next_page().await? {
            let mut lookup = Lookup::new(self).quiet();
            let keys = lookup.add_scanned(page).await?;
            exceptions.extend(lookup.complete(|facts| read(facts, &keys)).await?);
        }
        Ok(exceptions)
    }
}

pub(super) fn check_terms(expires: Micros, reason: &str) -> Result<(), AdvisoryError> {
    if reason.trim().is_empty() {
        return Err(AdvisoryError::NoReason);
    }
    if expires <= quorate_base::time::clock::now() {
        return Err(AdvisoryError::Expired);
    }
    Ok(())
}

/// The ids of the advisories with this name that cover an artifact. There is at least one.
pub(super) async fn covering(
    lookup: &mut Lookup,
    artifact: &Artifact,
    name: &str,
) -> Result<BTreeSet<String>, Error> {
    let reviews = lookup.review(std::slice::from_ref(artifact)).await?;
    let profiles = lookup.examine(&reviews).await?;
    let selected = lookup.complete(Facts::selected).await?;
    let mut ids = BTreeSet::new();
    for names in
        profiles.iter().flat_map(|it| it.advisories()).map(|it| &it.names).filter(|it| it.is_called(name))
    {
        if let Some(other) = names.also_blocks(name, selected.iter().filter(|it| !it.names.is_called(name))) {
            return Err(AdvisoryError::Shared { id: names.id.clone(), selected: other.to_owned() }.into());
        }
        ids.insert(names.id.clone());
    }
    if ids.is_empty() || artifact.kind == Kind::Component {
        return Err(AdvisoryError::NotCovered { name: artifact.name.clone(), id: name.to_owned() }.into());
    }
    Ok(ids)
}
