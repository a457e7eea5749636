//! Operations on a Quorate cluster as a whole, built on the client library.
//!
//! * [`diagnosis`]: what is wrong with a cluster, and what to do about it
//! * [`expiry`]: which keys and CA certificates are due for replacement
//! * [`membership`]: invites nodes, and waits until a membership change is complete
//! * [`node_client`]: a client that is configured from the files of a node
//! * [`status`]: the replicas side by side

mod contents;
pub mod diagnosis;
pub mod expiry;
pub mod membership;
pub mod node_client;
mod signing_times;
pub mod status;
