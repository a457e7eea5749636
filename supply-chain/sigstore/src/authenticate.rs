//! Authenticates artifacts by their Sigstore bundles.

use quorate_base::time::clock::now;
use quorate_base::time::rfc3339;
use quorate_notary::{
    Artifact, Artifacts, Authentication, Endorsement, Notary, Requirements, Verdict, other_digests,
};
use quorate_signature::{HashAlgorithm, PublicKey};

use crate::error::Error;
use crate::format::bundle::{Bundle, Content};
use crate::format::entry::Digest;
use crate::format::json::Base64;
use crate::format::statement::Statement;
use crate::log::signers::SignerRegistry;
use crate::log::verify::{Signed, VerifiedBundle};
use crate::signer::credential::Credential;
use crate::signer::registry::Standing;
use crate::signer::report::Signer;

/// A bundle of the log or of an outside signer, with a valid signature. It counts only if a signer is registered.
#[derive(Debug, Clone)]
pub struct CheckedBundle {
    signed: Signed,
    signers: Vec<Signer>,
    /// What messages call it.
    name: String,
}

impl CheckedBundle {
    /// Its signers with their current status.
    pub fn signers(&self) -> &[Signer] {
        &self.signers
    }
}

impl SignerRegistry {
    /// Verifies a bundle against the log if it has an entry there, and otherwise against the trusted roots of its signer's rules.
    ///
    /// Fails with [`Error::SignerRefused`] if it has no such entry, and no rule with a trusted root is about its signer.
    pub async fn verify_bundle(&self, bundle: &Bundle) -> Result<CheckedBundle, Error> {
        let mut not_logged = String::new();
        if let Some(log) = self.log() {
            match log.verify_bundle(bundle).await {
                Err(error @ Error::NotLogged(_)) => not_logged = format!("{error}, and "),
                verified => {
                    let VerifiedBundle { entry, signed } = verified?;
                    let name = format!("log entry {}", entry.index);
                    return Ok(CheckedBundle { signed, signers: entry.signers, name });
                }
            }
        }
        let signers = self.signers().await?;
        let credential = match &bundle.certificate {
            Some(der) => Some(Credential::from_certificate(der)?),
            None => {
                let rules = signers.rules().values().filter(|rule| rule.root().is_some());
                let mut keys = rules.filter_map(|rule| rule.public_key());
                keys.find(|key| has_signed(key, bundle)).map(Credential::from)
            }
        };
        let Some(signature) = credential.as_ref().and_then(|it| signers.assess_outside(bundle, it, now()))
        else {
            let signer = credential.map_or_else(|| "its key".to_owned(), |it| it.to_string());
            return Err(Error::SignerRefused(format!(
                "{not_logged}no rule with a trusted root matches {signer}; `quorate sigstore allow --trusted-root` adds one"
            )));
        };
        if !has_signed(signature.signer.credential.key(), bundle) {
            return Err(Error::Unverified(
                "the signature does not match the certificate and the signed content",
            ));
        }
        let name = match signature.signed_at {
            Some(time) => format!("the bundle of {}", rfc3339(time)),
            None => "the bundle".to_owned(),
        };
        Ok(CheckedBundle { signed: signed_in(bundle)?, signers: vec![signature.signer], name })
    }
}

fn has_signed(key: &PublicKey, bundle: &Bundle) -> bool {
    match &bundle.content {
        Content::Message(message) => {
            key.verifies_digest(&message.message_digest.digest.0, &message.signature.0)
        }
        Content::Envelope(envelope) => {
            let message = envelope.signed_message();
            envelope.signatures().is_ok_and(|all| all.iter().any(|it| key.verifies_message(&message, &it.0)))
        }
    }
}

fn signed_in(bundle: &Bundle) -> Result<Signed, Error> {
    Ok(match (&bundle.content, bundle.signed_image()) {
        (Content::Envelope(envelope), _) => Signed::Statement(Statement::in_envelope(envelope)?),
        (Content::Message(_), Some(image)) => Signed::Digest(Digest {
            algorithm: HashAlgorithm::Sha256,
            digest: Base64(image.as_bytes().into()),
        }),
        (Content::Message(message), None) => Signed::Digest(message.message_digest.clone()),
    })
}

