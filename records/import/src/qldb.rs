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
mod json;
mod notes;

use std::collections::BTreeMap;

use ion_rs::Element;
use quorate_core::display;
use quorate_core::hash::{Hash, sha256};

use self::block::{Reading, Redacted, Tree};
use self::export::{COPY_AGAIN, DataFile, Export, Part};
use self::flaw::Flaw;
use self::notes::Notes;
use crate::error::Error;
use crate::event::{Event, Observer};
use crate::limit::{self, LARGER_CLUSTER};
use crate::source::{Entry, Identity, Mode, Opened, Reader, Sink, Survey, Target, Unit, ledger_key};

pub use quorate_archive_s3::Location;

pub use self::block::Values;

/// A journal export to import.
#[derive(Debug, Clone)]
pub struct Options {
    /// The directory or S3 prefix of the export.
    pub export: Location,
    /// The sequence number of a block, and the digest that the ledger must have had with that block as its tip.
    pub digest: Option<(u64, Hash)>,
    /// The format in which documents are stored.
    pub values: Values,
    /// Whether blocks that were exported only as JSON are imported, although their contents cannot be verified.
    pub allow_unverified: bool,
}

pub(crate) struct Journal {
    export: Export,
    values: Values,
    /// The hash of each file when it was checked.
    checked: BTreeMap<String, Hash>,
    redacted: Redacted,
}

impl Journal {
    pub(crate) fn open(
        options: &Options,
        target: Target<'_>,
        observer: Observer<'_>,
    ) -> Result<Opened, Error> {
        let export = Export::open(&options.export)?;
        let unverified = count_unverified(&export, options, observer)?;
        observer(Event::Started { stage: "checking", total: export.files.len() as u64 });
        let (mut chain, mut checked, mut notes) = (Chain::default(), BTreeMap::new(), Notes::default());
        // Every copy of a block is checked, and any of them may reveal a redaction.
        let whole = export.files.iter().map(|file| Part { first: file.first, last: file.last, file });
        let read = export.read(&whole.collect::<Vec<_>>(), |&Part { file, .. }, bytes| {
            checked.insert(file.name.clone(), sha256(&[bytes]));
            observer(Event::Reached(checked.len() as u64));
            blocks(&export, file, bytes, (options.values, &Redacted::new()), &mut |strand, unit, block| {
                chain.add(strand, &unit).map_err(|flaw| export.flawed(&file.name, flaw))?;
                notes.take(unit.number, block, file.is_json);
                check_fit(&unit, target)
            })
        });
        observer(Event::Finished);
        read?;
        let survey = chain.survey(options.digest, unverified)?;
        if options.digest.is_none() && unverified == 0 {
            observer(Event::Hint(
                "the export is consistent in itself; --digest compares it with a digest that you saved",
            ));
        }
        let (redacted, amendments) = notes.finish(observer);
        let mode = Mode::History(Identity::Chained { name: format!("qldb/{}", chain.strand) });
        let doubt = export.doubt.clone();
        let reader = Box::new(Self { export, values: options.values, checked, redacted });
        Ok(Opened { survey, mode, amendments: Some(amendments), doubt, reader })
    }
}

/// Counts the blocks that were exported only as JSON, and refuses them unless they are allowed.
fn count_unverified(export: &Export, options: &Options, observer: Observer<'_>) -> Result<u64, Error> {
    let json: Vec<Part<'_>> = export.parts().into_iter().filter(|part| part.file.is_json).collect();
    let Some(Part { first, .. }) = json.first() else { return Ok(0) };
    let count =
        json.iter().fold(0_u64, |sum, part| sum.saturating_add(part.last - part.first).saturating_add(1));
    let problem = format!(
        "the documents in {}, starting with block {first}, cannot be verified: QLDB exported them as JSON, which \
         lacks the types that its hashes cover",
        display::count(usize::try_from(count).unwrap_or(usize::MAX), "block")
    );
    if !options.allow_unverified {
        let next = "give --allow-unverified to import them with the attribute qldb.unverified";
        return Err(Error::rejected(problem, next));
    }
    observer(Event::Warning(&problem));
    Ok(count)
}

/// Checks that the ledger will accept the keys and values of a block.
fn check_fit(block: &Unit, target: Target<'_>) -> Result<(), Error> {
    for entry in &block.entries {
        let (Entry::Put { key, .. } | Entry::Delete { key, .. }) = entry else { continue };
        ledger_key(target.prefix, key).map_err(|problem| {
            Error::rejected(format!("block {}: {problem}", block.number), "give another --prefix")
        })?;
        if matches!(entry, Entry::Put { value, .. } if value.len() > target.max_value) {
            let what = format!("block {}: the document {}", block.number, display::key(key));
            return Err(Error::rejected(limit::exceeded(&what, target.max_value), LARGER_CLUSTER));
        }
    }
    Ok(())
}

impl Reader for Journal {
    fn read(&self, from: u64, sink: Sink<'_>) -> Result<(), Error> {
        let mut parts = self.export.parts();
        parts.retain(|part| part.last >= from);
        self.export.read(&parts, |&Part { first, last, file }, bytes| {
            if self.checked.get(&file.name) != Some(&sha256(&[bytes])) {
                return Err(self.export.flawed(&file.name, Flaw::Changed));
            }
            blocks(&self.export, file, bytes, (self.values, &self.redacted), &mut |_, unit, _| {
                if (first.max(from)..=last).contains(&unit.number) { sink(unit) } else { Ok(()) }
            })
        })
    }
}

/// Takes the id of a block's strand, its entries, and the block as it was exported.
type BlockSink<'a> = &'a mut dyn FnMut(String, Unit, &Element) -> Result<(), Error>;

/// Gives the blocks of a file, each checked in itself.
fn blocks(
    export: &Export,
    file: &DataFile,
    bytes: &[u8],
    (values, redacted): (Values, &Redacted),
    sink: BlockSink<'_>,
) -> Result<(), Error> {
    let reading = Reading { values, is_json: file.is_json, redacted };
    let mut promised = file.first..=file.last;
    let other = || export.flawed(&file.name, Flaw::OtherBlocks);
    export.parse(&file.name, bytes, &mut |value| {
        let (strand, unit) = block::check(value, reading).map_err(|flaw| export.flawed(&file.name, flaw))?;
        if promised.next() == Some(unit.number) { sink(strand, unit, value) } else { Err(other()) }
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

    fn survey(&self, saved: Option<(u64, Hash)>, unverified: u64) -> Result<Survey, Error> {
        let (first, last) = (self.first, self.last);
        let mut checked = if unverified == 0 { vec!["hashes", "chain"] } else { vec!["chain"] };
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
        Ok(Survey { kind: "qldb", units: "blocks", first, last, digests, checked, unverified })
    }
}
