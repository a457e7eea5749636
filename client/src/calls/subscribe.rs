//! Reading the log as it grows: every leaf once, in order and proven, from whichever replica can serve it.
//!
//! Contract: the caller gets a sequence without gaps from the first index on. Every message of a replica is proven
//! under a certified checkpoint before anything in it is delivered, and each checkpoint is consistent with the one
//! before and with what the client trusts. The client keeps the right edge of the tree. So a replica that takes over
//! must prove that its log continues exactly what was read, and nothing can be repeated, left out or replaced.
//!
//! With a prefix, replicas still send the operations of *all* transactions. The client verifies them against the leaves
//! and selects those that match, so no match can be withheld. What a prefix saves is the values of the other
//! transactions.
//!
//! The client leaves a replica for another one when the connection breaks, when the replica is silent, when others have
//! transactions that it does not send, or when its signatures get old: then it is frozen, or cut off from the others. A
//! wrong proof ends the subscription with an error. Messages are read only as fast as the caller takes them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::stream::{BoxStream, try_unfold};
use futures::{StreamExt as _, TryStreamExt as _};
use quorate_base::service::Backoff;
use quorate_base::time::clock::Deadline;
use quorate_core::answer::Meta;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::state_tree::Query;
use quorate_proto::convert::{EntryParts, path_from_wire};
use quorate_proto::v1;
use quorate_verifier::{LeafCheck, ProvenLeaf};

use super::freshness::check_fresh;
use crate::credentials::Snapshot;
use crate::error::{Distrust, Error, OrUntrusted as _, Outcome};
use crate::ledger::Ledger;
use crate::options::ReadOptions;
use crate::session::{Session, Shared};
use crate::transport::{Failure, FeedStream, Replica};
use crate::values::{Delivery, LogLeaf, LogRecord, Segment, TransactionRecord};

/// The client leaves a replica that is silent for this long, or has no newer signatures for twice as long. Replicas
/// send a message every five seconds at least, and renew signatures that are ten seconds old.
const SILENCE: Duration = Duration::from_secs(15);
/// When no message has come for this long, the client asks whether the log has grown, and again after twice the time.
const FIRST_QUIET: Duration = Duration::from_secs(1);
/// What others have must arrive within this time.
const ARRIVAL: Duration = Duration::from_millis(500);
/// The subscription ends if no replica has anything new for this long.
const PATIENCE: Duration = Duration::from_secs(60);
/// The pauses before another replica is tried. They grow until something new arrives.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(40), Duration::from_secs(1));

type SegmentWithMeta = (Segment, Vec<Option<Meta>>);

/// A subscription to the log as it grows. Made by [`Ledger::subscribe`].
///
/// Set it up, and then read it with [`Subscription::stream`].
#[derive(Debug, Clone)]
#[must_use]
pub struct Subscription {
    ledger: Ledger,
    from: LogIndex,
    prefix: Vec<u8>,
    contents: bool,
    /// Whether metas come along without contents, too.
    meta: bool,
    silence: Duration,
    patience: Duration,
}

impl Ledger {
    /// Subscribes to the transactions from this log index on: first the existing ones, then each new one once it is
    /// certified.
    pub fn subscribe(&self, from: LogIndex) -> Subscription {
        self.record_read(Query::everything);
        Subscription {
            ledger: self.clone(),
            from,
            prefix: Vec::new(),
            contents: true,
            meta: false,
            silence: SILENCE,
            patience: PATIENCE,
        }
    }
}

impl Subscription {
    /// Delivers only transactions that change a key with this prefix.
    pub fn prefix(mut self, prefix: impl Into<Vec<u8>>) -> Self {
        self.prefix = prefix.into();
        self
    }

    /// Leaves out values and authors.
    pub const fn without_contents(mut self) -> Self {
        self.contents = false;
        self
    }

    /// Sets how long a replica may be silent before the client changes to another one. A replica that has no newer
    /// signatures for twice as long is left, too. Default: 15 seconds. Replicas send a message every 5 seconds at
    /// least.
    pub const fn silence(mut self, silence: Duration) -> Self {
        self.silence = silence;
        self
    }

    /// Sets how long the cluster may have nothing new, not even newer signatures, before the stream ends with an error.
    /// Default: a minute. The caller can then subscribe again from where it was.
    pub const fn patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    fn stall(&self) -> Deadline {
        Deadline::after(self.silence.saturating_mul(2))
    }

    /// Waits for the next message, unless the replica is silent for too long or others have what it does not send.
    /// Everything before `position` was read.
    async fn receive(
        &self,
        source: &mut Source,
        position: LogIndex,
    ) -> Result<v1::SubscribeResponse, Failure> {
        let ended = tokio::select! {
            message = source.stream.next() => match message {
                Some(message) => return message,
                None => "the stream ended",
            },
            () = self.others_have_more(position) => "it does not send what other replicas have",
            () = tokio::time::sleep(self.silence) => "it is silent",
        };
        Err(try_again(source, ended))
    }

