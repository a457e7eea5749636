//! Whether a node with an empty data directory may take part: it asks the others before it starts Raft.
//!
//! A node that lost its directory has forgotten its vote and what it acknowledged. Under its old id it could
//! vote twice, or help to elect a leader that lacks a committed entry. Its directory looks like that of a
//! node that never ran, but the others can tell them apart: a node takes part only after enough of them have
//! recorded the random id of its directory. Of n nodes with majority m, it may take part when no node knows
//! another directory of it and
//!
//! * n − m + 1 others have answered, or all of them: at least one of these recorded any earlier directory of
//!   it; or
//! * m − 1 others have answered that do not take part either: the cluster is being founded, and some nodes
//!   may be down. The rest get a little time to answer first.
//!
//! *Crash here:* the directory id is on disk before it is reported, a record before it is answered, and the
//! fact that this node takes part before Raft starts. An interrupted start asks again with the same id.
//!
//! Cases that this does not detect: `docs/design/consensus.md`.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_core::position::NodeId;
use tokio::task::JoinSet;

use super::directories::{DirectoryRecordError, KnownDirectories};
use crate::{
    peer::{Enrolled, Peers},
    store::log::DirectoryId,
    sync::lock,
};

/// How long to wait for all others before a cluster is founded without some of them.
const PATIENCE: Duration = Duration::from_secs(3);

/// Pause between requests to one node.
const ASK_EVERY: Duration = Duration::from_millis(50);

/// How often the log says which nodes have not answered.
const SAY_EVERY: Duration = Duration::from_secs(10);

/// Why a node does not take part.
#[derive(Debug, thiserror::Error)]
pub enum EmptyDirectoryError {
    #[error(
        "the data directory is empty, and node {witness} knows that this node ran before with another one: its vote and \
         what it acknowledged are lost, so it must not take part again; put its data directory back, or replace \
         this node by a new one under a new id"
    )]
    Lost {
        /// The node that knows the earlier directory.
        witness: NodeId,
    },
    /// The records of data directories cannot be read or written.
    #[error(transparent)]
    DirectoryRecord(#[from] DirectoryRecordError),
}

/// What the answers so far mean.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Admitted,
    Wait,
    Lost(NodeId),
}

/// Answers so far. `companions` are nodes that did not take part when they answered, or when they asked here.
#[derive(Debug, Default)]
struct Answers {
    all: BTreeMap<NodeId, Enrolled>,
    companions: usize,
}

impl Answers {
    /// The verdict in a cluster of `nodes` nodes. `patient`: silent nodes may still answer.
    fn verdict(&self, nodes: usize, own: DirectoryId, patient: bool) -> Verdict {
        if let Some((witness, _)) = self.all.iter().find(|(_, enrolled)| enrolled.directory_id != own) {
            return Verdict::Lost(*witness);
        }
        let majority = (nodes / 2).saturating_add(1);
        let enough = nodes.saturating_sub(majority).saturating_add(1);
        let answered = self.all.len();
        if answered >= enough || answered.saturating_add(1) >= nodes {
            return Verdict::Admitted;
        }
        if !patient && self.companions.saturating_add(1) >= majority {
            return Verdict::Admitted;
        }
        Verdict::Wait
    }
}

/// Why each silent node has not answered.
type Silent = Arc<Mutex<BTreeMap<NodeId, String>>>;

