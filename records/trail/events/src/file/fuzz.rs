//! The fuzz target of what the file follower reads besides events: the names of rotated files, and its stored position.

use super::names::{Kinship, Name};
use crate::position::Position;

/// Reads `input` as a position, or else as the name of a log file, a slash, and the name of a file beside it. Returns whether it is
/// a position or names a rotated file.
///
/// # Panics
/// If a position changes when it is stored again, or if compressing a file changes its place among the others.
pub fn fuzz_follower_state(input: &[u8]) -> bool {
    if let Ok(position) = serde_json::from_slice::<Position>(input) {
        let stored = serde_json::to_vec(&position).expect("it has only numbers");
        assert_eq!(serde_json::from_slice::<Position>(&stored).ok(), Some(position));
        return true;
    }
    let text = String::from_utf8_lossy(input);
    let Some((base, name)) = text.split_once('/') else { return false };
    let parsed = Name::parse(base, name);
    assert!(parsed.date() == 0 || !parsed.is_opaque());
    if !parsed.is_compressed {
        assert_eq!(Name::parse(base, &format!("{name}.gz")), Name { is_compressed: true, ..parsed.clone() });
    }
    parsed.kinship == Kinship::Rotated
}
