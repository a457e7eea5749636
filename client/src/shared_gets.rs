//! Gets that begin at the same moment share one call: HTTP/2, TLS and the checkpoint cost more than a key does.
//!
//! Contract: sharing changes no result. The call begins after all its gets have, so each is as fresh as it
//! would be alone. No get waits for an earlier answer, and there is no timer: a group takes those that come while the tasks
//! that are ready get their turn. A refusal may be about another key of the group, so each get then asks for itself.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::time::clock::Deadline;
use tokio::sync::{mpsc, oneshot};

use crate::error::Error;
use crate::options::ReadOptions;
use crate::values::{Read, Value};

/// The most gets in a call. A node reads their keys one after the other, so more would leave its other cores idle.
const MAX_GETS: usize = 16;
/// So many gets in flight are calls of their own: they would seldom meet, and forming a group costs a task.
const FEW: usize = 3;
/// With a larger value sharing saves little, and the others of its group would wait for its bytes.
const SMALL_BYTES: usize = 16 << 10;
/// A shared call begins a moment after its gets. They wait this much beyond their deadline, to learn why it failed.
const GRACE: Duration = Duration::from_millis(100);

/// What a get ends with.
type Got = Result<Read<Option<Value>>, Error>;

/// The gets of one ledger.
#[derive(Debug, Default)]
pub(crate) struct SharedGets {
    in_flight: AtomicUsize,
    /// Whether the get that ended last was answered, and with little: the best guess about the next ones.
    is_worthwhile: AtomicBool,
    /// The newest group. It takes no more gets once it is full or its call has begun.
    newest: Mutex<Option<(ReadOptions, mpsc::Sender<Member>)>>,
}

/// A get that is in flight until this is dropped.
pub(crate) struct InFlight<'a> {
    gets: &'a SharedGets,
    is_one_of_few: bool,
}

/// A get in a group. If `answer` is dropped, it asks for itself.
#[derive(Debug)]
struct Member {
    key: Bytes,
    answer: oneshot::Sender<Got>,
}

/// Gets with the same options, which wait for [`Group::answer`].
pub(crate) struct Group(mpsc::Receiver<Member>);

impl SharedGets {
    pub(crate) fn begin(&self) -> InFlight<'_> {
        let is_one_of_few = self.in_flight.fetch_add(1, Ordering::Relaxed) < FEW;
        InFlight { gets: self, is_one_of_few }
    }

    /// Adds a get to the newest group, or returns a new group with it.
    fn join(&self, member: Member, options: ReadOptions) -> Option<Group> {
        // A panic while it was held leaves it intact: the only change is one assignment.
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        let member = match newest.as_ref().filter(|(theirs, _)| *theirs == options) {
            Some((_, members)) => members.try_send(member).err()?.into_inner(),
            None => member,
        };
        let (members, group) = mpsc::channel(MAX_GETS);
        members.try_send(member).ok()?;
        *newest = Some((options, members));
        Some(Group(group))
    }
}

impl InFlight<'_> {
    /// Waits for the answer of a shared call. `None`: the get has to be a call of its own.
    ///
    /// `start` is given the group if this get is its first. It must have it answered on a task of its own, since the caller
    /// of this get may drop it, or cease to poll it.
    pub(crate) async fn share(
        &self,
        key: &Bytes,
        options: ReadOptions,
        deadline: Deadline,
        start: impl FnOnce(Group),
    ) -> Option<Got> {
        if self.is_one_of_few || !self.gets.is_worthwhile.load(Ordering::Relaxed) {
            return None;
        }
        let (answer, answered) = oneshot::channel();
        if let Some(group) = self.gets.join(Member { key: key.clone(), answer }, options) {
            start(group);
        }
        // The group may be on the runtime of another caller, which need not run any more.
        let patience = deadline.remaining().unwrap_or_default().saturating_add(GRACE);
        tokio::time::timeout(patience, answered).await.ok()?.ok()
    }

    /// Ends the get, however it was sent.
    pub(crate) fn end(self, got: &Got) {
        let is_small =
            |value: &Value| value.value.len().saturating_add(value.attributes.len()) <= SMALL_BYTES;
        let is_worthwhile = got.as_ref().is_ok_and(|read| read.value.as_ref().is_none_or(is_small));
        self.gets.is_worthwhile.store(is_worthwhile, Ordering::Relaxed);
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.gets.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Group {
    /// Lets others join, then reads the keys of all with `get_many`.
    pub(crate) async fn answer<F>(mut self, get_many: impl FnOnce(Vec<Bytes>) -> F)
    where
        F: Future<Output = Result<Vec<Read<Option<Value>>>, Error>>,
    {
        tokio::task::yield_now().await;
        self.0.close();
        let mut members = Vec::new();
        while self.0.recv_many(&mut members, MAX_GETS).await > 0 {}
        members.retain(|member| !member.answer.is_closed());
        if members.len() < 2 {
            return;
        }
        // A node refuses a key that is there twice.
        members.sort_by(|a, b| a.key.cmp(&b.key));
        let mut keys: Vec<Bytes> = members.iter().map(|member| member.key.clone()).collect();
        keys.dedup();
        let reads = get_many(keys.clone()).await;
        // A lie is never asked past, and what was unavailable has used up the time of all.
        if !matches!(reads, Ok(_) | Err(Error::Untrusted { .. } | Error::Unavailable { .. })) {
            return;
        }
        for Member { key, answer } in members {
            let got = match &reads {
                Ok(reads) => {
                    keys.binary_search(&key).ok().and_then(|place| reads.get(place).cloned().map(Ok))
                }
                Err(error) => Some(Err(error.clone())),
            };
            // Its caller may have left.
            got.and_then(|got| answer.send(got).ok());
        }
    }
}
