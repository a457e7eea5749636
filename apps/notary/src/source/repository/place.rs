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

impl RepositoryPlace {
    pub(crate) fn read(
        &self,
        keyring: Option<&Keyring>,
        notices: &mut Vec<Notice>,
    ) -> Result<Vec<Artifact>, Error> {
        let (Self::Apt(text) | Self::Yum(text)) = self;
        let location = Location::parse(text);
        let packages = match self {
            Self::Apt(_) => apt::read(&location, keyring, notices)?,
            Self::Yum(_) => yum::read(&location, keyring)?,
        };
        notices.extend(keyring.is_none().then(|| Notice::UnverifiedRepository(location.shown())));
        if packages.is_empty() { Err(location.error("it lists no package")) } else { Ok(packages) }
    }
}
