//! Reads a log file through its rotations.
//!
//! Files are recognised by their content, because rotation renames, copies and compresses them, and inodes are reused.
//!
//! * `rotation` finds the files of a log, and `listing` orders them by what their `names` say.
//! * `resume` compares a `log_file` with what was read, `locate` finds a position in a listing, and `plan` chooses the next file.
//! * `follower` reads files and carries out plans, and `late` reads on in those that it has left.
//! * `append` runs the follower from the position that `stored` loads.

mod append;
mod follower;
#[cfg(feature = "fuzzing")]
mod fuzz;
mod late;
mod listing;
mod locate;
mod log_file;
#[cfg(test)]
mod model;
mod names;
mod plan;
mod resume;
mod rotation;
mod stored;

pub use append::append_file;
#[cfg(feature = "fuzzing")]
pub use fuzz::fuzz_follower_state;
