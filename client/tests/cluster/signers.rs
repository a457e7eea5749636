//! Receipts verify offline across membership changes, and a forged membership file proves nothing.

use std::sync::Arc;

use prost::Message as _;
use quorate_client::{
    Anchor, MembershipFile, MembershipFileError, Policy, Receipt, ReceiptRefusal, Signers, TreeSize,
};
use quorate_core::system::epochs::{COSIGNERS_KEY, Cosigner, CosignerSet};
use quorate_model::{ClusterKeys, Ledger, Shown, put};
use quorate_proto::convert::{CheckpointParts, ItemParts};
use quorate_proto::v1::EpochProof;

/// A ledger with keys for nodes 1 to 9.
fn ledger(name: &str) -> Ledger {
    let mut ledger = Ledger::named(5, name);
    ledger.nodes.extend((4..=9).map(|node| Arc::new(ClusterKeys::new(5).node_key(node))));
    ledger.next_block(&[vec![put("key", "value")]]);
    ledger
}

fn places(nodes: &[usize]) -> Vec<usize> {
    nodes.iter().map(|node| node - 1).collect()
}

/// Two of three nodes, for this ledger alone.
fn policy(ledger: &Ledger, nodes: [usize; 3]) -> Policy {
    let [a, b, c] = nodes.map(|node| ledger.nodes[node - 1].verifier());
    let log = ledger.log_key.verifier();
    let text = format!("log {log}\nwitness a {a}\nwitness b {b}\nwitness c {c}\ngroup g 2 a b c\nquorum g\n");
    Policy::parse(text).unwrap()
}

fn change(ledger: &mut Ledger, epoch: u64, nodes: &[usize], signers: &[usize]) -> EpochProof {
    let cosigner = |node: &usize| Cosigner {
        node_id: u64::try_from(*node).unwrap(),
        vkey: ledger.nodes[node - 1].verifier().to_string(),
        block_public_key: vec![u8::try_from(*node).unwrap() + 100; 32].into(),
        ..Cosigner::default()
    };
    let set = CosignerSet { epoch, cosigners: nodes.iter().map(cosigner).collect() };
    ledger.next_block(&[vec![put(COSIGNERS_KEY, set.encode_to_vec())]]);
    let mut proven = ledger.answer_get(&[COSIGNERS_KEY]);
    let note = ledger.note_by(&places(signers)).to_string();
    let checkpoint = CheckpointParts { note, commit: proven.commit.unwrap(), consistency: Vec::new() };
    EpochProof {
        epoch,
        checkpoint: Some(checkpoint.into()),
        state_proof: proven.state_proofs.remove(0).into(),
        item: Some(ItemParts { contents: proven.contents.pop(), ..ItemParts::default() }.into()),
    }
}

/// From nodes 1, 2, 3 to nodes 4, 5, 6.
fn replacements(system: &mut Ledger) -> Vec<EpochProof> {
    vec![
        change(system, 1, &[1, 2, 3], &[1, 2]),
        change(system, 2, &[2, 3, 4], &[2, 3]),
        change(system, 3, &[3, 4, 5], &[3, 4]),
        change(system, 4, &[4, 5, 6], &[4, 5]),
    ]
}

fn receipt(ledger: &Ledger, signers: &[usize]) -> Receipt {
    Receipt::of_transaction(
        ledger.note_by(&places(signers)),
        &ledger.transaction_proof(1, Shown::Key(b"key")),
    )
}

/// Reads the file back from its bytes. A refused change is not an error here: the tests check what it proves.
fn signers(policy: &Policy, file: &MembershipFile) -> Signers {
    let mut signers = Signers::new(policy);
    let _refusal = signers.add(&MembershipFile::parse(&file.to_bytes().unwrap()).unwrap());
    signers
}

fn outcome(signers: &Signers, receipt: &Receipt) -> &'static str {
    match signers.verify_receipt(receipt) {
        Ok(_) => "verified",
        Err(ReceiptRefusal::UnknownSigners(_)) => "unknown signers",
        Err(ReceiptRefusal::Invalid(_)) => "invalid",
    }
}

