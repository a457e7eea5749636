//! Decides whether a bundle of another Sigstore instance counts, and for which signers.
//!
//! What a trusted root proves counts only for the rules that refer to that root. A proven time decides whether the certificate was
//! valid, and nothing else, because the submitter of a bundle chooses its proofs. Untrusts are compared with the certificate's own
//! period of validity, and with the time at which the ledger stored the bundle.

use std::collections::BTreeMap;

use quorate_base::time::rfc3339;
use quorate_client::Micros;

use super::credential::Credential;
use super::registry::{Signers, Standing, VERIFICATION_SKEW};
use super::report::Signer;
use super::rule::{Matching, RootId};
use crate::format::bundle::Bundle;

/// Fulcio's certificates last ten minutes.
const SHORT_LIVED_SECS: u64 = 3_600;

/// A signature that at least one rule with a trusted root is about.
#[derive(Debug, Clone)]
pub(crate) struct OutsideSignature {
    /// Its status under those rules alone.
    pub(crate) signer: Signer,
    /// The latest time that one of their roots proves.
    pub(crate) signed_at: Option<Micros>,
}

impl OutsideSignature {
    /// A time before which it cannot have been made. A proven time is no such bound, because anyone can have an old signature
    /// logged or timestamped again. Only a certificate gives one.
    pub(crate) fn not_before(&self) -> Micros {
        let issued = self.signer.credential.certificate.as_ref().map_or(0, |it| it.not_before_secs);
        Micros::from_secs(issued.saturating_sub(VERIFICATION_SKEW.as_secs())).unwrap_or_default()
    }

    /// Its status under all rules, given that under the rules without a root.
    pub(crate) fn combined_with(&self, other: Standing) -> Standing {
        match (self.signer.standing.clone(), other) {
            (Standing::Registered(mut names), other) => {
                names.extend_from_slice(other.names());
                names.sort();
                names.dedup();
                Standing::Registered(names)
            }
            (Standing::Unregistered(_), other @ Standing::Registered(_)) => other,
            (own, _) => own,
        }
    }
}

impl Signers {
    /// Assesses the signature of `credential` in a bundle that the ledger stored at `stored_at`.
    pub(crate) fn assess_outside(
        &self,
        bundle: &Bundle,
        credential: &Credential,
        stored_at: Micros,
    ) -> Option<OutsideSignature> {
        let since = self.untrusted_since(credential);
        let is_trusted = since.is_none_or(|since| not_after(credential, stored_at) < since);
        let mut proofs = BTreeMap::new();
        let mut names = Vec::new();
        let mut problem = None;
        let mut signed_at = None;
        for (name, rule) in self.registrations() {
            let Some(root) = rule.root() else { continue };
            let proven = match rule.is_about(credential, Matching::Strict) {
                Ok(false) => continue,
                Ok(true) => proofs
                    .entry(root)
                    .or_insert_with(|| self.prove(root, bundle, credential, stored_at))
                    .clone(),
                Err(mismatch) => Err(mismatch),
            };
            match proven {
                Ok(time) => {
                    signed_at = signed_at.max(Some(time));
                    names.extend(is_trusted.then(|| name.to_owned()));
                }
                Err(why) => problem = Some(format!("its bundle is not valid for {name}: {why}")),
            }
        }
        names.dedup();
        let standing = match since {
            _ if !names.is_empty() => Standing::Registered(names),
            _ if signed_at.is_none() && problem.is_none() => return None,
            Some(since) if signed_at.is_some() || since <= stored_at => Standing::Untrusted(since),
            _ => Standing::Unregistered(problem),
        };
        Some(OutsideSignature { signer: self.signer(credential, standing), signed_at })
    }

    /// The latest time that a document of the root proves for this signer's signature, or why there is none.
    fn prove(
        &self,
        id: RootId,
        bundle: &Bundle,
        credential: &Credential,
        stored_at: Micros,
    ) -> Result<Micros, String> {
        // An envelope can have further signatures, about which the proof of a certificate says nothing.
        if bundle.certificate.is_some() != credential.certificate.is_some() {
            return Err("its proofs are for the signer of its certificate".to_owned());
        }
        let mut problems = Vec::new();
        let mut latest = None;
        for root in self.roots.parse(id) {
            match root.and_then(|root| root.verify(bundle, std::slice::from_ref(credential.key()))) {
                Ok(proof) => latest = latest.max(Some(proof.latest)),
                Err(error) => problems.push(error.to_string()),
            }
        }
        problems.dedup();
        match latest {
            Some(time) if time.as_secs() > stored_at.as_secs() + VERIFICATION_SKEW.as_secs() => Err(format!(
                "its proven time, {}, is later than the time at which it was presented",
                rfc3339(time)
            )),
            Some(time) => Ok(time),
            None if problems.is_empty() => Err(format!(
                "trusted root {id} was withdrawn after a restore; `quorate sigstore update-root` replaces it"
            )),
            None => Err(problems.join("; ")),
        }
    }
}

/// The time that an untrust is compared with: the expiry of a short-lived certificate, unless the bundle was stored before that.
fn not_after(credential: &Credential, stored_at: Micros) -> Micros {
    let Some(certificate) = &credential.certificate else { return stored_at };
    let time = |secs| Micros::from_secs(secs).unwrap_or(Micros::new(u64::MAX));
    if certificate.not_after_secs.saturating_sub(certificate.not_before_secs) > SHORT_LIVED_SECS {
        return stored_at;
    }
    stored_at.min(time(certificate.not_after_secs)).max(time(certificate.not_before_secs))
}
