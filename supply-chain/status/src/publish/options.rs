//! What a publisher is asked to do.

use std::path::PathBuf;
use std::time::Duration;

use quorate_core::name::LedgerName;
use quorate_notary::{Release, ReleaseFilter};

use crate::error::Error;

const MIN_LIFETIME: Duration = Duration::from_mins(1);
const MAX_LIFETIME: Duration = Duration::from_hours(30 * 24);

/// The settings of a [`Publisher`](super::Publisher).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Options {
    /// The releases to add to those that the previous status lists.
    pub selections: Vec<ReleaseFilter>,
    /// The directory that is served.
    pub directory: PathBuf,
    /// The ledger in which statuses are committed; by default, the name of the releases' ledger followed by `.status`.
    pub status_ledger: Option<String>,
    /// How long a status counts. It is renewed after half of that.
    pub lifetime: Duration,
    /// Whether a release becomes unknown while an advisory or a component affects it.
    pub withhold_affected: bool,
    /// The releases about which the previous status is ignored. It applies until a status of their product has been written.
    pub forget: Vec<Release>,
    /// Whether the trust file is written anew, for the present key and nodes. It applies for as long as `forget`.
    pub new_trust_file: bool,
    /// How long to wait for another publisher that has locked the directory.
    pub lock_timeout: Duration,
}

impl Options {
    /// The default settings.
    pub const fn new(selections: Vec<ReleaseFilter>, directory: PathBuf) -> Self {
        Self {
            selections,
            directory,
            status_ledger: None,
            lifetime: Duration::from_hours(1),
            withhold_affected: false,
            forget: Vec::new(),
            new_trust_file: false,
            lock_timeout: Duration::from_secs(30),
        }
    }

    /// Returns the name of the status ledger.
    pub(super) fn validate(&self, source: &str) -> Result<String, Error> {
        if !(MIN_LIFETIME..=MAX_LIFETIME).contains(&self.lifetime) {
            return Err(Error::invalid("--valid-for is out of range", "give a duration from 1m to 30d"));
        }
        let is_selected =
            |release: &&Release| self.selections.iter().any(|it| it.product() == release.product());
        if let Some(release) = self.forget.iter().find(|release| !is_selected(release)) {
            let problem = format!("--forget {release} is of a product that is not being published");
            return Err(Error::invalid(problem, "name its product too"));
        }
        let name = self.status_ledger.clone().unwrap_or_else(|| format!("{source}.status"));
        let next = "name another ledger with --status-ledger";
        if LedgerName::new(&name).map_err(|error| Error::invalid(error, next))?.is_system() || name == source
        {
            return Err(Error::invalid(
                format!("statuses need a ledger of their own, which {name} is not"),
                next,
            ));
        }
        Ok(name)
    }
}
