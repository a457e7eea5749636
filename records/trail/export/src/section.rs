//! Verifies one ledger's part of an exported range, in one pass over both files.
//!
//! The inclusion path of the first leaf gives the right edge of the log before it. Appending every leaf of the proof to that edge
//! must give the edge in the inclusion path of the last leaf, so no leaf between them is changed or missing. Commit times never
//! decrease, so a leaf on either side of the range shows that none lies outside. Nothing is established before the last line.

use std::ops::Range;

use quorate_core::display::{self, shorten};
use quorate_core::entry::{Leaf, OpKind, Operation, Salt, TransactionLeaf, meta_digest};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::note::SignedNote;
use quorate_core::policy::{CertifiedCheckpoint, PolicyError};
use quorate_core::position::{LogIndex, Micros, TreeSize};
use quorate_core::proof::inclusion;
use quorate_core::tree::Frontier;
use quorate_verifier::{Signers, edge_before};

use crate::error::VerifyError;
use crate::proof_file::{Eraser, Record, Records, erase_of};
use crate::row::{COLUMNS, LEDGER, Row, Transaction, VALUE, VALUE_ENCODING, rfc3339, set_value, value_of};
use crate::rows_file::Rows;
use crate::streams::{Streams, Tally, count_writes, window};
use crate::summary::{End, Summary};

/// The two files of a range, and the times and streams that the proof states.
pub(crate) struct Files<'a> {
    pub(crate) proof: Records<'a>,
    pub(crate) rows: Rows<'a>,
    pub(crate) since: Micros,
    pub(crate) until: Option<Micros>,
    pub(crate) streams: Streams,
}

/// The ledger that a section must be of.
#[derive(Clone, Copy)]
pub(crate) struct Expected<'a> {
    pub(crate) signers: &'a Signers,
    /// Empty unless the range is of a trail.
    pub(crate) ledger: &'a str,
    /// The signers of the trail's control ledger.
    pub(crate) control: Option<&'a Signers>,
}

/// Verifies the lines from `checkpoint` to `last` with their rows, and then the keys of the streams.
pub(crate) fn verify(files: &mut Files<'_>, expected: Expected<'_>) -> Result<Summary, VerifyError> {
    let Files { proof, rows, since, until, streams } = files;
    let Record::Checkpoint(note) = proof.read()? else {
        return Err(proof.problem("expected the checkpoint of the range"));
    };
    let summary = Summary::new(*since, open(expected.signers, &note)?, streams.clone());
    let (until, written) = (*until, Tally::default());
    let mut verifier = Verifier { expected, proof, rows, until, eraser: None, start: 0, written, summary };
    let window = verifier.leaves()?;
    let Verifier { written, summary, .. } = verifier;
    if !streams.is_all() && !window.is_empty() {
        let ledger = (expected.signers, &*summary.checkpoint.checkpoint().origin);
        if count_writes(proof, streams, ledger, &window)? != written {
            return Err(proof.problem(format_args!(
                "the ledger has more writes of {streams} in this range: a row is missing"
            )));
        }
    }
    Ok(summary)
}

fn open(signers: &Signers, note: &str) -> Result<CertifiedCheckpoint, PolicyError> {
    signers.certify(SignedNote::parse(note)?)
}

/// A transaction that erased values, and is proven to be in its log.
struct ProvenEraser {
    index: LogIndex,
    leaf: TransactionLeaf,
    is_in_control: bool,
}

impl ProvenEraser {
    fn contains(&self, erase: &Operation, position: u64, path: &[Hash]) -> bool {
        let size = TreeSize::new(self.leaf.op_count.into());
        inclusion::verify(
            &leaf_hash(&erase.encode()),
            LogIndex::new(position),
            size,
            path,
            &self.leaf.ops_root,
        )
        .is_ok()
    }
}

struct Verifier<'a, 'f> {
    expected: Expected<'a>,
    proof: &'a mut Records<'f>,
    rows: &'a mut Rows<'f>,
    until: Option<Micros>,
    /// The transaction that the proof file last named as an eraser.
    eraser: Option<ProvenEraser>,
    /// The first log index that can have rows.
    start: u64,
    written: Tally,
    summary: Summary,
}

impl Verifier<'_, '_> {
    /// Returns the log indexes of the range.
    fn leaves(&mut self) -> Result<Range<u64>, VerifyError> {
        let (Record::First { index: first, path }, Record::Leaf(mut leaf)) =
            (self.proof.read()?, self.proof.read()?)
        else {
            return Err(self.proof.problem("expected the first leaf and its path"));
        };
        let mut tree = self.edge_before(first, &leaf, &path)?;
        let times = self.summary.since..self.until.unwrap_or(Micros::new(u64::MAX));
        let mut time = self.leaf(first, &leaf, None)?;
        let first = (first, time);
        self.start = window(&times, first, first).start;
        loop {
            let index = tree.size().next_index();
            match self.proof.read()? {
                mut next @ (Record::Leaf(_) | Record::Hidden(_)) => {
                    tree.push(leaf_hash(&leaf));
                    while let Some(hash) = self.hidden(&next) {
                        tree.push(hash);
                        next = self.proof.read()?;
                    }
                    let Record::Leaf(next) = next else { return Err(self.proof.problem("expected a leaf")) };
                    time = self.leaf(tree.size().next_index(), &next, Some(time))?;
                    leaf = next;
                }
                Record::Last { path } if self.edge_before(index, &leaf, &path)? == tree => {
                    self.close(index, time)?;
                    return Ok(window(&times, first, (index, time)));
                }
                Record::Last { .. } => {
                    return Err(self.proof.problem("the leaves are not those of the certified log"));
                }
                _ => return Err(self.proof.problem("expected a leaf, or the path of the last one")),
            }
        }
    }

