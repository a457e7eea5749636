//! What counts as a cosignature, and what is refused.

use std::ops::RangeInclusive;

use quorate_core::{
    hash::sha256,
    key::CosignerKey,
    name::{ClusterId, ClusterOrigin},
};

use super::*;

struct Members {
    keys: Vec<CosignerKey>,
    origin: Origin,
    ledger: LedgerName,
}

impl Members {
    fn new() -> (Self, Cosignatures) {
        let cluster = ClusterOrigin::new("test", &ClusterId::new([7; 16])).unwrap();
        let ledger = LedgerName::system();
        let key = |n: u8| CosignerKey::from_seed(&cluster.node(NodeId::new(n.into())), &[n; 32]).unwrap();
        let keys: Vec<CosignerKey> = (1..=5).map(key).collect();
        let members = (1..).map(NodeId::new).zip(keys.iter().map(|k| k.verifier().clone())).take(3).collect();
        (Self { keys, origin: cluster.ledger(&ledger), ledger }, Cosignatures::new(members))
    }

    /// The set of these nodes.
    fn set(&self, epoch: u64, nodes: &[u64]) -> Arc<CosignerSet> {
        let cosigner = |node: &u64| quorate_ledger::registry::Cosigner {
            node_id: *node,
            vkey: self.keys[usize::try_from(*node).unwrap() - 1].verifier().to_string(),
            ..Default::default()
        };
        Arc::new(CosignerSet { epoch, cosigners: nodes.iter().map(cosigner).collect() })
    }

    /// With the founders as those who count.
    fn founded(&self, cosigned: &mut Cosignatures, size: TreeSize, root: Hash) -> Change {
        let in_force = cosigned.keys_of(&[]).unwrap();
        cosigned.computed(&self.ledger, &self.origin, size, root, in_force)
    }

    fn computed(&self, cosigned: &mut Cosignatures, size: u64, sets: &[Arc<CosignerSet>]) -> Change {
        let in_force = cosigned.keys_of(sets).unwrap();
        cosigned.computed(&self.ledger, &self.origin, TreeSize::new(size), root(1), in_force)
    }

    fn add(&self, cosigned: &mut Cosignatures, node: u64, size: u64) -> Result<Change, RefusedCosignature> {
        let signed = self.sign(usize::try_from(node).unwrap(), size, root(1));
        cosigned.add(&self.ledger, NodeId::new(node), TreeSize::new(size), signed)
    }

    fn sign(&self, node: usize, size: u64, root: Hash) -> SignedRoot {
        let checkpoint =
            Checkpoint { origin: self.origin.as_str().to_owned(), size: TreeSize::new(size), root };
        let cosignature = self.keys[node - 1].cosign(&checkpoint, 100).unwrap();
        SignedRoot { root, time: 100, signature: cosignature.signature }
    }
}

fn root(n: u8) -> Hash {
    sha256(&[&[n]])
}

#[test]
fn a_majority_over_our_own_root_certifies() {
    let (m, mut cosigned) = Members::new();
    let size = TreeSize::new(1);
    assert_eq!(m.founded(&mut cosigned, size, root(1)), Change::None);
    assert_eq!(cosigned.add(&m.ledger, NodeId::new(1), size, m.sign(1, 1, root(1))).unwrap(), Change::Added);
    assert_eq!(
        cosigned.add(&m.ledger, NodeId::new(2), size, m.sign(2, 1, root(1))).unwrap(),
        Change::Certified
    );
    assert_eq!(cosigned.certified_size(&m.ledger), size);
    assert_eq!(cosigned.add(&m.ledger, NodeId::new(3), size, m.sign(3, 1, root(1))).unwrap(), Change::Added);
}

