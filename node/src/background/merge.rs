//! Keeps the number of the state's files down, by merging small ones.

use std::time::Duration;

use crate::{
    background::thread::BackgroundThread,
    context::NodeContext,
    health::DiskGuard,
    store::log::LogStore,
    throttle::{Load, Rates, Throttle},
};

/// It has to keep up with clients that never pause.
const RATES: Rates = Rates { idle: 0, busy: 32 << 20 };

/// Free space that it needs above the reserve. A snapshot keeps the small files for a while, and that must not stop writes.
const ROOM_BYTES: u64 = 1 << 30;

/// Pause when there is nothing to merge. Listing the files holds up RocksDB's own work.
const REST: Duration = Duration::from_secs(60);

/// Interval between checks whether the node is stopping.
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub fn start(node: &NodeContext, log: &LogStore, disk: &DiskGuard) -> BackgroundThread {
    let (node, log, disk) = (node.clone(), log.clone(), disk.clone());
    BackgroundThread::start("merge", move |stop| {
        let mut pace = Throttle::new(RATES, Load::new(move || log.appended_bytes()), node.clock.clone());
        let mut rests_until = Duration::ZERO;
        while !stop.is_asked() && node.health.is_good() {
            if node.clock.monotonic() < rests_until || !disk.has_room_for(ROOM_BYTES) {
                std::thread::sleep(LOOK_EVERY);
                continue;
            }
            match node.state.merge_small_files() {
                Ok(Some(bytes)) => pace.spend_unless(bytes, || stop.is_asked()),
                Ok(None) => rests_until = node.clock.monotonic().saturating_add(REST),
                Err(fault) => node.health.fail(fault.to_string()),
            }
        }
    })
}
