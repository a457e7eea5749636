//! Renews a login before it expires. The key stays the same, so open connections are not interrupted.

use std::fs::{File, TryLockError};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::service::Backoff;
use quorate_client::files::FileError;
use quorate_client::{Client, ClientBuilder, Error, Micros};
use quorate_core::system::login::{Token, audience_for};
use tokio::sync::{Notify, watch};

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

/// Longer than a renewal with a slow token command takes.
const LOCK_TIMEOUT: Duration = Duration::from_secs(120);

/// A call waits for a renewal if the login has less time left than this, in microseconds.
const LAST_MOMENT_US: u64 = 2 * Micros::PER_SECOND;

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
        matches!(State::load(&key_file), Ok(_) | Err(LoginError::Foreign(_)))
            .then_some(Self { key_file, clock })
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
            // The leader of another cluster could use the new token for a key of its own in the right one.
            if let Some(cluster) = state.cluster.filter(|own| own != client.cluster().as_ref()) {
                return Err(LoginError::OtherCluster(cluster));
            }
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
        self.keep_alive_until(client, std::future::pending()).await;
    }

    /// Renews the login until `stop` is ready, and then finishes a renewal that has begun. A provider may replace the refresh token
    /// in its response, so a process that exits before it has saved that response loses the login.
    pub async fn keep_alive_until(self, client: Client, stop: impl Future<Output = ()>) {
        let mut stop = std::pin::pin!(stop);
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
        let mut pause = backoff.next_delay();
        while tokio::time::timeout(pause, &mut stop).await.is_err() {
            pause = self.pause_after(&self.renew_if_due(&client).await, &mut backoff);
        }
    }

    /// Keeps the clients of this builder logged in, from their first call until the last of them is dropped. The builder must use
    /// the login's key, and this must run within a Tokio runtime. `warn` is told why a renewal failed.
    ///
    /// The first call waits for a renewal that is due, so that a short program does not exit in the middle of it. Later calls
    /// wait only if the login has expired, as after a suspension. Cancelling a call never interrupts a renewal.
    pub fn maintain(
        self,
        builder: ClientBuilder,
        warn: impl Fn(&str) + Send + 'static,
    ) -> Result<ClientBuilder, Error> {
        if State::load(&self.key_file).is_ok_and(|state| !state.is_complete()) {
            return Ok(builder);
        }
        let (sender, ready_until) = watch::channel(0);
        let wanted = Arc::new(Notify::new());
        let clock = self.clock;
        tokio::spawn(self.serve(builder.clone().build()?, Arc::clone(&wanted), sender, warn));
        Ok(builder.before_call(move || {
            let now = clock().get();
            if now < *ready_until.borrow() {
                return None;
            }
            wanted.notify_one();
            let mut ready_until = ready_until.clone();
            Some(Box::pin(async move {
                ready_until.wait_for(|until| now < *until).await.ok();
            }))
        }))
    }

    /// Renews when that is due or wanted, and publishes until when calls need not wait.
    async fn serve(
        self,
        client: Client,
        wanted: Arc<Notify>,
        ready_until: watch::Sender<u64>,
        warn: impl Fn(&str),
    ) {
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
        let mut pause = Duration::MAX;
        let mut reported = None;
        loop {
            tokio::select! {
                biased;
                () = ready_until.closed() => return,
                _ = tokio::time::timeout(pause, wanted.notified()) => {}
            }
            let renewed = self.renew_if_due(&client).await;
            pause = self.pause_after(&renewed, &mut backoff);
            let problem = renewed.err().map(|error| format!("the login could not be renewed: {error}"));
            if let Some(problem) = problem.as_ref().filter(|_| reported.is_none()) {
                warn(problem);
            }
            reported = problem;
            let expires_at = State::load(&self.key_file).map_or(0, |state| state.expires_at);
            let next_attempt =
                (self.clock)().get().saturating_add(u64::try_from(pause.as_micros()).unwrap_or(0));
            ready_until.send_replace(expires_at.saturating_sub(LAST_MOMENT_US).max(next_attempt));
        }
    }

    fn pause_after(&self, renewed: &Result<Micros, LoginError>, backoff: &mut Backoff) -> Duration {
        let Ok(due) = renewed else { return backoff.next_delay() };
        backoff.reset();
        Duration::from_micros(due.get().saturating_sub((self.clock)().get())).clamp(FIRST_PAUSE, LOOK_EVERY)
    }

    async fn renew(&self, client: &Client, state: &mut State) -> Result<(), LoginError> {
        let key = read_key(&self.key_file)?;
        let audience = audience_for(client.cluster().as_ref(), &key.id()?);
        let token = state.source.token(&audience, state.directory.as_deref()).await?;
        // The refresh token may have been replaced, and this process can end at any moment.
        state.save(&self.key_file)?;
        if Token::read(token.trim())?.id().expires_at().get() <= state.expires_at {
            return Err(LoginError::NoNewToken);
        }
        state.log_in(client, &key, &token, (self.clock)()).await.map(drop)
    }

    async fn lock(&self) -> Result<Lock, LoginError> {
        let file = File::open(&self.key_file).map_err(FileError::io("open", &self.key_file))?;
        let acquire = async {
            loop {
                match file.try_lock() {
                    Ok(()) => return Ok(Lock(file)),
                    Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(50)).await,
                    Err(TryLockError::Error(error)) => {
                        return Err(FileError::io("lock", &self.key_file)(error).into());
                    }
                }
            }
        };
        tokio::time::timeout(LOCK_TIMEOUT, acquire).await.map_err(|_| LoginError::Locked)?
    }
}

/// The lock on a login's key file.
struct Lock(File);

impl Drop for Lock {
    /// Closing the file would not release the lock if a forked process has inherited it. Such a process never gets here,
    /// because it does not have the thread that runs the renewal.
    fn drop(&mut self) {
        self.0.unlock().ok();
    }
}
