//! The gRPC server, the bounds and timeouts of its calls, and its replacement on a stopped node.

mod ledger_service;
pub(super) mod serve;
pub(super) mod stopped;