/// Returns once this node may take part and has recorded that it does, however long that takes.
pub(super) async fn admit(directories: &KnownDirectories, peers: &Peers) -> Result<(), EmptyDirectoryError> {
    if directories.takes_part() {
        return Ok(());
    }
    let nodes = directories.others().len().saturating_add(1);
    let (silent, mut asking) = (Silent::default(), JoinSet::new());
    for node in directories.others() {
        asking.spawn(ask(peers.clone(), *node, directories.own(), Arc::clone(&silent)));
    }
    let mut answers = BTreeMap::new();
    let mut patient = true;
    let mut patience = std::pin::pin!(tokio::time::sleep(PATIENCE));
    let mut say = tokio::time::interval(SAY_EVERY);
    // The first tick is immediate.
    say.tick().await;
    loop {
        let companion =
            |(id, enrolled): &(&NodeId, &Enrolled)| !enrolled.takes_part || directories.knows(**id);
        let companions = answers.iter().filter(companion).count();
        let so_far = Answers { all: answers, companions };
        match so_far.verdict(nodes, directories.own(), patient) {
            Verdict::Admitted => break,
            Verdict::Lost(witness) => return Err(EmptyDirectoryError::Lost { witness }),
            Verdict::Wait => answers = so_far.all,
        }
        tokio::select! {
            Some(Ok((node, enrolled))) = asking.join_next() => drop(answers.insert(node, enrolled)),
            () = &mut patience, if patient => patient = false,
            _ = say.tick() => tracing::warn!(
                silent = ?lock(&silent),
                "the data directory is empty: waiting until the others confirm that it never took part"
            ),
        }
    }
    directories.take_part().await;
    Ok(())
}

/// Asks one node until it answers.
async fn ask(peers: Peers, node: NodeId, own: DirectoryId, silent: Silent) -> (NodeId, Enrolled) {
    loop {
        let why = match peers.enroll(node, own).await {
            Ok(enrolled) => {
                lock(&silent).remove(&node);
                return (node, enrolled);
            }
            Err(error) => error.to_string(),
        };
        lock(&silent).insert(node, why);
        tokio::time::sleep(ASK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory(number: u8) -> DirectoryId {
        DirectoryId::from_bytes(&[number; 16]).unwrap()
    }

    /// The verdict over `count` answers that know this directory; all but `companions` of these nodes take
    /// part.
    fn verdict(nodes: usize, count: u64, companions: usize, patient: bool) -> Verdict {
        let one = |id| (NodeId::new(id + 2), Enrolled { directory_id: directory(1), takes_part: true });
        Answers { all: (0..count).map(one).collect(), companions }.verdict(nodes, directory(1), patient)
    }

    #[test]
    fn one_that_knows_another_directory_is_enough_to_refuse() {
        let mut all: BTreeMap<_, _> = (2..5)
            .map(|id| (NodeId::new(id), Enrolled { directory_id: directory(1), takes_part: false }))
            .collect();
        all.insert(NodeId::new(5), Enrolled { directory_id: directory(2), takes_part: false });
        let answers = Answers { all, companions: 4 };
        assert_eq!(answers.verdict(5, directory(1), false), Verdict::Lost(NodeId::new(5)));
    }

    #[test]
    fn a_founded_cluster_needs_whoever_may_have_admitted_an_earlier_directory() {
        for (nodes, enough) in [(2, 1), (3, 2), (4, 2), (5, 3), (6, 3), (7, 4)] {
            let majority = u64::try_from(nodes / 2 + 1).unwrap();
            assert_eq!(verdict(nodes, enough, 0, true), Verdict::Admitted, "{nodes} nodes");
            assert_eq!(verdict(nodes, enough - 1, 0, false), Verdict::Wait, "{nodes} nodes");
            // The nodes that admitted it before, at least m − 1, must overlap with these.
            assert!(enough + majority - 1 > u64::try_from(nodes).unwrap() - 1);
        }
    }

    #[test]
    fn a_majority_founds_a_cluster_when_the_others_stay_silent() {
        assert_eq!(verdict(1, 0, 0, true), Verdict::Admitted);
        assert_eq!(verdict(3, 1, 1, true), Verdict::Wait);
        assert_eq!(verdict(3, 1, 1, false), Verdict::Admitted);
        assert_eq!(verdict(3, 1, 0, false), Verdict::Wait);
        assert_eq!(verdict(5, 2, 2, false), Verdict::Admitted);
        assert_eq!(verdict(5, 2, 1, false), Verdict::Wait);
    }
}
