//! Tells writers which ledger of a trail takes their writes.

use std::sync::Arc;
use std::time::Duration;

use quorate_client::{Error, Ledger};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::names;
use crate::trail::{Trail, rotation_of};

/// A writer's view of a trail. It is read once, and again only when a ledger refuses a write. Clones share it.
#[derive(Debug, Clone)]
pub struct Route {
    first: Ledger,
    known: Arc<Mutex<Option<Trail>>>,
    /// When the first ledger was last shown to be the only one.
    single_at: Arc<Mutex<Option<Instant>>>,
}

impl Route {
    /// Makes no call.
    #[must_use]
    pub fn new(first: &Ledger) -> Self {
        Self { first: first.clone(), known: Arc::default(), single_at: Arc::default() }
    }

    /// Whether the name now stands for more than one ledger. A negative result is reused for `max_age`.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn is_rotated(&self, max_age: Duration) -> Result<bool, Error> {
        let (name, asked_at) = (self.first.name(), Instant::now());
        if names::check(name).is_err()
            || self.single_at.lock().await.is_some_and(|time| time.elapsed() < max_age)
        {
            return Ok(false);
        }
        let is_rotated = Box::pin(rotation_of(self.first.client(), name)).await?.is_some();
        *self.single_at.lock().await = (!is_rotated).then_some(asked_at);
        Ok(is_rotated)
    }

    /// The trail as far as it is known.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn trail(&self) -> Result<Trail, Error> {
        Ok(self.open(&mut *self.known.lock().await).await?.clone())
    }

    /// The last ledger that is known.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn current(&self) -> Result<Ledger, Error> {
        Ok(self.open(&mut *self.known.lock().await).await?.current().clone())
    }

    /// The ledger that is current now, if `error` is a refusal of a write by `ledger`, and `_system` proves that it was rotated.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn after_refusal(&self, ledger: &Ledger, error: &Error) -> Result<Option<Ledger>, Error> {
        if !matches!(error, Error::Frozen { .. }) && !error.is_dropped() {
            return Ok(None);
        }
        let mut known = self.known.lock().await;
        let trail = self.open(&mut known).await?;
        if trail.current().name() == ledger.name() {
            Box::pin(trail.refresh()).await?;
        }
        Ok(Some(trail.current().clone()).filter(|current| current.name() != ledger.name()))
    }

    async fn open<'a>(&self, known: &'a mut Option<Trail>) -> Result<&'a mut Trail, Error> {
        let trail = match known.take() {
            Some(trail) => trail,
            None => Box::pin(Trail::open(&self.first)).await?,
        };
        Ok(known.insert(trail))
    }
}
