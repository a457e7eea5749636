//! Verifies the lines that list every key of the chosen streams.

use std::ops::Range;

use quorate_core::answer::{CertifiedState, Direction, KeyRange};
use quorate_core::entry::{Leaf, Operation};
use quorate_core::hash::leaf_hash;
use quorate_core::note::SignedNote;
use quorate_core::policy::PolicyError;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::inclusion;
use quorate_core::state_tree;
use quorate_verifier::Signers;

use super::selection::Streams;
use super::tally::{Tally, also_after};
use crate::error::VerifyError;
use crate::proof_file::{Record, Records};

/// Returns what the rows of a ledger must add up to. `origin` is that of the ledger.
pub(crate) fn count_writes(
    proof: &mut Records<'_>,
    streams: &Streams,
    (signers, origin): (&Signers, &str),
    window: &Range<u64>,
) -> Result<Tally, VerifyError> {
    let mut tally = Tally::default();
    let mut latest = None;
    for keys in streams.key_ranges() {
        let mut rest = Some(keys);
        while let Some(asked) = rest {
            let mut record = proof.read()?;
            if let Record::State { note, commit } = &record {
                let checkpoint = signers.certify(SignedNote::parse(note).map_err(PolicyError::from)?)?;
                let tree = checkpoint.checkpoint();
                if tree.origin != origin || tree.size.get() < window.end {
                    return Err(proof.problem("this state is of another ledger, or older than the range"));
                }
                let state = CertifiedState::verify(checkpoint, commit);
                latest = Some(state.map_err(|error| proof.problem(error))?);
                record = proof.read()?;
            }
            let (Record::Keys { end, proof: page }, Some(state)) = (record, &latest) else {
                return Err(proof.problem("expected the keys of a stream, which show that no row is missing"));
            };
            let end = if end.is_empty() { asked.end().map(<[u8]>::to_vec) } else { Some(end) };
            let covered = KeyRange::new(asked.first().to_vec(), end).map_err(|error| proof.problem(error))?;
            rest = asked.after(&covered, Direction::Ascending).map_err(|error| proof.problem(error))?;
            let page =
                state_tree::verify(&state.commit().state_root, &covered.query(), &page).map_err(|error| {
                    proof.problem(format_args!("these are not the keys of the stream: {error}"))
                })?;
            for newest in page.leaves() {
                if also_after(window, newest.op()).is_some() {
                    let (index, write) = first_after(proof, state, window, &newest.op().key)?;
                    tally.add_key(window, index, &write);
                } else {
                    tally.add_key(window, newest.index(), newest.op());
                }
            }
        }
    }
    Ok(tally)
}

/// Verifies the next line, which must show the first write of this key after the window.
fn first_after(
    proof: &mut Records<'_>,
    state: &CertifiedState,
    window: &Range<u64>,
    key: &[u8],
) -> Result<(LogIndex, Operation), VerifyError> {
    let problem = "expected the first write of a key after the range";
    let Record::Later { index, transaction, operation, position, path } = proof.read()? else {
        return Err(proof.problem(problem));
    };
    let (Ok(Leaf::Transaction(leaf)), Ok(write)) =
        (Leaf::decode(&transaction.leaf), Operation::decode(&operation))
    else {
        return Err(proof.problem(problem));
    };
    let log = state.checkpoint().checkpoint();
    let (position, count) = (LogIndex::new(position), TreeSize::new(leaf.op_count.into()));
    let is_proven =
        inclusion::verify(&leaf_hash(&transaction.leaf), index, log.size, &transaction.path, &log.root)
            .and_then(|()| inclusion::verify(&leaf_hash(&operation), position, count, &path, &leaf.ops_root))
            .is_ok();
    // The `prev_index` of an erase can name any earlier write.
    let is_write = write.kind.is_write() && write.key == key;
    let is_first = index.get() >= window.end && also_after(window, &write).is_none();
    if is_proven && is_write && is_first { Ok((index, write)) } else { Err(proof.problem(problem)) }
}