    /// Completes when others have had more for a moment than was read.
    async fn others_have_more(&self, position: LogIndex) {
        let mut quiet = FIRST_QUIET;
        loop {
            tokio::time::sleep(quiet).await;
            if self.has_grown(position).await {
                return tokio::time::sleep(ARRIVAL).await;
            }
            quiet = quiet.saturating_mul(2);
        }
    }

    /// Whether there is more to read, signed as the policy requires, at any replica that hears the leader.
    async fn has_grown(&self, position: LogIndex) -> bool {
        let key = if self.prefix.is_empty() { b"size" } else { self.prefix.as_slice() };
        let options = ReadOptions::new().linearizable().timeout(self.silence);
        let read = self.ledger.single_ledger().get(key, options).await;
        read.is_ok_and(|read| read.size.next_index() > position)
    }

    /// Returns the transactions, each proven before it is delivered. The stream ends only after an error:
    /// [`Error::Unavailable`] if no replica had anything new for too long, or [`Error::Untrusted`] if an answer failed
    /// verification. It also ends if the ledger is [dropped](Error::is_dropped), after what can be read from its archive, and if its
    /// name becomes that of a [rotated](Error::is_rotated) trail, after the last transaction of the first ledger.
    pub fn stream(self) -> BoxStream<'static, Result<Delivery, Error>> {
        let start = (FeedReader::new(self), VecDeque::new());
        let deliveries = try_unfold(start, |(mut reader, mut ready)| async move {
            while ready.is_empty() {
                let proven = reader.next().await?;
                ready = reader.deliveries(proven)?;
            }
            Ok(ready.pop_front().map(|delivery| (delivery, (reader, ready))))
        });
        deliveries.boxed()
    }

    /// Returns the leaves themselves, for callers that recompute everything: all leaves, whatever the prefix, and
    /// without values.
    pub fn segments(self) -> BoxStream<'static, Result<Segment, Error>> {
        self.leaves().map_ok(|(segment, _)| segment).boxed()
    }

    /// The same with the meta of each leaf, as the replica sent it: the reader has to compare it with the digest in the
    /// leaf. Replicas of a release without signing keys send none.
    pub fn segments_with_meta(self) -> BoxStream<'static, Result<SegmentWithMeta, Error>> {
        Self { meta: true, ..self }.leaves()
    }

    fn leaves(self) -> BoxStream<'static, Result<SegmentWithMeta, Error>> {
        let reader = FeedReader::new(Self { contents: false, ..self });
        let segments = try_unfold(reader, |mut reader| async move {
            let Proven { entries, next, checkpoint, .. } = reader.next().await?;
            let leaf = |EntryParts { index, leaf, operations, meta, .. }| {
                (LogLeaf { index, leaf, operations }, meta)
            };
            let (leaves, metas) = entries.into_iter().map(ProvenLeaf::into_parts).map(leaf).unzip();
            Ok(Some(((Segment { leaves, next, checkpoint }, metas), reader)))
        });
        segments.boxed()
    }
}

/// The proven leaves of one message.
struct Proven {
    entries: Vec<ProvenLeaf>,
    next: LogIndex,
    checkpoint: Arc<CertifiedCheckpoint>,
    endpoint: Arc<str>,
}

/// The stream that is being read, and the replica that sends it.
struct Source {
    stream: FeedStream,
    replica: Arc<Replica>,
    session: Session,
    /// The last checkpoint from this replica.
    checkpoint: Option<Arc<CertifiedCheckpoint>>,
    /// The number of the membership for whose signatures the stream asks.
    membership: u64,
    /// The credentials with which it was opened.
    credentials: Snapshot,
    /// The replica is left unless it has a newer checkpoint than any replica before, or newer signatures, by this time.
    stalled: Deadline,
}

impl Source {
    /// Whether the stream must be opened again, because the replicas, the policy or the credentials have changed.
    fn is_outdated(&self) -> bool {
        let Shared { membership, replicas, .. } = &*self.session.state.shared;
        membership.current().number != self.membership
            || membership.policy_files.have_changed()
            || !replicas.dialling.credentials.current().is_same(&self.credentials)
    }
}

/// Reads a subscription, from one replica after the other.
struct FeedReader {
    asked: Subscription,
    /// The rebuilt tree of all leaves so far.
    check: Option<LeafCheck>,
    source: Option<Source>,
    /// The size of the newest checkpoint from any replica, and the time of its signatures.
    newest: (TreeSize, Option<u64>),
    /// How often a stream broke since something new arrived.
    breaks: u32,
    pauses: Backoff,
    /// The subscription ends unless something new arrives by this time.
    give_up: Deadline,
}

