//! The connections to one peer: how they are made, what every call says of its caller, and what a failed call means.
//!
//! Attempts to connect back off exponentially, with jitter.
//! Every attempt resolves the peer's name, which takes about ten DNS queries in Kubernetes. Calls during the backoff fail at once
//! with the last error. Failover is not delayed: the first attempt after a connection is lost is immediate, and a call from the
//! peer cuts the backoff short.

use std::{
    error::Error,
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt, TryStreamExt as _, future::BoxFuture};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use hyper_util::rt::TokioIo;
use quorate_base::http::root_cause;
use quorate_core::position::NodeId;
use quorate_proto::peer::v1::{Blank, peer_client::PeerClient};
use tokio::time::Instant;
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Service, StdError, http},
    metadata::MetadataMap,
    transport::{Channel, Endpoint, Uri},
};

use super::{
    send_window::{MAX_WINDOW, SendWindow},
    versions::VersionCheck,
};
use crate::{
    consensus::{PeerError, RefusalCode},
    sync::lock,
    tls::{PeerIdentity, PeerSecurity},
};

/// Name of the metadata entry by which a node says who it is where nothing proves it.
pub(super) const NODE_HEADER: &str = "quorate-node";

/// Name of the metadata entry by which a node hears in which epoch it was removed.
pub(super) const REMOVED_HEADER: &str = "quorate-removed-in";

/// The metadata of an error response that holds the name of a [`RefusalCode`].
pub(super) const REFUSAL_HEADER: &str = "quorate-refusal";

/// A connection is asked for a sign of life this often...
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(1);
/// ...and dropped when there is none for this long.
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(3);
/// TCP and TLS together may take this long.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes in flight in one call, and in all calls of a connection: bounds memory.
pub(super) const STREAM_WINDOW: u32 = MAX_WINDOW;
pub(super) const CONNECTION_WINDOW: u32 = 8 << 20;
/// Bytes in one HTTP/2 frame: a block fits few of them, and another call waits for one at most.
pub(super) const MAX_FRAME: u32 = 256 << 10;

/// Makes the channels to peers.
pub(super) struct Dialler {
    pub(super) own: PeerIdentity,
    pub(super) security: PeerSecurity,
    pub(super) message_bytes: usize,
    /// The round trip that bulk data may cause by filling queues ([`SendWindow`]).
    pub(super) round_trip_target: Duration,
    pub(super) versions: VersionCheck,
}

/// The two connections to one peer. Each connects with its first call, and again with the next call after it was lost.
pub(super) struct Connections {
    /// Heartbeats, votes, cosignatures and other small messages, which must not queue behind data.
    pub(super) control: Client,
    /// Log entries and snapshots.
    pub(super) data: Client,
    /// Paces `data`.
    pub(super) window: SendWindow,
    pub(super) backoff: Backoff,
}

impl Dialler {
    /// The connections to `peer` at `address` ("host:port").
    pub(super) fn connections(&self, peer: NodeId, address: &str) -> Connections {
        let backoff = Backoff::default();
        let control = self.client(self.channel(peer, address, &backoff));
        let data = self.channel(peer, address, &backoff);
        let unpaced = self.client(data.clone());
        let window = SendWindow::new(self.round_trip_target, Arc::new(move || ping(unpaced.clone()).boxed()));
        let data = self.client(PeerChannel { window: Some(window.clone()), ..data });
        Connections { control, data, window, backoff }
    }

    fn client(&self, channel: PeerChannel) -> Client {
        Client::new(channel)
            .max_decoding_message_size(self.message_bytes)
            .max_encoding_message_size(self.message_bytes)
    }

    fn channel(&self, peer: NodeId, address: &str, backoff: &Backoff) -> PeerChannel {
        let (security, address, backoff) = (self.security.clone(), address.to_owned(), backoff.clone());
        // A distant peer needs several round trips for TCP and TLS.
        let timeout = DIAL_TIMEOUT.max(self.round_trip_target.saturating_mul(4));
        let connector = tower::service_fn(move |_: Uri| {
            let (security, address, backoff) = (security.clone(), address.clone(), backoff.clone());
            async move {
                let connection = backoff.attempt(security.dial(&address, peer, timeout)).await?;
                tracing::info!(%peer, %address, "connected to a peer");
                Ok::<_, StdError>(TokioIo::new(connection))
            }
        });
        // The name in the endpoint is only what HTTP/2 wants to see; the connector knows the address.
        let channel = Endpoint::from_static("http://peer")
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_frame_size(MAX_FRAME)
            .connect_with_connector_lazy(connector);
        let unproven = matches!(self.security, PeerSecurity::Plaintext).then_some(self.own.node);
        PeerChannel { channel, peer, versions: self.versions.clone(), unproven, window: None }
    }
}

/// Returns whether the peer responded.
pub(super) async fn ping(mut client: Client) -> bool {
    client.ping(Blank {}).await.is_ok()
}

/// The client for calls to one peer.
pub(super) type Client = PeerClient<PeerChannel>;

