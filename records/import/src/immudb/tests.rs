//! The answers of a real immudb 1.11.1 are accepted, and no changed bit in them changes what is imported.
//!
//! `answers.hex` is what `tests/compare/immudb-load/source` printed with `-what answers` after `-what special`, and then the
//! public key of that server.

use super::*;

fn answers() -> Vec<Vec<u8>> {
    include_str!("answers.hex").lines().map(|line| hex::decode(line).unwrap()).collect()
}

/// What would be imported of the first six transactions.
fn imported(state: &State, page: &[u8], proof: &[u8]) -> Option<Vec<String>> {
    let (mut previous, mut entries) = (None, Vec::new());
    for (id, tx) in (1..).zip(TxList::decode(page).ok()?.txs) {
        let unit = unit(id, previous, tx).ok()?;
        previous = Some(unit.digest);
        entries.extend(unit.entries);
    }
    proof::check_in_state(6, previous?, &VerifiableTx::decode(proof).ok()?.proof, state).ok()?;
    let describe = |entry| match entry {
        Entry::Put { key, value, options } => {
            format!("{}={} {options:?}", key.escape_ascii(), value.escape_ascii())
        }
        Entry::Delete { key, options } => format!("-{} {options:?}", key.escape_ascii()),
        Entry::LeftOut(what) => format!("({what})"),
    };
    Some(entries.into_iter().map(describe).collect())
}

#[test]
fn no_changed_bit_changes_what_is_imported() {
    let answers = answers();
    let state = State::decode(&answers[0][..]).unwrap();
    let honest = imported(&state, &answers[1], &answers[2]).unwrap();
    let short: Vec<&str> = honest.iter().filter_map(|entry| entry.split(' ').next()).collect();
    assert_eq!(
        short.join(" "),
        "deleted=first back=first expired=first empty= \\xff\\x00=\\x00\\x01\\xfe (not_indexed) -deleted -back back=again \
         expiring=later reference=back (sorted_sets)"
    );
    for bit in 0..answers[1].len() * 8 {
        let mut page = answers[1].clone();
        page[bit / 8] ^= 1 << (bit % 8);
        assert!(imported(&state, &page, &answers[2]).is_none_or(|entries| entries == honest), "bit {bit}");
    }
}

#[test]
fn the_newest_transactions_are_proven_by_the_chain() {
    let answers = answers();
    let state = State::decode(&answers[0][..]).unwrap();
    let proof = VerifiableTx::decode(&answers[3][..]).unwrap().proof;
    let seventh = proof::hash(&proof.target.previous_hash).unwrap();
    assert_eq!(proof::check_in_state(7, seventh, &proof, &state), Ok(()));
    assert!(proof::check_in_state(7, Hash::ZERO, &proof, &state).is_err());
    assert!(proof::check_in_state(8, seventh, &proof, &state).is_err());
}

#[test]
fn the_signature_covers_database_id_and_hash() {
    let answers = answers();
    let state = State::decode(&answers[0][..]).unwrap();
    let holds = |state: &State, database| proof::check_signature(state, database, &answers[4]).is_ok();
    assert!(holds(&state, "defaultdb") && !holds(&state, "other"));
    assert!(!holds(&State { tx: 7, ..state.clone() }, "defaultdb"));
    assert!(!holds(&State { hash: vec![0; 32].into(), ..state.clone() }, "defaultdb"));
    assert!(!holds(&State { signature: None, ..state }, "defaultdb"));
}
