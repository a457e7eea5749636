//! Tells writers which ledger of a trail takes their writes.

use std::sync::Arc;

use quorate_client::{Error, Ledger};
use tokio::sync::Mutex;

use crate::trail::Trail;

/// A writer's view of a trail. It is read once, and again only when a ledger refuses a write. Clones share it.
#[derive(Debug, Clone)]
pub struct Route {
    first: Ledger,
    known: Arc<Mutex<Option<Trail>>>,
}

impl Route {
    /// Makes no call.
    #[must_use]
    pub fn new(first: &Ledger) -> Self {
        Self { first: first.clone(), known: Arc::default() }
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
