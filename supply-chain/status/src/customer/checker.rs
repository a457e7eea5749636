//! Checks an artifact against a publisher's status. No answer is given unless the status has been remembered.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::time::{clock, rfc3339};
use quorate_client::files::FileError;
use quorate_notary::{Artifact, Release};
use serde::Serialize;

use super::location::{Location, read_bounded};
use super::memory::Memory;
use crate::check::{self, Freshness, MAX_TRUST_BYTES, State, Trust};
use crate::error::Error;

/// The settings of a customer for one product.
#[derive(Debug)]
pub struct Customer {
    /// The contents of the trust file.
    pub trust: Trust,
    /// Where the status is.
    pub location: Location,
    /// The directory in which the latest status is remembered.
    pub trust_dir: PathBuf,
    /// The time limit of the download.
    pub timeout: Duration,
    /// See [`Freshness::max_age`].
    pub max_age: Option<Duration>,
}

/// The report of a check. Escape its text before displaying it.
#[derive(Debug, Serialize)]
#[must_use]
#[non_exhaustive]
pub struct Checked {
    /// The name of the artifact.
    pub name: String,
    /// Its digest.
    pub sha256: String,
    /// The product in the trust file.
    pub product: String,
    /// Only [`State::Published`] allows its use.
    pub status: State,
    /// The release that decides this, unless the artifact is unknown.
    pub release: Option<String>,
    /// The public reason of a withdrawal.
    pub reason: Option<String>,
    /// When the status was issued.
    pub issued: String,
    /// When it expires.
    pub expires: String,
}

/// Reads a trust file.
pub fn read_trust(path: &Path) -> Result<Trust, Error> {
    let bytes = read_bounded(path, MAX_TRUST_BYTES).map_err(FileError::io("read", path))?;
    Trust::parse(&bytes).map_err(|refusal| Error::Refused { place: path.display().to_string(), refusal })
}

impl Customer {
    /// Fetches and verifies the status. With `release`, the artifact is published only if it belongs to that release.
    pub async fn check(&self, artifact: &Artifact, release: Option<&Release>) -> Result<Checked, Error> {
        let product = self.trust.product();
        if let Some(other) = release.filter(|release| release.product() != product) {
            let problem = format!("the trust file is for {product}, and says nothing about {other}");
            return Err(Error::invalid(problem, "give the trust file of that product"));
        }
        let memory = Memory::new(&self.trust_dir, &self.trust);
        // Loaded first, because a concurrent check may see a newer status during the download.
        let seen = memory.load()?;
        let file = self.location.fetch(self.timeout).await?;
        let verified =
            check::verify(&self.trust, &file, Freshness { now: clock::now(), max_age: self.max_age, seen })
                .map_err(|refusal| Error::Refused { place: self.location.shown(), refusal })?;
        let seen = verified.seen();
        memory.save(seen)?;
        let answer = verified.answer(&artifact.sha256, release.map(Release::to_string).as_deref());
        Ok(Checked {
            name: artifact.name.clone(),
            sha256: artifact.sha256.to_string(),
            product: product.to_owned(),
            status: answer.status,
            release: answer.entry.map(|entry| entry.release.clone()),
            reason: answer.entry.and_then(|entry| entry.reason.clone()),
            issued: rfc3339(seen.issued),
            expires: rfc3339(verified.expires()),
        })
    }
}
