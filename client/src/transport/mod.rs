//! The network: one connection per replica, and what each gRPC status means for the caller.
//!
//! Only this module knows tonic. There is no load-balanced channel: each replica is asked for its own roots, so every
//! call goes to a chosen [`Replica`]. It multiplexes its calls over one HTTP/2 connection, which the first call opens,
//! and the next call reopens after it broke; pings detect a peer that hangs. Every call has a deadline, which is sent
//! with it. Commits that are in flight at the same time share a stream ([`commit_stream`]).

mod commit_stream;
mod connect;
mod diagnostics;
mod failure;
mod link;
mod replica;
mod rpc;

pub(crate) use connect::{Connector, Dialling, EndpointAddress};
pub(crate) use diagnostics::Diagnostics;
pub(crate) use failure::Failure;
pub(crate) use link::Link;
pub(crate) use replica::Replica;
pub(crate) use rpc::{EntryStream, FeedStream, HealthCheck, Route, Rpc, Signed, StreamableCommit};
