//! The exported journal of an Amazon QLDB ledger as a source: every revision of every document.
//!
//! Contract: the whole export is checked when it is opened: each block in itself, their chain, and the ledger's digest. The
//! files are read a second time to be written, and must then have the same bytes.

mod block;
mod export;
mod guard;
mod hash;
mod json;

use std::collections::BTreeMap;

use quorate_archive_s3::Location;
use quorate_core::hash::{Hash, sha256};

use self::block::Values;
use self::export::{COPY_AGAIN, DataFile, Export};
use self::hash::Tree;
use super::source::{Mode, Sink, Source, Survey, Unit, refused};
use crate::error::CliError;
use crate::output::Output;

/// Import every revision in a journal that Amazon QLDB exported in Ion, and recompute its hashes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
For S3 the settings are those of Amazon's tools: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
AWS_DEFAULT_REGION, AWS_ENDPOINT_URL.")]
pub(super) struct Args {
    /// The folder of the export, or s3://BUCKET/PREFIX
    #[arg(value_name = "EXPORT", value_parser = parse_location)]
    export: Location,

    /// A digest of the ledger that you saved, after the sequenceNo of its tip: the export must hash to it
    #[arg(long, value_name = "BLOCK:BASE64", value_parser = parse_digest)]
    digest: Option<(u64, Hash)>,

    /// Store documents as Ion text, which loses nothing, or as JSON
    #[arg(long, value_name = "FORMAT", default_value = "ion")]
    values: Values,
}

/// Unlike a backup, an export may be at the top of its bucket.
fn parse_location(text: &str) -> Result<Location, String> {
    match text.trim_end_matches('/').strip_prefix("s3://") {
        Some(bucket) if !bucket.contains('/') => {
            Ok(Location::S3 { bucket: bucket.to_owned(), prefix: String::new() })
        }
        _ => text.parse().map_err(|_| "give a folder, or s3://BUCKET/PREFIX".to_owned()),
    }
}

fn parse_digest(text: &str) -> Result<(u64, Hash), &'static str> {
    let digest =
        text.split_once(':').and_then(|(block, hash)| block.parse().ok().zip(Hash::from_base64(hash).ok()));
    digest.ok_or("give the sequenceNo of the digest's tip address, a colon, and the digest in base64")
}

pub(super) struct Journal {
    export: Export,
    values: Values,
    /// The hash of each file when it was checked.
    checked: BTreeMap<String, Hash>,
    survey: Survey,
}

impl Journal {
    pub(super) fn open(args: &Args, output: Output) -> Result<Self, CliError> {
        let export = Export::open(&args.export, output)?;
        let bar = output.progress_bar("checking", export.files.len());
        let (mut chain, mut checked) = (Chain::default(), BTreeMap::new());
        let read = export.read(0, |file, bytes| {
            checked.insert(file.name.clone(), sha256(&[&bytes]));
            bar.inc(1);
            blocks(&export, file, bytes, args.values, &mut |strand, unit| {
                chain.add(strand, &unit).map_err(|flaw| export.flawed(&file.name, &flaw))
            })
        });
        bar.finish_and_clear();
        read?;
        let survey = chain.survey(args.digest)?;
        if args.digest.is_none() {
            output.hint(
                "the export is consistent in itself; --digest compares it with a digest that you saved",
            );
        }
        Ok(Self { export, values: args.values, checked, survey })
    }
}

impl Source for Journal {
    fn survey(&self) -> &Survey {
        &self.survey
    }

    fn read(&self, from: u64, sink: Sink<'_>) -> Result<(), CliError> {
        let mut next = from;
        self.export.read(from, |file, bytes| {
            if self.checked.get(&file.name) != Some(&sha256(&[&bytes])) {
                return Err(self.export.flawed(&file.name, "it has changed since it was checked"));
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
    sink: &mut dyn FnMut(String, Unit) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let mut promised = file.first..=file.last;
    let other = || export.flawed(&file.name, "it does not have exactly the blocks that its name says");
    export.parse(&file.name, bytes, &mut |value| {
        let (strand, unit) = block::check(value, values).map_err(|flaw| export.flawed(&file.name, &flaw))?;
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
    fn add(&mut self, strand: String, block: &Unit) -> Result<(), String> {
        let (number, last) = (block.number, self.last);
        if self.hashes.is_empty() {
            (self.strand, self.first) = (strand, number);
        } else if strand != self.strand {
            return Err(format!(
                "it is of the strand {strand}, and others are of {}: two ledgers are mixed",
                self.strand
            ));
        } else if number <= last {
            let known =
                usize::try_from(last - number).ok().and_then(|back| self.hashes.iter().nth_back(back));
            return if known == Some(&block.digest) {
                Ok(())
            } else {
                Err(format!("another file has another block {number}"))
            };
        } else if number > last + 1 {
            return Err(format!("the blocks {} to {} are missing before it", last + 1, number - 1));
        } else if self.hashes.last() != Some(&block.previous) {
            return Err(format!("block {number} does not continue the block before it"));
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

    fn survey(&self, saved: Option<(u64, Hash)>) -> Result<Survey, CliError> {
        let (first, last) = (self.first, self.last);
        let mut checked = vec!["hashes", "chain"];
        if let Some((tip, saved)) = saved {
            let found = self.digest(tip).ok_or_else(|| {
                let message =
                    format!("the digest covers the blocks 0 to {tip}, and the export has {first} to {last}");
                refused(message, "put the exports with the other blocks below the same folder")
            })?;
            if found != saved {
                let message =
                    format!("the blocks 0 to {tip} have the digest {}, not the given one", found.to_base64());
                return Err(CliError::unverified(message, COPY_AGAIN));
            }
            checked.push("given_digest");
        }
        let digests = [("block_hash", self.hashes.last().copied()), ("ledger_digest", self.digest(last))];
        let digests =
            digests.into_iter().filter_map(|(name, hash)| Some((name, hash?.to_base64()))).collect();
        let mode = Mode::History { name: format!("qldb/{}", self.strand) };
        Ok(Survey { kind: "qldb", units: "blocks", first, last, digests, checked, mode })
    }
}
