//! Whether this node may serve, and what ends it when it may not.
//!
//! * [`Health`]: the first fault stops consensus, signing and serving; the process stays up to report it
//! * [`DiskGuard`]: refuses writes before the disk is full
//! * [`Vitals`]: space, speed and time of this node, which it compares with those of the others; an [`Ailment`] keeps it
//!   from leading while another node could
//! * `links`, `stall`: whether a leader's network is degraded, and whether its writes make progress
//! * `stuck`: whether a follower makes progress
//! * [`abort`]: the process ends at once when it cannot trust its own memory or disk

mod diagnosis;
mod disk;
mod fault;
mod links;
mod memory;
mod stall;
mod stuck;
mod vitals;

pub use diagnosis::{Ailment, Delay, clock_error, is_slow};
pub(crate) use diagnosis::{SLOW, TIMES, clock_offset};
pub use disk::DiskGuard;
pub use fault::Health;
pub(crate) use links::{HIGH_LATENCY, Links, ProbeRound};
pub use memory::MemoryStalls;
pub(crate) use memory::memory_limit;
pub(crate) use stall::{Observation, Replica, Stall, StallDetector, Step, Uncertified};
pub(crate) use stuck::{FollowerObservation, Stuck, StuckDetector};
pub(crate) use vitals::Fitness;
pub use vitals::Vitals;
