//! Follows a cluster and feeds the auditor.
//!
//! The entries come from any replica, but only under certified checkpoints. Besides, the checkpoint of every
//! replica is fetched over its own connection, again and again, and compared with the recomputed roots. Replicas may
//! be replaced meanwhile: the client follows the changes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, Fuse, FusedFuture as _, FutureExt as _};
use futures::stream::{BoxStream, StreamExt as _};
use quorate_client::{CertifiedCheckpoint, Comparison, Distrust, Error, Ledger, LogLeaf, Segment};
use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::Hash;
use quorate_core::policy::{Policy, PolicyError};
use quorate_core::position::TreeSize;
use quorate_core::report::text;
use serde::Serialize;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior};

use crate::auditor::{AuditError, Auditor};
use crate::finding::Finding;
use crate::progress::Progress;
use crate::submission::{Answer, Refusal, Submission};
use crate::witness::Witness;

/// The most checkpoints of replicas ahead of the audit that wait for comparison.
const WAITING: usize = 256;
/// How often the audit's progress is made durable. A crash of the machine costs at most this much work.
const DURABLE_EVERY: Duration = Duration::from_secs(1);
/// A witness signs at most this often.
const COSIGN_EVERY: Duration = Duration::from_secs(1);
/// How long a submission waits until its size is recomputed.
const REACH: Duration = Duration::from_secs(3);
/// How long nothing new may arrive before this is reported. The audit goes on trying.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// How long checkpoints may lack signatures of known replicas. While replicas are replaced, others sign before it can be
/// proven that they may.
const CHANGE: Duration = Duration::from_secs(60);

/// How a ledger is followed.
#[derive(Debug)]
pub struct Options {
    /// End once everything that is certified has been recomputed and compared.
    pub once: bool,
    /// How often the replicas are compared.
    pub compare_every: Duration,
    /// Cosigns what was recomputed.
    pub witness: Option<Witness>,
    /// Checkpoints of this ledger that others submit to the witness.
    pub submissions: Option<Submissions>,
}

/// Submissions of the ledger that is audited (c2sp.org/tlog-witness).
#[derive(Debug)]
pub struct Submissions {
    /// The log keys that may have signed them.
    pub logs: Policy,
    /// The incoming submissions.
    pub queue: mpsc::Receiver<Submitted>,
}

#[derive(Debug)]
pub struct Submitted {
    pub submission: Submission,
    pub answer: oneshot::Sender<Answer>,
}

/// How far an audit came that ended normally.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Followed {
    #[serde(serialize_with = "text")]
    pub size: TreeSize,
    #[serde(rename = "log_root", serialize_with = "text")]
    pub root: Hash,
}

/// Why an audit ended.
#[derive(Debug, thiserror::Error)]
pub enum FollowError {
    /// Something does not follow, or the auditor's own files are wrong.
    #[error("{source}")]
    Audit {
        source: Box<AuditError>,
        /// The certified note under which the last entries were served.
        note: Option<String>,
    },
    /// The cluster cannot be followed: its answers cannot be trusted, or it did not answer an audit that was to
    /// end.
    #[error(transparent)]
    Client(#[from] Error),
}

impl From<AuditError> for FollowError {
    fn from(source: AuditError) -> Self {
        Self::Audit { source: Box::new(source), note: None }
    }
}

impl FollowError {
    pub(crate) fn from_finding(finding: Finding) -> Self {
        AuditError::from(finding).into()
    }
}

/// Recomputes a ledger as it grows, until something does not follow; with [`Options::once`], until everything
/// certified was recomputed.
///
/// # Errors
/// [`FollowError`]. While no replica answers, the audit waits and `progress` says so.
pub async fn follow(
    ledger: &Ledger,
    auditor: Auditor,
    options: Options,
    progress: &Arc<Progress>,
) -> Result<Followed, FollowError> {
    let mut following = Following {
        segments: segments(ledger, &auditor),
        ledger: ledger.clone(),
        auditor: Some(auditor),
        options,
        progress: Arc::clone(progress),
        waiting: VecDeque::new(),
        durable: Instant::now(),
        cosigned: None,
        shown: None,
        submitted: Vec::new(),
        unproven: Unproven::default(),
        unproven_replicas: Unproven::default(),
    };
    following.run().await.map_err(|error| match error {
        FollowError::Audit { source, .. } => {
            let note = following.shown.map(|shown| shown.note().to_string());
            FollowError::Audit { source, note }
        }
        error => error,
    })
}

struct Following {
    segments: BoxStream<'static, Result<Segment, Error>>,
    ledger: Ledger,
    /// `None` only while it is working on another thread.
    auditor: Option<Auditor>,
    options: Options,
    progress: Arc<Progress>,
    /// Checkpoints of replicas that are ahead of the audit, by endpoint.
    waiting: VecDeque<(String, Arc<CertifiedCheckpoint>)>,
    durable: Instant,
    cosigned: Option<Instant>,
    /// The checkpoint of the last segment.
    shown: Option<Arc<CertifiedCheckpoint>>,
    /// Submissions of sizes that the audit has not reached yet, and when they arrived.
    submitted: Vec<(Submitted, Instant)>,
    /// Of the entries' checkpoints...
    unproven: Unproven,
    /// ...and of those in comparisons.
    unproven_replicas: Unproven,
}

/// Since when checkpoints lack signatures of known replicas.
#[derive(Debug, Default)]
struct Unproven(Option<Instant>);

impl Unproven {
    /// Whether this error is not older than a change of replicas takes, and may be due to one.
    fn may_pass(&mut self, error: &Error) -> bool {
        lacks_cosigners(error) && self.0.get_or_insert_with(Instant::now).elapsed() < CHANGE
    }
}

/// Whether too few known replicas signed, and nobody contradicts anybody.
pub(crate) fn lacks_cosigners(error: &Error) -> bool {
    let Error::Untrusted { what, evidence: None, .. } = error else { return false };
    matches!(**what, Distrust::Policy(PolicyError::NotMet { .. }))
}

/// The next submission. Waits forever if none are accepted.
async fn submission(submissions: &mut Option<Submissions>) -> Submitted {
    let next = match submissions {
        Some(submissions) => submissions.queue.recv().await,
        None => None,
    };
    match next {
        Some(submitted) => submitted,
        None => std::future::pending().await,
    }
}

fn segments(ledger: &Ledger, auditor: &Auditor) -> BoxStream<'static, Result<Segment, Error>> {
    // A block that was incomplete at the last end is read again from its beginning.
    ledger.subscribe(auditor.size().next_index()).patience(PATIENCE).segments()
}

