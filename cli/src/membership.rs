//! Writes the membership file beside proofs, and finds it there (`docs/membership-file.md`).

use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use quorate_client::files::write_atomically;
use quorate_client::{MembershipFile, Policy, SignedNote, Signers, UnknownSigners};
use quorate_core::epochs::membership_file_name;
use quorate_core::name::Origin;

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

/// The signers that a policy accepts with the membership files that were found.
pub(crate) struct Found {
    pub(crate) signers: Signers,
    /// What each file contributed, for the message about unknown signers.
    findings: Vec<String>,
}

impl MembershipArgs {
    /// Reads the file that was named, or else those in the directories of these files.
    pub(crate) fn find(&self, policy: &Policy, beside: &[&Path]) -> Result<Found, CliError> {
        let mut found = Found { signers: Signers::new(policy), findings: Vec::new() };
        if let Some(path) = &self.membership {
            if path != Path::new("none") {
                found.add(path.display(), File::open(path).map_err(CliError::io("read", path))?);
            }
            return Ok(found);
        }
        let origin = policy.logs().first().and_then(|log| Origin::parse(log.key().name()).ok());
        let Some(origin) = origin else { return Ok(found) };
        let name = membership_file_name(origin.cluster());
        let mut paths: Vec<PathBuf> = beside.iter().map(|file| file.with_file_name(&name)).collect();
        paths.sort();
        paths.dedup();
        // Opening a pipe would block.
        for path in paths.iter().filter(|path| path.is_file()) {
            match File::open(path) {
                Ok(file) => found.add(path.display(), file),
                Err(error) => found.findings.push(format!("{}: {error}", path.display())),
            }
        }
        Ok(found)
    }

    pub(crate) const fn is_given(&self) -> bool {
        self.membership.is_some()
    }
}

impl Found {
    /// A file that is invalid is reported only if a proof then has unknown signers.
    pub(crate) fn add(&mut self, name: impl Display, file: impl Read) {
        let finding = match read(file).map(|file| self.signers.add(&file)) {
            Ok(Ok(true)) => "they are not in the policy's set or in a later set of this file".to_owned(),
            Ok(Ok(false)) => "it has no change that satisfies this policy, as happens if the file is older than the policy, or if \
                              the policy requires a witness or more than a majority"
                .to_owned(),
            Ok(Err(refusal)) => refusal.to_string(),
            Err(error) => error.to_string(),
        };
        self.findings.push(format!("{name}: {finding}"));
    }

    /// The lines that say how a note was accepted, if not by the policy alone.
    pub(crate) fn explain(&self, note: &SignedNote) -> String {
        let anchor = self.signers.anchor_of(note);
        let mut lines = String::new();
        if let Some(anchor) = &anchor {
            lines.push_str(&format!("extended by a checkpoint {}\n", text::certified_by(anchor)));
        }
        if let Some((epoch, policy)) =
            self.signers.epoch_of(anchor.as_ref().map_or(note, |anchor| anchor.note()))
        {
            lines.push_str(&format!(
                "the membership file leads from the policy to these signers: epoch {epoch}, {} of {} required\n",
                policy.threshold(),
                policy.promise().witnesses
            ));
        }
        lines
    }

    /// The error for a proof in which everything but the cosignatures has been verified.
    pub(crate) fn unknown_signers(&self, proof: impl Display, unknown: &UnknownSigners) -> CliError {
        let findings = match self.findings.is_empty() {
            true => "no membership file was found".to_owned(),
            false => self.findings.join("; "),
        };
        CliError::UnknownSigners(format!("{proof} is not verified: {unknown} ({findings})"))
    }
}

fn read(file: impl Read) -> Result<MembershipFile, CliError> {
    let mut bytes = Vec::new();
    // One byte more than allowed, so that the parser refuses a file that is too long.
    let limit = u64::try_from(MembershipFile::MAX_BYTES + 1).unwrap_or(u64::MAX);
    file.take(limit).read_to_end(&mut bytes).map_err(CliError::other)?;
    MembershipFile::parse(&bytes).map_err(CliError::other)
}

/// The membership file in a directory, or an empty one if there is no valid file.
fn existing(session: &Session, directory: &Path) -> MembershipFile {
    let path = directory.join(membership_file_name(session.client.cluster()));
    let file = path.is_file().then(|| File::open(&path).ok()).flatten();
    file.and_then(|file| read(file).ok()).unwrap_or_default()
}

/// Adds `new` to the membership file in a directory, and returns that file's path and contents.
pub(crate) fn save(
    session: &Session,
    directory: &Path,
    new: &MembershipFile,
) -> Result<(PathBuf, MembershipFile), CliError> {
    let path = directory.join(membership_file_name(session.client.cluster()));
    // The user did not choose this name, and the directory may be shared: never write through a link or into a pipe.
    if path.symlink_metadata().is_ok_and(|existing| !existing.is_file()) {
        return Err(CliError::other(format!("{} is not a regular file", path.display())));
    }
    let mut file = existing(session, directory);
    let before = file.to_bytes().ok();
    file.update(new);
    let after = file.to_bytes().map_err(|error| CliError::other(format!("{}: {error}", path.display())))?;
    if before.as_ref() != Some(&after) {
        write_atomically(&path, &after)?;
    }
    Ok((path, file))
}

/// Writes the membership file beside a new proof, unless the proof went to a pipe or a device. Returns the file's path.
pub(crate) async fn save_beside(session: &Session, proof: &Path) -> Option<PathBuf> {
    let is_descriptor =
        ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"].iter().any(|it| proof.starts_with(it));
    let directory = proof.parent().filter(|_| proof.is_file() && !is_descriptor)?;
    save_in(session, directory).await
}

/// Writes the membership file into a directory of new proofs, if the members have ever changed. A failure is only a warning, because
/// the command has done its work and the file can be supplied later.
pub(crate) async fn save_in(session: &Session, directory: &Path) -> Option<PathBuf> {
    let saved = match session.client.membership_file().await {
        Ok(file) if file.epochs().len() <= 1 => return None,
        // Another command may have saved a later change in the meantime.
        Ok(file) if file.epochs().len() < existing(session, directory).epochs().len() => return None,
        Ok(file) => save(session, directory, &file),
        Err(error) => Err(error.into()),
    };
    if let Err(error) = &saved {
        session.output.warn(&format!(
            "the membership file was not saved, so an earlier policy may not verify this proof; `quorate policy membership` \
             saves it later: {error}"
        ));
    }
    saved.ok().map(|(path, _)| path)
}
