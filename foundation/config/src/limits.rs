//! The section `[limits]` of the configuration.

use std::{num::NonZeroUsize, time::Duration};

use serde::{Deserialize, Serialize};

use crate::ValidationError;

/// The lowest rate at which the log may be read, bytes per second: a message of the stream has 1 MiB, and
/// clients wait ten seconds for it.
const MIN_LOG_RATE: u64 = 1 << 20;

/// Limits of requests, connections and calls.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Largest gRPC message of a client, bytes.
    pub message_bytes: usize,
    /// Requests waiting for a block; further ones are refused at once.
    pub queued_requests: usize,
    /// Bytes of requests waiting for a block; further requests are refused at once.
    pub queued_bytes: usize,
    /// Longest time that a write may wait, milliseconds; while the queue would take longer, further writes
    /// are refused at once. 0: no limit.
    pub write_wait_ms: u64,
    pub block_requests: usize,
    /// Bytes of requests in a block (one larger request still gets a block of its own).
    pub block_bytes: usize,
    /// Blocks in flight.
    pub blocks_in_flight: usize,
    /// Connections of clients.
    pub connections: usize,
    /// TLS handshakes that clients may begin in a second; `None`: the listener's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handshakes_per_second: Option<NonZeroUsize>,
    /// Calls of clients in flight.
    pub calls: usize,
    /// Longest time a call may take, milliseconds.
    pub call_timeout_ms: u64,
    /// Contents that all log streams together may read while clients write, bytes per second; 0: no limit.
    pub busy_log_bytes_per_second: u64,
    /// Ledgers that can be written at once before their signatures are deferred; `None`: the signer's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eager_ledgers: Option<usize>,
}

impl Limits {
    /// Bytes of the requests in one block, at most, whatever is configured.
    pub const MAX_BLOCK_BYTES: usize = 512 << 20;

    /// Largest message between nodes. It is not configurable, so that every node accepts every block of every leader, also
    /// after a limit was lowered. The factor leaves room for the framing of many small requests.
    pub const PEER_MESSAGE_BYTES: usize = 2 * Self::MAX_BLOCK_BYTES;

    /// The longest time that a write may wait, if there is a limit.
    pub fn write_wait(&self) -> Option<Duration> {
        (self.write_wait_ms > 0).then(|| Duration::from_millis(self.write_wait_ms))
    }

    pub(super) fn check(&self) -> Result<(), ValidationError> {
        for (name, value) in [
            ("message_bytes", self.message_bytes),
            ("queued_requests", self.queued_requests),
            ("queued_bytes", self.queued_bytes),
            ("block_requests", self.block_requests),
            ("block_bytes", self.block_bytes),
            ("blocks_in_flight", self.blocks_in_flight),
            ("connections", self.connections),
            ("calls", self.calls),
        ] {
            if value == 0 {
                return Err(ValidationError::rule(format!("limits.{name} is 0: nothing could be served")));
            }
        }
        if (1..MIN_LOG_RATE).contains(&self.busy_log_bytes_per_second) {
            return Err(ValidationError::rule(format!(
                "limits.busy_log_bytes_per_second must be 0 (no limit) or at least {MIN_LOG_RATE}: \
                 at a lower rate, readers of the log would take this node for dead"
            )));
        }
        Ok(())
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            message_bytes: 40 << 20,
            queued_requests: 8_192,
            queued_bytes: 128 << 20,
            write_wait_ms: 500,
            block_requests: 4_096,
            block_bytes: 8 << 20,
            blocks_in_flight: 2,
            connections: 4_096,
            handshakes_per_second: None,
            calls: 8_192,
            call_timeout_ms: 60_000,
            busy_log_bytes_per_second: 16 << 20,
            eager_ledgers: None,
        }
    }
}
