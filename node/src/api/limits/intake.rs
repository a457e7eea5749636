//! What is on its way on the client port: requests that arrive, and answers that wait for their readers.
//!
//! Contract: this layer sees every request of every service before anything is read of it. Connections, requests in progress, bytes
//! of unfinished messages and bytes of large answers are each bounded, in fair [`shares`](super::shares). So whoever sends slowly,
//! reads slowly or does neither costs little memory, and of its own share. A request whose message does not arrive in time is given
//! up, and a connection is cut on which a large answer is not read in time. What is behind a connection that no longer answers
//! ends with the connection (`serve`).

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use hyper::{
    HeaderMap, Request, Response,
    body::{Body as HttpBody, Frame},
};
use quorate_core::system::access::ANONYMOUS;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    task::JoinSet,
    time::{Sleep, sleep},
};
use tonic::{Status, body::Body};
use tower::Service;

use super::{
    paced::{ConnectionHandle, Paced, Stranger},
    shares::{Holder, Pool, Share},
};
use crate::{
    api::{auth::needs::AnyLedger, callers::CallOrigin, errors::Reason, interface::Api},
    config::Limits,
    health::Health,
    tls::{Connection, ConnectionInfo},
};

/// Bytes of an answer that are handed to the connection at once. Answers that are not larger are not counted.
const PIECE: usize = 64 << 10;

/// Requests in progress beside the calls: streams, and whoever watches the gRPC health.
const STREAMS: usize = 2_048;

/// How long a client may take to read why its connection is closed.
const FAREWELL: Duration = Duration::from_secs(1);

/// The most bytes in the names and values of a request's headers.
pub(in crate::api) const HEADER_BYTES: u32 = 16 << 10;

/// The largest message of a stranger, bytes: room for any token.
const STRANGER_BYTES: usize = 64 << 10;

/// The bounds of one port.
pub(in crate::api) struct Intake {
    /// Knows who is calling; `None` in a node that does not take part.
    api: Option<Api>,
    connections: Arc<Pool>,
    requests: Arc<Pool>,
    received: Arc<Pool>,
    answered: Arc<Pool>,
    /// From the head of a request to the head of its answer.
    longest: Duration,
}

impl Intake {
    pub(in crate::api) fn new(limits: &Limits, api: Option<Api>) -> Self {
        // The largest message has room, however small the queue is.
        let bytes = limits.queued_bytes.saturating_mul(4).max(limits.message_bytes);
        Self {
            api,
            connections: Pool::new("connections", limits.connections),
            requests: Pool::new("requests", limits.calls.saturating_add(STREAMS)),
            received: Pool::new("received_bytes", bytes),
            answered: Pool::new("answer_bytes", bytes),
            // One for the request to arrive, and one for the call.
            longest: Duration::from_millis(limits.call_timeout_ms.saturating_mul(2)),
        }
    }

    /// Whose share a connection takes from.
    fn holder(&self, connection: &ConnectionInfo) -> Holder {
        self.api.as_ref().map_or(Holder::Unbound, |api| api.holder_behind(Some(connection)))
    }

    /// The connection, if its client may have one more; otherwise the client is told why not.
    pub(in crate::api) fn admit(&self, connection: Connection) -> Option<Paced> {
        let info = connection.info();
        let holder = self.holder(&info);
        if let Some(share) = self.connections.take(&holder, 1) {
            let lifetime = self.api.as_ref().and_then(|api| api.lifetime_of(&info));
            let stranger = self.api.clone().filter(|api| is_stranger(api, &info));
            let stranger = stranger.map(|api| Stranger::new(move || is_stranger(&api, &info), self.longest));
            return Some(
                Paced::new(connection.also_holding(Box::new(share)), stranger).closing_after(lifetime),
            );
        }
        let remote = connection.info().remote;
        tracing::debug!(%remote, ?holder, "too many connections of one client");
        tokio::spawn(tokio::time::timeout(FAREWELL, dismiss(connection)));
        None
    }
}

/// Ends an HTTP/2 connection before it begins, with a reason that gRPC libraries show (RFC 9113 §6.5, §6.8).
async fn dismiss(mut connection: Connection) -> std::io::Result<()> {
    const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    const WHY: &[u8] = b"too_many_connections: this client has too many open connections to this node";
    /// Type 7, no flags, stream 0; last stream 0, `ENHANCE_YOUR_CALM`.
    const GOAWAY: &[u8] = &[7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 11];
    let length = u8::try_from(WHY.len().saturating_add(8)).unwrap_or(u8::MAX);
    connection.write_all(&[SETTINGS, &[0, 0, length], GOAWAY, WHY].concat()).await?;
    connection.shutdown().await?;
    // With unread bytes left, the kernel would reset the connection, and the client lose the reason. Flow control lets it send
    // half as much as is read here.
    tokio::io::copy(&mut connection.take(128 << 10), &mut tokio::io::sink()).await.map(drop)
}

