//! An outside witness in the configuration of a node: `[[witness]]`.

use std::path::{Path, PathBuf};

use hyper::Uri;
use quorate_core::key::{SignatureType, VerifierKey};
use serde::{Deserialize, Serialize};

/// The shortest time between two submissions, milliseconds.
const LEAST_INTERVAL_MS: u64 = 10;

/// The longest, and the longest that an answer may take: a minute.
const MOST_MS: u64 = 60_000;

/// An outside witness.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WitnessSettings {
    /// What it is called in the log, the metrics and `quorate status`.
    pub name: String,
    /// Its submission prefix: `https://host[:port][/path]`, or `http://` over a private network.
    pub url: String,
    /// Its public key, as `name+id+base64`: a cosigner's.
    pub vkey: String,
    /// Shortest time between two submissions of a ledger, milliseconds. A client whose policy requires this witness
    /// waits about as long.
    #[serde(default = "default_interval")]
    pub min_interval_ms: u64,
    /// Longest time for one answer, milliseconds.
    #[serde(default = "default_timeout")]
    pub timeout_ms: u64,
    /// PEM file of the authorities that may vouch for an `https` witness; absent: those of this system.
    #[serde(default)]
    pub authority: Option<PathBuf>,
}

const fn default_interval() -> u64 {
    250
}

const fn default_timeout() -> u64 {
    5_000
}

/// A witness that cannot be used. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[error("witness.{field} of {name:?}: {problem}")]
pub struct WitnessError {
    /// Which witness.
    pub name: String,
    /// Which setting.
    pub field: &'static str,
    /// What is wrong, and what to do.
    pub problem: String,
}

impl WitnessSettings {
    /// Its public key.
    ///
    /// # Errors
    /// [`WitnessError`]: it does not parse, or is not the key of a cosigner.
    pub fn key(&self) -> Result<VerifierKey, WitnessError> {
        let key = VerifierKey::parse(&self.vkey).map_err(|error| self.error("vkey", error))?;
        match key.kind() {
            SignatureType::Cosignature => Ok(key),
            SignatureType::Ed25519 => {
                let problem = "it is the key of a log: a witness has one that cosigns (type 0x04)";
                Err(self.error("vkey", problem))
            }
        }
    }

    /// Checks everything that can be checked without files.
    ///
    /// # Errors
    /// [`WitnessError`].
    pub fn check(&self) -> Result<(), WitnessError> {
        let is_word = |name: &str| {
            name.chars().all(|c| c.is_ascii_alphanumeric() || "-._/".contains(c)) && name.len() <= 64
        };
        if self.name.is_empty() || !is_word(&self.name) {
            return Err(self
                .error("name", "expected 1 to 64 characters of a-z, A-Z, 0-9, \"-\", \".\", \"_\", \"/\""));
        }
        self.key()?;
        self.uri()?;
        for (field, value, least) in [
            ("min_interval_ms", self.min_interval_ms, LEAST_INTERVAL_MS),
            ("timeout_ms", self.timeout_ms, LEAST_INTERVAL_MS),
        ] {
            if !(least..=MOST_MS).contains(&value) {
                return Err(self.error(field, format!("{value}: expected {least} to {MOST_MS} milliseconds")));
            }
        }
        Ok(())
    }

    /// Relative paths in it are relative to this folder.
    pub(crate) fn relative_to(&mut self, base: &Path) {
        if let Some(path) = &mut self.authority {
            *path = base.join(&*path);
        }
    }

    /// The submission prefix.
    ///
    /// # Errors
    /// [`WitnessError`]: it is not an HTTP or HTTPS URL.
    pub fn uri(&self) -> Result<Uri, WitnessError> {
        let advice = "expected https://host[:port][/path], or http://";
        let uri: Uri = self.url.parse().map_err(|error| self.error("url", format!("{error}; {advice}")))?;
        let is_known = matches!(uri.scheme_str(), Some("https" | "http"));
        if !is_known || uri.host().is_none_or(str::is_empty) || uri.query().is_some() {
            return Err(self.error("url", advice));
        }
        Ok(uri)
    }

    /// An error about one setting of this witness.
    pub fn error(&self, field: &'static str, problem: impl ToString) -> WitnessError {
        WitnessError { name: self.name.clone(), field, problem: problem.to_string() }
    }
}

/// Checks all witnesses, each by itself and against the others.
///
/// # Errors
/// [`WitnessError`].
pub(crate) fn check_all(all: &[WitnessSettings]) -> Result<(), WitnessError> {
    for (position, witness) in all.iter().enumerate() {
        witness.check()?;
        let key = witness.key()?;
        for earlier in all.iter().take(position) {
            if earlier.name == witness.name {
                return Err(witness.error("name", "another witness has this name"));
            }
            if earlier.key()?.same_key(&key) {
                return Err(witness.error("vkey", format!("the witness {:?} has this key", earlier.name)));
            }
        }
    }
    Ok(())
}
