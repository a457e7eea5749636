//! Authenticates artifacts by their Sigstore bundles.

use quorate_notary::{Artifact, Artifacts, Authentication, Endorsement, Notary, Requirements, Verdict};
use quorate_signature::HashAlgorithm;

use crate::error::Error;
use crate::log::verify::{Signed, VerifiedBundle};
use crate::rehash::rehash;
use crate::signer::registry::Standing;

/// Checks that a bundle covers each artifact, and that neither the artifact nor that bundle's signer is untrusted.
///
/// If `signers` is not empty, the signer must have one of these registered names or identities. An artifact needs a record as well
/// only if `requirements` refer to one.
pub async fn authenticate(
    notary: &Notary,
    artifacts: &Artifacts,
    requirements: &Requirements,
    bundles: &[VerifiedBundle],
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
            reason: "no bundle of this log covers it".to_owned(),
        })
    };
    Ok(notary.authenticate_endorsed(artifacts, requirements, &endorse).await?)
}

fn endorsement(bundle: &VerifiedBundle, required: &[String]) -> Endorsement {
    let signers = &bundle.entry.signers;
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
    let mut reason = format!("log entry {} is signed by {signers}", bundle.entry.index);
    if verdict == Verdict::OtherAuthor && !required.is_empty() {
        reason.push_str(&format!("; required: {}", required.join(" or ")));
    }
    Endorsement { verdict, reason }
}

fn covers(signed: &Signed, artifact: &Artifact) -> bool {
    let subjects = match signed {
        Signed::Statement(statement) => &statement.subjects,
        Signed::Digest(signed) => &[hex::encode(&signed.digest.0)].into(),
    };
    let mut longer = vec![HashAlgorithm::Sha384, HashAlgorithm::Sha512];
    longer.retain(|algorithm| subjects.iter().any(|subject| subject.len() == 2 * algorithm.digest_len()));
    artifact.content_digests().any(|digest| subjects.contains(&digest.to_string()))
        || rehash(artifact, &longer)
            .into_iter()
            .flatten()
            .any(|digest| subjects.contains(&hex::encode(digest)))
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;
    use quorate_notary::{Identity, Kind};

    use super::*;
    use crate::format::statement::Statement;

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
