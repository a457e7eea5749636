//! Receiving a snapshot: an offer is compared with what is here already, the missing parts of the files are written into
//! a directory of their own, every byte hashed, then checked as a whole by the state, and only then handed to Raft.
//!
//! *Crash here, or a connection that is cut:* what arrived stays, and the next offer goes on with it. Until Raft installs
//! it, nothing refers to the directory. Installing is one step of the state ([`ReplicatedState::install`]).
//!
//! Each call runs in a task of its own, which holds the lock on the directory. Writing, checking and installing happen on other threads
//! and cannot be cancelled, so the lock must outlive a cancelled call.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, stream::BoxStream};
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use prost::Message;
use quorate_config::MIN_RESERVE;
use quorate_proto::peer::v1 as pb;
use tokio::{
    sync::{Mutex, MutexGuard},
    time::Instant,
};

use super::{
    codec::{possible_id, possible_vote},
    envelope::Envelopes,
    membership::NodeId,
    openraft_state_machine::{Raft, SnapshotSource, stored_membership},
    openraft_types::{TypeConfig, from_raft_vote, to_raft_id, to_raft_vote},
    refusal::{Malformed, Refusal, need},
    replicated_state::{InstallError, Position, ReplicatedState},
    snapshot_files::{PART, Part, Writer, missing, sizes},
    snapshot_hashes::HashCache,
};
use crate::{
    activity::{Direction, Moving, Transfers},
    clock::Clock,
    host,
    store::{
        free_bytes,
        log::{LogId, LogStore, Vote, show},
    },
    sync::lock,
};

/// Receives snapshots, one at a time. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SnapshotReceiver {
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) state: Arc<dyn ReplicatedState>,
    pub(crate) envelopes: Envelopes,
    /// The longest time between two pieces.
    pub(crate) idle: Duration,
    /// Where snapshots in flight are shown.
    pub(crate) transfers: Transfers,
    /// Locked while the directory is in use.
    pub(crate) incoming: Arc<Mutex<Incoming>>,
}

/// What is known about the directory that snapshots are received into.
#[derive(Default)]
pub(crate) struct Incoming {
    /// The snapshot that was offered last.
    expected: Option<Expected>,
    /// The last entry of the snapshot in the directory, and when its sender's last call ended.
    active: Option<(Option<LogId>, Instant)>,
    hashes: SharedHashes,
}

/// Shared with the threads that read and write the files.
type SharedHashes = Arc<std::sync::Mutex<HashCache>>;

/// What is waited for after an offer.
struct Expected {
    peer: NodeId,
    header: pb::SnapshotHeader,
    vote: Vote,
    position: Position,
    dir: PathBuf,
    missing: Vec<Part>,
    /// Bytes missing, and altogether.
    bytes: u64,
    total: u64,
}

/// What is known of a snapshot from its header.
enum Judged {
    /// It is not needed; this node's vote.
    Settled(Vote),
    Wanted(Vote, Position),
}

impl SnapshotReceiver {
    /// Takes an offer: says what is missing of it, or that it is not needed.
    pub(crate) async fn offered(
        &self,
        peer: NodeId,
        offer: pb::SnapshotOffer,
    ) -> Result<pb::snapshot_answer::Result, Refusal> {
        let this = self.clone();
        to_completion(async move { this.compare(peer, offer).await }).await
    }

    async fn compare(
        &self,
        peer: NodeId,
        offer: pb::SnapshotOffer,
    ) -> Result<pb::snapshot_answer::Result, Refusal> {
        use pb::snapshot_answer::Result as Out;
        self.envelopes.check(offer.envelope.as_ref(), peer)?;
        let header = need(offer.header, "header")?;
        let (vote, position) = match self.judge(&header, peer)? {
            Judged::Settled(vote) => return Ok(Out::Settled(vote.into())),
            Judged::Wanted(vote, position) => (vote, position),
        };
        let mut incoming = self.lock_incoming()?;
        incoming.expected = None;
        let (state, files, hashes) =
            (Arc::clone(&self.state), header.files.clone(), Arc::clone(&incoming.hashes));
        let begun = blocking(move || {
            let dir = state.begin_install(&files)?;
            let found = missing(&dir, &files, &mut lock(&hashes));
            let found = found.map_err(|e| Refusal::Fault(format!("{}: {e}", dir.display())))?;
            Ok::<_, Refusal>((dir, found))
        });
        let (dir, missing) = begun.await??;
        let (total, bytes) = sizes(&header.files, &missing);
        check_space(&dir, bytes)?;
        metrics::counter!("quorate_snapshot_resumed_bytes_total").increment(total.saturating_sub(bytes));
        let parts = missing.iter().map(|(file, offset)| {
            Ok(pb::MissingPart {
                file: u32::try_from(*file).map_err(|e| Malformed(e.to_string()))?,
                offset: *offset,
            })
        });
        let parts = parts.collect::<Result<Vec<_>, Malformed>>()?;
        tracing::info!(peer, total, missing = bytes, "a snapshot is offered");
        incoming.active = Some((position.last, Instant::now()));
        incoming.expected = Some(Expected { peer, header, vote, position, dir, missing, bytes, total });
        Ok(Out::Missing(pb::SnapshotMissing { parts }))
    }

