//! A snapshot that a leader made up is refused: its heads without a majority, or its chain of cosigner sets, by a new
//! node and by one that was away.

use prost::Message;
use quorate_core::{
    checkpoint::Checkpoint,
    hash::{Hash, sha256},
    key::CosignerKey,
    name::ClusterId,
    position::Micros,
};
use quorate_ledger::registry::{COSIGNERS_KEY, NodeState};

use super::*;
use crate::store::state::{
    StoredCosignature,
    testing::{
        Rig, START, block,
        founders::{document, founded, founder, key},
        origin, put, request,
    },
};

/// The state that a leader sends: the nodes 1 to 3 founded the cluster, 3 was removed in epoch 2, and 2 in epoch 3.
struct Sent(Rig);

impl Sent {
    fn new() -> Self {
        let sent = Self(founded());
        for (epoch, leaving) in [(2, 3), (3, 2)] {
            let record = founder(leaving).in_state(NodeState::Leaving);
            sent.write(&format!("{leaving} leaves"), vec![document(&record)]);
            let mut removed = record.in_state(NodeState::Removed);
            removed.removed_in_epoch = epoch;
            let set = sent.0.view().cluster().registry.with(removed.clone()).next_set();
            let set = put(COSIGNERS_KEY, &set.encode_to_vec());
            sent.write(&format!("{leaving} is removed"), vec![document(&removed), set]);
        }
        assert_eq!(sent.0.view().cluster().epoch, Epoch::new(3), "it is a state in itself");
        sent
    }

    fn write(&self, name: &str, writes: Vec<quorate_ledger::block::Write>) {
        self.0.apply(&block(START, [request("_system", name, writes)]));
    }

    /// These nodes sign the beginning of an epoch, or what they say is its root.
    fn sign(&self, epoch: u64, nodes: &[u8], root: Option<Hash>) {
        let view = self.0.view();
        let system = view.system().unwrap();
        let size = view.epoch_size(Epoch::new(epoch)).unwrap().unwrap();
        let root = root.or(system.root_at(size).unwrap()).unwrap();
        let name = &system.head().name;
        let checkpoint = Checkpoint { origin: origin().ledger(name).as_str().to_owned(), size, root };
        for node in nodes {
            let signed = key(*node).cosign(&checkpoint, 5).unwrap();
            let stored = StoredCosignature {
                node: NodeId::new((*node).into()),
                time_s: 5,
                signature: signed.signature,
            };
            self.0.store().put_cosignatures(system.id(), size, &[stored]).unwrap();
        }
    }

    /// What a node says that knows the set of an epoch, or no set yet.
    fn followed(&self, own: Option<u64>) -> Result<SnapshotSigners, CertificationError> {
        let view = self.0.view();
        let own = own.map(|epoch| view.cosigner_set(Epoch::new(epoch)).unwrap().unwrap());
        SnapshotSigners::follow(&origin(), KnownSigners { founders: founders(&[1, 2, 3]), set: own }, &view)
    }

    fn refused(&self, own: Option<u64>, words: &str) {
        let why = self.followed(own).unwrap_err().to_string();
        assert!(why.contains(words), "{why}");
    }
}

fn founders(nodes: &[u8]) -> Arc<CosignerKeys> {
    let keys = nodes.iter().map(|node| (NodeId::new((*node).into()), key(*node).verifier().clone()));
    Arc::new(CosignerKeys::new(keys.collect()))
}

#[test]
fn sets_that_majorities_of_both_sides_begun_are_followed() {
    let sent = Sent::new();
    sent.sign(2, &[1, 2], None);
    sent.sign(3, &[1, 2], None);
    for own in [None, Some(1), Some(2), Some(3)] {
        let signers = sent.followed(own).unwrap();
        assert_eq!(signers.newest.nodes().len(), 1, "{own:?}");
    }
}

#[test]
fn a_leader_alone_cannot_begin_an_epoch() {
    let sent = Sent::new();
    sent.sign(2, &[1], None);
    sent.sign(3, &[1], None);
    for own in [None, Some(1)] {
        sent.refused(own, "the beginning of epoch 2");
    }
    sent.refused(Some(2), "the beginning of epoch 3");
    // A majority of the old set, and not of the new one.
    sent.sign(2, &[3], None);
    sent.refused(None, "the beginning of epoch 2");
    // A majority of the new set, which is the leader alone, and not of the old one.
    sent.sign(2, &[2], None);
    sent.refused(None, "the beginning of epoch 3");
}

#[test]
fn signatures_of_strangers_of_other_roots_and_in_other_names_do_not_count() {
    let sent = Sent::new();
    sent.sign(2, &[1], None);
    sent.sign(2, &[2, 3], Some(Hash::ZERO));
    sent.refused(None, "the signatures of 1 nodes");
    // A stranger of the old set says that it is node 4: nobody counts that.
    sent.sign(2, &[4], None);
    sent.refused(None, "the signatures of 1 nodes");
    // The leader's own signature, as that of node 2.
    let view = sent.0.view();
    let system = view.system().unwrap();
    let size = view.epoch_size(Epoch::new(2)).unwrap().unwrap();
    let own =
        view.cosignatures(system.id(), size).unwrap().into_iter().find(|one| one.node == NodeId::new(1));
    let renamed = StoredCosignature { node: NodeId::new(2), time_s: 6, ..own.unwrap() };
    sent.0.store().put_cosignatures(system.id(), size, &[renamed]).unwrap();
    sent.refused(None, "the signatures of 1 nodes");
}