#[test]
fn the_beginning_of_an_epoch_takes_a_majority_of_the_old_and_of_the_new_set() {
    let (m, mut cosigned) = Members::new();
    let (old, new) = (m.set(1, &[1, 2, 3]), m.set(2, &[3, 4, 5]));
    assert_eq!(m.computed(&mut cosigned, 7, &[old, Arc::clone(&new)]), Change::None);
    for node in [3, 4, 5] {
        assert_eq!(m.add(&mut cosigned, node, 7).unwrap(), Change::Added, "only one of the old set so far");
    }
    assert_eq!(cosigned.lagging(|_| true).len(), 2, "it is asked for until it is certified");
    // A later size needs only the new set.
    m.computed(&mut cosigned, 9, &[new]);
    for node in [3, 4, 5] {
        m.add(&mut cosigned, node, 9).unwrap();
    }
    assert_eq!(cosigned.certified_size(&m.ledger), TreeSize::new(9));
    let lagging: Vec<_> = cosigned
        .lagging(|_| true)
        .into_iter()
        .map(|(_, size, missing)| (size.get(), missing.len()))
        .collect();
    assert_eq!(lagging, [(7, 2)]);
    m.add(&mut cosigned, 1, 7).unwrap();
    assert!(cosigned.checkpoint(&m.ledger, TreeSize::new(7)).unwrap().is_certified());
    assert!(cosigned.lagging(|_| true).is_empty());
}

#[test]
fn a_removed_node_does_not_count_any_more_and_a_new_one_does() {
    let (m, mut cosigned) = Members::new();
    m.computed(&mut cosigned, 1, &[m.set(1, &[1, 2, 3])]);
    // Early, when it was a member still.
    m.add(&mut cosigned, 3, 5).unwrap();
    assert_eq!(m.add(&mut cosigned, 4, 5).unwrap_err(), RefusedCosignature::NotACosigner(NodeId::new(4)));
    m.computed(&mut cosigned, 3, &[m.set(2, &[1, 2, 4])]);
    assert_eq!(m.add(&mut cosigned, 3, 3).unwrap_err(), RefusedCosignature::NotACosigner(NodeId::new(3)));
    assert_eq!(m.add(&mut cosigned, 3, 1).unwrap(), Change::Added, "of the time when it was a member");
    m.computed(&mut cosigned, 5, &[m.set(2, &[1, 2, 4])]);
    m.add(&mut cosigned, 1, 5).unwrap();
    assert_eq!(cosigned.certified_size(&m.ledger), TreeSize::ZERO, "its early signature does not count");
    assert_eq!(m.add(&mut cosigned, 4, 5).unwrap(), Change::Certified);
}

#[test]
fn a_ledger_that_does_not_grow_is_vouched_for_by_the_newest_set() {
    let (m, mut cosigned) = Members::new();
    m.computed(&mut cosigned, 4, &[m.set(1, &[1, 2, 3])]);
    for node in [1, 2] {
        m.add(&mut cosigned, node, 4).unwrap();
    }
    assert!(cosigned.adopt_newest_set().is_empty());
    cosigned.keys_of(&[m.set(2, &[3, 4, 5])]).unwrap();
    assert_eq!(m.add(&mut cosigned, 4, 4).unwrap_err(), RefusedCosignature::NotACosigner(NodeId::new(4)));
    assert_eq!(cosigned.adopt_newest_set(), [(m.ledger.clone(), TreeSize::new(4), root(1))]);
    assert!(cosigned.adopt_newest_set().is_empty());
    assert!(cosigned.checkpoint(&m.ledger, TreeSize::new(4)).unwrap().is_certified(), "it was, and stays");
    assert_eq!(cosigned.lagging(|_| true)[0].2.len(), 3);
    for node in [3, 4, 5] {
        m.add(&mut cosigned, node, 4).unwrap();
    }
    assert!(cosigned.lagging(|_| true).is_empty());
}

#[test]
fn a_note_is_made_anew_after_every_new_signature() {
    let (m, mut cosigned) = Members::new();
    let size = TreeSize::new(1);
    m.founded(&mut cosigned, size, root(1));
    for node in 1..=3 {
        cosigned.add(&m.ledger, NodeId::new(node as u64), size, m.sign(node, 1, root(1))).unwrap();
        let checkpoint = cosigned.checkpoint(&m.ledger, size).unwrap();
        assert!(checkpoint.note.is_none());
        checkpoint.note = Some(Arc::from("made before the next signature"));
    }
    let mut later = m.sign(2, 1, root(1));
    let checkpoint = Checkpoint { origin: m.origin.as_str().to_owned(), size, root: root(1) };
    later.time = 101;
    later.signature = m.keys[1].cosign(&checkpoint, 101).unwrap().signature;
    assert_eq!(cosigned.add(&m.ledger, NodeId::new(2), size, later).unwrap(), Change::Added);
    assert!(cosigned.checkpoint(&m.ledger, size).unwrap().note.is_none());
}

