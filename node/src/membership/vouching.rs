//! A leader of which this node has seen the invitation, and not the registration.
//!
//! Who has only an invitation is refused. But a node that fell behind between the two would refuse the only one from which it can
//! learn better. So it asks the nodes that it knows who leads, and admits the one that they name.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use quorate_core::position::NodeId;
use tokio::sync::Mutex;

use crate::peer::Peers;

/// Between two rounds of questions, however often strangers call.
const PAUSE: Duration = Duration::from_secs(1);

/// Clones share it.
#[derive(Clone)]
pub(crate) struct Vouching {
    peers: Peers,
    /// The last invited node that another one has named as its leader; 0: none.
    leader: Arc<AtomicU64>,
    asking: Arc<Mutex<()>>,
}

impl Vouching {
    pub(crate) fn new(peers: &Peers) -> Self {
        Self { peers: peers.clone(), leader: Arc::default(), asking: Arc::default() }
    }

    /// Whether others have said that this node leads. If not, they are asked, for its next call.
    pub(crate) fn admits(&self, invited: NodeId) -> bool {
        let is_named = self.leader.load(Ordering::Relaxed) == invited.get();
        if !is_named && let Ok(asking) = Arc::clone(&self.asking).try_lock_owned() {
            let this = self.clone();
            tokio::spawn(async move {
                let others = this.peers.known().into_iter().filter(|other| *other != invited);
                if join_all(others.map(|other| this.peers.followed_by(other))).await.contains(&Some(invited))
                {
                    this.leader.store(invited.get(), Ordering::Relaxed);
                }
                tokio::time::sleep(PAUSE).await;
                drop(asking);
            });
        }
        is_named
    }
}
