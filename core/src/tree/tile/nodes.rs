//! The hashes of one tile, and the nodes over them. A [`TileReader`] reads nodes from tiles.

use std::sync::Arc;

use super::{HEIGHT, WIDTH};
use crate::hash::{Hash, node_hash};
use crate::tree::NodeReader;

/// [`WIDTH`], as a length.
const FULL: usize = WIDTH as usize;

/// A tile, full or partial, with all complete nodes over its hashes, so that each is read in constant time.
/// About 16 KiB when full.
///
/// Nodes are numbered within the tile: level 0 are its hashes, level 8 is the one over all 256.
///
/// Invariant: `inner` holds the complete nodes of levels 1 to 8 in the order in which they become complete as
/// hashes are appended. After n hashes there are n − popcount(n) of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tile {
    hashes: Vec<Hash>,
    inner: Vec<Hash>,
}

impl Tile {
    /// A tile without hashes.
    #[must_use]
    pub const fn new() -> Self {
        Self { hashes: Vec::new(), inner: Vec::new() }
    }

    /// A tile from its hashes, with one SHA-256 per node.
    ///
    /// # Errors
    /// [`TileFull`] for more than 256 hashes.
    pub fn from_hashes(hashes: &[Hash]) -> Result<Self, TileFull> {
        let mut tile =
            Self { hashes: Vec::with_capacity(hashes.len()), inner: Vec::with_capacity(hashes.len()) };
        for hash in hashes {
            tile.push(*hash)?;
        }
        Ok(tile)
    }

    /// The tile's hashes, in order.
    #[must_use]
    pub fn hashes(&self) -> &[Hash] {
        &self.hashes
    }

    /// Whether all 256 hashes are there.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.hashes.len() == FULL
    }

    /// Hash of the node over all 256 hashes, which is the next hash of the tile one level up. `None` in a partial
    /// tile.
    #[must_use]
    pub fn root(&self) -> Option<Hash> {
        self.node(HEIGHT, 0)
    }

    /// Hash of node `index` of `level` within the tile. `None` if the tile does not hold all of the hashes below
    /// it.
    #[must_use]
    pub fn node(&self, level: u8, index: u64) -> Option<Hash> {
        let end = end_of(level, index).filter(|end| *end <= self.hashes.len())?;
        let last = end.checked_sub(1)?;
        match usize::from(level).checked_sub(1) {
            None => self.hashes.get(last).copied(),
            // It became complete with its last hash, after the smaller nodes that end there.
            Some(smaller) => self.inner.get(inner_before(last).checked_add(smaller)?).copied(),
        }
    }

    /// Appends a hash. If this makes the tile full, returns its root, which must be appended one level up.
    ///
    /// # Errors
    /// [`TileFull`] if all 256 hashes are there already.
    pub fn push(&mut self, hash: Hash) -> Result<Option<Hash>, TileFull> {
        self.push_with(hash, node_hash)
    }

    /// The same for a caller who has hashed the nodes already. `parent` is asked for each node that the hash completes, from the
    /// lowest up, and must give the [`node_hash`] of its two children. That is not checked.
    ///
    /// # Errors
    /// [`TileFull`] if all 256 hashes are there already.
    pub fn push_with(
        &mut self,
        hash: Hash,
        mut parent: impl FnMut(&Hash, &Hash) -> Hash,
    ) -> Result<Option<Hash>, TileFull> {
        if self.is_full() {
            return Err(TileFull);
        }
        self.hashes.push(hash);
        let mut node = hash;
        let mut nodes = self.hashes.len();
        let mut level = 0;
        // The node made last is number `nodes` of its level, from 1. If that is even, it completes a pair.
        while nodes & 1 == 0 {
            let Some(left) =
                u64::try_from(nodes).ok().and_then(|nodes| self.node(level, nodes.checked_sub(2)?))
            else {
                break;
            };
            node = parent(&left, &node);
            self.inner.push(node);
            nodes >>= 1;
            level = level.saturating_add(1);
        }
        Ok(self.root())
    }
}

/// Number of nodes of levels 1 to 8 that are complete after this many hashes.
fn inner_before(hashes: usize) -> usize {
    hashes.saturating_sub(hashes.count_ones() as usize)
}

/// The number of hashes a tile must have for this node to be complete. `None` outside any tile.
fn end_of(level: u8, index: u64) -> Option<usize> {
    if level > HEIGHT || index >= u64::from(WIDTH) {
        return None;
    }
    usize::try_from(index).ok()?.checked_add(1)?.checked_shl(u32::from(level)).filter(|end| *end <= FULL)
}

/// A tile that is full takes no more hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a tile holds at most 256 hashes")]
pub struct TileFull;

/// Gives the tiles of one log tree.
pub trait TileSource {
    /// Why a tile could not be read.
    type Error;

    /// Tile number `index` of tile level `level`, with at least the hashes that it has at the size of the
    /// proof. A tile of a later size is fine, too, since complete nodes never change.
    ///
    /// # Errors
    /// Any failure to read the tile; a missing tile is an error, too.
    fn tile(&self, level: u8, index: u64) -> Result<Arc<Tile>, Self::Error>;
}

impl<S: TileSource + ?Sized> TileSource for &S {
    type Error = S::Error;

    fn tile(&self, level: u8, index: u64) -> Result<Arc<Tile>, Self::Error> {
        (**self).tile(level, index)
    }
}

/// Reads each node from the tile that holds it.
#[derive(Debug, Clone, Copy)]
pub struct TileReader<S>(S);

impl<S: TileSource> TileReader<S> {
    /// Reads from this source, or from a reference to one.
    pub const fn new(source: S) -> Self {
        Self(source)
    }
}

impl<S: TileSource> NodeReader for TileReader<S> {
    type Error = TileError<S::Error>;

    fn read(&self, level: u8, index: u64) -> Result<Hash, Self::Error> {
        let (tile_level, level_in_tile) = (level / HEIGHT, level % HEIGHT);
        // At this level a tile spans 2^levels_above nodes; 1 to 8.
        let levels_above = u32::from(HEIGHT.saturating_sub(level_in_tile));
        let tile_index = index.checked_shr(levels_above).unwrap_or(0);
        let first = tile_index.checked_shl(levels_above).unwrap_or(0);
        let tile = self.0.tile(tile_level, tile_index).map_err(|source| TileError::Source {
            level: tile_level,
            index: tile_index,
            source,
        })?;
        tile.node(level_in_tile, index.saturating_sub(first)).ok_or(TileError::TooShort {
            level: tile_level,
            index: tile_index,
            got: tile.hashes().len(),
        })
    }
}

/// Why a node could not be read from its tile.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TileError<E> {
    /// The source failed.
    #[error("cannot read tile {index} of tile level {level}")]
    Source {
        /// Tile level.
        level: u8,
        /// Number of the tile in its level.
        index: u64,
        /// What the source said.
        source: E,
    },
    /// The tile does not reach as far as the node.
    #[error("tile {index} of tile level {level} has only {got} hashes, too few for the node asked for")]
    TooShort {
        /// Tile level.
        level: u8,
        /// Number of the tile in its level.
        index: u64,
        /// How many hashes the tile has.
        got: usize,
    },
}