#[test]
fn nothing_is_certified_before_it_is_computed_here() {
    let (m, mut cosigned) = Members::new();
    m.founded(&mut cosigned, TreeSize::new(1), root(1));
    let size = TreeSize::new(4);
    for node in [2, 3] {
        cosigned.add(&m.ledger, NodeId::new(node as u64), size, m.sign(node, 4, root(4))).unwrap();
    }
    assert_eq!(cosigned.certified_size(&m.ledger), TreeSize::ZERO);
    assert_eq!(m.founded(&mut cosigned, size, root(4)), Change::Certified);
}

#[test]
fn a_quorum_over_another_root_outvotes_us() {
    let (m, mut cosigned) = Members::new();
    let size = TreeSize::new(1);
    m.founded(&mut cosigned, size, root(1));
    let first = cosigned.add(&m.ledger, NodeId::new(2), size, m.sign(2, 1, root(2))).unwrap();
    assert!(matches!(first, Change::Disagreement(Disagreement { outvoted: false, .. })), "{first:?}");
    let second = cosigned.add(&m.ledger, NodeId::new(3), size, m.sign(3, 1, root(2))).unwrap();
    assert!(matches!(second, Change::Disagreement(Disagreement { outvoted: true, .. })), "{second:?}");
    assert_eq!(cosigned.certified_size(&m.ledger), TreeSize::ZERO);
}

#[test]
fn a_third_root_does_not_hide_the_majority_against_us() {
    let (m, mut cosigned) = Members::new();
    m.computed(&mut cosigned, 1, &[m.set(1, &[1, 2, 3, 4, 5])]);
    let [.., last] = [(2_u8, 9), (3, 2), (4, 2), (5, 2)].map(|(node, signed)| {
        let signed = m.sign(node.into(), 1, root(signed));
        cosigned.add(&m.ledger, NodeId::new(node.into()), TreeSize::new(1), signed).unwrap()
    });
    let Change::Disagreement(found) = last else { panic!("{last:?}") };
    assert_eq!((found.outvoted, found.theirs, found.nodes.len()), (true, root(2), 3));
}

#[test]
fn a_removed_node_does_not_stand_in_for_a_remaining_one() {
    let (m, mut cosigned) = Members::new();
    m.computed(&mut cosigned, 1, &[m.set(1, &[1, 2, 3, 4]), m.set(2, &[1, 2, 3])]);
    m.add(&mut cosigned, 1, 1).unwrap();
    m.add(&mut cosigned, 4, 1).unwrap();
    assert!(cosigned.lacks(&m.ledger, TreeSize::new(1), &Requirement::nodes(2)));
    m.add(&mut cosigned, 2, 1).unwrap();
    assert!(!cosigned.lacks(&m.ledger, TreeSize::new(1), &Requirement::nodes(3)));
}

#[test]
fn strangers_and_bad_signatures_are_refused() {
    let (m, mut cosigned) = Members::new();
    let size = TreeSize::new(1);
    m.founded(&mut cosigned, size, root(1));
    let stranger = cosigned.add(&m.ledger, NodeId::new(9), size, m.sign(1, 1, root(1)));
    assert_eq!(stranger.unwrap_err(), RefusedCosignature::NotACosigner(NodeId::new(9)));
    let swapped = cosigned.add(&m.ledger, NodeId::new(2), size, m.sign(1, 1, root(1)));
    assert!(matches!(swapped.unwrap_err(), RefusedCosignature::BadSignature(..)));
    let other_size = cosigned.add(&m.ledger, NodeId::new(2), TreeSize::new(2), m.sign(2, 1, root(1)));
    assert!(matches!(other_size.unwrap_err(), RefusedCosignature::BadSignature(..)));
}

#[test]
fn a_signature_that_another_key_has_verified_is_refused() {
    let (m, mut cosigned) = Members::new();
    let (node, size) = (NodeId::new(2), TreeSize::new(1));
    m.founded(&mut cosigned, size, root(1));
    let added =
        cosigned.add_verified(&m.ledger, node, size, m.sign(4, 1, root(1)), Some(m.keys[3].verifier()));
    assert_eq!(added, Err(RefusedCosignature::BadSignature(node, size, m.ledger.clone())));
}

