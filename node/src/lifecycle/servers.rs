//! The servers of a node: stopped together, with a little time for calls in flight.

use std::{future::Future, sync::Arc, time::Duration};

use tokio::{sync::watch, task::JoinSet};

use crate::{api::Stopped, http, tls::Listener};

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

/// The ports on which a node that does not take part says why: its files are damaged or missing, or it waits to be admitted.
/// No Raft runs behind them, so it cannot vote.
pub(super) struct StatusPorts {
    /// `None` while the certificate for it is missing.
    pub(super) client: Option<Listener>,
    pub(super) http: Listener,
}

/// Answers with `stopped` until `ended` completes, and returns its result. `serving` is called once the ports
/// are served.
pub(super) async fn say_why<T>(
    stopped: Stopped,
    ports: StatusPorts,
    ended: impl Future<Output = T>,
    serving: impl FnOnce(),
) -> T {
    let mut servers = Servers::new();
    let (source, http, on_http) = (Arc::new(stopped.clone()), ports.http.incoming(), servers.stopping());
    servers.spawn(http::serve(http, source, http::Deadlines::default(), on_http));
    if let Some(client) = ports.client {
        let (client, on_client) = (client.incoming(), servers.stopping());
        servers.spawn(async move {
            if let Err(error) = stopped.serve(client, on_client).await {
                tracing::error!(%error, "the client port has ended");
            }
        });
    }
    serving();
    let given = ended.await;
    servers.stop().await;
    given
}
