//! What the writer and the trail do with chunks, without a cluster.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::file::resume::{Committed, Saved};
use crate::position::Position;
use crate::sink::Chunk;

/// A fault that the checks must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// A restart loads the position before the last.
    StalePosition,
    /// A position is stored without its events.
    LostEvents,
    /// A position is off by one byte.
    WrongOffset,
    /// The position of late lines is stored without them.
    LostLateLines,
    /// Late lines are stored without their position.
    ForgottenLateLines,
}

#[derive(Default)]
pub(super) struct Store {
    pub(super) pending: VecDeque<Chunk>,
    pub(super) events: Vec<Bytes>,
    pub(super) batches: Vec<(String, Vec<Committed>)>,
    /// The number of batches in ledgers that cannot be read.
    pub(super) unreadable: usize,
    pub(super) fault: Option<Fault>,
}

impl Store {
    /// Commits one batch of at most this many chunks.
    pub(super) fn commit(&mut self, mut chunks: usize) {
        let Some(Chunk { mut events, position: Some(mut position), .. }) = self.pending.pop_front() else {
            return;
        };
        while chunks > 1
            && let Some(joined) = self.pending.front().and_then(|next| position.join(next.position?))
        {
            events.extend(self.pending.pop_front().unwrap().events);
            (position, chunks) = (joined, chunks - 1);
        }
        if self.fault == Some(Fault::WrongOffset) {
            position.end += 1;
        }
        match self.fault.filter(|_| position.is_late) {
            Some(Fault::LostLateLines) => events.clear(),
            Some(Fault::ForgottenLateLines) => return self.events.extend(events),
            _ => {}
        }
        let committed =
            |event: &Bytes| Committed { length: event.len().try_into().unwrap(), value: Some(event.clone()) };
        self.batches.push((serde_json::json!(position).to_string(), events.iter().map(committed).collect()));
        if self.fault != Some(Fault::LostEvents) || self.batches.len() != 5 {
            self.events.extend(events);
        }
    }

    /// Erases the events of the last batches.
    pub(super) fn erase(&mut self, batches: usize) {
        let events = self.batches.iter_mut().rev().take(batches).flat_map(|(_, events)| events);
        events.for_each(|event| event.value = None);
    }

    /// Rotates the trail and drops the ledger, which leaves only the carried position.
    pub(super) fn drop_ledger(&mut self) {
        self.unreadable = self.batches.len();
    }

    pub(super) fn load(&self) -> Option<Saved> {
        let parse = |json: &str| serde_json::from_str::<Position>(json).unwrap();
        let count = self.batches.len()
            - usize::from(self.fault == Some(Fault::StalePosition) && self.batches.len() > 1);
        let mut saved = Saved { position: parse(&self.batches[..count].last()?.0), events: Vec::new() };
        for (json, events) in self.batches[self.unreadable.min(count)..count].iter().rev() {
            let earlier = parse(json);
            if !saved.events.is_empty()
                || (earlier.end, earlier.lengths) != (saved.position.end, saved.position.lengths)
            {
                break;
            }
            saved.position.start = earlier.start;
            saved.events = if earlier.is_late { Vec::new() } else { events.clone() };
        }
        Some(saved)
    }
}
