//! Sending a snapshot: offered, then what the receiver lacks of it, in pieces and at a bounded rate.
//!
//! The position sent is that of the files. It may be later than the one openraft asked for (the state went on), which is
//! safe: openraft assumes less of the follower than it has.
//! A transfer that is cut is begun again by openraft, with another offer of the same files ([`super::snapshot_current`]).

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::StreamExt;
use quorate_proto::peer::v1 as pb;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::{
    background::{
        activity::{Direction, Moving},
        throttle::Throttle,
    },
    clock::Clock,
    host,
    store::{
        log::{LogId, MissingField, Vote, show},
        uncached::UncachedFile,
    },
};

use super::{
    membership::NodeId,
    outbound::Outbound,
    peer_transport::PeerError,
    snapshot_current::{CertifiedSnapshot, CurrentSnapshot},
    snapshot_files::Part,
    snapshot_receive::WRONG,
};

/// Pieces that wait to be sent: together with what the connection buffers, the memory a transfer takes.
const QUEUE: usize = 4;

/// A receiver hashes what it has, and checks what it got, at least this fast, bytes per second.
const CHECKED_PER_SECOND: u64 = 1 << 20;

/// Sends a snapshot with at least the entry `least` to `node` in the name of the leader's `vote`. Gives the
/// receiver's vote: later than the leader's means refused, otherwise it is installed.
pub(crate) async fn send(
    outbound: &Outbound,
    node: NodeId,
    vote: Vote,
    least: Option<LogId>,
    current: &CurrentSnapshot,
) -> Result<Vote, PeerError> {
    // No copy is made for a node that is away: it would hold the log for as long as openraft tries.
    outbound.ask_room(node).await?;
    let transfer = current.get(least).await.map_err(|why| PeerError::failed(node, why))?;
    let snapshot = transfer.snapshot();
    let clock = Clock::system();
    let began = clock.monotonic();
    let header = header(snapshot, vote);
    let total = header.files.iter().fold(0, |sum: u64, file| sum.saturating_add(file.size));
    let offered = offer(outbound, node, &header, total).await?;
    current.touch(snapshot);
    let parts = match offered {
        Offered::Settled(answered) => return Ok(answered),
        Offered::Missing(parts) => parts,
    };
    let missing = parts.iter().fold(0, |sum: u64, (file, offset)| {
        let size = header.files.get(*file).map_or(0, |file| file.size);
        sum.saturating_add(size.saturating_sub(*offset))
    });
    let moving = outbound.transfers.begin(Direction::Sent, node, total.saturating_sub(missing), total);
    tracing::info!(peer = node, total, missing, "sending a snapshot");
    let (pieces, receiver) = mpsc::channel(QUEUE);
    let taken = Arc::new(AtomicU64::new(0));
    let reader = Reader {
        snapshot: Arc::clone(snapshot),
        current: current.clone(),
        header,
        parts,
        envelope: outbound.envelopes.to(node),
        chunk_bytes: outbound.snapshot_chunk_bytes,
        pieces,
        taken: Arc::clone(&taken),
        moving: moving.clone(),
    };
    // Reads ahead of the connection; ends when the call ends.
    let reading = tokio::spawn(reader.run());
    let call = outbound.transport.install_snapshot(node, ReceiverStream::new(receiver).boxed());
    let patience = Patience { idle: outbound.timeouts.snapshot_idle, check: checking_time(outbound, total) };
    let answer = patience.wait(node, call, &taken, missing).await;
    if matches!(&answer, Err(PeerError::Failed { why, .. }) if why.contains(WRONG)) {
        // It would be refused again, by every follower.
        current.forget(snapshot);
    }
    let answer = answer?;
    let read = reading.await.map_err(|e| PeerError::failed(node, e))?;
    read.map_err(|e| PeerError::failed(node, format!("reading the snapshot: {e}")))?;
    let checked = outbound.envelopes.check(answer.envelope.as_ref(), node);
    checked.map_err(|e| PeerError::failed(node, e))?;
    let answered: Vote = answer.vote.ok_or_else(|| PeerError::failed(node, MissingField("vote")))?.into();
    if vote.keeps(&answered) {
        let seconds = clock.monotonic().saturating_sub(began).as_secs_f64();
        let last = snapshot.handle.position().last;
        tracing::info!(peer = node, last = %show(last), bytes = missing, seconds, "a snapshot was sent and installed");
        metrics::counter!("quorate_snapshots_sent_total").increment(1);
        metrics::counter!("quorate_snapshot_bytes_total", "direction" => "sent").increment(missing);
        metrics::gauge!("quorate_snapshot_seconds", "direction" => "sent").set(seconds);
    }
    Ok(answered)
}

fn header(snapshot: &CertifiedSnapshot, vote: Vote) -> pb::SnapshotHeader {
    pb::SnapshotHeader {
        vote: Some(vote.into()),
        meta: Some(snapshot.handle.position().into()),
        files: snapshot.files().to_vec(),
        notes: snapshot.handle.notes().to_vec(),
    }
}

/// What became of an offer.
enum Offered {
    Settled(Vote),
    Missing(Vec<Part>),
}

async fn offer(
    outbound: &Outbound,
    node: NodeId,
    header: &pb::SnapshotHeader,
    total: u64,
) -> Result<Offered, PeerError> {
    let envelope = Some(outbound.envelopes.to(node));
    let answer =
        outbound.transport.offer_snapshot(node, pb::SnapshotOffer { envelope, header: Some(header.clone()) });
    let limit = checking_time(outbound, total);
    match outbound.ask(node, limit, answer, |answer| answer.envelope.as_ref()).await?.result {
        Some(pb::snapshot_answer::Result::Settled(vote)) => Ok(Offered::Settled(vote.into())),
        Some(pb::snapshot_answer::Result::Missing(missing)) => {
            let parts = checked_parts(&missing, &header.files);
            parts.map(Offered::Missing).map_err(|why| PeerError::failed(node, why))
        }
        None => Err(PeerError::failed(node, MissingField("result"))),
    }
}