    /// Only a range that is limited to streams may hide anything, because only its writes are counted.
    fn hidden(&self, record: &Record) -> Option<Hash> {
        match record {
            Record::Hidden(hash) if !self.summary.streams.is_all() => Some(*hash),
            _ => None,
        }
    }

    /// Verifies that a leaf is in the log, and returns the right edge of the log before it.
    fn edge_before(&self, index: LogIndex, leaf: &[u8], path: &[Hash]) -> Result<Frontier, VerifyError> {
        let checkpoint = &self.summary.checkpoint;
        self.include(checkpoint, index, leaf, path)?;
        edge_before(index, checkpoint.checkpoint().size, path).map_err(|error| self.proof.problem(error))
    }

    fn include(
        &self,
        under: &CertifiedCheckpoint,
        index: LogIndex,
        leaf: &[u8],
        path: &[Hash],
    ) -> Result<(), VerifyError> {
        let tree = under.checkpoint();
        inclusion::verify(&leaf_hash(leaf), index, tree.size, path, &tree.root)
            .map_err(|_| self.proof.problem(format_args!("this is not leaf {index} of the certified log")))
    }

    /// Verifies a leaf's place in the range and its rows, and returns its time. `previous` is that of the leaf before it.
    fn leaf(
        &mut self,
        index: LogIndex,
        leaf: &[u8],
        previous: Option<Micros>,
    ) -> Result<Micros, VerifyError> {
        let (time, transaction) = match Leaf::decode(leaf).map_err(|error| self.proof.problem(error))? {
            Leaf::Transaction(leaf) => (leaf.time, Some(leaf)),
            Leaf::Commit(leaf) => (leaf.time, None),
            Leaf::Opaque(_) => {
                return Err(self.proof.problem("this release does not know the kind of this leaf"));
            }
        };
        let is_before = time < self.summary.since;
        let is_after = |time| self.until.is_some_and(|until| time >= until);
        match previous {
            None if !is_before && index.get() > 0 => {
                let since = rfc3339(self.summary.since);
                return Err(self.proof.problem(format_args!(
                    "the first leaf is not before {since}, so the beginning of the range may be missing"
                )));
            }
            Some(previous) if time < previous => return Err(self.proof.problem("the commit time decreases")),
            Some(previous) if is_before || is_after(previous) => {
                return Err(self.proof.problem("the proof has more than one leaf on this side of the range"));
            }
            _ => {}
        }
        if let Some(leaf) = transaction.filter(|_| !is_before && !is_after(time)) {
            self.transaction(index, &leaf)?;
        }
        Ok(time)
    }

    fn close(&mut self, last: LogIndex, time: Micros) -> Result<(), VerifyError> {
        self.summary.close(self.until, time);
        let ends_log = last.size_through() == Some(self.summary.checkpoint.checkpoint().size);
        if self.summary.end != End::Leaf && !ends_log {
            return Err(self.proof.problem("the log continues within the range, so its end is missing"));
        }
        Ok(())
    }

    fn transaction(&mut self, index: LogIndex, leaf: &TransactionLeaf) -> Result<(), VerifyError> {
        let transaction = match self.proof.read()? {
            Record::Meta { salt, meta } if meta_digest(&salt, &meta) == leaf.meta_digest => {
                Transaction::new(self.expected.ledger, index, leaf.time, &meta)
            }
            _ => return Err(self.proof.problem(format_args!("expected the author of transaction {index}"))),
        };
        let (mut operations, earlier_rows) = (Frontier::new(), self.summary.rows);
        for position in 0..leaf.op_count {
            let record = self.proof.read()?;
            operations.push(match self.hidden(&record) {
                Some(hash) => hash,
                None => leaf_hash(&self.operation(&transaction, position, record)?),
            });
        }
        if operations.root() != leaf.ops_root {
            return Err(self
                .proof
                .problem(format_args!("these are not the operations of transaction {index}")));
        }
        self.summary.transactions += u64::from(self.summary.rows > earlier_rows);
        Ok(())
    }