#[test]
fn early_signatures_are_bounded_and_applying_makes_room() {
    let (m, mut cosigned) = Members::new();
    m.computed(&mut cosigned, 1, &[]);
    let mut sizes = 2..;
    let mut fill = |cosigned: &mut Cosignatures| {
        let offered = sizes.by_ref().take(2 * EARLY_CHECKPOINTS);
        offered.take_while(|size| m.add(cosigned, 2, *size) == Ok(Change::Added)).count()
    };
    assert_eq!(fill(&mut cosigned), EARLY_CHECKPOINTS);
    let far = TreeSize::new(1_000_000);
    assert_eq!(cosigned.add(&m.ledger, NodeId::new(2), far, m.sign(2, 5, root(5))), Ok(Change::None));
    assert!(cosigned.checkpoint(&m.ledger, far).is_none());
    assert_eq!(m.add(&mut cosigned, 3, 2), Ok(Change::Added), "it takes no more room");
    for (applied, room) in [(2, 1), (2, 0), (12, 10), (5, 0)] {
        m.computed(&mut cosigned, applied, &[]);
        assert_eq!(fill(&mut cosigned), room, "after {applied}");
    }
}

#[test]
fn an_early_signature_is_saved_once_its_size_is_applied() {
    let (m, mut cosigned) = Members::new();
    m.computed(&mut cosigned, 1, &[]);
    m.add(&mut cosigned, 2, 5).unwrap();
    assert!(cosigned.take_unsaved().is_empty());
    m.computed(&mut cosigned, 5, &[]);
    let signed = vec![(NodeId::new(2), m.sign(2, 5, root(1)))];
    assert_eq!(cosigned.take_unsaved(), [(m.ledger, TreeSize::new(5), signed)]);
}

#[test]
fn a_signed_size_that_a_snapshot_passes_over_does_not_keep_all_later_ones_in_memory() {
    let (m, mut cosigned) = Members::new();
    m.computed(&mut cosigned, 1, &[]);
    m.add(&mut cosigned, 2, 5).unwrap();
    let last = 3 * KEPT_CHECKPOINTS as u64;
    for size in 10..=last {
        m.computed(&mut cosigned, size, &[]);
    }
    for node in [1, 2] {
        m.add(&mut cosigned, node, last).unwrap();
    }
    cosigned.take_unsaved();
    assert_eq!(cosigned.ledgers[&m.ledger].by_size.len(), KEPT_CHECKPOINTS);
}

#[test]
fn saved_checkpoints_are_forgotten_and_unsaved_ones_are_not() {
    let (m, mut cosigned) = Members::new();
    let last = KEPT_CHECKPOINTS as u64 + 10;
    for size in 1..=last {
        m.founded(&mut cosigned, TreeSize::new(size), root(1));
    }
    for node in [1, 2] {
        let signed = m.sign(node, last, root(1));
        cosigned.add(&m.ledger, NodeId::new(node as u64), TreeSize::new(last), signed).unwrap();
    }
    assert_eq!(cosigned.take_unsaved().len(), 1);
    assert_eq!(cosigned.ledgers[&m.ledger].by_size.len(), KEPT_CHECKPOINTS);
    assert!(cosigned.take_unsaved().is_empty());
}

/// Applies and certifies these sizes of a ledger, with signatures that nobody verifies.
fn grow(m: &Members, cosigned: &mut Cosignatures, name: &str, sizes: RangeInclusive<u64>) -> LedgerName {
    let ledger = LedgerName::new(name).unwrap();
    for size in sizes.map(TreeSize::new) {
        let in_force = cosigned.keys_of(&[]).unwrap();
        cosigned.computed(&ledger, &m.origin, size, root(1), in_force);
        for node in [1, 2].map(NodeId::new) {
            cosigned.add_own(
                &ledger,
                node,
                size,
                SignedRoot { root: root(1), time: 100, signature: [0; 64] },
            );
        }
    }
    cosigned.take_unsaved();
    ledger
}

/// A hundred ledgers make more checkpoints than are kept.
fn crowd(m: &Members, cosigned: &mut Cosignatures) {
    for number in 0..100 {
        grow(m, cosigned, &format!("other-{number}"), 1..=KEPT_IN_ALL as u64 / 50);
    }
}

fn sizes_of(cosigned: &Cosignatures, ledger: &LedgerName) -> Vec<u64> {
    cosigned.ledgers[ledger].by_size.keys().map(|size| size.get()).collect()
}

