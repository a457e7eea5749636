//! Whether this node may serve, and what ends it when it may not.
//!
//! * [`Health`]: the first fault stops consensus, signing and serving; the process stays up to report it
//! * [`DiskGuard`]: refuses writes before the disk is full
//! * [`Vitals`]: space, speed and time of this node, which it compares with those of the others; an [`Ailment`] keeps it
//!   from leading while another node could
//! * [`abort`]: the process ends at once when it cannot trust its own memory or disk

pub mod abort;
mod diagnosis;
mod disk;
mod fault;
mod memory;
mod vitals;

pub use diagnosis::{Ailment, Delay, clock_error, is_slow};
pub(crate) use disk::free_bytes;
pub use disk::{DiskGuard, MIN_RESERVE};
pub use fault::Health;
pub use memory::MemoryStalls;
pub(crate) use memory::memory_limit;
pub use vitals::Vitals;
