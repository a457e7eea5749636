//! Fetches the lines that list every key of the chosen streams.

use std::collections::HashMap;
use std::io::Write;
use std::ops::Range;

use quorate_client::{KeyProof, Ledger};
use quorate_core::answer::{CertifiedState, KeyRange};
use quorate_core::entry::{MAX_KEY_LEN, Operation};
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::state_tree::{self, VerifiedAnswer};
use quorate_core::tree::{MemoryTree, inclusion_path};

use super::selection::Streams;
use super::tally::also_after;
use crate::erasures::{hash_of, operation_of};
use crate::error::ExportError;
use crate::proof_file::Record;

/// With the longest keys and the deepest tree, a page of this many keys still fits into one line.
const PAGE_KEYS: u32 = 500;
/// Neighbouring keys are often rewritten together, so this many transactions are remembered.
const CACHED_TRANSACTIONS: usize = 16;

pub(crate) async fn prove_keys(
    ledger: &Ledger,
    streams: &Streams,
    window: &Range<u64>,
    proof: &mut impl Write,
) -> Result<(), ExportError> {
    let mut later = LaterWrites { ledger, window, cache: HashMap::new() };
    let mut stated = None;
    for keys in streams.key_ranges() {
        let mut rest = Some(keys);
        while let Some(asked) = rest {
            let (page, next, writes) = Box::pin(page(ledger, &asked, window)).await?;
            let size = page.checkpoint.checkpoint().size;
            if stated.replace(size) != Some(size) {
                let note = page.checkpoint.note().to_string();
                writeln!(proof, "{}", Record::State { note, commit: page.commit })?;
            }
            let end = next.as_ref().map(|next| next.first().to_vec()).unwrap_or_default();
            writeln!(proof, "{}", Record::Keys { end, proof: page.state_proof })?;
            for newest in writes.leaves() {
                if let Some(index) = also_after(window, newest.op()) {
                    writeln!(proof, "{}", Box::pin(later.first(&newest.op().key, index, size)).await?)?;
                }
            }
            rest = next;
        }
    }
    Ok(())
}

/// Returns the next page, the keys that remain after it, and its writes as the verifier reads them.
async fn page(
    ledger: &Ledger,
    asked: &KeyRange,
    window: &Range<u64>,
) -> Result<(KeyProof, Option<KeyRange>, VerifiedAnswer), ExportError> {
    let unproven = || ExportError::Unproven {
        ledger: ledger.name().to_owned(),
        problem: "a node did not prove the keys of a stream at the end of the range".to_owned(),
    };
    let range = |first: &[u8], end: Option<&[u8]>| {
        KeyRange::new(first.to_vec(), end.map(<[u8]>::to_vec)).map_err(|_| unproven())
    };
    // Nodes accept no bound that is longer than a key. The proof is the same, because it reveals the key at the end of a range too.
    let accepted = range(asked.first(), asked.end().and_then(|end| end.get(..MAX_KEY_LEN)))?;
    let page = ledger.key_proof(&accepted, PAGE_KEYS).await?;
    let (covered, rest) = match page.covered.end() {
        Some(end) if page.covered != accepted => (&page.covered, Some(range(end, asked.end())?)),
        _ => (asked, None),
    };
    let state = CertifiedState::verify((*page.checkpoint).clone(), &page.commit).ok();
    let writes = state
        .filter(|state| state.checkpoint().checkpoint().size.get() >= window.end)
        .and_then(|state| {
            state_tree::verify(&state.commit().state_root, &covered.query(), &page.state_proof).ok()
        })
        .ok_or_else(unproven)?;
    Ok((page, rest, writes))
}

struct LaterWrites<'a> {
    ledger: &'a Ledger,
    window: &'a Range<u64>,
    cache: HashMap<LogIndex, (Vec<Operation>, MemoryTree)>,
}

impl LaterWrites<'_> {
    /// Follows a key back from its write at `index` to its first write after the window, and proves that in the log of this size.
    async fn first(
        &mut self,
        key: &[u8],
        mut index: LogIndex,
        size: TreeSize,
    ) -> Result<Record, ExportError> {
        let window = self.window;
        loop {
            let withheld = move || ExportError::Withheld { index, what: "an operation" };
            let (operations, tree) = self.operations(index).await?;
            let (position, write) =
                (0..).zip(operations).find(|(_, it)| it.key == key).ok_or_else(withheld)?;
            if let Some(previous) = also_after(window, write) {
                index = previous;
                continue;
            }
            let operation = write.encode();
            let path = inclusion_path(tree, LogIndex::new(position), tree.size()).map_err(|_| withheld())?;
            let transaction = self.ledger.inclusion_proof(index, Some(size)).await?.proof;
            return Ok(Record::Later { index, transaction, operation, position, path });
        }
    }

    async fn operations(&mut self, index: LogIndex) -> Result<&(Vec<Operation>, MemoryTree), ExportError> {
        if !self.cache.contains_key(&index) {
            let (record, _) = self.ledger.transaction_without_values(index).await?;
            if usize::try_from(record.op_count) != Ok(record.operations.len()) {
                return Err(ExportError::Unknown(index));
            }
            if self.cache.len() == CACHED_TRANSACTIONS {
                self.cache.clear();
            }
            let operations = record.operations.iter().map(operation_of).collect();
            self.cache.insert(index, (operations, record.operations.iter().map(hash_of).collect()));
        }
        Ok(&self.cache[&index])
    }
}