    /// Receives what was offered, and installs it; gives this node's vote afterwards (later than the sender's: refused).
    pub(crate) async fn receive(
        &self,
        peer: NodeId,
        mut chunks: BoxStream<'static, pb::SnapshotChunk>,
    ) -> Result<Vote, Refusal> {
        let this = self.clone();
        to_completion(async move {
            let mut incoming = this.lock_incoming()?;
            let not_offered = || Refusal::Snapshot("it is not the one that was offered".to_owned());
            let expected =
                incoming.expected.take_if(|expected| expected.peer == peer).ok_or_else(not_offered)?;
            match this.next_step(peer, &mut chunks, header_timeout(this.idle, &expected.header)).await? {
                pb::snapshot_chunk::Step::Header(header) if header == expected.header => {}
                pb::snapshot_chunk::Step::Header(_) => return Err(not_offered()),
                _ => return Err(Malformed("a snapshot does not begin with its header".to_owned()).into()),
            }
            let received = this.receive_files(&expected, chunks, &incoming.hashes).await;
            incoming.active = Some((expected.position.last, Instant::now()));
            received
        })
        .await
    }

    fn lock_incoming(&self) -> Result<MutexGuard<'_, Incoming>, Refusal> {
        self.incoming.try_lock().map_err(|_| Refusal::Snapshot("another one is being received".to_owned()))
    }

    async fn receive_files(
        &self,
        expected: &Expected,
        mut chunks: BoxStream<'static, pb::SnapshotChunk>,
        hashes: &SharedHashes,
    ) -> Result<Vote, Refusal> {
        let Expected { header, vote, position, dir, bytes, total, .. } = expected;
        let peer = expected.peer;
        // The log may have moved on since the offer.
        if let Judged::Settled(vote) = self.judge(header, peer)? {
            return Ok(vote);
        }
        let clock = Clock::system();
        let began = clock.monotonic();
        let moving = self.transfers.begin(Direction::Received, peer, total.saturating_sub(*bytes), *total);
        let writer = Writer::new(dir.clone(), header.files.clone(), expected.missing.clone());
        self.write_files(peer, &mut chunks, writer, &moving, hashes).await?;
        moving.checking();
        self.check_content(expected, hashes).await?;
        check_against(position, *vote, self.log.bounds().known_committed())?;
        let answered = self.install(expected).await?;
        if vote.keeps(&answered) {
            let seconds = clock.monotonic().saturating_sub(began).as_secs_f64();
            let last = position.last;
            tracing::info!(peer, last = %show(last), bytes, seconds, "a snapshot was received and installed");
            metrics::counter!("quorate_snapshots_installed_total").increment(1);
            metrics::counter!("quorate_snapshot_bytes_total", "direction" => "installed").increment(*bytes);
            metrics::gauge!("quorate_snapshot_seconds", "direction" => "installed").set(seconds);
        }
        Ok(answered)
    }

    /// Has Raft install a snapshot that was checked; gives this node's vote.
    async fn install(&self, expected: &Expected) -> Result<Vote, Refusal> {
        let Expected { vote, position, dir, .. } = expected;
        let meta = SnapshotMetaOf::<TypeConfig> {
            last_log_id: position.last.map(to_raft_id),
            last_membership: stored_membership(position).map_err(|e| Refusal::Snapshot(e.to_string()))?,
        };
        let source = SnapshotSource::Received(dir.clone(), position.clone());
        let snapshot = SnapshotOf::<TypeConfig, _> { meta, snapshot: source };
        let answer = self.raft.install_full_snapshot(to_raft_vote(*vote), snapshot).await;
        Ok(from_raft_vote(&answer.map_err(|_| Refusal::Stopped)?.vote))
    }

    async fn next_step(
        &self,
        peer: NodeId,
        chunks: &mut BoxStream<'static, pb::SnapshotChunk>,
        limit: Duration,
    ) -> Result<pb::snapshot_chunk::Step, Refusal> {
        let chunk = tokio::time::timeout(limit, chunks.next()).await;
        let chunk = chunk.map_err(|_| Refusal::Snapshot("the sender stalled".to_owned()))?;
        let chunk =
            chunk.ok_or_else(|| Refusal::Snapshot("the stream ended before the snapshot did".to_owned()))?;
        self.envelopes.check(chunk.envelope.as_ref(), peer)?;
        Ok(need(chunk.step, "step")?)
    }

    fn judge(&self, header: &pb::SnapshotHeader, peer: NodeId) -> Result<Judged, Refusal> {
        let (vote, position) = check_header(header, peer)?;
        let committed = self.log.bounds().known_committed();
        if let Some(own) = self.log.bounds().vote.filter(|own| !vote.keeps(own)) {
            return Ok(Judged::Settled(own));
        }
        if position.last <= committed {
            // Everything in it is here already.
            return Ok(Judged::Settled(vote));
        }
        check_against(&position, vote, committed)?;
        Ok(Judged::Wanted(vote, position))
    }

    /// Has the state check a snapshot that is complete. What is wrong is removed, so that it is never taken up again.
    async fn check_content(&self, expected: &Expected, hashes: &SharedHashes) -> Result<(), Refusal> {
        let Expected { position, header, dir, .. } = expected;
        let (state, position, notes, checked) =
            (Arc::clone(&self.state), position.clone(), header.notes.clone(), dir.clone());
        match blocking(move || state.check_install(&position, &notes, &checked)).await? {
            Ok(()) => Ok(()),
            Err(InstallError::Refused(why)) => {
                rule_out_local_damage(expected, hashes).await?;
                tracing::error!(%why, "a snapshot is refused");
                metrics::counter!("quorate_snapshots_refused_total").increment(1);
                let dir = dir.to_owned();
                if let Err(error) = blocking(move || fs::remove_dir_all(dir)).await? {
                    tracing::warn!(%error, "a refused snapshot could not be removed");
                }
                Err(Refusal::InvalidSnapshot(why))
            }
            Err(InstallError::Fault(fault)) => Err(fault.into()),
        }
    }

    async fn write_files(
        &self,
        peer: NodeId,
        chunks: &mut BoxStream<'static, pb::SnapshotChunk>,
        mut writer: Writer,
        moving: &Moving,
        hashes: &SharedHashes,
    ) -> Result<(), Refusal> {
        use pb::snapshot_chunk::Step;
        loop {
            match self.next_step(peer, chunks, self.idle).await? {
                Step::Header(_) => return Err(Malformed("a second header".to_owned()).into()),
                Step::Data(data) => {
                    let length = u64::try_from(data.data.len()).unwrap_or(u64::MAX);
                    let hashes = Arc::clone(hashes);
                    let (back, result) = blocking(move || {
                        let result = writer.take(&data, &mut lock(&hashes));
                        (writer, result)
                    })
                    .await?;
                    result?;
                    writer = back;
                    moving.moved(length);
                }
                Step::End(_) => return blocking(move || writer.finish()).await?,
            }
        }
    }

    /// Removes what is left of a snapshot, unless one is being received: a node that got the log by entries needs none, and
    /// its files only take space.
    pub(crate) async fn discard(&self) {
        let Ok(mut incoming) = Arc::clone(&self.incoming).try_lock_owned() else {
            return;
        };
        // The directory is unlocked between two calls of a transfer. Removing it then would restart the transfer from nothing.
        if incoming
            .active
            .is_some_and(|(last, at)| last > self.log.bounds().known_committed() && at.elapsed() < self.idle)
        {
            return;
        }
        incoming.expected = None;
        let state = Arc::clone(&self.state);
        let discarded = host::blocking(move || {
            let _nobody_receives = incoming;
            state.discard_install()
        });
        match discarded.await {
            Ok(Ok(())) => {}
            Ok(Err(fault)) => tracing::warn!(%fault, "what is left of a snapshot could not be removed"),
            Err(error) => tracing::warn!(%error, "what is left of a snapshot could not be removed"),
        }
    }
}

