//! The section `[snapshot]` of a node's configuration.

use serde::{Deserialize, Serialize};

/// How snapshots are sent.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Snapshot {
    /// Bytes per second while nothing is written; 0: no limit.
    pub bytes_per_second: u64,
    /// Bytes per second while clients write; 0: no limit.
    pub busy_bytes_per_second: u64,
    /// Whether the rate may rise above `busy_bytes_per_second` while writes do not suffer. See [`Snapshot::is_adaptive`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adaptive: Option<bool>,
    /// How long a snapshot is kept after its last chunk was sent, so that the receiver can resume, seconds.
    pub kept_seconds: u64,
    /// Most bytes of the Raft log that are kept for a snapshot being sent, or while none is certified.
    pub held_log_bytes: u64,
}

impl Default for Snapshot {
    fn default() -> Self {
        Self {
            bytes_per_second: 256 << 20,
            busy_bytes_per_second: 32 << 20,
            adaptive: None,
            kept_seconds: 60,
            held_log_bytes: 4 << 30,
        }
    }
}

impl Snapshot {
    /// An administrator who has changed `busy_bytes_per_second` relies on it as a limit, unless `adaptive` says otherwise.
    #[must_use]
    pub fn is_adaptive(&self) -> bool {
        self.adaptive.unwrap_or(self.busy_bytes_per_second == Self::default().busy_bytes_per_second)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_rate_stays_a_limit_unless_the_file_says_otherwise() {
        let is_adaptive = |text| toml::from_str::<Snapshot>(text).unwrap().is_adaptive();
        assert!(is_adaptive("") && is_adaptive("busy_bytes_per_second = 33554432"));
        assert!(!is_adaptive("busy_bytes_per_second = 1000000") && !is_adaptive("adaptive = false"));
        assert!(is_adaptive("busy_bytes_per_second = 1000000\nadaptive = true"));
    }
}