    /// Verifies the next operation against its row, and returns its encoding.
    fn operation(
        &mut self,
        of: &Transaction,
        position: u32,
        mut record: Record,
    ) -> Result<Vec<u8>, VerifyError> {
        if let Record::Eraser(eraser) = &record {
            self.eraser = Some(self.eraser(eraser)?);
            record = self.proof.read()?;
        }
        let (Record::Value { operation: encoded, .. }
        | Record::Erased { operation: encoded, .. }
        | Record::StandIn { operation: encoded, .. }
        | Record::Operation(encoded)) = &record
        else {
            return Err(self
                .proof
                .problem(format_args!("an operation of transaction {} is missing", of.index)));
        };
        let operation = Operation::decode(encoded).map_err(|error| self.proof.problem(error))?;
        if !self.summary.streams.selects(&operation) {
            let streams = &self.summary.streams;
            return Err(self.proof.problem(format_args!("this operation is not a write of {streams}")));
        }
        self.written.add_row(self.start, &operation);
        self.summary.rows += 1;
        match (&record, operation.kind) {
            (Record::Value { salt, attributes, .. }, OpKind::Put) => {
                self.row(of.row(&operation, attributes, None), Some((&operation, salt, attributes)))?;
            }
            (Record::Erased { .. } | Record::StandIn { .. }, OpKind::Put) => {
                let by = self.erased_by(of, position, &operation, &record);
                let by = by.ok_or_else(|| self.withheld(of.index, &operation))?;
                self.row(of.row(&operation, &[], Some(by)), None)?;
                self.summary.erased += 1;
            }
            (_, OpKind::Put) => return Err(self.withheld(of.index, &operation)),
            (Record::Operation(_), _) => self.row(of.row(&operation, &[], None), None)?,
            _ => return Err(self.proof.problem("only a put has a value")),
        }
        Ok(encoded.clone())
    }

    fn eraser(&self, eraser: &Eraser) -> Result<ProvenEraser, VerifyError> {
        let note = (!eraser.note.is_empty())
            .then(|| SignedNote::parse(&eraser.note))
            .transpose()
            .map_err(PolicyError::from)?;
        let own_origin = &self.summary.checkpoint.checkpoint().origin;
        let is_in_control = note.as_ref().is_some_and(|note| note.checkpoint().origin != *own_origin);
        let signers = if is_in_control { self.expected.control } else { Some(self.expected.signers) };
        let signers = signers.ok_or_else(|| self.proof.problem("the erasure is in another ledger"))?;
        let later = note.map(|note| signers.certify(note)).transpose()?;
        self.include(
            later.as_ref().unwrap_or(&self.summary.checkpoint),
            eraser.index,
            &eraser.leaf,
            &eraser.path,
        )?;
        match Leaf::decode(&eraser.leaf) {
            Ok(Leaf::Transaction(leaf)) => Ok(ProvenEraser { index: eraser.index, leaf, is_in_control }),
            _ => Err(self.proof.problem("the erasure is not a transaction")),
        }
    }

    /// The column `erased_by` of the put at this position, if the record proves that it was erased.
    fn erased_by(&self, of: &Transaction, at: u32, put: &Operation, record: &Record) -> Option<String> {
        let by = self.eraser.as_ref()?;
        match record {
            Record::Erased { position, path, .. } if !by.is_in_control && by.index > of.index => by
                .contains(&erase_of(of.index, &put.key, put.revision), *position, path)
                .then(|| by.index.to_string()),
            Record::StandIn { written: (index, revision), position, path, .. } if by.is_in_control => {
                let erase = erase_of(*index, of.event(at, put).stand_in().as_ref(), *revision);
                by.contains(&erase, *position, path).then(|| of.in_control(by.index))
            }
            _ => None,
        }
    }

    fn withheld(&self, index: LogIndex, put: &Operation) -> VerifyError {
        let key = shorten(&display::key(&put.key), 80);
        self.proof.problem(format_args!(
            "the value of {key} at index {index} is withheld without a proof of its erasure"
        ))
    }

    /// Compares the next row with the expected one. The proof has no values, so a put's value comes from the row itself.
    fn row(&mut self, mut expected: Row, put: Option<(&Operation, &Salt, &[u8])>) -> Result<(), VerifyError> {
        let Some(row) = self.rows.read()? else {
            return Err(self
                .rows
                .problem(format_args!("the file ends, but a row of index {} is missing", expected[0])));
        };
        let is_value = |column| put.is_some() && [VALUE, VALUE_ENCODING].contains(&column);
        // A row of another ledger differs in most columns, and this one says why.
        let mut columns = [LEDGER].into_iter().chain(0..LEDGER);
        if let Some(column) = columns.find(|at| !is_value(*at) && row[*at] != expected[*at]) {
            let (found, proven) = (shorten(&row[column], 60), shorten(&expected[column], 60));
            return Err(self.rows.problem(format_args!(
                "{} is {found:?}, but the proof has {proven:?}: a row was changed, added, removed or moved",
                COLUMNS[column]
            )));
        }
        if let Some((operation, salt, attributes)) = put {
            let value = value_of(&row).filter(|value| operation.wrote(salt, attributes, value));
            set_value(&mut expected, value.as_deref().unwrap_or_default());
            if value.is_none() || row != expected {
                return Err(self.rows.problem("the value is not the one that the ledger committed"));
            }
        }
        Ok(())
    }
}
