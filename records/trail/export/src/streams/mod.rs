//! Ranges that are limited to chosen streams (`docs/reference/formats.md` §8.5).
//!
//! The log hashes each operation with its key, so the log alone could show that an operation is of another stream only by showing
//! that key. Other leaves and operations are therefore replaced by their hashes, and the state tree, which is ordered by key, proves
//! how many writes the chosen streams had in the range.

mod export;
mod selection;
mod tally;
mod verify;

pub(crate) use export::prove_keys;
pub use selection::{StreamCount, Streams};
pub(crate) use tally::{Tally, window};
pub(crate) use verify::count_writes;