#[test]
fn many_ledgers_share_one_bound_and_a_busy_one_keeps_as_many_as_it_would_alone() {
    let (m, mut cosigned) = Members::new();
    crowd(&m, &mut cosigned);
    let busy = grow(&m, &mut cosigned, "busy", 1..=2_000);
    assert_eq!(sizes_of(&cosigned, &busy).len(), KEPT_CHECKPOINTS);
    assert!(cosigned.in_memory() <= KEPT_IN_ALL + cosigned.ledgers.len(), "{}", cosigned.in_memory());
}

#[test]
fn a_quiet_ledger_gives_way_only_to_a_crowd_and_keeps_what_calls_may_need() {
    let (m, mut cosigned) = Members::new();
    let quiet = grow(&m, &mut cosigned, "quiet", 1..=10);
    for size in [1, 2, 3, 5, 7] {
        let signed = m.sign(5, size, root(1));
        cosigned.add_witness(&quiet, m.keys[4].verifier(), TreeSize::new(size), signed).unwrap();
    }
    grow(&m, &mut cosigned, "busy", 1..=2 * KEPT_IN_ALL as u64);
    assert_eq!(sizes_of(&cosigned, &quiet).len(), 10);
    crowd(&m, &mut cosigned);
    assert_eq!(sizes_of(&cosigned, &quiet), [2, 3, 5, 7, 10]);
    grow(&m, &mut cosigned, "quiet", 11..=11);
    assert_eq!(sizes_of(&cosigned, &quiet), [2, 3, 5, 7, 10, 11], "a call may still be reading at 10");
}

#[test]
fn a_crowd_does_not_push_out_what_still_needs_signatures() {
    let (m, mut cosigned) = Members::new();
    let sets = [m.set(1, &[1, 2, 3]), m.set(2, &[1, 2, 4])];
    m.computed(&mut cosigned, 1, &sets);
    for size in 2..=5 {
        m.computed(&mut cosigned, size, &sets[1..]);
    }
    for node in [1, 2] {
        m.add(&mut cosigned, node, 3).unwrap();
    }
    crowd(&m, &mut cosigned);
    assert_eq!(sizes_of(&cosigned, &m.ledger), [1, 3, 4, 5]);
}

#[test]
fn a_head_of_an_older_set_is_adopted_also_when_it_comes_after_the_newest_set() {
    let (m, mut cosigned) = Members::new();
    cosigned.keys_of(&[m.set(2, &[1, 2, 4])]).unwrap();
    assert_eq!(cosigned.adopt_newest_set(), []);
    m.computed(&mut cosigned, 1, &[m.set(1, &[1, 2, 3])]);
    let head = [(m.ledger.clone(), TreeSize::new(1), root(1))];
    assert_eq!(cosigned.adopt_newest_set(), head);
    cosigned.keys_of(&[m.set(3, &[1, 4, 5])]).unwrap();
    assert_eq!(cosigned.adopt_newest_set(), head);
}

#[test]
fn a_member_that_contradicts_itself_is_convicted() {
    let (m, mut cosigned) = Members::new();
    let (node, key) = (NodeId::new(2), m.keys[1].verifier().clone());
    let keys = quorate_core::evidence::Keys::new(std::slice::from_ref(&key), &[]);
    let convicted = |change: Change| {
        let Change::Contradiction(evidence) = change else { panic!("{change:?}") };
        evidence.verify(&keys).unwrap();
        evidence.kind().as_str()
    };
    for size in [1, 4] {
        m.founded(&mut cosigned, TreeSize::new(size), root(1));
    }
    let mut add = |size: u64, root: Hash, time: u64| {
        let mut signed = m.sign(2, size, root);
        let checkpoint = Checkpoint { origin: m.origin.as_str().to_owned(), size: TreeSize::new(size), root };
        signed.time = time;
        signed.signature = m.keys[1].cosign(&checkpoint, time).unwrap().signature;
        cosigned.add(&m.ledger, node, TreeSize::new(size), signed).unwrap()
    };
    assert_eq!(add(4, root(1), 100), Change::Added);
    // Two roots for one size, and a smaller size later.
    assert_eq!(convicted(add(4, root(2), 100)), "fork");
    assert_eq!(convicted(add(1, root(1), 101)), "rollback");
    // An older size signed before, and the newest signed again, are what honest nodes do.
    assert_eq!(add(1, root(1), 99), Change::Added);
    assert_eq!(add(4, root(1), 111), Change::Added);
    assert_eq!(convicted(add(1, root(1), 105)), "rollback");
}

