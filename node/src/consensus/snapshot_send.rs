//! Sending a snapshot: offered, then what the receiver lacks of it, in pieces and at a bounded rate.
//!
//! The position sent is that of the files. It may be later than the one openraft asked for (the state went on), which is
//! safe: openraft assumes less of the follower than it has.
//! A transfer that is cut is begun again by openraft, with another offer of the same files ([`super::snapshot_current`]).
//!
//! If the snapshot is replaced meanwhile, the log after it is about to be purged, so installing it would not help. The transfer ends,
//! and the next one sends only those files of the new snapshot that the receiver lacks. Sending has no overall time limit.

use std::{io, pin::pin, sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt, future};
use quorate_proto::peer::v1 as pb;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::{
    membership::NodeId,
    outbound::Outbound,
    peer_transport::PeerError,
    refusal::RefusalCode,
    snapshot_current::{CertifiedSnapshot, CurrentSnapshot, Transfer},
    snapshot_files::{Part, sizes},
    snapshot_receive::header_timeout,
};
use crate::{
    activity::{Direction, Moving},
    clock::Clock,
    host,
    store::{
        log::{LogId, MissingField, Vote, show},
        uncached::UncachedFile,
    },
    throttle::Throttle,
};

/// Pieces that wait to be sent: together with what the connection buffers, the memory a transfer takes.
const QUEUE: usize = 4;

/// A receiver hashes what it has, and checks what it got, at least this fast, bytes per second.
const CHECKED_PER_SECOND: u64 = 1 << 20;

/// Pause after a refused offer. Offers can be large, and a receiver that is busy or lacks space stays so for a while.
const REFUSED_PAUSE: Duration = Duration::from_millis(500);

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
    let transfer =
        current.get(least).await.map_err(|e| PeerError::failed(node, format!("making a snapshot: {e}")))?;
    let files =
        transfer.files().await.map_err(|e| PeerError::failed(node, format!("reading the snapshot: {e}")))?;
    let (snapshot, last) = (Arc::downgrade(transfer.snapshot()), transfer.snapshot().handle.position().last);
    let clock = Clock::system();
    let began = clock.monotonic();
    let header = header(transfer.snapshot(), files, vote);
    let offered = tokio::select! {
        biased;
        offered = offer(outbound, node, &header) => offered?,
        () = transfer.replaced() => return Err(PeerError::failed(node, "a newer snapshot has replaced the offered one")),
    };
    let parts = match offered {
        Offered::Settled(answered) => return Ok(answered),
        Offered::Missing(parts) => parts,
    };
    let (total, missing) = sizes(&header.files, &parts);
    let moving = outbound.transfers.begin(Direction::Sent, node, total.saturating_sub(missing), total);
    tracing::info!(peer = node, total, missing, "sending a snapshot");
    let (pieces, receiver) = mpsc::channel(QUEUE);
    let limit = response_timeout(outbound, &header);
    let reader = Reader {
        snapshot: Arc::clone(transfer.snapshot()),
        // Pieces wait behind the header.
        idle: header_timeout(outbound.timeouts.snapshot_idle, &header),
        header,
        parts,
        envelope: outbound.envelopes.to(node),
        chunk_bytes: outbound.snapshot_chunk_bytes,
        pieces,
        moving: moving.clone(),
    };
    let answer = tokio::select! {
        biased;
        answer = outbound.transport.install_snapshot(node, ReceiverStream::new(receiver).boxed()) => answer,
        error = supervise(node, transfer, reader.run(current.throttle()), limit) => Err(error),
    };
    if let Some(code) = answer.as_ref().err().map(PeerError::refusal_code) {
        if let Some(snapshot) = snapshot.upgrade().filter(|_| code == RefusalCode::InvalidSnapshot) {
            // It would be refused again, by every follower.
            current.forget(&snapshot);
        }
        if matches!(code, RefusalCode::InvalidSnapshot | RefusalCode::HashMismatch) {
            current.clear_hashes().await;
        }
    }
    let answer = answer?;
    let checked = outbound.envelopes.check(answer.envelope.as_ref(), node);
    checked.map_err(|e| PeerError::failed(node, e))?;
    let answered: Vote = answer.vote.ok_or_else(|| PeerError::failed(node, MissingField("vote")))?.into();
    if vote.keeps(&answered) {
        let seconds = clock.monotonic().saturating_sub(began).as_secs_f64();
        tracing::info!(peer = node, last = %show(last), bytes = missing, seconds, "a snapshot was sent and installed");
        metrics::counter!("quorate_snapshots_sent_total").increment(1);
        metrics::counter!("quorate_snapshot_bytes_total", "direction" => "sent").increment(missing);
        metrics::gauge!("quorate_snapshot_seconds", "direction" => "sent").set(seconds);
    }
    Ok(answered)
}

