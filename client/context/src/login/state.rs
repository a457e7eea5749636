//! The file beside a login's key that says when and how the login is renewed. It can hold a refresh token, so it is private.
//!
//! The Go client reads and writes the same file (`client/go/internal/login`).

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_client::files::{FileError, write_atomically};
use quorate_client::{ApiKey, Client, Error, Login, Micros};
use quorate_core::system::login::Token;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::error::LoginError;
use super::source::Source;
use crate::identity::LOGIN_STATE;

/// A login is renewed when a third of its lifetime is left, but no earlier than this.
const RENEW_BEFORE: Duration = Duration::from_secs(300);

/// Times are in microseconds since the Unix epoch.
#[derive(Serialize, Deserialize)]
pub(super) struct State {
    pub(super) source: Source,
    /// The [`name_of`] the token that was last presented with this key.
    pub(super) token: String,
    pub(super) renew_at: u64,
    pub(super) expires_at: u64,
    /// Why the last renewal failed.
    pub(super) problem: Option<String>,
    /// The origin of the cluster. Earlier releases did not save it.
    pub(super) cluster: Option<String>,
    /// The directory in which a token command runs: that of the login, because a renewal can start in an untrusted one.
    pub(super) directory: Option<PathBuf>,
}

/// A name for a token that does not reveal it.
pub(super) fn name_of(token: &str) -> Result<String, LoginError> {
    let key = String::from_utf8_lossy(&Token::read(token.trim())?.id().key()).into_owned();
    Ok(key.rsplit('/').next().and_then(|hash| hash.get(..16)).unwrap_or_default().to_owned())
}

impl State {
    pub(super) fn new(source: Source) -> Self {
        let needs_directory = matches!(source, Source::Command(_));
        let directory = needs_directory.then(|| {
            let current = std::env::current_dir().ok().filter(|directory| directory.to_str().is_some());
            current.unwrap_or_else(|| "/".into())
        });
        Self {
            source,
            token: String::new(),
            renew_at: 0,
            expires_at: 0,
            problem: None,
            cluster: None,
            directory,
        }
    }

    pub(super) fn path(key_file: &Path) -> PathBuf {
        key_file.with_extension(LOGIN_STATE)
    }

    pub(super) fn load(key_file: &Path) -> Result<Self, LoginError> {
        let path = Self::path(key_file);
        let mut file = File::open(&path).map_err(FileError::io("read", &path))?;
        let metadata = file.metadata().map_err(FileError::io("read", &path))?;
        let mut bytes = Zeroizing::new(Vec::new());
        file.read_to_end(&mut bytes).map_err(FileError::io("read", &path))?;
        let state: Self = serde_json::from_slice(&bytes).map_err(|_| LoginError::State(path.clone()))?;
        // A command must not run with another user's privileges. Jobs do share other logins between users and containers.
        let is_foreign =
            metadata.uid() != rustix::process::geteuid().as_raw() || metadata.mode() & 0o022 != 0;
        if is_foreign && matches!(state.source, Source::Command(_)) {
            return Err(LoginError::Foreign(path));
        }
        Ok(state)
    }

    /// Whether it is safe to renew from any program. An earlier release saved neither the cluster nor the directory of a command.
    pub(super) const fn is_complete(&self) -> bool {
        self.cluster.is_some() && (self.directory.is_some() || !matches!(self.source, Source::Command(_)))
    }

    /// Replaces the file atomically.
    pub(super) fn save(&self, key_file: &Path) -> Result<(), LoginError> {
        let path = Self::path(key_file);
        let bytes = Zeroizing::new(serde_json::to_vec(self).map_err(|_| LoginError::State(path.clone()))?);
        Ok(write_atomically(&path, &bytes)?)
    }

    /// Presents a token to the cluster, and notes until when the login lasts.
    pub(super) async fn log_in(
        &mut self,
        client: &Client,
        key: &ApiKey,
        token: &str,
        now: Micros,
    ) -> Result<(Login, Vec<String>), LoginError> {
        self.token = name_of(token)?;
        let (login, groups) =
            client.login_with_groups(key, token.trim()).await.map_err(|error| match &error {
                Error::Rejected(why) if why.precondition.is_some() => LoginError::TokenUsed,
                // It could not even announce its key.
                Error::Denied { .. } if error.denial() == Some("unauthenticated") => LoginError::NotAccepted,
                _ => error.into(),
            })?;
        self.expires_at = login.expires_at.get();
        self.cluster = Some(client.cluster().to_string());
        let margin =
            (self.expires_at.saturating_sub(now.get()) / 3).min(RENEW_BEFORE.as_secs() * Micros::PER_SECOND);
        (self.renew_at, self.problem) = (self.expires_at.saturating_sub(margin), None);
        Ok((login, groups))
    }
}