#[test]
fn a_head_signed_again_and_a_change_of_the_set_convict_nobody() {
    let (m, mut cosigned) = Members::new();
    let at = |node: u64, size: u64, time: u64| {
        let checkpoint =
            Checkpoint { origin: m.origin.as_str().to_owned(), size: TreeSize::new(size), root: root(1) };
        let key = &m.keys[usize::try_from(node).unwrap() - 1];
        SignedRoot { root: root(1), time, signature: key.cosign(&checkpoint, time).unwrap().signature }
    };
    let add = |cosigned: &mut Cosignatures, node: u64, size: u64, time: u64| {
        let change = cosigned.add(&m.ledger, NodeId::new(node), TreeSize::new(size), at(node, size, time));
        assert!(!matches!(change, Ok(Change::Contradiction(_))), "{node} {size} {time}: {change:?}");
    };
    m.computed(&mut cosigned, 4, &[m.set(1, &[1, 2, 3])]);
    // The head, asked for again and again, and answers that arrive in another order than they were signed in.
    for time in [100, 120, 111] {
        add(&mut cosigned, 2, 4, time);
    }
    cosigned.keys_of(&[m.set(2, &[2, 3, 4])]).unwrap();
    assert_eq!(cosigned.adopt_newest_set().len(), 1);
    for (node, time) in [(2, 130), (4, 90), (4, 131)] {
        add(&mut cosigned, node, 4, time);
    }
    // The ledger grows; what was signed of the smaller size arrives late, and within the same second.
    m.computed(&mut cosigned, 6, &[m.set(2, &[2, 3, 4])]);
    for (node, size, time) in [(2, 6, 140), (2, 4, 140), (4, 6, 140), (4, 4, 139)] {
        add(&mut cosigned, node, size, time);
    }
    let late = cosigned.add(&m.ledger, NodeId::new(2), TreeSize::new(4), at(2, 4, 141)).unwrap();
    assert!(matches!(late, Change::Contradiction(_)), "planted: a smaller size at a later time");
}

#[test]
fn members_that_differ_are_evidence_of_a_disagreement() {
    let (m, mut cosigned) = Members::new();
    let size = TreeSize::new(1);
    m.founded(&mut cosigned, size, root(1));
    cosigned.add(&m.ledger, NodeId::new(1), size, m.sign(1, 1, root(1))).unwrap();
    assert_eq!(cosigned.evidence_of_disagreement(&m.ledger, size), None);
    let change = cosigned.add(&m.ledger, NodeId::new(2), size, m.sign(2, 1, root(2))).unwrap();
    assert!(matches!(change, Change::Disagreement(Disagreement { outvoted: false, .. })), "{change:?}");
    let evidence = cosigned.evidence_of_disagreement(&m.ledger, size).unwrap();
    assert_eq!(evidence.kind().as_str(), "disagreement");
}

/// The key of an outside witness, and its signature of a size.
fn outside(m: &Members, seed: u8, size: u64, root: Hash, time: u64) -> (VerifierKey, SignedRoot) {
    let key = CosignerKey::from_seed("witness.example/w", &[seed; 32]).unwrap();
    let checkpoint = Checkpoint { origin: m.origin.as_str().to_owned(), size: TreeSize::new(size), root };
    let signature = key.cosign(&checkpoint, time).unwrap().signature;
    (key.verifier().clone(), SignedRoot { root, time, signature })
}