impl FeedReader {
    fn new(asked: Subscription) -> Self {
        let give_up = Deadline::after(asked.patience);
        Self {
            asked,
            check: None,
            source: None,
            newest: (TreeSize::ZERO, None),
            breaks: 0,
            pauses: PAUSES,
            give_up,
        }
    }

    /// The log index of the next leaf to read.
    fn position(&self) -> LogIndex {
        self.check.as_ref().map_or(self.asked.from, |check| check.size().next_index())
    }

    /// Reads and proves the next message.
    async fn next(&mut self) -> Result<Proven, Error> {
        loop {
            let mut source = match self.source.take().filter(|source| !source.is_outdated()) {
                Some(source) => source,
                None => self.connect().await?,
            };
            let failure = match self.asked.receive(&mut source, self.position()).await {
                Ok(message) => {
                    let has_begun = self.check.is_some();
                    let proven = self.take(&mut source, message).await?;
                    let is_idle = proven.entries.is_empty()
                        && !proven.checkpoint.checkpoint().size.contains(proven.next);
                    let checked = if has_begun && is_idle { self.check_rotation().await } else { Ok(()) };
                    match checked.and_then(|()| self.check_progress(&mut source, &proven.checkpoint)) {
                        Ok(()) => {
                            self.source = Some(source);
                            return Ok(proven);
                        }
                        // What it sent is proven all the same.
                        Err(failure) if !proven.entries.is_empty() => {
                            self.leave(&source, failure)?;
                            return Ok(proven);
                        }
                        Err(failure) => failure,
                    }
                }
                Err(failure) => failure,
            };
            self.leave(&source, failure)?;
        }
    }

    /// A rotated ledger would look idle for ever. A heartbeat therefore counts as progress only if there was no rotation.
    async fn check_rotation(&mut self) -> Result<(), Failure> {
        let rotated = match Box::pin(self.asked.ledger.require_unrotated()).await {
            Err(error) if error.is_rotated() => error,
            result => return result.map_err(Failure::Broken),
        };
        // The replica may be behind, and the caller takes this error for the end of the ledger.
        let ledger = self.asked.ledger.single_ledger();
        let last = match Box::pin(ledger.current_checkpoint(ReadOptions::new().linearizable())).await {
            // The role `auditor` cannot read keys.
            Err(Error::Denied { .. }) => Box::pin(ledger.newest_of_all(None)).await,
            last => last.map(Some),
        };
        match last.map_err(Failure::Broken)? {
            Some(last) if !last.checkpoint().size.contains(self.position()) => Err(Failure::Final(rotated)),
            _ => Ok(()),
        }
    }

    /// Asks one replica after the other until one opens a stream.
    async fn connect(&mut self) -> Result<Source, Error> {
        loop {
            if self.breaks > 0 {
                tokio::time::sleep(self.pauses.next_delay()).await;
            }
            match self.try_connect().await {
                Err(Error::Unavailable { .. }) if self.give_up.remaining().is_some() => {
                    self.breaks = self.breaks.saturating_add(1);
                }
                connected => return connected,
            }
        }
    }

    async fn try_connect(&mut self) -> Result<Source, Error> {
        // A subscription that has begun delivers the rest of its ledger, also after a rotation.
        let ledger =
            if self.check.is_some() { self.asked.ledger.single_ledger() } else { self.asked.ledger.clone() };
        let session = ledger.begin(None).await?;
        let (witnesses, min_witnesses) = session.state.outside_witnesses();
        let request = v1::SubscribeRequest {
            ledger: session.state.name(),
            from: self.position().get(),
            contents: self.asked.contents,
            meta: self.asked.meta,
            prefix: self.asked.prefix.clone().into(),
            trusted_size: session.trusted_size().map_or(0, TreeSize::get),
            min_cosigners: session.state.min_cosigners(None),
            witnesses,
            min_witnesses,
            ..v1::SubscribeRequest::default()
        };
        let credentials = session.state.shared.replicas.dialling.credentials.current();
        let answered = session.call(&request).await?;
        session.confirm_unrotated().await?;
        Ok(Source {
            stream: answered.response,
            replica: answered.replica,
            membership: session.state.membership,
            credentials,
            session,
            checkpoint: None,
            stalled: self.asked.stall(),
        })
    }

    /// Leaves a replica. Ends the subscription if no replica has had anything new for too long.
    fn leave(&mut self, source: &Source, failure: Failure) -> Result<(), Error> {
        source.session.state.shared.replicas.avoid(&source.replica);
        self.breaks = self.breaks.saturating_add(1);
        match failure {
            // The next request finds out whether a ledger was really dropped.
            Failure::Final(error) if !error.is_dropped() => Err(error),
            failure if self.give_up.remaining().is_none() => {
                Err(failure.into_error(self.breaks, Outcome::NotDone))
            }
            _ => Ok(()),
        }
    }

