//! Assembles tiles and entry bundles (c2sp.org/tlog-tiles).
//!
//! Tiles are not stored: a ledger keeps every revision, so each batch would add a copy of the partial tiles for good. The
//! elements of a tile are adjacent keys instead, which one scan reads.

use quorate_client::{Query, ReadOptions};
use quorate_core::hash::leaf_hash;
use quorate_core::tree::tile::{TileKind, TilePath, WIDTH};

use super::handle::Log;
use super::layout::{self, written_once};
use crate::error::Error;

impl Log {
    /// The contents of a tile, or `None` if the log has not grown that far.
    pub async fn tile(&self, path: TilePath) -> Result<Option<Vec<u8>>, Error> {
        if !path.is_in(self.tree().await?.size()) {
            return Ok(None);
        }
        let key = |offset: u16| {
            let index = path.index() * u64::from(WIDTH) + u64::from(offset);
            if path.level() == 0 { layout::entry(index) } else { layout::subtree(path.level(), index) }
        };
        let range = Query::Range { first: key(0).into(), end: Some(key(path.width()).into()) };
        let mut found =
            self.ledger.scan(range, ReadOptions::new()).page_size(WIDTH.into()).all().await?.into_iter();
        let mut tile = Vec::new();
        for key in (0..path.width()).map(key) {
            let value =
                written_once(&key, found.next().filter(|it| it.key == key.as_ref()).and_then(|it| it.value))?
                    .value;
            match path.kind() {
                TileKind::Entries => {
                    tile.extend(
                        u16::try_from(value.len()).map_err(|_| Error::damaged_key(&key))?.to_be_bytes(),
                    );
                    tile.extend_from_slice(&value);
                }
                TileKind::Hashes { level: 0 } => tile.extend(leaf_hash(&value).as_bytes()),
                TileKind::Hashes { .. } => tile.extend_from_slice(&value),
            }
        }
        Ok(Some(tile))
    }
}