#[test]
fn a_chain_that_begins_with_other_keys_is_refused_whoever_signed_it() {
    let sent = Sent::new();
    sent.sign(2, &[1, 2, 3], None);
    sent.sign(3, &[1, 2], None);
    let view = sent.0.view();
    let known = KnownSigners { founders: founders(&[1, 2, 4]), set: None };
    let other = SnapshotSigners::follow(&origin(), known, &view).unwrap_err().to_string();
    assert!(other.contains("epoch 1 is not the one that this node knows"), "{other}");
    // As this node knows it, node 2 was removed in epoch 2.
    let mut set = (*view.cosigner_set(Epoch::new(2)).unwrap().unwrap()).clone();
    set.cosigners[1] = founder(3).cosigner();
    let known = KnownSigners { founders: founders(&[1, 2, 3]), set: Some(Arc::new(set)) };
    let other = SnapshotSigners::follow(&origin(), known, &view).unwrap_err().to_string();
    assert!(other.contains("epoch 2 is not the one that this node knows"), "{other}");
}

struct Members {
    origin: ClusterOrigin,
    keys: Vec<CosignerKey>,
    signers: SnapshotSigners,
}

fn members(cluster: u8) -> Members {
    let origin = ClusterOrigin::new("test", &ClusterId::new([cluster; 16])).unwrap();
    let key = |n: u8| CosignerKey::from_seed(&origin.node(NodeId::new(n.into())), &[n; 32]).unwrap();
    let keys: Vec<CosignerKey> = (1..=3).map(key).collect();
    let verifiers = (1..).map(NodeId::new).zip(keys.iter().map(|key| key.verifier().clone())).collect();
    let founders = Arc::new(CosignerKeys::new(verifiers));
    Members { origin, keys, signers: SnapshotSigners { newest: Arc::clone(&founders), founders } }
}

fn head(ledger: &str, size: u64, root: u8) -> NewCheckpoint {
    NewCheckpoint {
        ledger: LedgerName::new(ledger).unwrap(),
        size: TreeSize::new(size),
        root: sha256(&[&[root]]),
        state_root: Hash::ZERO,
        time: Micros::new(1),
        sets: Vec::new(),
    }
}

impl Members {
    fn note(&self, head: &NewCheckpoint, signers: &[usize]) -> String {
        let origin = self.origin.ledger(&head.ledger).as_str().to_owned();
        let checkpoint = Checkpoint { origin, size: head.size, root: head.root };
        let mut note = SignedNote::new(checkpoint.clone());
        for signer in signers {
            note.add(self.keys[*signer].cosign(&checkpoint, 5).unwrap().to_line());
        }
        note.to_string()
    }

    fn judge(&self, heads: &[NewCheckpoint], notes: &[String]) -> Result<(), CertificationError> {
        self.signers.check_notes(&self.origin, heads, notes)
    }
}

#[test]
fn a_snapshot_needs_a_majority_over_exactly_its_heads() {
    let members = members(7);
    let heads = [head("_system", 3, 1), head("default", 9, 2)];
    let system = members.note(&heads[0], &[0, 2]);
    let good = members.note(&heads[1], &[0, 1]);
    members.judge(&heads, &[good.clone(), system.clone()]).unwrap();
    let stranger = self::members(8);
    let mut bent = good.clone().into_bytes();
    let at = bent.len() - 10;
    bent[at] = if bent[at] == b'A' { b'B' } else { b'A' };
    for (what, note, word) in [
        ("one signature", members.note(&heads[1], &[0]), "1 signatures"),
        ("one signature twice", members.note(&heads[1], &[0, 0]), "1 signatures"),
        ("a smaller size", members.note(&head("default", 8, 2), &[0, 1]), "at size 8"),
        ("another root", members.note(&head("default", 9, 3), &[0, 1]), "certifies"),
        ("another cluster", stranger.note(&heads[1], &[0, 1]), "no note of ledger default"),
        ("a bent signature", String::from_utf8(bent).unwrap(), "the note of ledger default"),
        ("nonsense", "nonsense".to_owned(), "one of its notes"),
    ] {
        let refused = members.judge(&heads, &[system.clone(), note]).unwrap_err().to_string();
        assert!(refused.contains(word), "{what}: {refused}");
    }
    let missing = members.judge(&heads, &[system]).unwrap_err().to_string();
    assert!(missing.contains("no note of ledger default"), "{missing}");
}

#[test]
fn a_snapshot_older_than_what_was_signed_is_refused() {
    let signed = |size| LastSigned { size: TreeSize::new(size), root: Hash::ZERO, time: 1 };
    let signed_before = BTreeMap::from([(LedgerName::new("default").unwrap(), signed(9))]);
    check_not_older(&signed_before, &[head("default", 9, 1), head("new", 1, 1)]).unwrap();
    for heads in [vec![head("default", 8, 1)], vec![head("other", 99, 1)], vec![]] {
        assert!(check_not_older(&signed_before, &heads).unwrap_err().to_string().contains("older"));
    }
}
