//! Operations on a Quorate cluster as a whole, built on the client library.
//!
//! * [`diagnosis`]: what is wrong with a cluster, and what to do about it
//! * [`membership`]: invites nodes, and waits until a membership change is complete
//! * [`node_client`]: a client that is configured from the files of a node

pub mod diagnosis;
pub mod membership;
pub mod node_client;
mod signing_times;
