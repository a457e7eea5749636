//! Serves the interface on connections of our own accept loop: the ledger service, gRPC health, reflection.

use std::{convert::Infallible, future::Future, pin::pin, sync::Arc, time::Duration};

use futures::{FutureExt as _, StreamExt as _, future};
use hyper::{Request, Response};
use quorate_proto::{
    gathered::Gathered,
    v1::{admin_server::AdminServer, ledger_server::LedgerServer},
};
use tokio::sync::watch;
use tonic::{Status, body::Body, service::Routes, transport::Server};
use tonic_health::{ServingStatus, server::HealthReporter};
use tower::{Service, service_fn};

use crate::{
    api::{
        callers::Readable,
        interface::Api,
        limits::intake::{Bounded, HEADER_BYTES, Intake},
    },
    tls::Incoming,
};

/// How the paths of nearly all calls begin.
const LEDGER: &str = "/quorate.v1.Ledger/";
const ADMIN: &str = "/quorate.v1.Admin/";
/// Maximum concurrent calls per connection; further ones wait in the client.
const MAX_CALLS_PER_CONNECTION: u32 = 1_024;

/// An idle connection is pinged after this time...
const PING_INTERVAL: Duration = Duration::from_secs(15);

/// ...and closed if it does not answer within this time.
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Flow-control window of a stream and of a connection, bytes: a value or a page fits into it.
const WINDOW: u32 = 4 << 20;

/// How often the reported gRPC health is updated.
const HEALTH_EVERY: Duration = Duration::from_millis(250);

/// How long calls in flight may take after a stop. Longer ones are made again on another node.
const GRACE: Duration = Duration::from_millis(250);

/// Why serving ended.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The descriptors for reflection, which are compiled in, do not decode.
    #[error("gRPC reflection: {0}")]
    Reflection(#[from] tonic_reflection::server::Error),
    #[error(transparent)]
    Transport(#[from] tonic::transport::Error),
}

impl Api {
    /// Answers clients on all connections of `incoming` until `shutdown` completes. Then it accepts no more
    /// calls, and returns when those in flight have ended, or after a moment.
    ///
    /// # Errors
    /// [`ServeError`]; it does not happen with connections of our own accept loop.
    pub async fn serve(
        self,
        incoming: Incoming,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServeError> {
        let message_bytes = self.parts().node.limits.message_bytes;
        let service = LedgerServer::new(self.clone()).max_decoding_message_size(message_bytes);
        let api = self.clone();
        let stop = async move {
            shutdown.await;
            api.0.stopping.send_replace(true);
        };
        let admin = AdminServer::new(self.clone());
        let intake = Intake::new(&self.parts().node.limits, Some(self.clone()));
        serve((service, Ok(admin)), move || self.unready().is_none(), (incoming, intake), stop).await
    }
}

/// Serves the services, reflection, and the gRPC health that `ready` reports, as far as the intake lets them in. In place of the
/// service for operators there may be a refusal, which sends them to another node.
pub(in crate::api) async fn serve<L>(
    (mut service, admin): (L, Result<AdminServer<Api>, Status>),
    ready: impl Fn() -> bool,
    (incoming, intake): (Incoming, Intake),
    shutdown: impl Future<Output = ()>,
) -> Result<(), ServeError>
where
    L: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future: Send>
        + Clone
        + Send
        + Sync
        + 'static,
{
    let (reporter, health) = tonic_health::server::health_reporter();
    let reflection = || {
        let builder = tonic_reflection::server::Builder::configure();
        builder.register_encoded_file_descriptor_set(quorate_proto::DESCRIPTORS)
    };
    let (stop, mut stopping) = watch::channel(false);
    let intake = Arc::new(intake);
    let bounds = Arc::clone(&intake);
    let incoming = incoming.filter_map(move |connection| {
        future::ready(connection.map(|connection| intake.admit(connection).map(Gathered::new)).transpose())
    });
    let mut others =
        Routes::new(health).add_service(reflection().build_v1()?).add_service(reflection().build_v1alpha()?);
    let refusal = admin.as_ref().err().cloned();
    if let Ok(admin) = admin {
        others = others.add_service(admin);
    }
    let others = others.prepare();
    // Past the router, which clones and boxes services for each call.
    let services = service_fn(move |request: Request<Body>| match (request.uri().path(), &refusal) {
        (path, _) if path.starts_with(LEDGER) => service.call(request).left_future(),
        (path, Some(refusal)) if path.starts_with(ADMIN) => {
            future::ok(refusal.clone().into_http()).left_future().right_future()
        }
        _ => others.clone().call(request).right_future().right_future(),
    });
    let serving = Server::builder()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW)
        .max_concurrent_streams(MAX_CALLS_PER_CONNECTION)
        // Up to here the intake says what is wrong. Beyond it, HTTP/2 refuses without reading.
        .http2_max_header_list_size(2 * HEADER_BYTES)
        .serve_with_incoming_shutdown(
            Readable(Bounded { inner: services, intake: bounds }),
            incoming,
            async move {
                // An error means that the sender is gone, which is a stop too.
                drop(stopping.wait_for(|stop| *stop).await);
            },
        );
    let (mut serving, mut reporting) = (pin!(serving), pin!(report(ready, reporter)));
    tokio::select! {
        ended = &mut serving => return Ok(ended?),
        () = &mut reporting => {}
        () = shutdown => {}
    }
    stop.send_replace(true);
    match tokio::time::timeout(GRACE, serving).await {
        Ok(ended) => Ok(ended?),
        Err(_) => Ok(()),
    }
}

/// Keeps the reported gRPC health up to date. Never ends. Only changes are reported: each report is a message to everybody
/// who watches.
async fn report(ready: impl Fn() -> bool, reporter: HealthReporter) {
    let mut reported = None;
    loop {
        let is_ready = ready();
        if reported.replace(is_ready) != Some(is_ready) {
            let status = if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
            for service in ["", "quorate.v1.Ledger"] {
                reporter.set_service_status(service, status).await;
            }
        }
        tokio::time::sleep(HEALTH_EVERY).await;
    }
}
