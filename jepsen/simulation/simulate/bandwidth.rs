//! Limited bandwidth, which turmoil lacks: after each write, a socket waits until its link has transmitted the bytes.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use quorate_jepsen::link::{Bottleneck, Link};
use quorate_tests::clock::now;
use tokio::{io::AsyncWrite, time::Sleep};

/// The largest write on a limited link. Its connections alternate at this granularity.
const SEGMENT_BYTES: usize = 4 << 10;
/// How far a socket may write ahead of its link. The clock advances in steps, so without this the link would be idle in between.
const AHEAD: Duration = Duration::from_millis(20);

thread_local! {
    /// The limited links, by sender and receiver.
    static LINKS: RefCell<BTreeMap<(IpAddr, IpAddr), Bottleneck>> = RefCell::default();
}

/// Limits both directions between two hosts, or lifts the limit.
pub(crate) fn limit(one: IpAddr, other: IpAddr, link: Option<Link>) {
    for direction in [(one, other), (other, one)] {
        LINKS.with_borrow_mut(|links| match link {
            Some(link) => links.insert(direction, Bottleneck::new(link, now())),
            None => links.remove(&direction),
        });
    }
}

/// Paces the writes of one socket.
pub(crate) struct Pacer {
    direction: (IpAddr, IpAddr),
    pause: Option<Pin<Box<Sleep>>>,
}

impl Pacer {
    pub(crate) const fn new((local, remote): (SocketAddr, SocketAddr)) -> Self {
        Self { direction: (local.ip(), remote.ip()), pause: None }
    }

    pub(crate) fn poll_write(
        &mut self,
        stream: Pin<&mut impl AsyncWrite>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        LINKS.with_borrow_mut(|links| {
            let Some(link) = links.get_mut(&self.direction) else { return stream.poll_write(context, bytes) };
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(context));
            }
            let written = ready!(stream.poll_write(context, &bytes[..bytes.len().min(SEGMENT_BYTES)]))?;
            let pause = link.send(written, now()).checked_duration_since(now() + AHEAD);
            self.pause = pause.map(|pause| Box::pin(tokio::time::sleep(pause)));
            Poll::Ready(Ok(written))
        })
    }
}
