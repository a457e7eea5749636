//! The scrubber: now and then reads everything stored again, and recomputes it.
//!
//! Disks decay silently, and nobody notices until the data is read. So a thread goes through the whole state
//! (every leaf, tile, operation, content and index, against the roots: `StateStore::scrub`) and through the
//! Raft log (every entry, marker and record against its checksum: [`LogStore::scrub`]), at a rate that leaves
//! the disk to clients ([`Throttle`]).
//!
//! A start skips the older segments of the log, so the log alone is also checked once after such a start.
//!
//! Damage is a fault: this node stops, keeps its files, and must be replaced. Nothing is repaired. Damage to
//! the state is also recorded in its directory, so that a restart does not forget it
//! (`StateStore::condemn`).
//!
//! *Crash here:* the next start begins a new pass; the time of the last complete one is in the state
//! directory. Caveats: rows cached in memory are read from there, not from the disk; the copy made for a pass
//! keeps the space of files that are replaced in the meantime; and a pass takes about one byte of memory for each key.

use std::time::Duration;

use quorate_core::position::Micros;

use crate::{
    activity::Scrubbing,
    background::thread::{BackgroundThread, Stop},
    config,
    context::NodeContext,
    store::{faults::StoreFault, log::LogStore, state::Step},
    throttle::{Load, Rates, Throttle},
};

/// Pause after a start, when the node has other things to do.
const REST: Duration = Duration::from_secs(60);

/// Interval between checks whether a pass is due or the node is stopping.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Starts the scrubber of a node's state and `log`, unless it is turned off. Its progress is written to
/// `shown`.
pub fn start(
    node: &NodeContext,
    log: &LogStore,
    settings: &config::Scrub,
    shown: &Scrubbing,
) -> BackgroundThread {
    shown.change(|shown| shown.passed_at = node.state.scrubbed_at());
    if settings.interval_hours == 0 {
        return BackgroundThread::default();
    }
    let (node, log, settings, shown) = (node.clone(), log.clone(), settings.clone(), shown.clone());
    BackgroundThread::start("scrub", move |stop| Worker { node, log, settings, shown, stop }.run())
}

struct Worker {
    node: NodeContext,
    log: LogStore,
    settings: config::Scrub,
    shown: Scrubbing,
    stop: Stop,
}

impl Worker {
    fn run(&self) {
        self.begin();
        let begun = self.node.clock.monotonic();
        let mut is_log_due = self.log.skipped_segments();
        while !self.stopped() {
            let rested = self.node.clock.monotonic().saturating_sub(begun) >= REST;
            if rested && std::mem::take(&mut is_log_due) && !self.is_due() && !self.check_log() {
                return;
            }
            if rested && self.is_due() && !self.pass() {
                return;
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    /// An empty store needs no pass: what a new node receives is verified as it arrives, and had no time to
    /// decay.
    fn begin(&self) {
        let state = &self.node.state;
        if state.scrubbed_at().is_none() && state.view().applied().last.is_none() {
            self.note_passed(self.node.clock.now());
        }
    }

    fn note_passed(&self, now: Micros) {
        self.shown.change(|shown| shown.passed_at = Some(now));
        if let Err(fault) = self.node.state.note_scrubbed(now) {
            self.node.health.fail(fault.to_string());
        }
    }

    fn stopped(&self) -> bool {
        self.stop.is_asked() || !self.node.health.is_good()
    }

    fn is_due(&self) -> bool {
        let interval = Duration::from_secs(self.settings.interval_hours.saturating_mul(3_600));
        is_due(self.shown.now().passed_at, self.node.clock.now(), interval)
    }

    /// One pass; `false` if it was interrupted.
    fn pass(&self) -> bool {
        let (shown, NodeContext { clock, health, .. }) = (&self.shown, &self.node);
        shown.change(|shown| (shown.running, shown.read) = (true, 0));
        let began = clock.monotonic();
        let result = self.throttled(|step| self.log.scrub(step).and_then(|()| self.node.state.scrub(step)));
        shown.change(|shown| shown.running = false);
        match result {
            Ok(()) => {
                let (seconds, read) = (clock.monotonic().saturating_sub(began).as_secs(), shown.now().read);
                tracing::info!(seconds, read, "everything stored was read again and is intact");
                self.note_passed(clock.now());
                health.is_good()
            }
            Err(fault) => {
                self.fail(&fault);
                false
            }
        }
    }

    /// The log alone; `false` if that was interrupted.
    fn check_log(&self) -> bool {
        self.throttled(|step| self.log.scrub(step)).inspect_err(|fault| self.fail(fault)).is_ok()
    }

    /// Stops the node, unless the fault only says that the scrubber was stopped.
    fn fail(&self, fault: &StoreFault) {
        if !self.stopped() {
            metrics::counter!("quorate_scrub_damage_total").increment(1);
            self.condemn(fault);
            self.node.health.fail(format!("scrubbing found damage: {fault}"));
        }
    }

    fn condemn(&self, fault: &StoreFault) {
        if fault.is_damage()
            && let Err(error) = self.node.state.condemn(fault)
        {
            tracing::error!(%error, "the damage could not be recorded: the next start may not know about it");
        }
    }

    fn throttled(
        &self,
        read: impl FnOnce(&mut Step<'_>) -> Result<(), StoreFault>,
    ) -> Result<(), StoreFault> {
        let Self { settings, shown, log, .. } = self;
        let written = log.clone();
        let load = Load::new(move || written.appended_bytes());
        let rates = Rates { idle: settings.bytes_per_second, busy: settings.busy_bytes_per_second };
        let mut pace = Throttle::new(rates, load, self.node.clock.clone());
        let mut step = |bytes: u64| {
            shown.change(|shown| shown.read = shown.read.saturating_add(bytes));
            pace.spend_unless(bytes, || self.stopped());
            if self.stopped() { Err(StoreFault::io("the scrubber", "it was stopped")) } else { Ok(()) }
        };
        read(&mut step)
    }
}

/// Whether a pass is due. A last pass in the future does not count: the clock was wrong, then or now.
fn is_due(passed_at: Option<Micros>, now: Micros, interval: Duration) -> bool {
    let Some(passed) = passed_at.filter(|passed| *passed <= now) else { return true };
    now.get().saturating_sub(passed.get()) >= u64::try_from(interval.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
