//! Outside witnesses: this node sends them checkpoints and takes in their cosignatures (c2sp.org/tlog-witness).
//!
//! A witness is somebody else's server with a key of its own. It vouches that each log only grows: it remembers the
//! last checkpoint that it cosigned, and cosigns another one only with a proof that this continues it. The cluster
//! certifies without any witness; its cosignature matters to clients whose policy counts it.
//!
//! * Who asks: the leader, for each ledger that grew, at most once per `min_interval_ms`; and every node for its own
//!   clients, when one waits for a size that no witness has signed. Each witness is sent one request per ledger at a
//!   time. What the leader receives goes to the other nodes.
//! * What is sent: the newest checkpoint that a majority certified, with a consistency proof from the size that the
//!   witness is known to have. If it has another one, it says so (409) and is asked again from there.
//! * What is accepted: a cosignature by the configured key over exactly what was sent. A witness is not trusted: the
//!   size of its answers is bounded, and so is the time they may take.
//! * What is stored: nothing. After a start the witness is asked again.
//!
//! The parts: [`settings`] (`[[witness]]` in the configuration), `message` (what is sent and answered, pure),
//! `connection` (HTTP), `submitter` (when a witness is asked, and with what).

mod connection;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod message;
pub mod settings;
mod submitter;
#[cfg(test)]
mod tests;

pub use submitter::start;
