//! What every part of a node needs: its identity, its cluster, the applied state and its health.

use std::sync::Arc;

use quorate_core::position::NodeId;

use crate::{
    clock::Clock,
    config::{Limits, cluster::Cluster},
    health::Health,
    store::state::StateStore,
};

/// Created once at the start, and given to each part. Cheap to clone.
#[derive(Clone)]
pub struct NodeContext {
    pub id: NodeId,
    /// The cluster file: id, origin and founders.
    pub cluster: Arc<Cluster>,
    /// The one source of time.
    pub clock: Clock,
    /// Where faults are reported, and whether there was one.
    pub health: Health,
    /// The applied state.
    pub state: Arc<StateStore>,
    /// Limits of calls and blocks.
    pub limits: Arc<Limits>,
}

#[cfg(test)]
impl NodeContext {
    /// Node 1 of a cluster without founders.
    pub(crate) fn of_test(state: Arc<StateStore>, clock: Clock) -> Self {
        use quorate_core::name::{ClusterId, ClusterOrigin};
        let id = ClusterId::new([0x44; 16]);
        let cluster = Cluster {
            id,
            origin: ClusterOrigin::new("ledger.example/test", &id).unwrap(),
            members: std::collections::BTreeMap::new(),
            settings: quorate_ledger::view::Settings::default(),
            continues: None,
            first_client: None,
            hardening: None,
            joined: None,
            moved: std::collections::BTreeMap::new(),
        };
        let (cluster, limits) = (Arc::new(cluster), Arc::new(Limits::default()));
        Self { id: NodeId::new(1), cluster, clock, health: Health::new(), state, limits }
    }
}