/// What a receiver asks for, if it makes sense: each file once, in order, from within it.
fn checked_parts(missing: &pb::SnapshotMissing, files: &[pb::SnapshotFile]) -> Result<Vec<Part>, String> {
    let mut parts: Vec<Part> = Vec::with_capacity(missing.parts.len().min(files.len()));
    for part in &missing.parts {
        let number = usize::try_from(part.file).map_err(|error| error.to_string())?;
        let in_order = parts.last().is_none_or(|(before, _)| *before < number);
        let file = files.get(number).filter(|file| in_order && part.offset <= file.size);
        file.ok_or_else(|| format!("it asks for file {number} from byte {} of the snapshot", part.offset))?;
        parts.push((number, part.offset));
    }
    Ok(parts)
}

/// How long a receiver may take to read and check so many bytes.
fn checking_time(outbound: &Outbound, bytes: u64) -> Duration {
    let reading = Duration::from_secs(bytes.checked_div(CHECKED_PER_SECOND).unwrap_or(0));
    outbound.timeouts.snapshot_install.saturating_add(reading)
}

/// How long an answer is waited for.
struct Patience {
    /// While pieces are to be taken: between two of them.
    idle: Duration,
    /// After the last one.
    check: Duration,
}

impl Patience {
    async fn wait<T>(
        &self,
        node: NodeId,
        call: impl Future<Output = Result<T, PeerError>>,
        taken: &AtomicU64,
        all: u64,
    ) -> Result<T, PeerError> {
        tokio::pin!(call);
        let mut seen = 0;
        loop {
            let limit = if seen >= all { self.check } else { self.idle };
            if let Ok(answer) = tokio::time::timeout(limit, &mut call).await {
                return answer;
            }
            let now = taken.load(Ordering::Relaxed);
            if now == seen {
                return Err(PeerError::timeout(node, limit));
            }
            seen = now;
        }
    }
}

/// Reads the header, the missing parts and the end into the call.
struct Reader {
    snapshot: Arc<CertifiedSnapshot>,
    current: CurrentSnapshot,
    header: pb::SnapshotHeader,
    parts: Vec<Part>,
    envelope: pb::Envelope,
    chunk_bytes: usize,
    pieces: mpsc::Sender<pb::SnapshotChunk>,
    /// Bytes that the connection took.
    taken: Arc<AtomicU64>,
    moving: Moving,
}

impl Reader {
    async fn run(self) -> io::Result<()> {
        let mut throttle = self.current.throttle();
        if !self.give(pb::snapshot_chunk::Step::Header(self.header.clone())).await {
            return Ok(());
        }
        for part in &self.parts {
            if !self.file(*part, &mut throttle).await? {
                return Ok(());
            }
        }
        self.moving.checking();
        self.give(pb::snapshot_chunk::Step::End(pb::SnapshotEnd {})).await;
        Ok(())
    }

    /// Sends a step; `false` when the call has ended: then its own error is the one that counts.
    async fn give(&self, step: pb::snapshot_chunk::Step) -> bool {
        let chunk = pb::SnapshotChunk { envelope: Some(self.envelope.clone()), step: Some(step) };
        self.pieces.send(chunk).await.is_ok()
    }

    /// Sends the pieces of one file from an offset on; `false` when the call has ended.
    async fn file(&self, (number, offset): Part, throttle: &mut Throttle) -> io::Result<bool> {
        let announced = self.snapshot.files().get(number).ok_or_else(|| io::Error::other("no such file"))?;
        let path = self.snapshot.handle.dir().join(&announced.name);
        let file = Arc::new(host::blocking(move || UncachedFile::open(&path)).await??);
        let (number, mut offset) = (u32::try_from(number).map_err(io::Error::other)?, offset);
        loop {
            let left = announced.size.saturating_sub(offset);
            let size = usize::try_from(left).unwrap_or(usize::MAX).min(self.chunk_bytes);
            let file = Arc::clone(&file);
            let piece = host::blocking(move || file.read_at(offset, size)).await??;
            let length = u64::try_from(size).map_err(io::Error::other)?;
            let pause = throttle.charge(length);
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            let last = left == length;
            let data = pb::SnapshotData { file: number, offset, data: piece, last };
            if !self.give(pb::snapshot_chunk::Step::Data(data)).await {
                return Ok(false);
            }
            self.taken.fetch_add(length, Ordering::Relaxed);
            self.moving.moved(length);
            self.current.touch(&self.snapshot);
            if last {
                return Ok(true);
            }
            offset = offset.saturating_add(length);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_may_ask_only_for_what_there_is() {
        let file = |size| pb::SnapshotFile { size, ..pb::SnapshotFile::default() };
        let files = [file(10), file(0), file(5)];
        let ask = |parts: &[(u32, u64)]| {
            let parts = parts.iter().map(|(file, offset)| pb::MissingPart { file: *file, offset: *offset });
            checked_parts(&pb::SnapshotMissing { parts: parts.collect() }, &files)
        };
        assert_eq!(ask(&[(0, 10), (1, 0), (2, 3)]).unwrap(), [(0, 10), (1, 0), (2, 3)]);
        assert_eq!(ask(&[]).unwrap(), []);
        for wrong in [&[(3, 0)][..], &[(0, 11)], &[(1, 0), (0, 0)], &[(2, 0), (2, 0)], &[(2, u64::MAX)]] {
            assert!(ask(wrong).is_err(), "{wrong:?}");
        }
    }
}
