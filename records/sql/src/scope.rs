//! Which of a ledger's writes a copy stores.
//!
//! Searches for artifacts keep a copy that the user has not asked for, so it must not hold the ledger's other data. The whole log is
//! still read and verified, which is what makes their results complete.

use quorate_client::Mark;
use quorate_core::answer::Contents;
use quorate_core::seal::is_amendment;
use quorate_keys::registry::{RECORD, is_about_artifacts};
use quorate_notary::Record;

use crate::database::Database;
use crate::error::Error;

/// An empty table whose presence marks a copy with [`Scope::Artifacts`].
const MARKER: &str = "copy_of_artifacts_only";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Everything,
    /// The operations on the keys that verdicts read, the leaves of their transactions, and the commit leaves. The tables
    /// `documents` and `sbom_components` stay empty.
    Artifacts,
}

impl Scope {
    /// The scope of an existing copy, which must include the one that is `needed`.
    pub(crate) async fn read(database: &mut Database, needed: Self) -> Result<Self, Error> {
        match (database.has_table(MARKER).await?, needed) {
            (false, _) => Ok(Self::Everything),
            (true, Self::Artifacts) => Ok(Self::Artifacts),
            (true, Self::Everything) => Err(Error::Settings(
                "this copy holds only the records of artifacts, so SQL needs another file".to_owned(),
            )),
        }
    }

    /// Must be called in the transaction that creates the copy.
    pub(crate) async fn write(self, database: &mut Database) -> Result<(), Error> {
        match self {
            Self::Everything => Ok(()),
            Self::Artifacts => database.run(&format!("CREATE TABLE {MARKER} (unused INTEGER)")).await,
        }
    }

    pub(crate) fn includes(self, key: &[u8]) -> bool {
        self == Self::Everything || is_about_artifacts(key)
    }

    /// What is stored of the contents of an included key. A user's key can look like that of a record, and all that a verdict learns
    /// from its value is that it is not one.
    pub(crate) fn reduce(self, key: &[u8], mut contents: Contents) -> Contents {
        if self == Self::Artifacts
            && RECORD.recognise(&key.to_vec().into()).is_some()
            && Record::read(key, &contents.value).is_none()
        {
            contents.value.clear();
            if !is_amendment(&contents.attributes) && Mark::of(&contents.attributes).is_none() {
                contents.attributes.clear();
            }
        }
        contents
    }
}
