//! Writes the membership file beside proofs, and finds it there (`docs/ranges.md`).
//!
//! The files are untrusted. One that is missing or invalid never makes a proof fail that the policy accepts by itself.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use quorate_client::files::{FileError, publish};
use quorate_client::{ClusterOrigin, MembershipFile, MembershipFileError, Policy, Signers, UnknownSigners};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::name::Origin;
use quorate_core::system::epochs::membership_file_name;

/// The signers that a policy accepts with the membership files that were found.
#[derive(Debug)]
pub struct Found {
    signers: Signers,
    /// What each file contributed, for the message about unknown signers.
    findings: Vec<String>,
}

impl Found {
    /// Reads no file, and so accepts only the nodes that the policy names.
    #[must_use]
    pub fn none(policy: &Policy) -> Self {
        Self { signers: Signers::new(policy), findings: Vec::new() }
    }

    /// Reads a file that the user named.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn at(policy: &Policy, path: &Path) -> Result<Self, FileError> {
        let mut found = Self::none(policy);
        found.add(path.display(), File::open(path).map_err(FileError::io("read", path))?);
        Ok(found)
    }

    /// Reads the cluster's membership file in the directory of each of these files.
    #[must_use]
    pub fn beside(policy: &Policy, files: &[impl AsRef<Path>]) -> Self {
        let mut found = Self::none(policy);
        let origin = policy.logs().first().and_then(|log| Origin::parse(log.key().name()).ok());
        let Some(origin) = origin else { return found };
        let name = membership_file_name(origin.cluster());
        let mut paths: Vec<PathBuf> = files.iter().map(|file| file.as_ref().with_file_name(&name)).collect();
        paths.sort();
        paths.dedup();
        // Opening a pipe would block.
        for path in paths.iter().filter(|path| path.is_file()) {
            match File::open(path) {
                Ok(file) => found.add(path.display(), file),
                Err(error) => found.findings.push(format!("{}: {error}", path.display())),
            }
        }
        found
    }

    /// Reads one more file. If it is invalid, that is reported only when a proof has unknown signers.
    pub fn add(&mut self, name: impl Display, file: impl Read) {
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

    /// The verifier for the policy and these files.
    #[must_use]
    pub const fn signers(&self) -> &Signers {
        &self.signers
    }

    /// The message for a proof in which everything but the cosignatures has been verified. It says why no file helped.
    #[must_use]
    pub fn explain_unknown(&self, proof: impl Display, unknown: &UnknownSigners) -> String {
        let findings = match self.findings.is_empty() {
            true => "no membership file was found".to_owned(),
            false => self.findings.join("; "),
        };
        format!("{proof} is not verified: {unknown} ({findings})")
    }
}

/// Why a membership file was not saved.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    /// The file cannot be written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A link, a pipe or a directory has the file's name.
    #[error("{} is not a regular file", .0.display())]
    NotRegular(PathBuf),
    /// The file would exceed its limits.
    #[error("{}: {}", .0.display(), .1)]
    TooLarge(PathBuf, MembershipFileError),
}

impl Diagnose for SaveError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::File(error) => error.diagnose(),
            Self::NotRegular(_) | Self::TooLarge(..) => Kind::Failed.diagnosis(),
        }
    }
}

/// Adds `new` to the membership file in a directory, and returns that file's path and contents.
///
/// # Errors
/// [`SaveError`].
pub fn save(
    cluster: &ClusterOrigin,
    directory: &Path,
    new: &MembershipFile,
) -> Result<(PathBuf, MembershipFile), SaveError> {
    let path = directory.join(membership_file_name(cluster));
    // The user did not choose this name, and the directory may be shared: never write through a link or into a pipe.
    if path.symlink_metadata().is_ok_and(|existing| !existing.is_file()) {
        return Err(SaveError::NotRegular(path));
    }
    let mut file = existing(&path);
    let before = file.to_bytes().ok();
    file.update(new);
    let after = file.to_bytes().map_err(|error| SaveError::TooLarge(path.clone(), error))?;
    if before.as_ref() != Some(&after) {
        publish(&path, &after)?;
    }
    Ok((path, file))
}

/// Saves `new` in a directory of new proofs, if the members have ever changed. Returns the file's path if it has `new`'s changes.
///
/// # Errors
/// [`SaveError`].
pub fn save_if_needed(
    cluster: &ClusterOrigin,
    directory: &Path,
    new: &MembershipFile,
) -> Result<Option<PathBuf>, SaveError> {
    let epochs = new.epochs().len();
    // Another process may have saved a later change in the meantime.
    if epochs <= 1 || epochs < existing(&directory.join(membership_file_name(cluster))).epochs().len() {
        return Ok(None);
    }
    save(cluster, directory, new).map(|(path, _)| Some(path))
}

/// The directory of a proof that was just written, unless the proof went to a pipe or a device.
#[must_use]
pub fn directory_of(proof: &Path) -> Option<&Path> {
    let is_descriptor =
        ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"].iter().any(|it| proof.starts_with(it));
    proof.parent().filter(|_| proof.is_file() && !is_descriptor)
}

fn read(file: impl Read) -> io::Result<MembershipFile> {
    let mut bytes = Vec::new();
    // One byte more than allowed, so that the parser refuses a file that is too long.
    let limit = u64::try_from(MembershipFile::MAX_BYTES + 1).unwrap_or(u64::MAX);
    file.take(limit).read_to_end(&mut bytes)?;
    MembershipFile::parse(&bytes).map_err(io::Error::other)
}

/// The membership file at a path, or an empty one if there is no valid file.
fn existing(path: &Path) -> MembershipFile {
    let file = path.is_file().then(|| File::open(path).ok()).flatten();
    file.and_then(|file| read(file).ok()).unwrap_or_default()
}