/// Checks that a bundle covers each artifact, and that neither the artifact nor that bundle's signer is untrusted.
///
/// If `signers` is not empty, the signer must have one of these registered names or identities. An artifact needs a record as well
/// only if `requirements` refer to one.
pub async fn authenticate(
    notary: &Notary,
    artifacts: &Artifacts,
    requirements: &Requirements,
    bundles: &[CheckedBundle],
    signers: &[String],
) -> Result<Authentication, Error> {
    let endorse = |artifact: &Artifact| {
        let covering = bundles.iter().filter(|bundle| covers(&bundle.signed, artifact));
        let all: Vec<_> = covering.map(|bundle| endorsement(bundle, signers)).collect();
        // Signing again with a good key is how an artifact recovers from the loss of another.
        let best = all
            .iter()
            .find(|it| it.verdict == Verdict::Trusted)
            .or_else(|| all.iter().max_by_key(|it| it.verdict.outcome()));
        best.cloned().unwrap_or_else(|| Endorsement {
            verdict: Verdict::Unknown,
            reason: "no bundle of this log covers it, nor any of an outside signer".to_owned(),
        })
    };
    Ok(notary.authenticate_endorsed(artifacts, requirements, &endorse).await?)
}

fn endorsement(bundle: &CheckedBundle, required: &[String]) -> Endorsement {
    let signers = &bundle.signers;
    let is_accepted = signers.iter().any(|signer| match required {
        [] => !signer.standing.names().is_empty(),
        names => names.iter().any(|name| signer.is_registered_as(name)),
    });
    let verdict = if signers.iter().any(|signer| matches!(signer.standing, Standing::Untrusted(_))) {
        Verdict::Untrusted
    } else if is_accepted {
        Verdict::Trusted
    } else {
        Verdict::OtherAuthor
    };
    let signers = signers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
    let mut reason = format!("{} is signed by {signers}", bundle.name);
    if verdict == Verdict::OtherAuthor && !required.is_empty() {
        reason.push_str(&format!("; required: {}", required.join(" or ")));
        let registered = bundle.signers.iter().filter(|signer| !signer.standing.names().is_empty());
        if registered.filter_map(|it| it.credential.identity()).any(|it| required.iter().any(|own| own == it))
        {
            reason.push_str(", but another signer of that identity does not admit it: give a signer's name");
        }
    }
    Endorsement { verdict, reason }
}

fn covers(signed: &Signed, artifact: &Artifact) -> bool {
    let subjects = match signed {
        Signed::Statement(statement) => &statement.subjects,
        Signed::Digest(signed) => &[hex::encode(&signed.digest.0)].into(),
    };
    let mut longer = [HashAlgorithm::Sha384, HashAlgorithm::Sha512].map(HashAlgorithm::hex_len).to_vec();
    longer.retain(|length| subjects.iter().any(|subject| subject.len() == *length));
    artifact.content_digests().any(|digest| subjects.contains(&digest.to_string()))
        || other_digests(artifact, &longer)
            .is_ok_and(|digests| digests.iter().any(|it| subjects.contains(it)))
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;
    use quorate_notary::{Identity, Kind};

    use super::*;

    #[test]
    fn a_digest_that_a_daemon_merely_reports_does_not_cover_an_image() {
        let manifest = sha256(&[b"manifest"]);
        let signed = Signed::Statement(Statement {
            predicate_type: String::new(),
            subjects: [manifest.to_string()].into(),
        });
        let mut image = Artifact::new("app".to_owned(), Kind::Image, sha256(&[b"configuration"]));
        image.aliases.push(Identity::Digest(manifest));
        assert!(!covers(&signed, &image));
        image.manifests.push(manifest);
        assert!(covers(&signed, &image));
    }
}