/// A service behind an [`Intake`].
#[derive(Clone)]
pub(in crate::api) struct Bounded<S> {
    pub(in crate::api) inner: S,
    /// Shared, because the server clones its service for each request.
    pub(in crate::api) intake: Arc<Intake>,
}

impl<S> Service<Request<Body>> for Bounded<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let refuse = |refusal: Status| futures::future::ready(Ok(refusal.into_http())).boxed();
        let Some(connection) = request.extensions_mut().remove::<Arc<ConnectionHandle>>() else {
            return refuse(Status::internal("a request without a connection"));
        };
        request.extensions_mut().insert(connection.info.clone());
        let (intake, stranger) = (&self.intake, connection.begin_call());
        let (holder, longest) = (intake.holder(&connection.info), intake.longest);
        if let Err(refusal) = check_headers(request.headers()) {
            return refuse(refusal);
        }
        let Some(share) = intake.requests.take(&holder, 1) else {
            return refuse(
                Reason::TooManyCalls.refuse("too many requests are in progress: try again in a moment"),
            );
        };
        let request = request.map(|body| {
            Body::new(Arriving {
                body,
                message: Message::default(),
                bytes: None,
                received: (Arc::clone(&intake.received), holder.clone()),
                longest,
                late: None,
                known: intake
                    .api
                    .as_ref()
                    .filter(|_| stranger.is_some())
                    .map(|api| check_known(api.clone(), Arc::clone(&connection)).boxed()),
                held: None,
                health: intake.api.as_ref().map(|api| api.parts().node.health.clone()),
            })
        });
        let answer = tokio::time::timeout(longest, self.inner.call(request));
        let answered = Arc::clone(&intake.answered);
        async move {
            let response = answer.await.unwrap_or_else(|_| Ok(too_slow().into_http()))?;
            if let Some(call) = stranger {
                call.answered(response.headers());
            }
            Ok(response.map(|body| {
                Body::new(Leaving {
                    body,
                    rest: Bytes::new(),
                    bytes: None,
                    answered,
                    holder,
                    ended: false,
                    connection,
                    longest,
                    watchdog: None,
                    _request: share,
                })
            }))
        }
        .boxed()
    }
}

/// Whether the caller can do nothing but log in: it is not known, and nothing is public.
fn is_stranger(api: &Api, connection: &ConnectionInfo) -> bool {
    api.holder_behind(Some(connection)) == Holder::Unknown
        && api.view().cluster().access.grants(ANONYMOUS).is_empty()
}

/// Dismisses a stranger with the refusal that its call would get, unless this node only had yet to hear of its key or of a grant to all.
async fn check_known(api: Api, connection: Arc<ConnectionHandle>) -> Result<(), Status> {
    connection.dismiss();
    let origin = CallOrigin { connection: Some(connection.info.clone()), ..CallOrigin::default() };
    api.authorise("CommitStream", &origin, &AnyLedger).await.map(|_| connection.wake())
}

fn check_headers(headers: &HeaderMap) -> Result<(), Status> {
    let bytes: usize = headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    if bytes <= HEADER_BYTES as usize {
        return Ok(());
    }
    metrics::counter!("quorate_over_limit_total", "limit" => "header_bytes").increment(1);
    Err(Reason::RequestTooLarge
        .refuse(format!("the headers have {bytes} bytes, and may have {HEADER_BYTES}: send less metadata")))
}

fn too_slow() -> Status {
    metrics::counter!("quorate_over_limit_total", "limit" => "slow_writer").increment(1);
    Reason::Timeout.refuse("the request did not arrive in time")
}

/// Follows the messages in a body (gRPC over HTTP/2, "Length-Prefixed-Message").
#[derive(Default)]
struct Message {
    /// The five bytes before the message, and how many of them have arrived.
    prefix: [u8; 5],
    known: usize,
    /// Bytes that are still to come.
    missing: usize,
    arrived: usize,
}

impl Message {
    /// Takes note of more bytes; gives how many of an unfinished message have arrived.
    fn take(&mut self, mut data: &[u8]) -> usize {
        while !data.is_empty() {
            if self.missing > 0 {
                let these = self.missing.min(data.len());
                data = data.get(these..).unwrap_or_default();
                self.missing = self.missing.saturating_sub(these);
                self.arrived = if self.missing == 0 { 0 } else { self.arrived.saturating_add(these) };
                continue;
            }
            let room = self.prefix.get_mut(self.known..).unwrap_or_default();
            let these = room.len().min(data.len());
            let (next, rest) = data.split_at(these);
            room.iter_mut().zip(next).for_each(|(place, byte)| *place = *byte);
            (data, self.known) = (rest, self.known.saturating_add(these));
            if self.known == self.prefix.len() {
                let [_, length @ ..] = self.prefix;
                (self.missing, self.known) =
                    (usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX), 0);
            }
        }
        self.arrived
    }
}

