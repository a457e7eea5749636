//! Grants, ends and lists exceptions. The ledger's own expiry ends an exception, so no reader's clock can prolong it.

use quorate_client::{Hash, Micros, Precondition, PutOptions, Query, Transaction};
use quorate_keys::registry::EXCEPTION;
use quorate_verdict::rule::{Exception, StoredException};
use quorate_verdict::{Artifact, Kind, Record};

use super::advisories::encode;
use super::handle::Notary;
use super::histories::PAGE;
use super::lookup::Lookup;
use crate::error::{AdvisoryError, Error};

impl Notary {
    /// Exempts an artifact from an advisory that covers it or one of its components, replacing an earlier exception. It confers no
    /// trust, and needs the right to lift.
    pub async fn exempt(
        &self,
        artifact: &Artifact,
        advisory: &str,
        expires: Micros,
        reason: &str,
    ) -> Result<Exception, Error> {
        if reason.trim().is_empty() {
            return Err(AdvisoryError::NoReason.into());
        }
        if expires <= quorate_time::clock::now() {
            return Err(AdvisoryError::Expired.into());
        }
        let key = Exception::key(artifact.sha256, advisory);
        let keys = [key.to_string()];
        let mut lookup = Lookup::new(self).quiet();
        lookup.complete(|facts| facts.exceptions(&keys)).await?;
        let reviews = lookup.review(std::slice::from_ref(artifact)).await?;
        let profiles = lookup.examine(&reviews).await?;
        let is_covered =
            profiles.iter().flat_map(|it| it.advisories()).any(|it| it.stated.advisory == advisory);
        if !is_covered || artifact.kind == Kind::Component {
            return Err(
                AdvisoryError::NotCovered { name: artifact.name.clone(), id: advisory.to_owned() }.into()
            );
        }
        let stored = StoredException {
            advisory: advisory.to_owned(),
            expires: expires.get(),
            reason: reason.to_owned(),
        };
        // Without the precondition, a leader could hold back a renewal until the exception has been ended.
        let revision = lookup.revisions.get(&keys[0]).copied();
        let options = PutOptions::new().content_type(Record::CONTENT_TYPE).expires_at(expires);
        let transaction = Transaction::new()
            .precondition(Precondition::RevisionEquals(keys[0].clone().into(), revision))
            .put_reserved(key, encode(&stored), options);
        let index = self.commit_lift(transaction, advisory).await?.index;
        let StoredException { advisory, reason, .. } = stored;
        Ok(Exception { artifact: artifact.sha256, advisory, expires, reason, index })
    }

    /// Ends an exception before it expires. Returns whether there was one.
    pub async fn end_exception(&self, artifact: Hash, advisory: &str) -> Result<bool, Error> {
        let key = Exception::key(artifact, advisory).to_string();
        // One that is retracted is deleted too, because that retraction may be retracted in turn.
        let exists = self.ledger.get(&key, self.read_options).await?.value.is_some();
        if exists {
            self.commit_lift(Transaction::new().delete(key), advisory).await?;
        }
        Ok(exists)
    }

    /// The exceptions that are in force.
    pub async fn exceptions(&self) -> Result<Vec<Exception>, Error> {
        let mut scan =
            self.ledger.scan(Query::Prefix(EXCEPTION.prefix().into()), self.read_options).page_size(PAGE);
        let mut exceptions = Vec::new();
        while let Some(page) = scan.next_page().await? {
            let mut lookup = Lookup::new(self).quiet();
            let keys = lookup.add_scanned(page).await?;
            exceptions.extend(lookup.complete(|facts| facts.exceptions(&keys)).await?);
        }
        Ok(exceptions)
    }
}
