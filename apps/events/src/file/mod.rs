//! Reads a log file through its rotations.
//!
//! Files are recognised by their content, because rotation renames, copies and compresses them, and inodes are reused. `log_file` reads
//! one file and notices its truncation, `rotation` lists the rotated files in order, `resume` finds the file of a stored position, and
//! `follower` moves from each file to the next.

mod follower;
mod log_file;
mod resume;
mod rotation;

pub(crate) use follower::Follower;
pub(crate) use rotation::Rotation;
