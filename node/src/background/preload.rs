//! Fills the cache of the state tree after a start, and with what the check of an installed snapshot has not left in it.
//!
//! Writes to random keys would fill it too, but with several reads from the disk for each bucket, and for minutes. In the order of
//! the keys, each block of a file is read once. So this work does not yield to writes, which would only read more for it, and it begins
//! before the log is checked and applied again.
//!
//! Contract: only the cache changes, and only as far as it has room. No view is held during a pause.

use std::{sync::Arc, time::Duration};

use crate::{
    background::thread::BackgroundThread,
    health::Health,
    store::state::{Preload, StateStore},
};

/// Buckets in a step: enough for the files to be read ahead.
const BUCKETS: usize = 1_024;

/// Interval between checks whether the state was replaced or the node is stopping.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Has let go of the store when it is dropped, so that a start that fails after it leaves nothing open.
#[derive(Debug)]
pub struct Preloading(BackgroundThread);

impl Drop for Preloading {
    fn drop(&mut self) {
        self.0.stop();
    }
}

#[must_use]
pub fn start(state: &Arc<StateStore>, health: &Health) -> Preloading {
    let (state, health) = (Arc::clone(state), health.clone());
    Preloading(BackgroundThread::start("preload", move |stop| {
        let mut preload = Preload::default();
        while !stop.is_asked() && health.is_good() {
            let step = preload.step(&state.view(), BUCKETS);
            match step {
                Ok(true) => {}
                Ok(false) => std::thread::sleep(LOOK_EVERY),
                // Nothing of it was used. The write, read or scrub that needs it stops the node.
                Err(fault) => {
                    tracing::warn!(%fault, "a part of the state tree cannot be read ahead of its use")
                }
            }
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::state::testing::cache::{cold, filled, stats};

    #[test]
    fn the_thread_that_preloads_needs_only_the_store_and_lets_go_of_it_when_dropped() {
        let mut rig = filled();
        let store = Arc::new(cold(&mut rig));
        let preloading = start(&store, &Health::new());
        let is_complete = |_| {
            std::thread::sleep(Duration::from_millis(10));
            let stats = stats(&store);
            stats.cache_misses == stats.buckets
        };
        assert!((0..6_000).any(is_complete));
        drop(preloading);
        assert_eq!(Arc::strong_count(&store), 1);
    }
}
