//! Verifies an export of a cluster (`quorate backup export`) with the core alone: no server, no client, no network.
//!
//! [`verify_export`] recomputes, for each ledger, the log root from the leaves in the tiles, every tile above them,
//! each transaction's operations, values and meta against their digests; passes every block to [`quorate_core::checker`]; and holds
//! all of it against the checkpoint, which the policy must accept.
//! If nodes were replaced, the export's membership file leads from the policy to the signers. Ends with an error at the first thing that is wrong.
//!
//! This is a reference implementation: it shares no code with `quorate-archive`, which writes exports.

mod membership;
mod recomputed;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use prost::Message as _;
use quorate_core::{
    checker::Transaction,
    entry::{Leaf, OpKind, Operation, TransactionLeaf, meta_digest},
    hash::{Hash, leaf_hash},
    name::{LedgerName, Origin},
    note::SignedNote,
    policy::{CertifiedCheckpoint, Policy, PolicyError},
    position::LogIndex,
    system::frozen::{FROZEN_PREFIX, FreezeRecord},
    trail::StandIn,
    tree::Frontier,
};
use serde_json::Value;

use crate::recomputed::Recomputed;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Hashes of a full tile, entries of a full bundle.
const TILE: usize = 256;

/// Verifies the export in `dir` against the policy file, and calls `verified` with the name and the number of leaves of each ledger.
///
/// # Errors
/// The first file that is unreadable or does not match its checkpoint.
pub fn verify_export(dir: &Path, policy: &Path, mut verified: impl FnMut(&str, usize)) -> Outcome<()> {
    let index: Value = serde_json::from_slice(&fs::read(dir.join("export.json"))?)?;
    let names = index.get("ledgers").and_then(Value::as_array).ok_or("export.json names no ledgers")?;
    // The caller's rules; the names of the logs, which carry no trust, from the export.
    let given = Policy::parse(fs::read(policy)?)?.to_string();
    let inside = Policy::parse(fs::read(dir.join("policy"))?)?.to_string();
    let logs = inside.lines().filter(|line| line.starts_with("log "));
    let rules = given.lines().filter(|line| !line.starts_with("log "));
    let policy = Policy::parse(logs.chain(rules).map(|line| format!("{line}\n")).collect::<String>())?;
    let origin =
        Origin::parse(policy.logs().first().ok_or("the export's policy lists no log")?.key().name())?;
    let later = membership::later_policies(dir, &policy, origin.cluster()).map_err(|error| error.to_string());
    let mut trails = Trails::default();
    let mut ledgers = Vec::new();
    for name in names {
        let name = name.as_str().ok_or("a ledger's name is no string")?;
        let dir = dir.join(name);
        let state = State {
            name,
            recomputed: Recomputed::default(),
            open: Vec::new(),
            absent: BTreeMap::new(),
            trails: &mut trails,
        };
        let read = certify(&dir, &policy, &later).and_then(|certified| ledger(&dir, &certified, state));
        ledgers.push((name, read.map_err(|error| format!("{name}: {error}"))?));
    }
    // Only now are all control ledgers known.
    for (name, (leaves, absent)) in ledgers {
        let is_erased = |put: &StandIn| trails.rotated.contains(name) && trails.erased.contains(put);
        if let Some(put) = absent.iter().find(|put| !is_erased(put)) {
            return Err(
                format!("{name}: a value written at {} is missing and was not erased", put.index).into()
            );
        }
        verified(name, leaves);
    }
    Ok(())
}

/// A ledger's checkpoint needs the quorum of one cosigner set: the policy's, or a later one.
fn certify(dir: &Path, policy: &Policy, later: &Result<Vec<Policy>, String>) -> Outcome<CertifiedCheckpoint> {
    let note = SignedNote::parse(&fs::read_to_string(dir.join("checkpoint"))?)?;
    let not_met = match policy.certify(note.clone()) {
        Err(error @ PolicyError::NotMet { .. }) => error,
        result => return Ok(result?),
    };
    let certified = later.iter().flatten().find_map(|policy| policy.certify(note.clone()).ok());
    certified.ok_or_else(|| {
        let why = later.as_ref().map_or_else(String::as_str, |_| "it does not lead to these signers");
        format!("{not_met}; if nodes were replaced, see the membership file: {why}").into()
    })
}

