//! Where a repository is, as it is named on the command line.

use quorate_verdict::Artifact;

use super::keyring::Keyring;
use super::location::Location;
use super::{apt, yum};
use crate::error::Error;
use crate::observer::Notice;

/// The location of a package repository. [`Source::parse`](crate::Source::parse) creates it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RepositoryPlace {
    /// The directory or URL of a suite or a flat repository, or a `Packages` file.
    Apt(String),
    /// The directory or URL that contains `repodata`.
    Yum(String),
}

/// How the metadata of a repository is authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Signers {
    /// The metadata must be signed by one of these keys. Reading it needs `gpgv`.
    Keyring(Keyring),
    /// No key was given, so the metadata must be on this machine and have no signature.
    Unknown,
    /// The user vouches for it, and its signature is ignored.
    Unchecked,
}

impl RepositoryPlace {
    pub(crate) fn read(&self, signers: &Signers, notices: &mut Vec<Notice>) -> Result<Vec<Artifact>, Error> {
        let (Self::Apt(text) | Self::Yum(text)) = self;
        let location = Location::parse(text);
        let keyring = match signers {
            Signers::Keyring(keyring) => Some(keyring),
            Signers::Unknown => self.require_own(&location).map(|()| None)?,
            Signers::Unchecked => None,
        };
        let packages = match self {
            Self::Apt(_) => apt::read(&location, keyring, notices)?,
            Self::Yum(_) => yum::read(&location, keyring)?,
        };
        if packages.is_empty() { Err(location.error("it lists no package")) } else { Ok(packages) }
    }

    /// The absence of a signature proves nothing about a download, because whoever changes an index can also remove it.
    fn require_own(&self, location: &Location) -> Result<(), Error> {
        let needs_keyring = |why| Err(Error::KeyringNeeded { repository: location.shown(), why });
        if !location.is_local() {
            return needs_keyring("it is on another machine");
        }
        let signatures = match self {
            Self::Apt(_) => apt::signature_files(location)?,
            Self::Yum(_) => vec![location.join(yum::SIGNATURE)?],
        };
        for file in signatures {
            if file.read()?.is_some() {
                return needs_keyring("it is signed");
            }
        }
        Ok(())
    }
}
