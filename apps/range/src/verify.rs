//! Verifies an exported range offline, in one pass over both files.
//!
//! The inclusion path of the first leaf gives the right edge of the log before it. Appending every leaf of the proof to that edge
//! must give the edge in the inclusion path of the last leaf, so no leaf between them is changed or missing. Commit times never
//! decrease, so a leaf on either side of the range shows that none lies outside. Nothing is established before the last line.

use std::collections::BTreeSet;
use std::io::Read;

use quorate_core::display::{self, shorten};
use quorate_core::entry::{Leaf, OpKind, Operation, Salt, TransactionLeaf, meta_digest};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::note::SignedNote;
use quorate_core::policy::{CertifiedCheckpoint, Policy, PolicyError};
use quorate_core::position::{LogIndex, Micros, TreeSize};
use quorate_core::proof::inclusion;
use quorate_core::tree::Frontier;
use quorate_verifier::{Signers, edge_before};

use crate::error::VerifyError;
use crate::proof_file::{Eraser, Record, Records, erase_of};
use crate::row::{COLUMNS, Row, Transaction, VALUE, VALUE_ENCODING, rfc3339, set_value, value_of};
use crate::rows_file::Rows;
use crate::summary::{End, Summary};

/// Verifies that `rows` are exactly the operations of the range that `proof` states. Both files are untrusted.
///
/// The caller must compare the ledger and the times in the result with those that it expects, because a genuine export of
/// another range verifies too.
///
/// # Errors
/// [`VerifyError`] names the first line or row that does not verify.
pub fn verify(policy: &Policy, rows: impl Read, proof: impl Read) -> Result<Summary, VerifyError> {
    verify_with(&Signers::new(policy), rows, proof)
}

/// Like [`verify`], for a range that other nodes than those of the policy may have signed.
///
/// # Errors
/// As [`verify`].
pub fn verify_with(signers: &Signers, rows: impl Read, proof: impl Read) -> Result<Summary, VerifyError> {
    let mut proof = Records::open(proof)?;
    let (Record::Range { since, until }, Record::Checkpoint(note)) = (proof.read()?, proof.read()?) else {
        return Err(proof.problem("expected the range and its checkpoint"));
    };
    if until.is_some_and(|until| until <= since) {
        return Err(proof.problem("the range ends before it begins"));
    }
    let summary = Summary::new(since, open(signers, &note)?);
    let mut verifier = Verifier { signers, proof, rows: Rows::open(rows)?, until, eraser: None, summary };
    verifier.leaves()?;
    verifier.proof.end()?;
    if verifier.rows.read()?.is_some() {
        return Err(verifier.rows.problem("the ledger has no such row in this range: it was added"));
    }
    Ok(verifier.summary)
}

/// The distinct checkpoints in a proof file, unverified: that of the range, and those of erasures during the export.
///
/// # Errors
/// [`VerifyError`] if the file is malformed.
pub fn checkpoints(proof: impl Read) -> Result<Vec<SignedNote>, VerifyError> {
    let mut proof = Records::open(proof)?;
    let mut notes = BTreeSet::new();
    loop {
        match proof.read()? {
            Record::Checkpoint(note) | Record::Eraser(Eraser { note, .. }) if !note.is_empty() => {
                notes.insert(note);
            }
            Record::Last { .. } => break,
            _ => {}
        }
    }
    notes
        .iter()
        .map(|note| SignedNote::parse(note).map_err(|error| VerifyError::Policy(error.into())))
        .collect()
}

fn open(signers: &Signers, note: &str) -> Result<CertifiedCheckpoint, PolicyError> {
    signers.certify(SignedNote::parse(note)?)
}

struct Verifier<'a> {
    signers: &'a Signers,
    proof: Records<'a>,
    rows: Rows<'a>,
    until: Option<Micros>,
    /// The transaction that the proof file last named as an eraser, which is proven to be in the log.
    eraser: Option<(LogIndex, TransactionLeaf)>,
    summary: Summary,
}

