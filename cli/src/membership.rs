//! The command line's options and messages for the membership file (`docs/ranges.md`).

use std::fmt::Display;
use std::path::{Path, PathBuf};

use quorate_client::{Policy, SignedNote, Signers, UnknownSigners};
use quorate_context::membership::{Found, directory_of, save_if_needed};

use crate::error::CliError;
use crate::output::text;
use crate::session::Session;

/// Where a command that verifies offline finds the membership changes.
#[derive(Debug, clap::Args)]
pub(crate) struct MembershipArgs {
    /// Proofs of the cluster's membership changes; `none` accepts only the nodes that the policy names [default: quorate-ID.membership beside the proof or a policy file]
    #[arg(long, value_name = "FILE")]
    membership: Option<PathBuf>,
}

impl MembershipArgs {
    /// Reads the file that was named, or else those in the directories of these files.
    pub(crate) fn find(&self, policy: &Policy, beside: &[&Path]) -> Result<Found, CliError> {
        Ok(match &self.membership {
            Some(path) if path == Path::new("none") => Found::none(policy),
            Some(path) => Found::at(policy, path)?,
            None => Found::beside(policy, beside),
        })
    }

    pub(crate) const fn is_given(&self) -> bool {
        self.membership.is_some()
    }
}

/// The lines that say how a note was accepted, if not by the policy alone.
pub(crate) fn explain(signers: &Signers, note: &SignedNote) -> String {
    let anchor = signers.anchor_of(note);
    let mut lines = String::new();
    if let Some(anchor) = &anchor {
        lines.push_str(&format!("extended by a checkpoint {}\n", text::certified_by(anchor)));
    }
    if let Some((epoch, policy)) = signers.epoch_of(anchor.as_ref().map_or(note, |anchor| anchor.note())) {
        lines.push_str(&format!(
            "the membership file leads from the policy to these signers: epoch {epoch}, {} of {} required\n",
            policy.threshold(),
            policy.promise().witnesses
        ));
    }
    lines
}

/// The error for a proof in which everything but the cosignatures has been verified.
pub(crate) fn unknown_signers(found: &Found, proof: impl Display, unknown: &UnknownSigners) -> CliError {
    CliError::UnknownSigners(found.explain_unknown(proof, unknown))
}

/// Writes the membership file beside a new proof, unless the proof went to a pipe or a device. Returns the file's path.
pub(crate) async fn save_beside(session: &Session, proof: &Path) -> Option<PathBuf> {
    save_in(session, directory_of(proof)?).await
}

/// Writes the membership file into a directory of new proofs, if the members have ever changed. A failure is only a warning, because
/// the command has done its work and the file can be supplied later.
pub(crate) async fn save_in(session: &Session, directory: &Path) -> Option<PathBuf> {
    let file = session.client.membership_file().await.map_err(CliError::from);
    let saved = file.and_then(|file| Ok(save_if_needed(session.client.cluster(), directory, &file)?));
    if let Err(error) = &saved {
        session.output.warn(&format!(
            "the membership file was not saved, so an earlier policy may not verify this proof; `quorate policy membership` \
             saves it later: {error}"
        ));
    }
    saved.ok().flatten()
}
