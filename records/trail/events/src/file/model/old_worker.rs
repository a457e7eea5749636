//! A worker that goes on writing to the renamed log during a graceful reload, and what the follower owes it.

use std::collections::BTreeSet;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

/// The start of each of its lines.
pub(super) const PREFIX: &str = "late";

pub(super) struct OldWorker {
    /// Its own, so that the seeds of the runs without a worker keep their outcomes.
    random: SmallRng,
    /// Each line, with the number of the rotation that renamed its file.
    lines: Vec<(usize, String)>,
    /// The rotation whose file the running follower is known to have open.
    watched: Option<usize>,
    /// The lines that were written to such a file. They must arrive even if it is compressed or rotated again.
    held: Vec<usize>,
    /// The lines that must be stored.
    due: BTreeSet<usize>,
}

impl OldWorker {
    pub(super) fn new(seed: u64) -> Self {
        let random = SmallRng::seed_from_u64(!seed);
        Self { random, lines: Vec::new(), watched: None, held: Vec::new(), due: BTreeSet::new() }
    }

    /// Sometimes returns a line to write.
    pub(super) fn next_line(&mut self, rotation: usize) -> Option<String> {
        if !self.random.random_ratio(1, 4) {
            return None;
        }
        let line = format!("{PREFIX}{:05}{}", self.lines.len(), "x".repeat(self.random.random_range(0..50)));
        self.held.extend((self.watched == Some(rotation)).then_some(self.lines.len()));
        self.lines.push((rotation, line.clone()));
        Some(line + "\n")
    }

    /// Whether the follower now gets the time to move on to the new file, after which the worker's lines are really late.
    pub(super) fn lingers(&mut self) -> bool {
        self.random.random_ratio(1, 6)
    }

    pub(super) fn follower_has_started(&mut self) {
        self.watched = None;
        self.held.clear();
    }

    /// The follower has committed all there is, and a line of the new file. `open` is the rotation whose file is still written to.
    pub(super) fn follower_has_settled(&mut self, open: Option<usize>) {
        self.due.extend(self.held.drain(..));
        self.due.extend((0..self.lines.len()).filter(|number| Some(self.lines[*number].0) == open));
        self.watched = open;
    }

    pub(super) fn check(&self, events: &[Bytes], has_reports: bool) -> Result<(), String> {
        let mut stored = BTreeSet::new();
        for event in events.iter().filter(|event| event.starts_with(PREFIX.as_bytes())) {
            let number = self.lines.iter().position(|(_, line)| line.as_bytes() == event.as_ref());
            let is_next = |number: &usize| {
                stored.range(*number..).all(|later: &usize| self.lines[*later].0 != self.lines[*number].0)
            };
            let number =
                number.filter(is_next).ok_or_else(|| format!("repeated, reordered or cut: {event:?}"))?;
            stored.insert(number);
        }
        match self.due.difference(&stored).next() {
            Some(number) if !has_reports => Err(format!("silent loss of the late line {number}")),
            _ => Ok(()),
        }
    }
}
