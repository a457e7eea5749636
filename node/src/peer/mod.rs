//! Between the nodes of a cluster: Raft messages, snapshots and cosignatures over gRPC (`quorate.peer.v1`).
//!
//! From node to node: [`crate::consensus`] → [`Peers`] → `channel` ⇒ `service` → [`PeerHandler`] → [`crate::consensus`]
//!
//! | part | what |
//! |---|---|
//! | `peers` | which nodes are called, and where they are |
//! | `client` | the calls to them |
//! | `channel`, `cosign_stream` | the connections to one of them, and how often it is dialled while it is missing; the stream of cosignatures |
//! | `send_window` | how much data is in flight |
//! | `service` | the server that answers their calls |
//! | `handler` | what it hands them to, and when that is there |
//! | `versions` | which versions of the wire are spoken |
//!
//! Contract:
//! - Two connections per peer and direction, so that heartbeats and votes do not queue behind entries and snapshots.
//!   [`Peers`] dials, and redials when a connection was lost; [`serve`]
//!   answers. Every call is made by the node that dialled.
//! - The other end is the node that its certificate proves ([`crate::tls`]). That identity, not what a message says,
//!   is handed to [`PeerHandler`]; a message whose envelope names another sender, receiver or cluster is refused. Where
//!   plaintext was asked for, a node says who it is in the call's metadata and is believed.
//! - A node that was removed, or never was one, is refused with the reason ([`Admission`]). So is one whose
//!   invitation expired unused.
//! - A convicted node is *banned*: its calls are refused, its streams end, and calls to it fail. Only evidence is exchanged.
//! - A node answers from the beginning, and takes part later ([`HandlerSlot`]): until then it refuses Raft's messages.
//! - Nodes of different releases talk when they speak a version of the wire in common, and refuse each other with the
//!   reason when they do not.
//! - A call that gives no answer is an error and nothing else. A silent connection is found out by HTTP/2 pings
//!   within a few seconds and dropped; deadlines of Raft calls are the caller's ([`PeerTransport`]).
//! - Messages are bounded by one limit, set on both sides. Streams carry backpressure by HTTP/2 windows, so that
//!   neither a snapshot nor a slow peer takes memory. What cannot be sent to a slow peer of cosignatures is dropped;
//!   it asks for them later.
//!
//! [`PeerTransport`]: crate::consensus::PeerTransport

mod channel;
mod client;
mod cosign_stream;
mod handler;
mod peers;
mod send_window;
mod service;
mod versions;

#[cfg(test)]
mod tests;

pub use handler::{
    Admission, EnrollError, Enrolled, HandlerSlot, Handlers, Joined, PeerHandler, Unauthorized,
};
pub use peers::Peers;
pub use service::serve;
pub use versions::{SPOKEN, VersionCheck, Versions};