impl Following {
    async fn run(&mut self) -> Result<Followed, FollowError> {
        let mut tick = tokio::time::interval(self.options.compare_every);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut comparing: Fuse<BoxFuture<'static, Result<Comparison, Error>>> = Fuse::terminated();
        let mut ended = false;
        loop {
            tokio::select! {
                segment = self.segments.next(), if !ended => match segment {
                    Some(Ok(segment)) => ended = self.take(segment).await? && self.options.once,
                    Some(Err(error)) if error.is_dropped() => return self.conclude_dropped(error).await,
                    Some(Err(error)) => self.interrupted(error).await?,
                    None => {}
                },
                submitted = submission(&mut self.options.submissions) => {
                    self.submitted.push((submitted, Instant::now()));
                    self.answer_submitted()?;
                }
                _ = tick.tick(), if comparing.is_terminated() => {
                    let ledger = self.ledger.clone();
                    comparing = async move { ledger.compare_replicas().await }.boxed().fuse();
                }
                compared = &mut comparing => match compared {
                    Ok(comparison) => {
                        self.compare(comparison)?;
                        if ended {
                            return Ok(self.end()?);
                        }
                    }
                    Err(error) if self.may_wait(&error) || self.unproven_replicas.may_pass(&error) => {
                        self.progress.stuck(error.to_string());
                    }
                    Err(error) => return Err(error.into()),
                },
            }
        }
    }

    /// Compares the recomputed root with the one that the ledger was dropped with, if the audit got that far. A witness keeps
    /// running afterwards, because clients still need its cosignature of the final checkpoint.
    async fn conclude_dropped(&mut self, refusal: Error) -> Result<Followed, FollowError> {
        let dropped = self.ledger.dropped().await?.ok_or(refusal)?;
        if let Some(auditor) = &self.auditor {
            let last = Checkpoint {
                origin: auditor.origin().to_owned(),
                size: dropped.size(),
                root: dropped.root(),
            };
            auditor.check_root(&last, "the record of its drop")?;
            if auditor.size() > last.size {
                let what = format!("it was dropped at size {}, but had size {}", last.size, auditor.size());
                let (ledger, index) = (last.origin, last.size.next_index());
                return Err(FollowError::from_finding(Finding { ledger, index, what }));
            }
            self.progress.heard(auditor, last.size.get());
        }
        let followed = self.end()?;
        self.progress.dropped(dropped.size().get());
        if self.options.once {
            return Ok(followed);
        }
        if self.options.witness.is_none() {
            // This frees its caches.
            self.auditor = None;
        }
        loop {
            tokio::select! {
                submitted = submission(&mut self.options.submissions) => self.submitted.push((submitted, Instant::now())),
                () = tokio::time::sleep(REACH), if !self.submitted.is_empty() => {}
            }
            self.answer_submitted()?;
        }
    }