    /// Accepts the checkpoint of a message, and proves its leaves.
    async fn take(&mut self, source: &mut Source, message: v1::SubscribeResponse) -> Result<Proven, Error> {
        let Source { replica, session, .. } = source;
        let accepted = match message.checkpoint {
            Some(checkpoint) => {
                Some(self.asked.ledger.accept(session, replica, Some(checkpoint), None).await?)
            }
            None => None,
        };
        let shown = accepted.as_ref().map(|accepted| Arc::clone(&accepted.checkpoint.certified));
        let checkpoint = shown.or_else(|| source.checkpoint.clone());
        let checkpoint =
            session.or_reject(replica, checkpoint.ok_or(Distrust::Missing { part: "the checkpoint" }))?;
        let proven = self.prove(&checkpoint, message.entries, &message.edge, &message.path);
        let entries = session.or_reject(replica, proven)?;
        if let Some(accepted) = accepted {
            // The stream outlives the call that opened it, so each message gets its own time to store its checkpoint.
            session.deadline = Deadline::after(session.state.shared.settings.timeout);
            session.finish(&accepted).await?;
            session.continue_from(&checkpoint);
        }
        let endpoint = Arc::clone(replica.endpoint());
        Ok(Proven { entries, next: self.position(), checkpoint, endpoint })
    }

    /// Proves that the entries continue what was read, and that all of it is in the log.
    fn prove(
        &mut self,
        checkpoint: &Arc<CertifiedCheckpoint>,
        entries: Vec<v1::LogEntry>,
        edge: &[bytes::Bytes],
        path: &[bytes::Bytes],
    ) -> Result<Vec<ProvenLeaf>, Distrust> {
        let path = path_from_wire("path", path)?;
        let check = match &mut self.check {
            Some(check) => {
                check.continue_under(Arc::clone(checkpoint));
                check
            }
            // The path proves this edge below.
            none => {
                let edge = path_from_wire("edge", edge)?;
                none.insert(LeafCheck::from_edge(Arc::clone(checkpoint), self.asked.from, edge)?)
            }
        };
        for (number, entry) in entries.into_iter().enumerate() {
            let entry = EntryParts::try_from(entry)
                .map_err(|error| error.within(format_args!("entries[{number}]")))?;
            check.push(entry)?;
        }
        if check.size() > check.goal() {
            return Err(Distrust::NotAsked { what: "a checkpoint that does not cover what was read" });
        }
        if check.size() > TreeSize::ZERO { check.prove(&path) } else { Ok(Vec::new()) }
    }

    /// Checks that the replica still has something new, and that its checkpoint is as fresh as the settings require.
    fn check_progress(&mut self, source: &mut Source, now: &Arc<CertifiedCheckpoint>) -> Result<(), Failure> {
        source.checkpoint = Some(Arc::clone(now));
        if let Some(bound) = source.session.state.shared.settings.freshness
            && let Err(old) = check_fresh(&source.session.state.policy, now, bound)
        {
            return Err(Failure::Broken(Error::untrusted(source.replica.endpoint(), old)));
        }
        let stamp = (now.checkpoint().size, now.kth_newest_time());
        // An archive has only one checkpoint, however long it takes to read.
        if stamp > self.newest || source.session.state.is_archived.load(Ordering::Acquire) {
            self.newest = stamp;
            source.stalled = self.asked.stall();
            self.give_up = Deadline::after(self.asked.patience);
            self.breaks = 0;
            self.pauses.reset();
        }
        match source.stalled.remaining() {
            Some(_) => Ok(()),
            None => Err(try_again(source, "it has no checkpoint that was signed lately")),
        }
    }

    /// What the caller gets of a message.
    fn deliveries(&self, proven: Proven) -> Result<VecDeque<Delivery>, Error> {
        let mut ready = VecDeque::new();
        for entry in proven.entries {
            if let LogRecord::Transaction(transaction) = entry.into_record().or_untrusted(&proven.endpoint)?
                && self.matches(&transaction)
            {
                ready.push_back(Delivery::Transaction(transaction));
            }
        }
        ready.push_back(Delivery::UpTo { next: proven.next, checkpoint: proven.checkpoint });
        Ok(ready)
    }

    fn matches(&self, transaction: &TransactionRecord) -> bool {
        let prefix = &self.asked.prefix;
        prefix.is_empty() || transaction.operations.iter().any(|operation| operation.key.starts_with(prefix))
    }
}

fn try_again(source: &Source, what: &str) -> Failure {
    Failure::try_again(format!("{}: {what}", source.replica.endpoint()), true)
}
