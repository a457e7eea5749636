//! Work beside the writes. It is [throttled](crate::throttle), and reports its progress to [`crate::activity`].
//!
//! * [`scrub`]: now and then reads everything stored again, and recomputes it
//! * [`erase`]: removes the bytes of erased values from this node's disks
//! * [`merge`]: merges small files of the state
//! * [`reclaim`]: frees the disk space and memory of dropped ledgers
//! * [`preload`]: fills the cache of the state tree after a start
//! * [`thread`]: how the threads of this work end

pub mod erase;
pub mod merge;
pub mod preload;
pub mod reclaim;
pub mod scrub;
pub mod thread;