/// Returns the number of leaves, and the puts that have no value although the ledger does not erase them.
fn ledger(dir: &Path, certified: &CertifiedCheckpoint, state: State<'_>) -> Outcome<(usize, Vec<StandIn>)> {
    let checkpoint = certified.checkpoint();
    if Origin::parse(&checkpoint.origin)?.ledger().as_str() != state.name {
        return Err("the checkpoint is of another ledger".into());
    }
    let size = usize::try_from(checkpoint.size.get())?;
    let leaves = entries(dir, size)?;
    let hashes: Vec<Hash> = leaves.iter().map(|leaf| leaf_hash(leaf)).collect();
    if hashes.iter().copied().collect::<Frontier>().root() != checkpoint.root {
        return Err("the leaves do not lead to the checkpoint's root".into());
    }
    tiles(dir, hashes)?;
    Ok((size, states(dir, &leaves, state)?))
}

/// Groups of three digits, all but the last marked with an x; then the width of a partial tile.
fn tile_path(dir: &Path, level: &str, number: usize, width: usize) -> PathBuf {
    let digits = number.to_string();
    let padded = format!("{digits:0>width$}", width = digits.len().div_ceil(3).saturating_mul(3));
    let mut groups: Vec<String> =
        padded.as_bytes().chunks(3).map(|group| format!("x{}", String::from_utf8_lossy(group))).collect();
    if let Some(last) = groups.last_mut() {
        last.remove(0);
    }
    let partial = if width == TILE { String::new() } else { format!(".p/{width}") };
    dir.join("tile").join(level).join(format!("{}{partial}", groups.join("/")))
}

fn entries(dir: &Path, size: usize) -> Outcome<Vec<Vec<u8>>> {
    let mut leaves = Vec::with_capacity(size);
    while leaves.len() < size {
        let width = size.saturating_sub(leaves.len()).min(TILE);
        let bundle = fs::read(tile_path(dir, "entries", leaves.len().checked_div(TILE).unwrap_or(0), width))?;
        let mut rest = bundle.as_slice();
        for _ in 0..width {
            let (length, after) = rest.split_first_chunk::<2>().ok_or("a bundle of entries is cut off")?;
            let length = usize::from(u16::from_be_bytes(*length));
            let (leaf, after) = after.split_at_checked(length).ok_or("a bundle of entries is cut off")?;
            leaves.push(leaf.to_vec());
            rest = after;
        }
        if !rest.is_empty() {
            return Err("a bundle of entries is too long".into());
        }
    }
    Ok(leaves)
}

fn tiles(dir: &Path, mut below: Vec<Hash>) -> Outcome<()> {
    for level in 0_u8.. {
        if below.is_empty() {
            break;
        }
        for (number, hashes) in below.chunks(TILE).enumerate() {
            let path = tile_path(dir, &level.to_string(), number, hashes.len());
            let expected: Vec<u8> = hashes.iter().flat_map(|hash| *hash.as_bytes()).collect();
            if fs::read(&path)? != expected {
                return Err(format!("{} does not follow from the leaves", path.display()).into());
            }
        }
        let full = below.as_chunks::<TILE>().0.iter();
        below = full.map(|tile| tile.iter().copied().collect::<Frontier>().root()).collect();
    }
    Ok(())
}

/// The ledgers that `_system` has rotated, and the stand-ins that control ledgers have erased.
#[derive(Default)]
struct Trails {
    rotated: BTreeSet<String>,
    erased: BTreeSet<StandIn>,
}

/// The present state of a ledger, and the values that are not there and were not erased so far.
struct State<'a> {
    name: &'a str,
    recomputed: Recomputed,
    /// The transactions of a block that has not ended.
    open: Vec<Transaction>,
    absent: BTreeMap<(u64, Vec<u8>), StandIn>,
    trails: &'a mut Trails,
}