    /// Recomputes a segment, and says whether that was everything certified.
    async fn take(&mut self, segment: Segment) -> Result<bool, FollowError> {
        self.shown = Some(Arc::clone(&segment.checkpoint));
        self.unproven = Unproven::default();
        let durable = self.durable.elapsed() >= DURABLE_EVERY;
        if !segment.leaves.is_empty() || durable {
            self.recompute(segment.leaves, durable).await?;
        }
        if durable {
            self.durable = Instant::now();
        }
        let due = self.cosigned.is_none_or(|last| last.elapsed() >= COSIGN_EVERY);
        let certified = segment.checkpoint.checkpoint();
        let Some(auditor) = self.auditor.as_mut() else { return Ok(false) };
        auditor.check_root(certified, "the quorum")?;
        if let Some(witness) = self.options.witness.as_ref().filter(|_| due)
            && let Some(note) = witness.cosign(auditor, &segment.checkpoint)?
        {
            self.progress.cosigned(note.to_string());
            self.cosigned = Some(Instant::now());
        }
        self.progress.heard(auditor, certified.size.get());
        let is_all = auditor.size() >= certified.size;
        self.answer_submitted()?;
        self.compare_waiting()?;
        Ok(is_all)
    }

    async fn recompute(&mut self, leaves: Vec<LogLeaf>, durable: bool) -> Result<(), AuditError> {
        let Some(mut auditor) = self.auditor.take() else { return Ok(()) };
        let work = move || {
            let taken = auditor.take(leaves, durable);
            (auditor, taken)
        };
        match tokio::task::spawn_blocking(work).await {
            Ok((auditor, taken)) => {
                self.auditor = Some(auditor);
                taken
            }
            Err(panicked) => std::panic::resume_unwind(panicked.into_panic()),
        }
    }

    /// Whether the audit goes on after this error: nobody answered, and it is not meant to end.
    fn may_wait(&self, error: &Error) -> bool {
        !self.options.once && matches!(error, Error::Unavailable { .. })
    }

    /// No replica had anything new for a long time, or replicas are being replaced. Reports it and goes on, unless the
    /// audit is meant to end. Any other error ends it.
    async fn interrupted(&mut self, error: Error) -> Result<(), FollowError> {
        if !self.may_wait(&error) && !self.unproven.may_pass(&error) {
            return Err(error.into());
        }
        self.progress.stuck(error.to_string());
        let Some(mut auditor) = self.auditor.take() else { return Ok(()) };
        auditor.rewind();
        self.segments = segments(&self.ledger, &auditor);
        self.auditor = Some(auditor);
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(())
    }

    fn compare(&mut self, comparison: Comparison) -> Result<(), FollowError> {
        self.progress.compared(&comparison);
        let mut are_proven = true;
        for replica in comparison.replicas {
            match replica.checkpoint {
                Ok(checkpoint) => self.waiting.push_back((replica.endpoint, checkpoint)),
                Err(error) if self.unproven_replicas.may_pass(&error) => are_proven = false,
                Err(error) if error.is_untrusted() => return Err(error.into()),
                // Replicas that do not answer are counted and asked again.
                Err(_) => {}
            }
        }
        if are_proven {
            self.unproven_replicas = Unproven::default();
        }
        while self.waiting.len() > WAITING {
            self.waiting.pop_front();
        }
        Ok(self.compare_waiting()?)
    }

    /// Answers the submissions that the audit has reached, and those that have waited too long.
    fn answer_submitted(&mut self) -> Result<(), AuditError> {
        let (Some(auditor), Some(submissions)) = (&self.auditor, &self.options.submissions) else {
            return Ok(());
        };
        for (submitted, since) in std::mem::take(&mut self.submitted) {
            let size = submitted.submission.size();
            if size > auditor.size() && since.elapsed() < REACH && !submitted.answer.is_closed() {
                self.submitted.push((submitted, since));
                continue;
            }
            let answer = match &self.options.witness {
                Some(witness) if size <= auditor.size() => {
                    witness.answer(auditor, &submitted.submission, &submissions.logs)?
                }
                _ => Answer::Refused(Refusal::NotRecomputed(size)),
            };
            // The submitter may have gone.
            drop(submitted.answer.send(answer));
        }
        Ok(())
    }

    /// Compares the checkpoints of replicas with the recomputed roots, as far as these go.
    fn compare_waiting(&mut self) -> Result<(), AuditError> {
        let Some(auditor) = &self.auditor else { return Ok(()) };
        let size = auditor.size();
        for (endpoint, certified) in &self.waiting {
            auditor.check_root(certified.checkpoint(), endpoint)?;
        }
        self.waiting.retain(|(_, certified)| certified.checkpoint().size > size);
        Ok(())
    }

    fn end(&mut self) -> Result<Followed, AuditError> {
        let Some(auditor) = self.auditor.as_mut() else {
            return Ok(Followed { size: TreeSize::ZERO, root: Hash::ZERO });
        };
        auditor.take(Vec::new(), true)?;
        Ok(Followed { size: auditor.size(), root: auditor.root() })
    }
}
