//! The interface to what the HTTP port serves.

use std::future::{Future, ready};

use bytes::Bytes;
use quorate_core::{name::LedgerName, tree::tile::TileKind};

/// The answer to a health check. The text is for people, and must hold no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeAnswer {
    Good,
    /// Good, except for something that the node does not do at the moment.
    Limited(String),
    Bad(String),
}

/// Each answer must come from one consistent view of the store.
pub trait HttpSource: Send + Sync + 'static {
    /// Whether everybody may have what is at a path of this form, such as `/<ledger>/checkpoint`: who calls is not known on this
    /// port. Asked before anything else. Without an implementation, everything is public.
    ///
    /// # Errors
    /// [`SourceError::Forbidden`].
    fn permit(&self, _path: &'static str, _ledger: Option<&LedgerName>) -> Result<(), SourceError> {
        Ok(())
    }

    /// `/livez`: does the process work at all? One that a fault has stopped stays up to report it: a restart would not help.
    fn live(&self) -> ProbeAnswer {
        ProbeAnswer::Good
    }

    /// `/readyz`: may requests be sent here?
    fn ready(&self) -> ProbeAnswer;

    /// `/metrics`: the Prometheus text exposition.
    fn metrics(&self) -> String;

    /// The newest certified checkpoint of a ledger, as a signed note.
    fn checkpoint(&self, _ledger: &LedgerName) -> impl Future<Output = Result<Bytes, SourceError>> + Send {
        ready(Err(SourceError::NotFound("no checkpoints are served here; the nodes serve them".to_owned())))
    }

    /// The first `width` (1 to 256) hashes or entries of tile `index`, which is below 2⁵⁶. The level of `kind` can be up to 63,
    /// which is higher than any tree.
    fn tile(
        &self,
        _ledger: &LedgerName,
        _kind: TileKind,
        _index: u64,
        _width: u16,
    ) -> impl Future<Output = Result<Bytes, SourceError>> + Send {
        ready(Err(SourceError::NotFound("no tiles are served here; the nodes serve them".to_owned())))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// No such ledger, or the tree has not grown that far: 404.
    #[error("not found: {0}")]
    NotFound(String),
    /// The ledger was dropped: 410.
    #[error("gone: {0}")]
    Gone(String),
    /// Not for everybody, and nobody is known here: 403.
    #[error("forbidden: {0}")]
    Forbidden(String),
    /// Not now: 503. The client gets the text.
    #[error("unavailable: {0}")]
    Unavailable(String),
}