/// How long a header may take to arrive: `idle` for each MiB, as for the files. It is one message, which grows with the number of files
/// and ledgers.
pub(super) fn header_timeout(idle: Duration, header: &pb::SnapshotHeader) -> Duration {
    idle.saturating_mul(u32::try_from(header.encoded_len().div_ceil(1 << 20)).unwrap_or(u32::MAX))
}

fn check_space(dir: &Path, missing_bytes: u64) -> Result<(), Refusal> {
    let (free, needed) = (free_bytes(dir).unwrap_or(u64::MAX), missing_bytes.saturating_add(MIN_RESERVE));
    if free >= needed {
        return Ok(());
    }
    Err(Refusal::Snapshot(format!(
        "{} MiB are free on this node's disk, and the rest of the snapshot needs {} MiB: make space",
        free >> 20,
        needed >> 20
    )))
}

/// Hashes all files again before the sender is blamed for them, and removes those that were corrupted after their hash was cached.
async fn rule_out_local_damage(expected: &Expected, hashes: &SharedHashes) -> Result<(), Refusal> {
    let (dir, files, hashes) = (expected.dir.clone(), expected.header.files.clone(), Arc::clone(hashes));
    lock(&hashes).clear();
    let damaged = blocking(move || missing(&dir, &files, &mut lock(&hashes))).await?;
    if damaged.is_ok_and(|damaged| damaged.is_empty()) {
        return Ok(());
    }
    let dir = expected.dir.display();
    Err(Refusal::Snapshot(format!(
        "files in {dir} were corrupted after they were received: check the receiver's disk"
    )))
}

