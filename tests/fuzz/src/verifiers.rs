//! The verifiers: whatever one accepts is true of the ledger whose keys or root it trusts.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use quorate_core::{
    receipt::{Receipt, VerifiedReceipt},
    state_tree::{Query, verify},
};
use quorate_model::{Ledger, Shown};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 3] {
    [state_proof(), signatures(), receipt_contents()]
}

/// An input is a key, a zero byte, and a proof.
fn state_proof() -> Target {
    let ledger = Ledger::with_story();
    let keys = ledger.records.keys().cloned().chain([b"absent".to_vec()]);
    let seeds: Vec<_> =
        keys.map(|key| [key.clone(), ledger.state.prove(&Query::Key(key))].join(&0)).collect();
    let root = ledger.state.root();
    Target::new("state-proof", seeds, move |input| {
        let mut parts = input.splitn(2, |byte| *byte == 0);
        let (Some(key), Some(proof)) = (parts.next(), parts.next()) else { return false };
        let Ok(answer) = verify(&root, &Query::Key(key.to_vec()), proof) else { return false };
        let newest = ledger.records(key).last().map(|record| &record.operation);
        assert_eq!(answer.get(key).unwrap().map(|leaf| leaf.op()), newest);
        true
    })
}

fn signatures() -> Target {
    let ledger = Ledger::with_story();
    let (policy, head) = (ledger.policy(), ledger.head());
    Target::new("signatures", [ledger.note().to_string()], move |input| {
        let certified = str::from_utf8(input).ok().and_then(|note| policy.open(note).ok());
        certified.map(|certified| assert_eq!(*certified.checkpoint(), head)).is_some()
    })
}

/// An input is what the line `extra` of a good receipt holds: base64 would hide its structure from the fuzzer.
fn receipt_contents() -> Target {
    const INDEX: u64 = 6;
    let ledger = Ledger::with_story();
    let file =
        Receipt::of_transaction(ledger.note(), &ledger.transaction_proof(INDEX, Shown::All)).to_string();
    let extra = file.lines().find_map(|line| line.strip_prefix("extra ")).unwrap().to_owned();
    let policy = ledger.policy();
    Target::new("receipt-contents", [BASE64_STANDARD.decode(&extra).unwrap()], move |input| {
        let receipt = Receipt::parse(&file.replace(&extra, &BASE64_STANDARD.encode(input)));
        let Ok(verified) = receipt.and_then(|receipt| receipt.verify(&policy)) else { return false };
        let VerifiedReceipt::Transaction(verified) = verified else {
            panic!("a transaction is taken for a state")
        };
        assert!(verified.author().is_none_or(|author| author == "alice"));
        for shown in verified.transaction().operations() {
            let truth = ledger.as_of(&shown.operation().key, INDEX).unwrap();
            assert_eq!(*shown.operation(), truth.operation);
            assert!(shown.contents().is_none_or(|contents| Some(contents) == truth.contents.as_ref()));
        }
        true
    })
}