#[test]
fn the_first_policy_accepts_a_quorum_of_any_one_later_set() {
    let data = ledger("default");
    let first = policy(&data, [1, 2, 3]);
    assert_eq!(outcome(&Signers::new(&first), &receipt(&data, &[5, 6])), "unknown signers");
    let signers = signers(&first, &MembershipFile::new(replacements(&mut ledger("_system"))));
    for (nodes, expected) in [
        (&[1, 2][..], "verified"),
        (&[2, 4], "verified"),
        (&[5, 6], "verified"),
        (&[1, 6], "invalid"),
        (&[6], "invalid"),
        (&[7], "invalid"),
        (&[6, 7], "unknown signers"),
    ] {
        assert_eq!(outcome(&signers, &receipt(&data, nodes)), expected, "{nodes:?}");
    }
}

#[test]
fn an_altered_receipt_is_invalid_even_if_its_signers_are_unknown() {
    let data = ledger("default");
    let mut proof = data.transaction_proof(1, Shown::Key(b"key"));
    proof.operations[0].contents.as_mut().unwrap().value = b"other".to_vec();
    let altered = Receipt::of_transaction(data.note_by(&places(&[5, 6])), &proof);
    assert_eq!(outcome(&Signers::new(&policy(&data, [1, 2, 3])), &altered), "invalid");
}

#[test]
fn a_forged_change_adds_no_signers_and_keeps_the_sets_before_it() {
    let data = ledger("default");
    let mut system = ledger("_system");
    let genuine = replacements(&mut system);
    for (why, forged) in [
        ("one old member", change(&mut system, 5, &[7, 8, 9], &[6, 7, 8])),
        ("no new quorum", change(&mut system, 5, &[7, 8, 9], &[5, 6, 7])),
        ("retired members", change(&mut system, 5, &[7, 8, 9], &[1, 2, 7, 8])),
        ("a skipped epoch", change(&mut system, 6, &[7, 8, 9], &[5, 6, 7, 8])),
        ("an unapproved weaker set", change(&mut system, 5, &[7], &[5, 6, 7])),
        // Honest nodes sign whatever a writer stores under `cosigners` in an ordinary ledger.
        ("another ledger", change(&mut ledger("default"), 5, &[7, 8, 9], &[5, 6, 7, 8])),
    ] {
        let file = MembershipFile::new([genuine.clone(), vec![forged]].concat());
        let signers = signers(&policy(&data, [1, 2, 3]), &file);
        assert_eq!(outcome(&signers, &receipt(&data, &[7, 8])), "unknown signers", "{why}");
        assert_eq!(outcome(&signers, &receipt(&data, &[5, 6])), "verified", "{why}");
    }
}

#[test]
fn a_current_policy_accepts_retired_signers_only_through_an_anchor() {
    let mut data = ledger("default");
    let current = policy(&data, [4, 5, 6]);
    let old = receipt(&data, &[1, 2]);
    let old_size = data.size();
    let mut fork = Ledger::named(5, "default");
    fork.next_block(&[vec![put("key", "forged")]]);
    data.next_block(&[vec![put("key", "later")]]);
    let mut file = MembershipFile::new(replacements(&mut ledger("_system")));
    assert_eq!(outcome(&signers(&current, &file), &old), "unknown signers");

    let anchor = |nodes: &[usize]| {
        Anchor::new(
            TreeSize::new(old_size),
            data.note_by(&places(nodes)),
            data.consistency(old_size, data.size()),
        )
    };
    file.add_anchor(anchor(&[1, 2]));
    assert_eq!(outcome(&signers(&current, &file), &old), "unknown signers");
    file.add_anchor(anchor(&[4, 5]));
    assert_eq!(file.anchors().len(), 1);
    let signers = signers(&current, &file);
    assert_eq!(signers.verify_receipt(&old).unwrap().checkpoint().kth_newest_time(), None);
    assert_eq!(outcome(&signers, &receipt(&fork, &[1, 2])), "unknown signers");
}

#[test]
fn a_file_that_is_malformed_or_too_large_is_refused() {
    for bytes in [&b""[..], b"log example\n", b"\x0a\x05ab"] {
        assert!(matches!(MembershipFile::parse(bytes), Err(MembershipFileError::Malformed(_))), "{bytes:?}");
    }
    let many = b"\x0a\x00".repeat(MembershipFile::MAX_EPOCHS + 1);
    assert_eq!(MembershipFile::parse(&many).unwrap_err(), MembershipFileError::TooLarge);
}
