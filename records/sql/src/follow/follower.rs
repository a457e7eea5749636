//! Watches a ledger, and delivers the events.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use quorate_base::service::Backoff;
use quorate_base::time::clock::{self, Deadline, Stopwatch};
use quorate_base::time::rfc3339;
use quorate_client::{Ledger, Micros, ReadOptions, TreeSize};

use super::conditions::Watch;
use super::error::FollowError;
use super::event::{Event, News};
use super::journal::Journal;
use super::webhook::Webhook;
use crate::error::Error;
use crate::mirror::{Mirror, Target};

const INTERVAL: Duration = Duration::from_secs(1);
/// Exceptions expire, and feeds go stale, without a write.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);
/// After this time without a usable state, the silence itself is an event.
const PATIENCE: Duration = Duration::from_secs(300);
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
    /// Since when no state has been usable, and when to say so unless that was done.
    blind: Option<(Micros, Option<Deadline>)>,
    webhook: Option<Webhook>,
    retries: Backoff,
    /// After a failure of the webhook.
    next_attempt: Option<Deadline>,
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
        webhook: Option<Webhook>,
        journal: &Path,
        after: Option<u64>,
    ) -> Result<Self, FollowError> {
        let mut journal = Journal::open(
            journal,
            ledger.name(),
            watch.product.as_ref().map(ToString::to_string),
            webhook.is_some(),
        )?;
        // A cursor never skips an event that was not delivered.
        if let Some(cursor) = after.filter(|cursor| !(journal.delivered()..=journal.last()).contains(cursor))
        {
            journal.set_delivered(cursor)?;
        }
        let (shown, retries) = (journal.delivered(), Backoff::new(INTERVAL, LONGEST_RETRY));
        Ok(Self {
            ledger,
            copy,
            watch,
            journal,
            shown,
            evaluated: None,
            blind: None,
            webhook,
            retries,
            next_attempt: None,
        })
    }

    /// Follows until it fails. An outage of the cluster or of the webhook is only a delay, which is reported when it begins.
    ///
    /// # Errors
    /// Those of [`Follower::step`].
    pub async fn run<E: From<FollowError>>(
        mut self,
        mut report: impl FnMut(Update<'_>) -> Result<(), E>,
    ) -> Result<Infallible, E> {
        loop {
            let watch = Stopwatch::start();
            self.step(&mut report).await?;
            // A large and busy ledger takes at most half of a CPU.
            tokio::time::sleep(watch.elapsed().max(INTERVAL)).await;
        }
    }

    /// Evaluates the ledger if it may have changed, and delivers what is pending.
    ///
    /// # Errors
    /// Those of `report`, and [`FollowError`] for anything but an outage.
    pub async fn step<E: From<FollowError>>(
        &mut self,
        mut report: impl FnMut(Update<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let evaluated = match self.evaluate().await {
            Err(FollowError::Copy(error)) if error.is_outage() => Ok(Some(error.to_string())),
            result => result.map(|delay| delay.map(str::to_owned)),
        };
        match (&evaluated, self.blind) {
            (Ok(None), _) => self.blind = None,
            (Ok(Some(delay)), None) => {
                self.blind = Some((clock::now(), Some(Deadline::after(PATIENCE))));
                report(Update::Delay(delay))?;
            }
            (Ok(Some(delay)), Some((since, Some(due)))) if due.remaining().is_none() => {
                self.blind = Some((since, None));
                let news = News::LedgerUnreadable { since: rfc3339(since), reason: delay.clone() };
                let size = self.evaluated.map_or(0, |(size, _)| size.get());
                self.journal.announce(news, size, clock::now()).map_err(FollowError::from)?;
            }
            _ => {}
        }
        while let Some(event) = self.journal.after(self.shown) {
            report(Update::Event(event))?;
            self.shown += 1;
        }
        if let Some(delay) = self.deliver().await? {
            report(Update::Delay(&delay))?;
        }
        Ok(evaluated.map(drop)?)
    }

    /// Returns why the state says nothing, if it does not.
    async fn evaluate(&mut self) -> Result<Option<&'static str>, FollowError> {
        // A replica that is behind, or that lies, must not be able to keep the follower silent.
        let current = self.ledger.for_verdicts().current_checkpoint(ReadOptions::new().linearizable()).await;
        let size = current.map_err(Error::from)?.checkpoint().size;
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
            && self.journal.last() == 0
        {
            return Err(FollowError::NoRelease(filter.to_string()));
        }
        let (size, now) = (snapshot.updated.checkpoint.checkpoint().size, clock::now());
        let conditions = self.watch.conditions(&self.ledger, &mut snapshot, &impact, now).await?;
        self.journal.record(conditions, size.get(), now)?;
        self.evaluated = Some((size, Deadline::after(IDLE_INTERVAL)));
        Ok(None)
    }

    /// Returns why the webhook has begun to fail, if it has.
    async fn deliver(&mut self) -> Result<Option<String>, FollowError> {
        let Some(webhook) = &self.webhook else {
            return self.journal.set_delivered(self.shown).map(|()| None);
        };
        if self.next_attempt.is_some_and(|due| due.remaining().is_some()) {
            return Ok(None);
        }
        let (mut cursor, mut failure) = (self.journal.delivered(), None);
        while let Some(event) = self.journal.after(cursor) {
            if let Err(problem) = webhook.post(event).await {
                let is_new = self.next_attempt.replace(Deadline::after(self.retries.next_delay())).is_none();
                failure = is_new
                    .then(|| format!("the webhook did not accept the event {}: {problem}", event.cursor));
                break;
            }
            self.retries.reset();
            self.next_attempt = None;
            cursor += 1;
        }
        self.journal.set_delivered(cursor)?;
        Ok(failure)
    }
}