/// The channel to one peer. Every call says which versions its caller speaks, and an answer without one in common is an
/// error.
#[derive(Clone)]
pub(super) struct PeerChannel {
    channel: Channel,
    peer: NodeId,
    versions: VersionCheck,
    /// This node, where the connection does not prove who calls.
    unproven: Option<NodeId>,
    /// Paces the bodies of requests.
    window: Option<SendWindow>,
}

impl Service<http::Request<Body>> for PeerChannel {
    type Response = http::Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<Self::Response, StdError>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.channel.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        if let Err(refusal) = self.versions.may_call(self.peer) {
            return futures::future::ready(Err(refusal.into())).boxed();
        }
        self.versions.announce(request.headers_mut());
        if let Some(own) = self.unproven {
            request.headers_mut().insert(NODE_HEADER, own.get().into());
        }
        if let Some(window) = self.window.clone() {
            let frames = |body: Body| window.pace(body.into_data_stream()).map_ok(Frame::data);
            request = request.map(|body| Body::new(StreamBody::new(frames(body))));
        }
        let (answer, versions, peer) = (self.channel.call(request), self.versions.clone(), self.peer);
        async move {
            let response = answer.await?;
            versions.check(peer, &MetadataMap::from_headers(response.headers().clone()))?;
            Ok(response)
        }
        .boxed()
    }
}

/// A failed call, with the deepest reason known.
pub(super) fn peer_error(node: NodeId, status: &Status) -> PeerError {
    let why = status.source().map_or_else(|| status.message().to_owned(), quorate_base::http::root_cause);
    match status.code() {
        Code::Unavailable => PeerError::Unreachable { node: node.get(), why },
        code => {
            let name = status.metadata().get(REFUSAL_HEADER).and_then(|name| name.to_str().ok());
            PeerError::Failed {
                node: node.get(),
                why: format!("{code:?}: {why}"),
                code: name.map(RefusalCode::from_name),
            }
        }
    }
}

const MIN_DELAY: Duration = Duration::from_millis(20);
const MAX_DELAY: Duration = Duration::from_secs(2);
/// The delay for a peer that has called since the last attempt. It is not zero, because a peer that can call us may still be
/// unreachable.
const DELAY_WHEN_ALIVE: Duration = Duration::from_millis(100);

/// The backoff towards one peer. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Backoff(Arc<Mutex<Option<FailedAttempt>>>);

/// A failed connection attempt. Every caller gets a copy until the next attempt is due.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{root_cause}")]
pub(super) struct DialError {
    /// The outer errors only repeat which peer was dialled.
    root_cause: String,
}

struct FailedAttempt {
    /// The delay counts from here, so an attempt that timed out has already waited for it.
    began: Instant,
    /// Doubles with each consecutive failure.
    ceiling: Duration,
    delay: Duration,
    error: DialError,
}

impl Backoff {
    /// Runs `connect`, unless the last attempt failed too recently.
    pub(super) async fn attempt<T, E: Into<Box<dyn Error>>>(
        &self,
        connect: impl Future<Output = Result<T, E>>,
    ) -> Result<T, DialError> {
        if let Some(last) = lock(&self.0).as_ref().filter(|last| last.began.elapsed() < last.delay) {
            return Err(last.error.clone());
        }
        let began = Instant::now();
        let result = connect.await.map_err(|error| DialError { root_cause: root_cause(&*error.into()) });
        let mut last = lock(&self.0);
        let ceiling = last.as_ref().map_or(MIN_DELAY, |last| (last.ceiling * 2).min(MAX_DELAY));
        let delay = ceiling * (50 + getrandom::u32().unwrap_or(0) % 50) / 100;
        *last = result.as_ref().err().cloned().map(|error| FailedAttempt { began, ceiling, delay, error });
        result
    }

    /// The peer has called this node, so the next attempt is likely to succeed.
    pub(super) fn peer_is_alive(&self) {
        if let Some(last) = lock(&self.0).as_mut() {
            last.delay = last.delay.min(DELAY_WHEN_ALIVE);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, future::ready};

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_missing_peer_is_dialled_rarely_until_it_calls() {
        let (backoff, mut attempts) = (Backoff::default(), Vec::new());
        while attempts.len() < 30 {
            let connect = async {
                attempts.push(Instant::now());
                Err::<(), _>("no such host")
            };
            assert_eq!(backoff.attempt(connect).await.unwrap_err().to_string(), "no such host");
            sleep(Duration::from_millis(10)).await;
        }
        let gaps: BTreeSet<_> = attempts[10..].windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert!(
            gaps.len() > 1 && gaps.iter().all(|gap| (MAX_DELAY / 2..=MAX_DELAY).contains(gap)),
            "{gaps:?}"
        );

        let connect = || backoff.attempt(ready(Ok::<_, &str>(())));
        sleep(DELAY_WHEN_ALIVE).await;
        assert!(connect().await.is_err());
        backoff.peer_is_alive();
        assert!(connect().await.is_ok());
        assert_eq!(backoff.attempt(ready(Err::<(), _>("refused"))).await.unwrap_err().to_string(), "refused");
        sleep(MIN_DELAY).await;
        assert!(connect().await.is_ok(), "a success resets the backoff");
    }
}
