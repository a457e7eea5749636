//! The directory that a snapshot is received into survives cancelled calls, cleanup and local corruption.

use std::{fs, sync::atomic::Ordering};

use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_proto::peer::v1::{self as pb, snapshot_answer, snapshot_chunk::Step};

use super::harness::{CLUSTER, Cluster, calm, eventually};
use crate::consensus::{
    Consensus, NodeId, Refusal, RefusalCode, ReplicatedState, SnapshotHandle, Vote,
    snapshot_hashes::HashCache,
};

/// Sends the leader's snapshot to an isolated follower, one call at a time.
struct Sender {
    receiver: Consensus,
    envelope: pb::Envelope,
    header: pb::SnapshotHeader,
    snapshot: SnapshotHandle,
}

impl Sender {
    async fn start(cluster: &Cluster) -> (Self, NodeId) {
        cluster.write("common", 1).await;
        cluster.settled(1).await;
        let (from, term) = cluster.leader().await;
        let to = from % 3 + 1;
        cluster.isolate(to);
        cluster.write("missed", 3).await;
        let snapshot = cluster.node(from).toy.snapshot().unwrap().files;
        let describe = |name| HashCache::default().describe(snapshot.dir(), name, |_| ()).unwrap();
        let header = pb::SnapshotHeader {
            vote: Some(Vote { term, node_id: from, committed: true }.into()),
            meta: Some(snapshot.position().into()),
            files: ["blocks", "position"].map(describe).into(),
            notes: vec!["a note".to_owned()],
        };
        let envelope = pb::Envelope { cluster_id: Bytes::from_static(&CLUSTER), from, to };
        (Self { receiver: cluster.node(to).consensus.clone(), envelope, header, snapshot }, to)
    }

    /// Returns the numbers of the missing files, or `None` if the snapshot is not needed.
    async fn offer(&self) -> Result<Option<Vec<u32>>, Refusal> {
        let offer =
            pb::SnapshotOffer { envelope: Some(self.envelope.clone()), header: Some(self.header.clone()) };
        Ok(match self.receiver.inbound().offer_snapshot(self.envelope.from, offer).await?.result.unwrap() {
            snapshot_answer::Result::Missing(missing) => {
                Some(missing.parts.iter().map(|part| part.file).collect())
            }
            snapshot_answer::Result::Settled(_) => None,
        })
    }

    async fn send(&self, files: &[u32]) -> Result<pb::SnapshotResponse, Refusal> {
        let mut steps = vec![Step::Header(self.header.clone())];
        for &file in files {
            let data =
                fs::read(self.snapshot.dir().join(&self.header.files[file as usize].name)).unwrap().into();
            steps.push(Step::Data(pb::SnapshotData { file, offset: 0, data, last: true }));
        }
        steps.push(Step::End(pb::SnapshotEnd {}));
        let envelope = self.envelope.clone();
        let chunk = move |step| pb::SnapshotChunk { envelope: Some(envelope.clone()), step: Some(step) };
        self.receiver
            .inbound()
            .install_snapshot(self.envelope.from, stream::iter(steps).map(chunk).boxed())
            .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_call_keeps_the_directory_locked_until_the_install_ends() {
    let cluster = Cluster::start(3, calm).await;
    let (mut sender, node) = Sender::start(&cluster).await;
    let toy = &cluster.node(node).toy;
    sender.offer().await.unwrap();
    toy.held.store(true, Ordering::Relaxed);
    tokio::select! {
        sent = sender.send(&[0, 1]) => panic!("{sent:?}"),
        () = eventually("the install", || toy.install_begun.load(Ordering::Relaxed).then_some(())) => {}
    }
    let installing = sender.header.clone();
    sender.header.meta.as_mut().unwrap().last_log_id.as_mut().unwrap().index += 1;
    let refused = sender.offer().await;
    toy.held.store(false, Ordering::Relaxed);
    assert!(matches!(refused, Err(Refusal::Snapshot(_))), "{refused:?}");
    cluster.settled(4).await;

    // The sender missed the response, and tries again.
    eventually("the purge", || sender.receiver.log().bounds().purged).await;
    sender.header = installing;
    assert_eq!(sender.offer().await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cleanup_between_two_calls_does_not_restart_a_transfer() {
    let cluster = Cluster::start(3, calm).await;
    let (sender, _) = Sender::start(&cluster).await;
    sender.offer().await.unwrap();
    sender.send(&[0]).await.unwrap_err();
    sender.receiver.renew_snapshot().await.unwrap();
    assert_eq!(sender.offer().await.unwrap(), Some(vec![1]));
    sender.receiver.renew_snapshot().await.unwrap();
    sender.send(&[1]).await.unwrap();
    cluster.settled(4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_corrupted_after_it_was_hashed_is_fetched_again_and_the_sender_is_not_blamed() {
    let cluster = Cluster::start(3, calm).await;
    let (mut sender, node) = Sender::start(&cluster).await;
    sender.header.files.reverse();
    sender.offer().await.unwrap();
    sender.send(&[0]).await.unwrap_err();
    let path = cluster.node(node).toy.begin_install(&[]).unwrap().join("position");
    let (mut bytes, modified) = (fs::read(&path).unwrap(), path.metadata().unwrap().modified().unwrap());
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&path, bytes).unwrap();
    fs::File::open(&path).unwrap().set_modified(modified).unwrap();

    assert_eq!(sender.offer().await.unwrap(), Some(vec![1]), "the hash is cached");
    let refused = sender.send(&[1]).await.unwrap_err();
    assert!(refused.to_string().contains("corrupted") && refused.code() == RefusalCode::Other, "{refused}");
    assert_eq!(sender.offer().await.unwrap(), Some(vec![0]));
    sender.send(&[0]).await.unwrap();
    cluster.settled(4).await;
}
