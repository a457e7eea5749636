//! Frees the disk space and memory of dropped ledgers.
//!
//! For each such ledger, once no call reads it any more:
//!
//! 1. its rows are deleted, with the files that hold nothing else;
//! 2. the files that it shares with other ledgers are rewritten, if there is room for that;
//! 3. the snapshot, which links the old files, is replaced;
//! 4. it is taken off the list.
//!
//! *Crash here:* the ledger is still on the list, and the next start begins again.

use std::time::Duration;

use tokio::runtime::Handle;

use crate::{
    background::thread::{BackgroundThread, Stop},
    consensus::Consensus,
    context::NodeContext,
    signer::Signer,
    store::{
        faults::StoreFault,
        log::LogStore,
        state::{LedgerView, OlderFiles},
    },
    throttle::{Load, Rates, Throttle},
};

/// It has to keep up with clients that never pause.
const RATES: Rates = Rates { idle: 0, busy: 32 << 20 };

/// Interval between checks whether there is work, whether it is done, or whether the node is stopping.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Time between two attempts to replace the snapshot, each of which flushes the state.
const SNAPSHOT_EVERY: Duration = Duration::from_secs(10);

/// Pause before a ledger is tried again for which the disk had no room.
const RETRY_AFTER: Duration = Duration::from_secs(60);

pub fn start(node: &NodeContext, log: &LogStore, consensus: &Consensus, signer: &Signer) -> BackgroundThread {
    let (node, log, consensus, signer) = (node.clone(), log.clone(), consensus.clone(), signer.clone());
    let runtime = Handle::current();
    BackgroundThread::start("reclaim", move |stop| {
        Worker { node, log, consensus, signer, runtime, stop }.run()
    })
}

struct Worker {
    node: NodeContext,
    log: LogStore,
    consensus: Consensus,
    signer: Signer,
    runtime: Handle,
    stop: Stop,
}

impl Worker {
    fn run(&self) {
        let fault = loop {
            if let Err(fault) = self.round().and_then(|pause| self.sleep(pause)) {
                break fault;
            }
        };
        if !self.is_stopping() {
            self.node.health.fail(fault.to_string());
        }
    }

    fn is_stopping(&self) -> bool {
        self.stop.is_asked() || !self.node.health.is_good()
    }

    /// Fails, which ends the work, if the node is stopping.
    fn sleep(&self, time: Duration) -> Result<(), StoreFault> {
        let until = self.node.clock.monotonic().saturating_add(time);
        while !self.is_stopping() {
            if self.node.clock.monotonic() >= until {
                return Ok(());
            }
            std::thread::sleep(LOOK_EVERY);
        }
        Err(StoreFault::io("freeing disk space", "the node is stopping"))
    }

    /// Returns how long to pause afterwards.
    fn round(&self) -> Result<Duration, StoreFault> {
        let (ledgers, mut pause) = (self.node.state.view().unreclaimed()?, LOOK_EVERY);
        for ledger in ledgers {
            let name = &ledger.head().name;
            self.signer.forget_dropped(name);
            if !ledger.is_reclaimable()? {
                continue;
            }
            if self.reclaim(&ledger)? {
                tracing::info!(ledger = %name, "freed the disk space of a dropped ledger");
            } else {
                tracing::warn!(ledger = %name, "too little free disk space to compact what is left of a dropped ledger");
                pause = RETRY_AFTER;
            }
        }
        Ok(pause)
    }

    /// False if the disk has no room to finish.
    fn reclaim(&self, ledger: &LedgerView) -> Result<bool, StoreFault> {
        let (state, log) = (&self.node.state, self.log.clone());
        let mut throttle =
            Throttle::new(RATES, Load::new(move || log.appended_bytes()), self.node.clock.clone());
        let mut step = |bytes| {
            throttle.spend_unless(bytes, || self.is_stopping());
            self.sleep(Duration::ZERO)
        };
        let deleted = state.delete_dropped(ledger)?;
        let Some(rewritten) = state.compact_dropped(ledger, &mut step)? else {
            // Releasing the deleted files may make the room.
            return self.release(&deleted).map(|()| false);
        };
        self.release(&rewritten)?;
        state.forget_dropped(ledger).map(|()| true)
    }

    /// Waits until these files are gone. A follower that fetches the previous snapshot, or a scrub, may use them for a while.
    fn release(&self, older: &OlderFiles) -> Result<(), StoreFault> {
        let mut next = Duration::ZERO;
        while self.node.state.has_older(older)? {
            let now = self.node.clock.monotonic();
            if now >= next {
                drop(self.runtime.block_on(self.consensus.renew_snapshot()));
                next = now.saturating_add(SNAPSHOT_EVERY);
            }
            self.sleep(LOOK_EVERY)?;
        }
        Ok(())
    }
}
