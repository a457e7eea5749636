//! The decoders of the public formats. What one accepts is the same when it is written and read again; where bytes are hashed or
//! signed, there is only one way to write it.

use std::{
    fmt::{Debug, Display},
    str::FromStr,
};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use quorate_core::{
    checkpoint::Checkpoint,
    entry::{Leaf, Operation},
    evidence::{Evidence, NodeKeys},
    hash::Hash,
    key::VerifierKey,
    note::SignedNote,
    policy::Policy,
    position::NodeId,
    receipt::Receipt,
    system::login::Token,
    text,
    tree::tile::TilePath,
};
use quorate_model::{ClusterKeys, Ledger, Shown};

use crate::target::Target;

pub(crate) fn targets() -> Vec<Target> {
    let ledger = Ledger::with_story();
    let leaves = (0..ledger.size()).map(|index| ledger.leaf_proof(index).leaf);
    let operations = ledger.records.values().flatten().map(|record| record.operation.encode());
    let receipt = Receipt::of_transaction(ledger.note(), &ledger.transaction_proof(6, Shown::All));
    let token = [
        r#"{"alg":"RS256","kid":"1"}"#,
        r#"{"iss":"https://ci.example","aud":["a"],"sub":"job","exp":9}"#,
        "signature",
    ];
    let policies =
        [ledger.policy(), ledger.strict_policy(), ledger.policy().with_administrators([Hash::ZERO])];
    vec![
        Target::new("leaf", leaves, |input| {
            Leaf::decode(input).map(|leaf| assert_eq!(leaf.encode(), input)).is_ok()
        }),
        Target::new("operation", operations, |input| {
            Operation::decode(input).map(|operation| assert_eq!(operation.encode(), input)).is_ok()
        }),
        Target::new("checkpoint", [ledger.head().body()], |input| {
            parsed::<Checkpoint>(input)
                .map(|checkpoint| assert_eq!(checkpoint.body().as_bytes(), input))
                .is_some()
        }),
        Target::new("note", [ledger.note().to_string()], stays::<SignedNote>),
        Target::new("key", [ledger.node_keys()[0].to_string()], stays::<VerifierKey>),
        Target::new("tile-path", ["tile/0/x001/234.p/5", "tile/entries/000"], stays::<TilePath>),
        Target::new("receipt", [receipt.to_string()], stays::<Receipt>),
        Target::new("policy", policies.iter().map(Policy::to_bytes), |input| {
            Policy::parse(input)
                .map(|policy| assert_eq!(Policy::parse(policy.to_bytes()).unwrap(), policy))
                .is_ok()
        }),
        Target::new("evidence", [fork(&ledger).to_json()], |input| {
            let read = str::from_utf8(input).ok().and_then(|json| Evidence::parse(json).ok());
            read.map(|evidence| assert_eq!(Evidence::parse(&evidence.to_json()).unwrap(), evidence)).is_some()
        }),
        convictions(&ledger),
        Target::new("token", [token.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".")], |input| {
            str::from_utf8(input).is_ok_and(|token| Token::read(token).is_ok())
        }),
        Target::new("text", ["\u{feff}one\r\ntwo\n"], |input| text::read(input).is_ok()),
    ]
}

fn parsed<T: FromStr>(input: &[u8]) -> Option<T> {
    str::from_utf8(input).ok()?.parse().ok()
}

fn stays<T: FromStr + Display + PartialEq + Debug>(input: &[u8]) -> bool {
    parsed::<T>(input).map(|value| assert_eq!(parsed(value.to_string().as_bytes()), Some(value))).is_some()
}

/// Submitted evidence convicts only the node that signed the fork.
fn convictions(ledger: &Ledger) -> Target {
    let cluster = ClusterKeys::new(1).origin();
    let nodes: Vec<_> =
        ledger.node_keys().into_iter().map(|cosigner| NodeKeys { cosigner, block: None }).collect();
    Target::new("conviction", [fork(ledger).to_json()], move |input| {
        let Ok(evidence) = Evidence::parse_submitted(&String::from_utf8_lossy(input)) else { return false };
        let convicted = evidence.convicts(&cluster, &nodes).unwrap_or_default();
        assert!(convicted.iter().all(|node| *node == NodeId::new(1)));
        !convicted.is_empty()
    })
}

fn fork(ledger: &Ledger) -> Evidence {
    let signed = |checkpoint| ledger.sign(&checkpoint, &[0], 9).open(ledger.policy().keys()).unwrap();
    Evidence::of_notes(&signed(ledger.head()), &signed(Checkpoint { root: Hash::ZERO, ..ledger.head() }))
        .unwrap()
}
