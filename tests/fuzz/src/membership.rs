//! The membership file, which the sender of a proof supplies.

use std::sync::Arc;

use prost::Message as _;
use quorate_core::{
    policy::Policy,
    position::TreeSize,
    system::epochs::{COSIGNERS_KEY, Cosigner, CosignerSet},
};
use quorate_model::{ClusterKeys, Ledger, put};
use quorate_proto::{
    convert::{CheckpointParts, ItemParts},
    v1::EpochProof,
};
use quorate_verifier::{Anchor, MembershipFile, Signers};

use crate::target::Target;

const SEED: u8 = 5;

/// A file reads the same after it is written again. None makes the policy refuse its own nodes, or accept a fork that retired nodes
/// or strangers signed.
///
/// Nodes are named by their place in the model's list. The policy has 1 to 3, after 0 has retired and before 4 joins.
pub(crate) fn target() -> Target {
    let mut system = ledger("_system", "value");
    let epochs = [[0, 1, 2], [1, 2, 3], [2, 3, 4]];
    let changes = (1..).zip(epochs).map(|(epoch, nodes)| change(&mut system, epoch, nodes));
    let mut file = MembershipFile::new(changes.collect());

    let (mut data, fork) = (ledger("default", "value"), ledger("default", "forged"));
    let (old, old_size) = (data.note_by(&[0, 1]), data.size());
    data.next_block(&[vec![put("key", "later")]]);
    let (own, later) = (data.note_by(&[1, 2]), data.note_by(&[3, 4]));
    let path = data.consistency(old_size, data.size());
    file.add_anchor(Anchor::new(TreeSize::new(old_size), later.clone(), path));
    let forged = [fork.note_by(&[0, 1]), fork.note_by(&[4, 5]), fork.note_by(&[5, 6])];

    let keys = [1, 2, 3].map(|node| data.nodes[node].verifier().clone());
    let policy = Policy::k_of_n(data.log_key.verifier(), &keys, 2).unwrap();
    Target::new("membership-file", [file.to_bytes().unwrap()], move |input| {
        let Ok(file) = MembershipFile::parse(input) else { return false };
        let written = file.to_bytes().unwrap();
        assert_eq!(MembershipFile::parse(&written).unwrap().to_bytes().unwrap(), written);
        let mut signers = Signers::new(&policy);
        let is_followed = signers.add(&file).is_ok();
        assert!(signers.certify(own.clone()).is_ok());
        assert!(forged.iter().all(|note| signers.certify(note.clone()).is_err()));
        is_followed && signers.certify(later.clone()).is_ok() && signers.certify(old.clone()).is_ok()
    })
}

fn ledger(name: &str, value: &str) -> Ledger {
    let mut ledger = Ledger::named(SEED, name);
    ledger.nodes.extend((4..=7).map(|node| Arc::new(ClusterKeys::new(SEED).node_key(node))));
    ledger.next_block(&[vec![put("key", value)]]);
    ledger
}

/// The first two nodes sign, which are also in the previous set.
fn change(system: &mut Ledger, epoch: u64, nodes: [usize; 3]) -> EpochProof {
    let cosigner = |node: usize| Cosigner {
        node_id: u64::try_from(node + 1).unwrap(),
        vkey: system.nodes[node].verifier().to_string(),
        block_public_key: vec![u8::try_from(node).unwrap() + 100; 32].into(),
        ..Cosigner::default()
    };
    let set = CosignerSet { epoch, cosigners: nodes.map(cosigner).into() };
    system.next_block(&[vec![put(COSIGNERS_KEY, set.encode_to_vec())]]);
    let mut proven = system.answer_get(&[COSIGNERS_KEY]);
    let note = system.note_by(&nodes[..2]).to_string();
    let checkpoint = CheckpointParts { note, commit: proven.commit.unwrap(), consistency: Vec::new() };
    EpochProof {
        epoch,
        checkpoint: Some(checkpoint.into()),
        state_proof: proven.state_proofs.remove(0).into(),
        item: Some(ItemParts { contents: proven.contents.pop(), ..ItemParts::default() }.into()),
    }
}
