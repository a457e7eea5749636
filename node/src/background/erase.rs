//! Removes the bytes of erased values from this node's disks.
//!
//! An erase replaces a row, and reads find nothing more. The bytes stay in older files: of the state, of its snapshots, and
//! of the Raft log, which holds the block that wrote them. The state lists what was erased
//! ([`ErasedValue`]). This thread takes values from that list, several at once:
//!
//! 1. the files of the state that hold them are rewritten;
//! 2. a new snapshot takes the place of the one before, which links the old files;
//! 3. the log is purged, which that snapshot allows, until none of the segments is left that it had at first;
//! 4. the values are taken off the list.
//!
//! After each step it waits until no older file is left, whoever used it: a follower that fetches the snapshot, a scrub.
//!
//! *Crash here:* the values are still on the list, and the next start begins anew. Nothing is purged that could not be
//! purged at any time: the limits of the log and of certified snapshots hold here too.
//!
//! It rests between rounds, however often values are erased, and rewrites files as fast as scrubbing reads.

use std::time::Duration;

use tokio::runtime::Handle;

use crate::{
    activity::Erasing,
    background::thread::{BackgroundThread, Stop},
    config,
    consensus::Consensus,
    context::NodeContext,
    store::{
        faults::StoreFault,
        log::{LogStore, next_index},
        state::ErasedValue,
    },
    throttle::{Load, Rates, Throttle},
};

/// Interval between checks whether there is work, whether something is done, or whether the node is stopping.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Time between two attempts to replace the snapshot, each of which flushes the state.
const SNAPSHOT_EVERY: Duration = Duration::from_secs(10);

/// Time between two attempts to purge the log: it is in use while it is sent.
const PURGE_EVERY: Duration = Duration::from_secs(1);

/// After each round it rests so many times as long as the round took.
const RESTS: u32 = 9;

/// The longest rest. A round that took hours has mostly waited, for example for a slow follower, and must not delay the next for days.
const LONGEST_REST: Duration = Duration::from_secs(60 * 60);

/// Values of one round.
const AT_ONCE: usize = 10_000;

/// Starts the thread that destroys what is erased from the state and the log of a node. It may read and write as fast as
/// `settings` allow. What it waits for is written to `shown`.
pub fn start(
    node: &NodeContext,
    log: &LogStore,
    consensus: &Consensus,
    settings: &config::Scrub,
    shown: &Erasing,
) -> BackgroundThread {
    let rates = Rates { idle: settings.bytes_per_second, busy: settings.busy_bytes_per_second };
    let (node, log, consensus, shown) = (node.clone(), log.clone(), consensus.clone(), shown.clone());
    let runtime = Handle::current();
    BackgroundThread::start("erase", move |stop| {
        Worker { node, log, consensus, runtime, rates, shown, stop }.run();
    })
}

fn rest_after(round: Duration) -> Duration {
    round.saturating_mul(RESTS).min(LONGEST_REST)
}

struct Worker {
    node: NodeContext,
    log: LogStore,
    consensus: Consensus,
    runtime: Handle,
    rates: Rates,
    shown: Erasing,
    stop: Stop,
}

impl Worker {
    fn run(&self) {
        let clock = &self.node.clock;
        while !self.is_stopping() {
            let began = clock.monotonic();
            match self.round() {
                Ok(()) => {}
                Err(_) if self.is_stopping() => return,
                Err(fault) => return self.node.health.fail(fault.to_string()),
            }
            self.shown.waits_for("");
            let ended = clock.monotonic();
            let until = ended.saturating_add(rest_after(ended.saturating_sub(began)));
            std::thread::sleep(LOOK_EVERY);
            while clock.monotonic() < until && !self.is_stopping() {
                std::thread::sleep(LOOK_EVERY);
            }
        }
    }

    fn is_stopping(&self) -> bool {
        self.stop.is_asked() || !self.node.health.is_good()
    }

    /// Ends the round if the node is stopping.
    fn go_on(&self) -> Result<(), StoreFault> {
        if self.is_stopping() { Err(StoreFault::io("erasing", "the node is stopping")) } else { Ok(()) }
    }

    /// Destroys what is on the list.
    fn round(&self) -> Result<(), StoreFault> {
        let state = &self.node.state;
        let log = self.log.clone();
        let load = Load::new(move || log.appended_bytes());
        let mut throttle = Throttle::new(self.rates, load, self.node.clock.clone());
        let mut step = |bytes| {
            throttle.spend_unless(bytes, || self.is_stopping());
            self.go_on()
        };
        if !state.view().lists_erased() {
            self.shown.waits_for("a look at all that an earlier release stored");
            state.list_earlier(&mut step)?;
        }
        let erased = state.erased(AT_ONCE)?;
        let Some(last) = erased.iter().map(ErasedValue::entry).max() else { return Ok(()) };
        let values = erased.iter().filter(|value| !value.is_log()).count();
        if values == 0 {
            tracing::info!("purging the older part of the log, in case it holds erased values");
        } else {
            tracing::info!(values, "destroying what was erased");
        }
        let sealed = self.runtime.block_on(self.log.seal());
        // A segment goes as a whole, with the entries that came after the erase.
        let last = || last.max(self.log.last_in(sealed).unwrap_or(0));
        self.shown.waits_for("the files that hold them to be rewritten");
        let older = state.rewrite_erased(&erased, &mut step)?;
        self.wait(
            "a new snapshot of the state: a majority has to sign it, and a follower or a scrub may still use the one before",
            SNAPSHOT_EVERY,
            || drop(self.runtime.block_on(self.consensus.renew_snapshot())),
            || Ok(!state.has_older(&older)? && next_index(self.consensus.status().borrow().flushed) > last()),
        )?;
        self.wait(
            "the log to be purged",
            PURGE_EVERY,
            || self.consensus.purge(last()),
            || Ok(next_index(self.log.bounds().purged) > last()),
        )?;
        self.wait(
            "the files of the log to be removed",
            Duration::MAX,
            || {},
            || self.log.has_files(sealed).map(|has| !has),
        )?;
        state.forget_erased(&erased, &older)?;
        if values > 0 {
            tracing::info!(values, "what was erased is destroyed on this node");
        }
        Ok(())
    }

    /// Waits until something is `done`, and does `again` from time to time, which brings it about.
    fn wait(
        &self,
        what: &str,
        every: Duration,
        again: impl Fn(),
        done: impl Fn() -> Result<bool, StoreFault>,
    ) -> Result<(), StoreFault> {
        self.shown.waits_for(what);
        let mut next = Duration::ZERO;
        while !done()? {
            self.go_on()?;
            let now = self.node.clock.monotonic();
            if now >= next {
                again();
                next = now.saturating_add(every);
            }
            std::thread::sleep(LOOK_EVERY);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_that_waited_for_hours_does_not_delay_the_next_for_days() {
        assert_eq!(rest_after(Duration::from_secs(2)), Duration::from_secs(18));
        assert_eq!(rest_after(Duration::from_secs(6 * 60 * 60)), LONGEST_REST);
    }
}
