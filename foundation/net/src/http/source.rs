//! The interface to what the HTTP port serves.

use std::future::Future;

use bytes::Bytes;
use quorate_core::name::LedgerName;

/// The answer to a health check. The text is for people, and must hold no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeAnswer {
    Good,
    /// Good, except for something that the node does not do at the moment.
    Limited(String),
    Bad(String),
}

/// Position of a tile within its level, or of a bundle of entries: tile n holds the hashes (or entries) 256 n to
/// 256 n + 255. At most 2⁵⁶ − 1, since positions are 64-bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TileIndex(pub(super) u64);

impl TileIndex {
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// How many hashes or entries of a tile are requested: 256, or fewer at the right edge of the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TileWidth(pub(super) u16);

impl TileWidth {
    pub const FULL: Self = Self(256);

    /// From 1 to 256.
    #[must_use]
    pub const fn get(self) -> u16 {
        self.0
    }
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

    /// `/livez`: does the process work at all?
    fn live(&self) -> ProbeAnswer;

    /// `/readyz`: may requests be sent here?
    fn ready(&self) -> ProbeAnswer;

    /// `/metrics`: the Prometheus text exposition.
    fn metrics(&self) -> String;

    /// The newest certified checkpoint of a ledger, as a signed note.
    fn checkpoint(&self, ledger: &LedgerName) -> impl Future<Output = Result<Bytes, SourceError>> + Send;

    /// The first `width` hashes (32 bytes each) of tile `index` at `level` (0 to 63; level 0 are leaf hashes,
    /// each level above covers 256 times as many leaves).
    fn tile(
        &self,
        ledger: &LedgerName,
        level: u8,
        index: TileIndex,
        width: TileWidth,
    ) -> impl Future<Output = Result<Bytes, SourceError>> + Send;

    /// The first `width` leaves of bundle `index`, each as a big-endian 16-bit length and its bytes.
    fn entries(
        &self,
        ledger: &LedgerName,
        index: TileIndex,
        width: TileWidth,
    ) -> impl Future<Output = Result<Bytes, SourceError>> + Send;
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