/// The body of a request, whose unfinished message is counted.
struct Arriving {
    body: Body,
    message: Message,
    bytes: Option<Share>,
    received: (Arc<Pool>, Holder),
    /// How long a message may take from its first byte on, and when that is over.
    longest: Duration,
    late: Option<Pin<Box<Sleep>>>,
    /// Of a stranger: must succeed before a large message is read, or room is made for it.
    known: Option<BoxFuture<'static, Result<(), Status>>>,
    /// Waits for `known`.
    held: Option<Frame<Bytes>>,
    health: Option<Health>,
}

impl Arriving {
    fn count(&mut self, data: &[u8]) -> Result<(), Status> {
        if let Some(health) = &self.health {
            health.count_request_bytes(data.len());
        }
        let unfinished = self.message.take(data);
        if unfinished < data.len() {
            // Another message has begun, or none.
            self.late = None;
        }
        let has_room = match &mut self.bytes {
            _ if unfinished == 0 => {
                self.bytes = None;
                true
            }
            Some(share) => share.resize(unfinished),
            none => {
                *none = self.received.0.take(&self.received.1, unfinished);
                none.is_some()
            }
        };
        match has_room {
            true => Ok(()),
            false => {
                Err(Reason::QueueFull.refuse("too many large requests are arriving: try again in a moment"))
            }
        }
    }
}

impl HttpBody for Arriving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = &mut *self;
        if this.held.is_none() {
            let frame = match Pin::new(&mut this.body).poll_frame(context) {
                Poll::Ready(Some(Ok(frame))) => frame,
                Poll::Pending if this.message.missing > 0 => {
                    let late = this.late.get_or_insert_with(|| Box::pin(sleep(this.longest)));
                    return late.as_mut().poll(context).map(|()| Some(Err(too_slow())));
                }
                other => return other,
            };
            frame.data_ref().map_or(Ok(()), |data| this.count(data))?;
            this.held = Some(frame);
        }
        if this.message.missing.saturating_add(this.message.arrived) > STRANGER_BYTES
            && let Some(known) = &mut this.known
        {
            let known = ready!(known.poll_unpin(context));
            this.known = None;
            known?;
        }
        Poll::Ready(this.held.take().map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.held.is_none() && self.body.is_end_stream()
    }
}

/// The body of an answer. The connection takes a piece whenever its client has room, and only then; the rest stays here.
struct Leaving {
    body: Body,
    rest: Bytes,
    bytes: Option<Share>,
    answered: Arc<Pool>,
    holder: Holder,
    ended: bool,
    connection: Arc<ConnectionHandle>,
    longest: Duration,
    /// Cuts the connection unless it is dropped in time. A task, because nobody polls a body whose reader has no room.
    watchdog: Option<JoinSet<()>>,
    _request: Share,
}

impl HttpBody for Leaving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        if self.rest.is_empty() {
            (self.bytes, self.watchdog) = (None, None);
            let frame = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => frame,
                other => return Poll::Ready(other),
            };
            match frame.into_data() {
                Ok(data) if data.len() > PIECE => self.rest = data,
                Ok(data) => return Poll::Ready(Some(Ok(Frame::data(data)))),
                Err(frame) => return Poll::Ready(Some(Ok(frame))),
            }
            self.bytes = self.answered.take(&self.holder, self.rest.len());
            if self.bytes.is_none() {
                self.ended = true;
                return Poll::Ready(Some(Ok(Frame::trailers(unread()))));
            }
            let (connection, late) = (Arc::clone(&self.connection), sleep(self.longest));
            self.watchdog.insert(JoinSet::new()).spawn(late.map(move |()| connection.cut("slow_reader")));
        }
        let piece = self.rest.len().min(PIECE);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(piece)))))
    }

    fn is_end_stream(&self) -> bool {
        self.ended || (self.rest.is_empty() && self.body.is_end_stream())
    }
}

/// The end of an answer that there is no room for.
fn unread() -> HeaderMap {
    let problem =
        "too many large responses are waiting to be read: read them faster, or request less at once";
    let mut trailers = HeaderMap::new();
    // Only a message that no header can hold fails here.
    Reason::AnswersUnread.refuse(problem).add_header(&mut trailers).ok();
    trailers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_messages_are_counted_wherever_they_are_cut() {
        let whole = [&[0, 0, 0, 0, 3][..], b"abc", &[0, 0, 0, 0, 0], &[0, 0, 0, 1, 0], &[7; 256]].concat();
        for piece in 1..whole.len() {
            let mut message = Message::default();
            let mut sent = 0_usize;
            for bytes in whole.chunks(piece) {
                sent += bytes.len();
                let expected = match sent {
                    6 | 7 => sent - 5,
                    19..=273 => sent - 18,
                    _ => 0,
                };
                assert_eq!(message.take(bytes), expected, "after {sent} bytes, {piece} at once");
            }
        }
    }
}
