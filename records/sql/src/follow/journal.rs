//! The file in which a follower keeps what it has reported, and the events that it may have to repeat.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use quorate_base::files::{Readers, options};
use quorate_base::time::rfc3339;
use quorate_client::Micros;
use quorate_client::files::{FileError, write_atomically};
use quorate_core::hash::sha256;
use quorate_notary::Release;
use serde::{Deserialize, Serialize};

use super::error::FollowError;
use super::event::{Event, News};

const FORMAT: u32 = 1;
/// The delivered events that are kept. Those that are not delivered are never dropped.
const KEPT: u64 = 1_000;

#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    state: State,
    _lock: File,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct State {
    format: u32,
    ledger: String,
    product: Option<String>,
    /// A run without the webhook must not take its events.
    has_webhook: bool,
    /// By [topic](News::topic), the facts that held in the last state.
    known: BTreeMap<String, BTreeSet<String>>,
    /// The cursor before the first of `events`.
    dropped: u64,
    delivered: u64,
    events: VecDeque<Event>,
}

impl Journal {
    pub(super) fn open(
        path: &Path,
        ledger: &str,
        product: Option<String>,
        has_webhook: bool,
    ) -> Result<Self, FollowError> {
        // The journal itself is replaced by every write, so it cannot hold the lock.
        let lock_path = path.with_added_extension("lock");
        let lock = options(Readers::Owner)
            .append(true)
            .open(&lock_path)
            .map_err(FileError::io("create", &lock_path))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => FollowError::Locked(path.to_owned()),
            TryLockError::Error(error) => FileError::io("lock", &lock_path)(error).into(),
        })?;
        let is_own = |it: &State| {
            it.format == FORMAT
                && it.ledger == ledger
                && it.product == product
                && it.has_webhook == has_webhook
        };
        let state = match std::fs::read(path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .ok()
                .filter(is_own)
                .ok_or_else(|| FollowError::NotAJournal(path.to_owned()))?,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                State { format: FORMAT, ledger: ledger.to_owned(), product, has_webhook, ..State::default() }
            }
            Err(error) => return Err(FileError::io("read", path)(error).into()),
        };
        Ok(Self { path: path.to_owned(), state, _lock: lock })
    }

    /// Adds an event for each of these conditions that is news.
    pub(super) fn record(
        &mut self,
        mut conditions: Vec<News>,
        size: u64,
        now: Micros,
    ) -> Result<(), FileError> {
        // A retraction can remove a whole release.
        let topics: BTreeSet<_> = conditions.iter().map(|it| it.topic().0).collect();
        let gone =
            self.state.known.keys().filter(|topic| !topics.contains(*topic) && Release::parse(topic).is_ok());
        conditions.extend(gone.map(|release| News::ReleaseClear { release: release.clone() }));
        let mut known = BTreeMap::new();
        for news in conditions {
            let (topic, facts) = news.topic();
            let facts: BTreeSet<_> = facts.into_iter().cloned().collect();
            let is_news = match self.state.known.get(&topic) {
                Some(before) => facts.is_empty() || !facts.is_subset(before),
                None => !facts.is_empty(),
            };
            if is_news {
                self.push(news, size, now);
            }
            known.extend((!facts.is_empty()).then_some((topic, facts)));
        }
        // Every event changes what is known.
        if std::mem::replace(&mut self.state.known, known) == self.state.known { Ok(()) } else { self.save() }
    }

    /// Adds an event that is not about a state of the ledger.
    pub(super) fn announce(&mut self, news: News, size: u64, now: Micros) -> Result<(), FileError> {
        self.push(news, size, now);
        self.save()
    }

    fn push(&mut self, news: News, size: u64, now: Micros) {
        let (cursor, time, ledger) = ((self.last() + 1).to_string(), rfc3339(now), self.state.ledger.clone());
        let id = sha256(&[format!("{cursor} {time} {ledger} {}", news.topic().0).as_bytes()]).to_string();
        self.state.events.push_back(Event { cursor, id, time, ledger, size: size.to_string(), news });
    }

    /// The cursor of the newest event.
    pub(super) fn last(&self) -> u64 {
        self.state.dropped + self.state.events.len() as u64
    }

    pub(super) const fn delivered(&self) -> u64 {
        self.state.delivered
    }

    /// The event that follows a cursor.
    pub(super) fn after(&self, cursor: u64) -> Option<&Event> {
        self.state.events.get(usize::try_from(cursor.checked_sub(self.state.dropped)?).ok()?)
    }

    /// Makes the events after this cursor those that are still to be delivered.
    pub(super) fn set_delivered(&mut self, cursor: u64) -> Result<(), FollowError> {
        let (first, last) = (self.state.dropped, self.last());
        if !(first..=last).contains(&cursor) {
            return Err(FollowError::Cursor { first, last });
        }
        if std::mem::replace(&mut self.state.delivered, cursor) == cursor {
            return Ok(());
        }
        while self.state.dropped + KEPT < cursor {
            self.state.events.pop_front();
            self.state.dropped += 1;
        }
        Ok(self.save()?)
    }

    fn save(&self) -> Result<(), FileError> {
        write_atomically(
            &self.path,
            &serde_json::to_vec(&self.state).expect("a journal contains only strings and numbers"),
        )
    }
}
