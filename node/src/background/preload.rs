//! Fills the cache of the state tree after a start, and with what the check of an installed snapshot has not left in it.
//!
//! Writes to random keys would fill it too, but with several reads from the disk for each bucket, and for minutes. In the order of
//! the keys, each block of a file is read once.
//!
//! Contract: only the cache changes, and only as far as it has room. No view is held during a pause.

use std::time::Duration;

use crate::{
    background::{
        thread::BackgroundThread,
        throttle::{Load, Rates, Throttle},
    },
    context::NodeContext,
    store::{log::LogStore, state::Preload},
};

/// Buckets in a step: enough for the files to be read ahead.
const BUCKETS: usize = 1_024;

/// While clients write, ten million keys take at least half a minute.
const RATES: Rates = Rates { idle: 0, busy: 32 << 20 };

/// Interval between checks whether the state was replaced or the node is stopping.
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub fn start(node: &NodeContext, log: &LogStore) -> BackgroundThread {
    let (node, log) = (node.clone(), log.clone());
    BackgroundThread::start("preload", move |stop| {
        let mut pace = Throttle::new(RATES, Load::new(move || log.appended_bytes()), node.clock.clone());
        let mut preload = Preload::default();
        while !stop.is_asked() && node.health.is_good() {
            let step = preload.step(&node.state.view(), BUCKETS);
            match step {
                Ok(Some(bytes)) => pace.spend_unless(bytes, || stop.is_asked()),
                Ok(None) => std::thread::sleep(LOOK_EVERY),
                // Nothing of it was used. The write, read or scrub that needs it stops the node.
                Err(fault) => {
                    tracing::warn!(%fault, "a part of the state tree cannot be read ahead of its use")
                }
            }
        }
    })
}
