//! What follows from the untrust of a signer: which signatures stop counting, and which of its keys still count.

use quorate_client::Error::{Config, Denied, NotFound, TrustStore};
use quorate_client::{Ledger, Micros};
use serde::Serialize;

use crate::attestation::Attestations;
use crate::error::Error;
use crate::exposure::SignedArtifact;
use crate::log::search::{LoggedEntry, Search};
use crate::log::signers::SignerRegistry;
use crate::signer::credential::SignerId;
use crate::signer::registry::Signers;
use crate::signer::rule::Rule;

/// The document `sigstore_entries`, with the fields that only an untrust has.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "docs/documents.md describes the fields, and a test compares them with it")]
pub struct Consequences {
    pub entries: Vec<LoggedEntry>,
    pub artifacts: Vec<SignedArtifact>,
    pub unresolved: Vec<String>,
    pub warnings: Vec<String>,
    /// Whether the ledger of artifacts could be read.
    #[serde(skip)]
    pub is_searched: bool,
    /// Whether anything shows that the signer exists. If not, its name may be mistyped.
    #[serde(skip)]
    pub is_known: bool,
}

impl Signers {
    /// The time from which an untrusted signer's signatures do not count. An earlier untrust may reach further back than the last.
    pub fn untrusted_from(&self, signer: &SignerId) -> Micros {
        self.untrusted().find(|(id, _)| *id == signer).map(|(_, since)| since).unwrap_or_default()
    }

    /// The rules under which the holders of an untrusted key can still sign, each with its registered name. An untrust covers one
    /// key, which is not enough if the signer itself is compromised.
    pub fn remaining_rules(&self, key: &SignerId) -> Vec<(&str, &Rule)> {
        let key_of = |rule: &Rule| rule.public_key().map(|key| SignerId::key(key.id()));
        let holds_key = |name: &str| {
            self.registrations().any(|(own, rule)| own == name && key_of(rule).as_ref() == Some(key))
        };
        let is_untrusted =
            |rule: &Rule| key_of(rule).is_some_and(|own| self.untrusted().any(|(id, _)| *id == own));
        self.registrations().filter(|(name, rule)| holds_key(name) && !is_untrusted(rule)).collect()
    }
}

impl SignerRegistry {
    /// Finds what an untrusted signer has signed, in the log and in a `ledger` of artifacts. `signers` are those after the untrust.
    pub async fn consequences(
        &self,
        signers: &Signers,
        signer: &SignerId,
        ledger: &Ledger,
    ) -> Result<Consequences, Error> {
        let is_known = signers.rules().values().any(|rule| rule.signer() == *signer);
        let mut found = Consequences { is_known, ..Consequences::default() };
        if let Some(log) = self.log() {
            let search = Search::Signer(signer.clone());
            found.entries =
                log.search(&search, signers.untrusted_from(signer)..Micros::new(u64::MAX)).await?;
            found.is_known = is_known || !log.search_page(&search, u64::MAX, 1).await?.is_empty();
        }
        let store = Attestations::open(ledger.clone(), Some(self.clone())).await?;
        match store.exposure(signer, &found.entries).await {
            Ok(exposure) => {
                let warning =
                    |(document, why)| format!("the signers of attestation {document} are not known: {why}");
                found.is_searched = true;
                found.is_known |= exposure.has_attestations;
                found.artifacts = exposure.artifacts;
                found.unresolved = exposure.unresolved.iter().map(u64::to_string).collect();
                found.warnings = exposure.unreadable.into_iter().map(warning).collect();
            }
            // The right to untrust a signer does not include the right to read that ledger.
            Err(Error::Client(error @ (Config(_) | Denied { .. } | NotFound { .. } | TrustStore(_)))) => {
                found.unresolved = found.entries.iter().map(|logged| logged.index.to_string()).collect();
                found.warnings.push(format!(
                    "no artifact is listed, because ledger {} cannot be read: {error}",
                    ledger.name()
                ));
            }
            Err(error) => return Err(error),
        }
        Ok(found)
    }
}