#[test]
fn an_outside_witness_counts_for_who_names_it_and_certifies_nothing() {
    let (m, mut cosigned) = Members::new();
    let size = TreeSize::new(1);
    m.founded(&mut cosigned, size, root(1));
    let (key, signed) = outside(&m, 9, 1, root(1), 100);
    cosigned.add_witness(&m.ledger, &key, size, signed).unwrap();
    let named = |cosigners, least| Requirement::nodes(cosigners).with_witnesses([key.id()], least).unwrap();
    m.add(&mut cosigned, 1, 1).unwrap();
    assert_eq!(
        cosigned.certified_size(&m.ledger),
        TreeSize::ZERO,
        "one replica and a witness are no majority"
    );
    assert_eq!(cosigned.newest_meeting(&m.ledger, &named(2, 1)), TreeSize::ZERO, "and meet no need either");
    m.add(&mut cosigned, 2, 1).unwrap();
    assert_eq!(cosigned.newest_meeting(&m.ledger, &named(3, 1)), size);
    assert_eq!(
        cosigned.newest_meeting(&m.ledger, &Requirement::nodes(3)),
        TreeSize::ZERO,
        "it was not named"
    );
    assert_eq!(cosigned.newest_meeting(&m.ledger, &named(4, 1)), TreeSize::ZERO);
    let times = cosigned.checkpoint(&m.ledger, size).unwrap().times_meeting(&named(3, 0)).unwrap();
    assert_eq!(times.len(), 3);
}

#[test]
fn an_outside_witness_is_checked_and_an_early_signature_waits_for_our_root() {
    let (m, mut cosigned) = Members::new();
    m.founded(&mut cosigned, TreeSize::new(1), root(1));
    let (key, early) = outside(&m, 9, 4, root(4), 100);
    cosigned.add_witness(&m.ledger, &key, TreeSize::new(4), early.clone()).unwrap();
    let elsewhere = cosigned.add_witness(&m.ledger, &key, TreeSize::new(5), early);
    assert!(matches!(elsewhere.unwrap_err(), RefusedCosignature::BadWitnessSignature(..)));
    let (_, stranger) = outside(&m, 8, 4, root(4), 100);
    let refused = cosigned.add_witness(&m.ledger, &key, TreeSize::new(4), stranger);
    assert!(matches!(refused.unwrap_err(), RefusedCosignature::BadWitnessSignature(..)));
    let (_, other) = outside(&m, 9, 1, root(2), 100);
    let refused = cosigned.add_witness(&m.ledger, &key, TreeSize::new(1), other).unwrap_err();
    assert!(matches!(refused, RefusedCosignature::OtherRoot { .. }), "{refused}");
    m.founded(&mut cosigned, TreeSize::new(4), root(4));
    for node in [1, 2] {
        let signed = m.sign(node, 4, root(4));
        cosigned.add(&m.ledger, NodeId::new(node as u64), TreeSize::new(4), signed).unwrap();
    }
    let need = Requirement::nodes(3).with_witnesses([key.id()], 1).unwrap();
    assert_eq!(cosigned.newest_meeting(&m.ledger, &need), TreeSize::new(4));
    // A later signature of the same replaces it, an earlier one does not.
    for (time, newest) in [(105, 105), (103, 105)] {
        let (_, signed) = outside(&m, 9, 4, root(4), time);
        cosigned.add_witness(&m.ledger, &key, TreeSize::new(4), signed).unwrap();
        let checkpoint = cosigned.checkpoint(&m.ledger, TreeSize::new(4)).unwrap();
        assert_eq!(checkpoint.agreeing_witnesses().next().unwrap().1.time, newest);
    }
}

#[test]
fn only_a_signature_that_changes_nothing_is_kept_unverified_and_it_never_counts() {
    let (m, mut cosigned) = Members::new();
    let (size, third) = (TreeSize::new(1), NodeId::new(3));
    let forged = SignedRoot { signature: [0; 64], ..m.sign(3, 1, root(1)) };
    m.founded(&mut cosigned, size, root(1));
    m.add(&mut cosigned, 1, 1).unwrap();
    assert!(!cosigned.keep_spare(&m.ledger, third, size, &forged), "it would make a majority");
    m.add(&mut cosigned, 2, 1).unwrap();
    assert!(!cosigned.keep_spare(&m.ledger, third, size, &m.sign(3, 1, root(2))), "it disagrees");
    assert!(!cosigned.keep_spare(&m.ledger, NodeId::new(4), size, &m.sign(4, 1, root(1))), "it is no member");
    assert!(cosigned.keep_spare(&m.ledger, third, size, &forged));
    assert!(!cosigned.keep_spare(&m.ledger, third, size, &forged), "one for each node");
    assert_eq!(cosigned.lagging(|_| true), []);
    assert_eq!(cosigned.newest_meeting(&m.ledger, &Requirement::nodes(3)), TreeSize::ZERO);
}
