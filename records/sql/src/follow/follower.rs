//! Watches a ledger, and delivers the events.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use quorate_base::service::Backoff;
use quorate_base::time::clock::{self, Deadline, Stopwatch};
use quorate_client::{CheckpointOptions, Ledger, TreeSize};

use super::conditions::Watch;
use super::error::FollowError;
use super::event::Event;
use super::journal::Journal;
use super::webhook::Webhook;
use crate::error::Error;
use crate::mirror::{Mirror, Target};

const INTERVAL: Duration = Duration::from_secs(1);
/// Exceptions expire, and feeds go stale, without a write.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// What a follower tells its caller.
#[derive(Debug)]
pub enum Update<'a> {
    /// An event. It is repeated in a later run unless the caller, and the webhook if there is one, have accepted it.
    Event(&'a Event),
    /// Something delays the events. The follower keeps trying.
    Delay(&'a str),
}

/// Follows one ledger.
pub struct Follower {
    ledger: Ledger,
    copy: Target,
    watch: Watch,
    journal: Journal,
    /// The cursor of the last event that the caller has seen.
    shown: u64,
    /// The size at the last evaluation, and when the next is due even without a write.
    evaluated: Option<(TreeSize, Deadline)>,
    webhook: Option<Webhook>,
    retries: Backoff,
    next_attempt: Deadline,
}

impl Follower {
    /// Opens or creates the journal. With `after`, the events that follow this cursor are delivered again.
    ///
    /// # Errors
    /// [`FollowError`] if the journal is in use, belongs to something else, or lacks those events.
    pub fn new(
        ledger: Ledger,
        copy: Target,
        watch: Watch,
        journal: &Path,
        after: Option<u64>,
    ) -> Result<Self, FollowError> {
        let mut journal =
            Journal::open(journal, ledger.name(), watch.product.as_ref().map(ToString::to_string))?;
        after.map(|cursor| journal.set_delivered(cursor)).transpose()?;
        let (shown, retries) = (journal.delivered(), Backoff::new(INTERVAL, LONGEST_RETRY));
        Ok(Self {
            ledger,
            copy,
            watch,
            journal,
            shown,
            evaluated: None,
            webhook: None,
            retries,
            next_attempt: Deadline::after(Duration::ZERO),
        })
    }

    /// Also posts each event.
    #[must_use]
    pub fn with_webhook(self, webhook: Option<Webhook>) -> Self {
        Self { webhook, ..self }
    }

    /// Follows until it fails. An outage of the cluster or of the webhook is only a delay, which is reported when it begins.
    ///
    /// # Errors
    /// Those of `report`, and of [`Follower::step`].
    pub async fn run<E: From<FollowError>>(
        mut self,
        mut report: impl FnMut(Update<'_>) -> Result<(), E>,
    ) -> Result<Infallible, E> {
        let mut was_delayed = false;
        loop {
            let watch = Stopwatch::start();
            let delay = self.step(|event| report(Update::Event(event))).await?;
            if let Some(delay) = delay.as_deref().filter(|_| !was_delayed) {
                report(Update::Delay(delay))?;
            }
            was_delayed = delay.is_some();
            // A large and busy ledger takes at most half of a CPU.
            tokio::time::sleep(watch.elapsed().max(INTERVAL)).await;
        }
    }

    /// Evaluates the ledger if it may have changed, and delivers what is pending. Returns what delays the events, if anything does.
    ///
    /// # Errors
    /// Those of `show`, and [`FollowError`] for anything but an outage.
    pub async fn step<E: From<FollowError>>(
        &mut self,
        mut show: impl FnMut(&Event) -> Result<(), E>,
    ) -> Result<Option<String>, E> {
        let delay = match self.evaluate().await {
            Err(FollowError::Copy(error)) if error.is_outage() => Some(error.to_string()),
            result => result?.map(str::to_owned),
        };
        while let Some(event) = self.journal.after(self.shown) {
            show(event)?;
            self.shown += 1;
        }
        Ok(self.deliver().await?.or(delay))
    }

    /// Returns why the state says nothing, if it does not.
    async fn evaluate(&mut self) -> Result<Option<&'static str>, FollowError> {
        let size =
            self.ledger.checkpoint(CheckpointOptions::latest()).await.map_err(Error::from)?.checkpoint().size;
        if self.evaluated.is_some_and(|(before, due)| before == size && due.remaining().is_some()) {
            return Ok(None);
        }
        let mut copy = Mirror::open_for_artifacts(&self.copy).await?;
        copy.check_for_loss(self.ledger.client(), self.ledger.name()).await?;
        let mut snapshot = copy.snapshot(&self.ledger, &|_, _| {}).await?;
        let mut impact = snapshot.impact(&[]).await?;
        // The restore may have lost the untrusts, and every release is refused until then.
        if impact.awaits_acceptance {
            return Ok(Some("the cluster was restored, and no administrator has accepted that yet"));
        }
        if let Some(filter) = &self.watch.product
            && !impact.retain(filter)
            && self.evaluated.is_none()
        {
            return Err(FollowError::NoRelease(filter.to_string()));
        }
        let (size, now) = (snapshot.updated.checkpoint.checkpoint().size, clock::now());
        let conditions = self.watch.conditions(&self.ledger, &mut snapshot, &impact, now).await?;
        self.journal.record(conditions, size.get(), now)?;
        self.evaluated = Some((size, Deadline::after(IDLE_INTERVAL)));
        Ok(None)
    }

    /// Returns why an event is still pending, if one is.
    async fn deliver(&mut self) -> Result<Option<String>, FollowError> {
        let Some(webhook) = &self.webhook else {
            return self.journal.set_delivered(self.shown).map(|()| None);
        };
        if self.next_attempt.remaining().is_some() {
            return Ok(Some("the webhook has failed".to_owned()));
        }
        let (mut cursor, mut failure) = (self.journal.delivered(), None);
        while let Some(event) = self.journal.after(cursor) {
            if let Err(problem) = webhook.post(event).await {
                failure = Some(format!("the webhook did not accept the event {}: {problem}", event.cursor));
                self.next_attempt = Deadline::after(self.retries.next_delay());
                break;
            }
            self.retries.reset();
            cursor += 1;
        }
        self.journal.set_delivered(cursor)?;
        Ok(failure)
    }
}
