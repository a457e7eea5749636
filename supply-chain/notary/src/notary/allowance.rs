//! Bounds the memory that reads from a ledger take, for one lookup and for the whole process.
//!
//! Builders choose how much there is to read about an artifact. Any number of lookups may be small, but only one at a time may grow
//! up to its limit. The others wait for their turn.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use quorate_client::ReadOptions;
use tokio::sync::{Mutex, OnceCell, Semaphore, SemaphorePermit};

use crate::error::Error;

/// Enough for an SBOM of about 5,000 components.
const SMALL: usize = 24 << 20;
/// The total length of the responses that a small lookup awaits at once.
const RESPONSES: usize = 8 << 20;
/// A caller that keeps one large lookup while it starts another would otherwise wait for ever.
const MAX_WAIT: Duration = Duration::from_secs(300);

static TURN: Semaphore = Semaphore::const_new(1);

/// The memory of one lookup. The default has no limit, for operations whose size the user chooses.
#[derive(Debug, Default)]
pub(super) struct Allowance {
    limit: Option<usize>,
    /// What the lookup keeps.
    held: AtomicUsize,
    /// What has been read, and is not interpreted yet.
    pending: AtomicUsize,
    turn: OnceCell<SemaphorePermit<'static>>,
    large_response: Mutex<()>,
}

/// Memory that counts against a [`Lookup`](crate::Lookup) until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation<'a> {
    allowance: &'a Allowance,
    bytes: usize,
}

impl Allowance {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit: Some(limit), ..Self::default() }
    }

    /// What the lookup may take without waiting.
    pub(super) fn ceiling(&self) -> Option<usize> {
        self.limit.map(|limit| if self.turn.initialized() { limit } else { limit.min(SMALL) })
    }

    /// Raises the ceiling, or fails if it is at the limit.
    pub(super) async fn enlarge(&self) -> Result<(), Error> {
        match self.limit {
            Some(limit) if self.ceiling() == self.limit => Err(Error::TooLarge { limit }),
            _ => self.await_turn().await,
        }
    }

    async fn await_turn(&self) -> Result<(), Error> {
        let wait = || async {
            tokio::time::timeout(MAX_WAIT, TURN.acquire()).await.ok().and_then(Result::ok).ok_or(())
        };
        let timed_out =
            |()| Error::Internal("other large checks in this process have taken too long".to_owned());
        self.turn.get_or_try_init(wait).await.map(drop).map_err(timed_out)
    }

    /// Counts data that has been read, or that is about to be.
    pub(super) async fn take(&self, bytes: usize) -> Result<(), Error> {
        let used = self.pending.fetch_add(bytes, Relaxed) + bytes + self.held.load(Relaxed);
        while self.ceiling().is_some_and(|ceiling| used > ceiling) {
            self.enlarge().await?;
        }
        Ok(())
    }

    pub(super) fn give_back(&self, bytes: usize) {
        self.pending.update(Relaxed, Relaxed, |pending| pending.saturating_sub(bytes));
    }

    pub(super) async fn reserve(&self, bytes: usize) -> Result<Reservation<'_>, Error> {
        let reservation = Reservation { allowance: self, bytes };
        self.take(bytes).await.map(|()| reservation)
    }

    /// Replaces the count of what the lookup keeps. The next [`Allowance::take`] applies the limit.
    pub(super) fn hold(&self, bytes: usize) {
        self.held.store(bytes, Relaxed);
    }

    pub(super) fn hold_more(&self, bytes: usize) {
        self.held.fetch_add(bytes, Relaxed);
    }

    /// Makes one of `concurrent` calls. If its response exceeds its share, it is repeated while no other large one is awaited.
    pub(super) async fn call<T, F: Future<Output = Result<T, Error>>>(
        &self,
        options: ReadOptions,
        concurrent: usize,
        call: impl Fn(ReadOptions) -> F,
    ) -> Result<T, Error> {
        if self.limit.is_none() {
            return call(options).await;
        }
        let share = u32::try_from(RESPONSES / concurrent.max(2)).unwrap_or(u32::MAX);
        match call(options.max_bytes(share)).await {
            Err(Error::Client(error)) if error.is_too_large() => {
                self.await_turn().await?;
                let _alone = self.large_response.lock().await;
                call(options).await
            }
            result => result,
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.allowance.give_back(self.bytes);
    }
}

/// Divides a list until each part is [small enough](Error::TooLarge), so that one artifact cannot fail the others. The parts come in order.
#[derive(Debug)]
pub struct Parts {
    pending: Vec<Range<usize>>,
    current: Range<usize>,
}

impl Parts {
    /// Starts with the whole of a list of this length.
    pub fn new(len: usize) -> Self {
        Self { pending: std::iter::once(0..len).collect(), current: 0..0 }
    }

    /// The positions of the next part.
    pub fn next_part(&mut self) -> Option<Range<usize>> {
        self.current = self.pending.pop()?;
        Some(self.current.clone())
    }

    /// Replaces the current part with smaller ones. Returns `false` if it has only one element.
    pub fn split(&mut self) -> bool {
        let Range { start, end } = self.current;
        if end - start < 2 {
            return false;
        }
        // Each attempt with the element that is too large reads up to the limit, so there should be few.
        let step = (end - start).div_ceil(8);
        self.pending.extend((start..end).step_by(step).rev().map(|first| first..end.min(first + step)));
        true
    }
}

/// Reads a result for each element of a list, in [`Parts`]. Fails if one element is too large.
pub(super) async fn in_parts<'a, E, T, F: Future<Output = Result<Vec<T>, Error>>>(
    elements: &'a [E],
    read: impl Fn(&'a [E]) -> F,
) -> Result<Vec<T>, Error> {
    let (mut parts, mut results) = (Parts::new(elements.len()), Vec::new());
    while let Some(part) = parts.next_part() {
        match read(&elements[part]).await {
            Err(Error::TooLarge { .. }) if parts.split() => {}
            read => results.extend(read?),
        }
    }
    Ok(results)
}