/// Feeds the call, and releases the snapshot as soon as it is replaced. Completes only if the call has to be abandoned: `reading`
/// failed, or there is no response within `limit` after the last piece.
pub(super) async fn supervise(
    node: NodeId,
    transfer: Transfer,
    reading: impl Future<Output = io::Result<()>>,
    limit: Duration,
) -> PeerError {
    let mut released = pin!(async move {
        transfer.replaced().await;
        tracing::warn!(
            peer = node,
            "the snapshot was replaced before the follower installed it, so the changed files are sent next; if the follower \
             never catches up, raise snapshot.held_log_bytes or snapshot.busy_bytes_per_second"
        );
        // The last user removes the files, which blocks.
        drop(host::blocking(move || drop(transfer)));
    });
    tokio::select! {
        biased;
        // Dropping `reading` ends the stream. The receiver stores the pieces that are in flight, and then responds.
        () = &mut released => tokio::time::sleep(limit).await,
        read = reading => match read {
            Ok(()) => drop(tokio::time::timeout(limit, released.then(|()| future::pending::<()>())).await),
            Err(error) => return PeerError::failed(node, format!("sending the snapshot: {error}")),
        },
    }
    PeerError::timeout(node, limit)
}

fn header(snapshot: &CertifiedSnapshot, files: Vec<pb::SnapshotFile>, vote: Vote) -> pb::SnapshotHeader {
    pb::SnapshotHeader {
        vote: Some(vote.into()),
        meta: Some(snapshot.handle.position().into()),
        files,
        notes: snapshot.handle.notes().to_vec(),
    }
}

/// What became of an offer.
enum Offered {
    Settled(Vote),
    Missing(Vec<Part>),
}

async fn offer(outbound: &Outbound, node: NodeId, header: &pb::SnapshotHeader) -> Result<Offered, PeerError> {
    let envelope = Some(outbound.envelopes.to(node));
    let answer =
        outbound.transport.offer_snapshot(node, pb::SnapshotOffer { envelope, header: Some(header.clone()) });
    let limit = response_timeout(outbound, header);
    let answer = outbound.ask(node, limit, answer, |answer| answer.envelope.as_ref()).await;
    if matches!(answer, Err(PeerError::Failed { .. })) {
        tokio::time::sleep(REFUSED_PAUSE).await;
    }
    match answer?.result {
        Some(pb::snapshot_answer::Result::Settled(vote)) => Ok(Offered::Settled(vote.into())),
        Some(pb::snapshot_answer::Result::Missing(missing)) => {
            let parts = checked_parts(&missing, &header.files);
            parts.map(Offered::Missing).map_err(|why| PeerError::failed(node, why))
        }
        None => Err(PeerError::failed(node, MissingField("result"))),
    }
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("it asks for file {file} from byte {offset} of the snapshot")]
struct InvalidPart {
    file: u32,
    offset: u64,
}

/// What a receiver asks for, if it makes sense: each file once, in order, from within it.
fn checked_parts(
    missing: &pb::SnapshotMissing,
    files: &[pb::SnapshotFile],
) -> Result<Vec<Part>, InvalidPart> {
    let mut parts: Vec<Part> = Vec::with_capacity(missing.parts.len().min(files.len()));
    for part in &missing.parts {
        let invalid = InvalidPart { file: part.file, offset: part.offset };
        let number = usize::try_from(part.file).map_err(|_| invalid)?;
        let in_order = parts.last().is_none_or(|(before, _)| *before < number);
        let file = files.get(number).filter(|file| in_order && part.offset <= file.size);
        file.ok_or(invalid)?;
        parts.push((number, part.offset));
    }
    Ok(parts)
}

/// How long a receiver may take to get the header, and to read and check all files.
fn response_timeout(outbound: &Outbound, header: &pb::SnapshotHeader) -> Duration {
    let (total, _) = sizes(&header.files, &[]);
    let reading = Duration::from_secs(total / CHECKED_PER_SECOND);
    let sending = header_timeout(outbound.timeouts.snapshot_idle, header);
    outbound.timeouts.snapshot_install.saturating_add(reading).saturating_add(sending)
}

/// Reads the header, the missing parts and the end into the call.
struct Reader {
    snapshot: Arc<CertifiedSnapshot>,
    header: pb::SnapshotHeader,
    parts: Vec<Part>,
    envelope: pb::Envelope,
    chunk_bytes: usize,
    pieces: mpsc::Sender<pb::SnapshotChunk>,
    /// How long the connection may take to accept one piece.
    idle: Duration,
    moving: Moving,
}

impl Reader {
    async fn run(self, mut throttle: Throttle) -> io::Result<()> {
        if !self.give(pb::snapshot_chunk::Step::Header(self.header.clone())).await? {
            return Ok(());
        }
        for part in &self.parts {
            if !self.file(*part, &mut throttle).await? {
                return Ok(());
            }
        }
        self.moving.checking();
        self.give(pb::snapshot_chunk::Step::End(pb::SnapshotEnd {})).await?;
        Ok(())
    }

    /// Sends a step; `false` when the call has ended: then its own error is the one that counts.
    async fn give(&self, step: pb::snapshot_chunk::Step) -> io::Result<bool> {
        let chunk = pb::SnapshotChunk { envelope: Some(self.envelope.clone()), step: Some(step) };
        let sent = tokio::time::timeout(self.idle, self.pieces.send(chunk)).await;
        let stalled = |_| io::Error::other(format!("the receiver accepted no data for {:?}", self.idle));
        Ok(sent.map_err(stalled)?.is_ok())
    }

    /// Sends the pieces of one file from an offset on; `false` when the call has ended.
    async fn file(&self, (number, offset): Part, throttle: &mut Throttle) -> io::Result<bool> {
        let announced = self.header.files.get(number).ok_or_else(|| io::Error::other("no such file"))?;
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
            if !self.give(pb::snapshot_chunk::Step::Data(data)).await? {
                return Ok(false);
            }
            self.moving.moved(length);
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
