//! A gate policy together with its text, which a saved verdict includes.

use std::path::Path;
use std::time::Duration;

use quorate_verdict::GatePolicy;

use crate::error::ConfigError;
use crate::policy_file::parse_policy;

/// A gate policy as its author wrote it. The default is the default policy.
#[derive(Debug, Clone)]
pub struct WrittenPolicy {
    pub(super) text: String,
    policy: GatePolicy,
}

impl Default for WrittenPolicy {
    fn default() -> Self {
        Self { text: "mode = \"enforce\"\n".to_owned(), policy: GatePolicy::default() }
    }
}

impl WrittenPolicy {
    /// The length of the longest text, in bytes.
    pub(super) const MAX_BYTES: usize = 1 << 20;

    /// Like [`read_policy`](crate::read_policy).
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        ConfigError::read(path, Self::parse)
    }

    /// Like [`parse_policy`].
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.len() > Self::MAX_BYTES {
            return Err(format!(
                "the policy of a saved verdict may have at most {} MiB",
                Self::MAX_BYTES >> 20
            ));
        }
        let policy = parse_policy(text)?;
        // Their expiry is judged by this machine's clock, and not by the time of the file.
        if !policy.vex.is_empty() {
            return Err(
                "a saved verdict cannot rely on VEX statements; use `quorate advisory exempt`".to_owned()
            );
        }
        Ok(Self { policy, text: text.to_owned() })
    }

    /// Replaces the age limit for the proofs that [`save`](super::save) accepts from the cluster.
    #[must_use]
    pub fn with_max_age(mut self, limit: Duration) -> Self {
        self.policy.max_age = limit;
        self
    }

    /// Whether both give the same verdicts on a file, to which `mode`, `max_age` and the records do not apply.
    pub(super) fn decides_like(self, other: &Self) -> bool {
        let GatePolicy { mode, max_age, record, record_decisions, .. } = other.policy.clone();
        GatePolicy { mode, max_age, record, record_decisions, ..self.policy } == other.policy
    }

    /// Its rules.
    pub const fn policy(&self) -> &GatePolicy {
        &self.policy
    }
}
