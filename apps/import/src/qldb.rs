//! The exported journal of an Amazon QLDB ledger as a source: every revision of every document.
//!
//! Contract: the whole export is checked when it is opened: each block in itself, their chain, and the ledger's digest. The
//! files are read a second time to be written, and must then have the same bytes.

mod block;
mod export;
mod flaw;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod guard;
mod hash;
mod json;

use std::collections::BTreeMap;

pub use quorate_archive_s3::Location;
use quorate_core::hash::{Hash, sha256};

pub use self::block::Values;
use self::export::{COPY_AGAIN, DataFile, Export};
use self::flaw::Flaw;
use self::hash::Tree;
use crate::error::Error;
use crate::event::{Event, Observer};
use crate::source::{Mode, Reader, Sink, Survey, Unit};

/// A journal export to import.
#[derive(Debug, Clone)]
pub struct Options {
    /// The directory or S3 prefix of the export.
    pub export: Location,
    /// The sequence number of a block, and the digest that the ledger must have had with that block as its tip.
    pub digest: Option<(u64, Hash)>,
    /// The format in which documents are stored.
    pub values: Values,
}

pub(crate) struct Journal {
    export: Export,
    values: Values,
    /// The hash of each file when it was checked.
    checked: BTreeMap<String, Hash>,
    survey: Survey,
    mode: Mode,
}

impl Journal {
    pub(crate) fn open(options: &Options, observer: Observer<'_>) -> Result<Self, Error> {
        let export = Export::open(&options.export, observer)?;
        observer(Event::Started { stage: "checking", total: export.files.len() as u64 });
        let (mut chain, mut checked) = (Chain::default(), BTreeMap::new());
        let read = export.read(0, |file, bytes| {
            checked.insert(file.name.clone(), sha256(&[&bytes]));
            observer(Event::Reached(checked.len() as u64));
            blocks(&export, file, bytes, options.values, &mut |strand, unit| {
                chain.add(strand, &unit).map_err(|flaw| export.flawed(&file.name, flaw))
            })
        });
        observer(Event::Finished);
        read?;
        let survey = chain.survey(options.digest)?;
        if options.digest.is_none() {
            observer(Event::Hint(
                "the export is consistent in itself; --digest compares it with a digest that you saved",
            ));
        }
        let mode = Mode::History { name: format!("qldb/{}", chain.strand) };
        Ok(Self { export, values: options.values, checked, survey, mode })
    }
}

impl Reader for Journal {
    fn survey(&self) -> &Survey {
        &self.survey
    }

    fn mode(&self) -> &Mode {
        &self.mode
    }

    fn read(&self, from: u64, sink: Sink<'_>) -> Result<(), Error> {
        let mut next = from;
        self.export.read(from, |file, bytes| {
            if self.checked.get(&file.name) != Some(&sha256(&[&bytes])) {
                return Err(self.export.flawed(&file.name, Flaw::Changed));
            }
            blocks(&self.export, file, bytes, self.values, &mut |_, unit| {
                // Exports may overlap.
                if unit.number < next {
                    return Ok(());
                }
                next = unit.number + 1;
                sink(unit)
            })
        })
    }
}

/// Gives the blocks of a file, each checked in itself, with the id of its strand.
fn blocks(
    export: &Export,
    file: &DataFile,
    bytes: Vec<u8>,
    values: Values,
    sink: &mut dyn FnMut(String, Unit) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut promised = file.first..=file.last;
    let other = || export.flawed(&file.name, Flaw::OtherBlocks);
    export.parse(&file.name, bytes, &mut |value| {
        let (strand, unit) = block::check(value, values).map_err(|flaw| export.flawed(&file.name, flaw))?;
        if promised.next() == Some(unit.number) { sink(strand, unit) } else { Err(other()) }
    })?;
    if promised.is_empty() && file.first <= file.last { Ok(()) } else { Err(other()) }
}

/// The blocks that were read: they follow each other without a gap.
#[derive(Default)]
struct Chain {
    strand: String,
    first: u64,
    last: u64,
    hashes: Vec<Hash>,
}

impl Chain {
    fn add(&mut self, strand: String, block: &Unit) -> Result<(), Flaw> {
        let (number, last) = (block.number, self.last);
        if self.hashes.is_empty() {
            (self.strand, self.first) = (strand, number);
        } else if strand != self.strand {
            return Err(Flaw::MixedStrands { found: strand, expected: self.strand.clone() });
        } else if number <= last {
            let known =
                usize::try_from(last - number).ok().and_then(|back| self.hashes.iter().nth_back(back));
            return if known == Some(&block.digest) { Ok(()) } else { Err(Flaw::ConflictingBlock(number)) };
        } else if number > last + 1 {
            return Err(Flaw::Gap { first: last + 1, last: number - 1 });
        } else if self.hashes.last() != Some(&block.previous) {
            return Err(Flaw::BrokenChain(number));
        }
        self.last = number;
        self.hashes.push(block.digest);
        Ok(())
    }

    /// The digest that the ledger had with this block as its tip. It takes all blocks from 0.
    fn digest(&self, tip: u64) -> Option<Hash> {
        let hashes = self.hashes.get(..=usize::try_from(tip).ok()?).filter(|_| self.first == 0)?;
        let mut tree = Tree::default();
        hashes.iter().for_each(|hash| tree.push(Some(*hash)));
        tree.root()
    }

    fn survey(&self, saved: Option<(u64, Hash)>) -> Result<Survey, Error> {
        let (first, last) = (self.first, self.last);
        let mut checked = vec!["hashes", "chain"];
        if let Some((tip, saved)) = saved {
            let found = self.digest(tip).ok_or_else(|| {
                let message =
                    format!("the digest covers the blocks 0 to {tip}, and the export has {first} to {last}");
                Error::rejected(message, "put the exports with the other blocks in the same directory")
            })?;
            if found != saved {
                let message =
                    format!("the blocks 0 to {tip} have the digest {}, not the given one", found.to_base64());
                return Err(Error::unverified(message, COPY_AGAIN));
            }
            checked.push("given_digest");
        }
        let digests = [("block_hash", self.hashes.last().copied()), ("ledger_digest", self.digest(last))];
        let digests =
            digests.into_iter().filter_map(|(name, hash)| Some((name, hash?.to_base64()))).collect();
        Ok(Survey { kind: "qldb", units: "blocks", first, last, digests, checked })
    }
}
