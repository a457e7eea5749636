//! Work beside the writes: how fast it may go, and what is shown of it.
//!
//! * [`throttle`]: bytes per second for work that can wait, fewer while clients write
//! * [`scrub`]: now and then reads everything stored again, and recomputes it
//! * [`erase`]: removes the bytes of erased values from this node's disks
//! * [`merge`]: merges small files of the state
//! * [`preload`]: fills the cache of the state tree after a start
//! * [`activity`]: what a node does besides serving, for its status and metrics
//! * [`thread`]: how the threads of this work end

pub mod activity;
pub mod erase;
pub mod merge;
pub mod preload;
pub mod scrub;
pub mod thread;
pub mod throttle;