impl Verifier<'_> {
    fn leaves(&mut self) -> Result<(), VerifyError> {
        let (Record::First { index: first, path }, Record::Leaf(mut leaf)) =
            (self.proof.read()?, self.proof.read()?)
        else {
            return Err(self.proof.problem("expected the first leaf and its path"));
        };
        let mut tree = self.edge_before(first, &leaf, &path)?;
        let mut previous = None;
        loop {
            let index = tree.size().next_index();
            let time = self.leaf(index, &leaf, previous)?;
            match self.proof.read()? {
                Record::Leaf(next) => {
                    tree.push(leaf_hash(&leaf));
                    (leaf, previous) = (next, Some(time));
                }
                Record::Last { path } if self.edge_before(index, &leaf, &path)? == tree => {
                    return self.close(index, time);
                }
                Record::Last { .. } => {
                    return Err(self.proof.problem("the leaves are not those of the certified log"));
                }
                _ => return Err(self.proof.problem("expected a leaf, or the path of the last one")),
            }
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
        match (self.summary.end, self.until) {
            (End::Leaf, _) => Ok(()),
            _ if !ends_log => {
                Err(self.proof.problem("the log continues within the range, so its end is missing"))
            }
            (End::Open, Some(until)) => Err(self.proof.problem(format_args!(
                "the checkpoint is too old to show that nothing more was committed before {}",
                rfc3339(until)
            ))),
            _ => Ok(()),
        }
    }

    fn transaction(&mut self, index: LogIndex, leaf: &TransactionLeaf) -> Result<(), VerifyError> {
        let transaction = match self.proof.read()? {
            Record::Meta { salt, meta } if meta_digest(&salt, &meta) == leaf.meta_digest => {
                Transaction::new(index, leaf.time, &meta)
            }
            _ => return Err(self.proof.problem(format_args!("expected the author of transaction {index}"))),
        };
        let mut operations = Frontier::new();
        for _ in 0..leaf.op_count {
            operations.push(leaf_hash(&self.operation(&transaction)?));
        }
        if operations.root() != leaf.ops_root {
            return Err(self
                .proof
                .problem(format_args!("these are not the operations of transaction {index}")));
        }
        self.summary.transactions += 1;
        self.summary.rows += u64::from(leaf.op_count);
        Ok(())
    }

    /// Verifies the next operation against its row, and returns its encoding.
    fn operation(&mut self, of: &Transaction) -> Result<Vec<u8>, VerifyError> {
        let mut record = self.proof.read()?;
        if let Record::Eraser(eraser) = &record {
            self.eraser = Some((eraser.index, self.eraser(eraser)?));
            record = self.proof.read()?;
        }
        let (Record::Value { operation: encoded, .. }
        | Record::Erased { operation: encoded, .. }
        | Record::Operation(encoded)) = &record
        else {
            return Err(self
                .proof
                .problem(format_args!("an operation of transaction {} is missing", of.index)));
        };
        let operation = Operation::decode(encoded).map_err(|error| self.proof.problem(error))?;
        match (&record, operation.kind) {
            (Record::Value { salt, attributes, .. }, OpKind::Put) => {
                self.row(of.row(&operation, attributes, None), Some((&operation, salt, attributes)))?;
            }
            (Record::Erased { position, path, .. }, OpKind::Put) => {
                let by = self.erasure(of.index, &operation, *position, path)?;
                self.row(of.row(&operation, &[], Some(by)), None)?;
                self.summary.erased += 1;
            }
            (_, OpKind::Put) => return Err(self.withheld(of.index, &operation)),
            (Record::Operation(_), _) => self.row(of.row(&operation, &[], None), None)?,
            _ => return Err(self.proof.problem("only a put has a value")),
        }
        Ok(encoded.clone())
    }

    fn eraser(&self, eraser: &Eraser) -> Result<TransactionLeaf, VerifyError> {
        let later = (!eraser.note.is_empty()).then(|| open(self.signers, &eraser.note)).transpose()?;
        let checkpoint = later.as_ref().unwrap_or(&self.summary.checkpoint);
        if checkpoint.checkpoint().origin != self.summary.checkpoint.checkpoint().origin {
            return Err(self.proof.problem("the erasure is in another ledger"));
        }
        self.include(checkpoint, eraser.index, &eraser.leaf, &eraser.path)?;
        match Leaf::decode(&eraser.leaf) {
            Ok(Leaf::Transaction(leaf)) => Ok(leaf),
            _ => Err(self.proof.problem("the erasure is not a transaction")),
        }
    }

    /// Verifies that the put at `index` was erased, and returns the log index of the erasure.
    fn erasure(
        &self,
        index: LogIndex,
        put: &Operation,
        position: u64,
        path: &[Hash],
    ) -> Result<LogIndex, VerifyError> {
        let erase = leaf_hash(&erase_of(index, put).encode());
        let erases = |(by, leaf): &&(LogIndex, TransactionLeaf)| {
            let size = TreeSize::new(leaf.op_count.into());
            *by > index
                && inclusion::verify(&erase, LogIndex::new(position), size, path, &leaf.ops_root).is_ok()
        };
        self.eraser.as_ref().filter(erases).map(|(by, _)| *by).ok_or_else(|| self.withheld(index, put))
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
        if let Some(column) = (0..COLUMNS.len()).find(|at| !is_value(*at) && row[*at] != expected[*at]) {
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