fn states(dir: &Path, leaves: &[Vec<u8>], mut state: State<'_>) -> Outcome<Vec<StandIn>> {
    let mut lines = BufReader::new(fs::File::open(dir.join("leaves.jsonl"))?).lines();
    for (index, leaf) in (0_u64..).zip(leaves) {
        let line: Value = serde_json::from_str(&lines.next().ok_or("leaves.jsonl ends early")??)?;
        state.leaf(index, leaf, &line).map_err(|problem| format!("leaf {index}: {problem}"))?;
    }
    match lines.next() {
        Some(_) => Err("leaves.jsonl has more lines than there are leaves".into()),
        None if !state.open.is_empty() => Err("the last block has no commit leaf".into()),
        None => Ok(state.absent.into_values().collect()),
    }
}

impl State<'_> {
    fn leaf(&mut self, index: u64, leaf: &[u8], line: &Value) -> Outcome<()> {
        if line.get("index").and_then(Value::as_u64) != Some(index) || bytes(line, "leaf")? != leaf {
            return Err("its line in leaves.jsonl shows another one".into());
        }
        match Leaf::decode(leaf)? {
            Leaf::Transaction(leaf) => self.transaction(index, leaf, line),
            Leaf::Commit(commit) => Ok(self.recomputed.push(&std::mem::take(&mut self.open), &commit)?),
            Leaf::Opaque(_) => Err("a leaf of a later version".into()),
        }
    }

    fn transaction(&mut self, index: u64, leaf: TransactionLeaf, line: &Value) -> Outcome<()> {
        let salt = bytes(line, "meta_salt")?.try_into().map_err(|_| "a salt has 16 bytes")?;
        if meta_digest(&salt, &bytes(line, "meta")?) != leaf.meta_digest {
            return Err("the meta does not open the leaf".into());
        }
        let shown = line.get("operations").and_then(Value::as_array).ok_or("operations is missing")?;
        let encoded = shown.iter().map(|shown| bytes(shown, "operation")).collect::<Outcome<Vec<_>>>()?;
        let transaction = Transaction::open(leaf, &encoded)?;
        for (position, (operation, shown)) in (0..).zip(transaction.operations().iter().zip(shown)) {
            self.contents(index, position, operation, shown)?;
        }
        self.open.push(transaction);
        Ok(())
    }

    fn contents(&mut self, index: u64, position: u32, operation: &Operation, shown: &Value) -> Outcome<()> {
        match (operation.kind, shown.get("wrote")) {
            (OpKind::Put, Some(wrote)) => {
                let salt = bytes(wrote, "salt")?.try_into().map_err(|_| "a salt has 16 bytes")?;
                let value = bytes(wrote, "value")?;
                if !operation.wrote(&salt, &bytes(wrote, "attributes")?, &value) {
                    return Err("a value does not open its digest".into());
                }
                if self.name == LedgerName::SYSTEM && operation.key.starts_with(FROZEN_PREFIX) {
                    let rotation =
                        Some(FreezeRecord::decode(value.as_slice())?).filter(FreezeRecord::is_rotation);
                    self.trails.rotated.extend(rotation.map(|record| record.ledger));
                }
            }
            (OpKind::Put, None) => {
                let put = StandIn::new(
                    self.name,
                    LogIndex::new(index),
                    position,
                    &operation.key,
                    &operation.value_digest,
                );
                self.absent.insert((index, operation.key.clone()), put);
            }
            (OpKind::Erase, None) => {
                let erased = operation.prev_index.map_or(u64::MAX, LogIndex::get);
                self.absent.remove(&(erased, operation.key.clone()));
                self.trails.erased.extend(StandIn::erased_by(self.name, operation));
            }
            (OpKind::Delete, None) => {}
            (OpKind::Delete | OpKind::Erase, Some(_)) => return Err("contents of what wrote nothing".into()),
        }
        Ok(())
    }
}

fn bytes(line: &Value, field: &str) -> Outcome<Vec<u8>> {
    let text = line.get(field).and_then(Value::as_str).ok_or_else(|| format!("{field} is missing"))?;
    Ok(STANDARD.decode(text)?)
}
