//! immudb's transactions and proofs. A transaction with a true hash has the true entries, and no proof puts another hash into the
//! server's history.
#![expect(clippy::unwrap_used, reason = "a panic is a finding")]

use prost::Message as _;
use quorate_core::hash::Hash;

use super::proof;
use super::wire::{DualProof, State, Tx, TxEntry, TxList, VerifiableTx};

/// Of a real server: its state, six transactions, and the proofs of the sixth and the seventh.
const ANSWERS: &str = include_str!("answers.hex");

/// Returns the seed inputs, and a function that reports whether an input is accepted and panics if an invariant is violated.
pub fn target() -> (Vec<Vec<u8>>, impl Fn(&[u8]) -> bool + Send + Sync) {
    let answers: Vec<_> = ANSWERS.lines().map(|line| hex::decode(line).unwrap()).collect();
    let (state, all) =
        (State::decode(&answers[0][..]).unwrap(), TxList::decode(&answers[1][..]).unwrap().txs);
    let proofs = [2, 3].map(|line| VerifiableTx::decode(&answers[line][..]).unwrap().proof);
    let seeds: Vec<_> =
        all.iter().map(Tx::encode_to_vec).chain(proofs.iter().map(DualProof::encode_to_vec)).collect();
    let truth: Vec<_> = all.iter().map(|tx| (proof::check_entries(tx).unwrap(), covered(tx))).collect();
    let proven = [(6, truth[5].0), (7, proof::hash(&proofs[1].target.previous_hash).unwrap())];
    (seeds, move |input: &[u8]| {
        let transaction = Tx::decode(input).ok().and_then(|tx| {
            let hash = proof::check_entries(&tx).ok()?;
            truth
                .iter()
                .find(|(true_hash, _)| *true_hash == hash)
                .map(|(_, truth)| assert_eq!(covered(&tx), *truth))
        });
        let proves = DualProof::decode(input).is_ok_and(|proof| {
            let holds = |id, hash| proof::check_in_state(id, hash, &proof, &state).is_ok();
            proven.iter().any(|(id, hash)| {
                holds(*id, *hash) && {
                    assert!(!holds(*id, Hash::ZERO) && !holds(id - 1, *hash));
                    true
                }
            })
        });
        transaction.is_some() || proves
    })
}

/// What the hash of a transaction stands for.
fn covered(tx: &Tx) -> Vec<String> {
    let entry =
        |TxEntry { key, value_hash, metadata, .. }: &TxEntry| format!("{key:?} {value_hash:?} {metadata:?}");
    tx.entries.iter().map(entry).chain([format!("{} {}", tx.header.id, tx.header.time_s)]).collect()
}
