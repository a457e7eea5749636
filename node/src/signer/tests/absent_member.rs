//! The requests to a member that does not respond do not grow with the number of ledgers.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt as _, future};
use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};
use quorate_ledger::outcome::NewCheckpoint;
use quorate_proto::peer::v1 as pb;
use tokio::time::sleep;

use super::waiting::{Learner, signed};
use crate::{
    consensus::{PeerAnswer, PeerError},
    signer::{Outbox, Requirement, missing_cosignatures::ASK_EVERY, signer::to_wire},
    store::state::testing::{START, apply_to, block, put, request},
    sync::lock,
};

const LEDGERS: [&str; 5] = ["a", "b", "c", "d", "e"];
const ROUNDS: u32 = 20;

/// Three members that send their cosignatures only on request. The third can be down.
#[derive(Default)]
struct Members {
    heads: Mutex<BTreeMap<LedgerName, NewCheckpoint>>,
    is_third_down: AtomicBool,
    /// How long a request to a member that is down takes to fail.
    fails_after: Duration,
    failed_requests: Mutex<Vec<LedgerName>>,
}

impl Outbox for Members {
    fn send(&self, _: Vec<pb::Cosignature>) {}

    fn pause_batching(&self) {}

    fn ask(
        &self,
        node: NodeId,
        ledger: LedgerName,
        _: TreeSize,
        _: bool,
    ) -> PeerAnswer<Vec<pb::Cosignature>> {
        if node.get() == 3 && self.is_third_down.load(Ordering::Relaxed) {
            lock(&self.failed_requests).push(ledger);
            return sleep(self.fails_after).map(|()| Err(PeerError::failed(3, "it is down"))).boxed();
        }
        let sign =
            |head: &NewCheckpoint| to_wire(&ledger, head.size, &signed(node.get().try_into().unwrap(), head));
        future::ok(lock(&self.heads).get(&ledger).map(sign).into_iter().collect()).boxed()
    }
}

impl Members {
    async fn write_to_all_ledgers(&self, node: &Learner, idempotency_key: &str) {
        let block = block(START, LEDGERS.map(|name| request(name, idempotency_key, [put(b"k", b"v")])));
        let checkpoints = apply_to(&node.signer.0.context.state, &block, None).unwrap().outcome.checkpoints;
        assert_eq!(checkpoints.len(), LEDGERS.len());
        for checkpoint in checkpoints {
            node.enter(&checkpoint).await;
            lock(&self.heads).insert(checkpoint.ledger.clone(), checkpoint);
        }
    }

    /// Whether every ledger has this many cosignatures already.
    fn have_signed(&self, node: &Learner, cosigners: usize) -> bool {
        let required = Requirement::nodes(cosigners);
        lock(&self.heads)
            .values()
            .all(|head| node.signer.newest_meeting(&head.ledger, &required) == head.size)
    }
}

#[tokio::test(start_paused = true)]
async fn an_absent_member_gets_one_request_a_round_and_all_of_them_when_it_returns() {
    // The port of a killed process refuses connections, while requests to a stopped one time out.
    for fails_after in [Duration::ZERO, Duration::from_secs(2)] {
        let members = Arc::new(Members { fails_after, ..Members::default() });
        let node = Learner::with_peers(Arc::clone(&members) as _).await;
        for name in LEDGERS {
            node.enter(&node.apply(name)).await;
        }
        for outage in ["first", "second"] {
            members.is_third_down.store(true, Ordering::Relaxed);
            members.write_to_all_ledgers(&node, outage).await;
            sleep(ASK_EVERY * ROUNDS).await;

            lock(&members.failed_requests).clear();
            members.write_to_all_ledgers(&node, &format!("{outage}, later")).await;
            sleep(ASK_EVERY * ROUNDS).await;
            let failed = std::mem::take(&mut *lock(&members.failed_requests));
            assert!(
                failed.len() <= ROUNDS as usize + 1 && failed.iter().all(LedgerName::is_system),
                "{failed:?}"
            );
            assert!(members.have_signed(&node, 2) && !members.have_signed(&node, 3));

            members.is_third_down.store(false, Ordering::Relaxed);
            sleep(fails_after + ASK_EVERY + Duration::from_millis(10)).await;
            assert!(members.have_signed(&node, 3));
        }
        // Ends the signer's tasks before its files are removed.
        node.signer.0.context.health.fail("the test is over".to_owned());
    }
}
