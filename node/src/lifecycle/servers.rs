//! The servers of a node: stopped together, with a little time for calls in flight.

use std::{future::Future, time::Duration};

use tokio::{sync::watch, task::JoinSet};

/// How long calls in flight may take when the node stops.
const DRAIN: Duration = Duration::from_secs(3);

/// Running servers. Dropping this closes their ports.
pub(super) struct Servers {
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl Servers {
    pub(super) fn new() -> Self {
        Self { stop: watch::Sender::new(false), tasks: JoinSet::new() }
    }

    /// Completes when the servers must stop.
    pub(super) fn stopping(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stop = self.stop.subscribe();
        async move {
            // An error means that the node is gone, which is a stop too.
            drop(stop.wait_for(|stop| *stop).await);
        }
    }

    pub(super) fn spawn(&mut self, server: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(server);
    }

    /// Stops them; connections that are still in use after a while are closed. Their ports can be bound again on return.
    pub(super) async fn stop(mut self) {
        self.stop.send_replace(true);
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        if tokio::time::timeout(DRAIN, ended).await.is_err() {
            tracing::info!("closing connections that are still in use");
            self.tasks.shutdown().await;
        }
    }
}