/// Runs `work` to its end, even if the caller is cancelled.
async fn to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, Refusal>> + Send + 'static,
) -> Result<T, Refusal> {
    tokio::spawn(work).await.map_err(|e| Refusal::Fault(e.to_string()))?
}

async fn blocking<T: Send + 'static>(f: impl FnOnce() -> T + Send + 'static) -> Result<T, Refusal> {
    host::blocking(f).await.map_err(|e| Refusal::Fault(e.to_string()))
}

/// Checks what can be checked of a header alone.
pub(super) fn check_header(header: &pb::SnapshotHeader, peer: NodeId) -> Result<(Vote, Position), Malformed> {
    let vote = possible_vote(need(header.vote, "vote")?)?;
    if !vote.committed || vote.node_id != peer {
        return Err(format!("node {peer} sends a snapshot with the vote: {vote}").into());
    }
    let position = Position::from(need(header.meta.clone(), "meta")?);
    possible_id(position.last.ok_or_else(|| "a snapshot of nothing".to_owned())?)?;
    if position.membership.as_ref().is_some_and(|(id, _)| Some(*id) > position.last) {
        return Err("the membership is later than the snapshot".to_owned().into());
    }
    let mut names = BTreeSet::new();
    for file in &header.files {
        let name = file.name.as_str();
        let plain = !name.is_empty() && name.len() <= 255 && name != "." && name != "..";
        if !plain || name.contains(['/', '\\', '\0']) || name.ends_with(PART) || !names.insert(name) {
            return Err(format!("a file named {name:?} in a snapshot").into());
        }
        if file.sha256.len() != 32 {
            return Err(format!("{name}: a hash of {} bytes", file.sha256.len()).into());
        }
    }
    Ok((vote, position))
}

/// What openraft would panic about: a snapshot that cannot follow from what is committed here.
fn check_against(position: &Position, vote: Vote, committed: Option<LogId>) -> Result<(), Refusal> {
    let Some(last) = position.last else { return Ok(()) };
    if last.term > vote.term {
        return Err(Malformed(format!("a snapshot at {last} of a leader of term {}", vote.term)).into());
    }
    match committed {
        Some(ours) if last > ours && last.index <= ours.index => {
            tracing::error!(%ours, theirs = %last, "a snapshot contradicts what is committed here");
            Err(Refusal::Contradiction { ours, theirs: last })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_of(files: usize) -> pb::SnapshotHeader {
        let file = |number| pb::SnapshotFile {
            name: format!("{number:09}.sst"),
            size: 64 << 20,
            sha256: vec![7; 32].into(),
        };
        pb::SnapshotHeader {
            vote: Some(pb::Vote { term: 2, node_id: 1, committed: true }),
            meta: Some(pb::SnapshotMeta {
                last_log_id: Some(pb::LogId { term: 2, index: 9 }),
                ..pb::SnapshotMeta::default()
            }),
            files: (0..files).map(file).collect(),
            notes: Vec::new(),
        }
    }

    #[test]
    fn only_the_message_size_limits_the_number_of_files_and_ledgers() {
        let header = pb::SnapshotHeader { notes: vec![String::new(); 70_000], ..header_of(270_000) };
        assert!(check_header(&header, 1).is_ok());
    }

    #[test]
    fn a_large_header_may_arrive_as_slowly_as_the_files() {
        let idle = Duration::from_secs(30);
        assert_eq!(header_timeout(idle, &header_of(1)), idle);
        let large = pb::SnapshotHeader { notes: vec!["n".repeat(1 << 20); 3], ..header_of(1) };
        assert_eq!(header_timeout(idle, &large), 4 * idle);
    }
}
