//! The log tree in tiles of 256 hashes, as in c2sp.org/tlog-tiles.
//!
//! Tile `(level, index)` holds up to 256 consecutive nodes of tree level 8 × level, beginning with node 256 ×
//! index. A tile of level 0 holds leaf hashes, hash i of level 1 is the root over all 256 hashes of tile i of
//! level 0, and so on. Nodes between these levels are not stored, because they follow from the hashes of one
//! tile. A tile of 256 hashes is *full* and never changes again. The last tile of a level may be *partial*; it
//! is a prefix of every later version of the same tile.
//!
//! - [`TilePath`] names a tile or an entry bundle. It prints and parses as the path under which the
//!   tile is served over HTTP. [`TilePath::at_size`] says which tiles a tree of a given size has.
//! - [`Tile`] is a tile with the nodes that follow from it.
//! - A store implements [`TileSource`]; [`TileReader`] makes it a [`NodeReader`](super::NodeReader), which is all
//!   that proofs need.

mod nodes;
mod path;

pub use nodes::{Tile, TileError, TileFull, TileReader, TileSource};
pub use path::{MAX_LEVEL, TileKind, TilePath, TilePathError};

/// Levels of the tree in one tile.
pub const HEIGHT: u8 = 8;

/// Hashes in a full tile, and entries in a full entry bundle.
pub const WIDTH: u16 = 256;
