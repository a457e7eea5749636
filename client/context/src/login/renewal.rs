//! Renews a login before it expires. The key stays the same, so open connections are not interrupted.

use std::fs::{File, TryLockError};
use std::path::PathBuf;
use std::time::Duration;

use quorate_client::files::FileError;
use quorate_client::{Client, Micros};
use quorate_core::login::{Token, audience_for};
use quorate_service::Backoff;

use super::error::LoginError;
use super::state::State;
use crate::context::Context;
use crate::directories::contexts_file;
use crate::identity::{is_kept, read_key};

/// The bounds of the pause after a failed renewal, which doubles each time.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// The longest sleep between two looks at the clock. Timers do not advance while a machine is suspended.
const LOOK_EVERY: Duration = Duration::from_secs(30);

/// The login that a context uses.
#[derive(Debug, Clone)]
pub struct Renewal {
    key_file: PathBuf,
    clock: fn() -> Micros,
}

/// A login that has expired.
#[derive(Debug, Clone)]
pub struct Expired {
    /// When it expired.
    pub at: Micros,
    /// Why it was not renewed.
    pub problem: Option<String>,
}

impl Renewal {
    /// Returns `None` unless the settings use the key of a login with a token. `clock` is the wall clock.
    pub fn of(settings: &Context, clock: fn() -> Micros) -> Option<Self> {
        // The state can name a command, so it is read only from the user's own configuration directory.
        let contexts = std::path::absolute(contexts_file().ok()?).ok()?;
        let key_file = settings.api_key_file.clone().filter(|file| is_kept(file, &contexts))?;
        State::load(&key_file).is_ok().then_some(Self { key_file, clock })
    }

    /// Describes the login if it has expired.
    pub fn expired(&self) -> Option<Expired> {
        let State { expires_at, problem, .. } = State::load(&self.key_file).ok()?;
        (expires_at <= (self.clock)().get()).then_some(Expired { at: Micros::new(expires_at), problem })
    }

    /// Renews the login if it expires soon, and returns when the next renewal is due. The client must use the login's key.
    pub async fn renew_if_due(&self, client: &Client) -> Result<Micros, LoginError> {
        let is_due = |state: &State| state.renew_at <= (self.clock)().get();
        let mut state = State::load(&self.key_file)?;
        if is_due(&state) {
            // A refresh token can be used only once, so concurrent commands must not both renew.
            let _lock = self.lock().await?;
            state = State::load(&self.key_file)?;
            if is_due(&state) {
                let renewed = self.renew(client, &mut state).await;
                state.problem = renewed.as_ref().err().map(ToString::to_string);
                state.save(&self.key_file)?;
                renewed?;
            }
        }
        Ok(Micros::new(state.renew_at))
    }

    /// Renews the login for as long as the future is polled. [`Renewal::expired`] reports a failure.
    pub async fn keep_alive(self, client: Client) {
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
        let mut pause = backoff.next_delay();
        loop {
            tokio::time::sleep(pause).await;
            pause = match self.renew_if_due(&client).await {
                Ok(due) => {
                    backoff.reset();
                    Duration::from_micros(due.get().saturating_sub((self.clock)().get()))
                        .clamp(FIRST_PAUSE, LOOK_EVERY)
                }
                Err(_) => backoff.next_delay(),
            };
        }
    }

    async fn renew(&self, client: &Client, state: &mut State) -> Result<(), LoginError> {
        let key = read_key(&self.key_file)?;
        let token = state.source.token(&audience_for(client.cluster().as_ref(), &key.id()?)).await?;
        // The refresh token may have been replaced, and this process can end at any moment.
        state.save(&self.key_file)?;
        if Token::read(token.trim())?.id().expires_at().get() <= state.expires_at {
            return Err(LoginError::NoNewToken);
        }
        state.log_in(client, &key, &token, (self.clock)()).await.map(drop)
    }

    async fn lock(&self) -> Result<File, FileError> {
        let file = File::open(&self.key_file).map_err(FileError::io("open", &self.key_file))?;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(50)).await,
                Err(TryLockError::Error(error)) => return Err(FileError::io("lock", &self.key_file)(error)),
            }
        }
    }
}
