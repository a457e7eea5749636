//! Builds the view of a database: what is rebuilt and checked at every start.
//!
//! Rebuilt: the right edge of each log tree, from its last leaves and the tiles below; the upper part of each state
//! tree, from the stored buckets; the nodes of the cluster, the frozen ledgers and the features in use, from the documents
//! of `_system`.
//! Checked: that the log root is the head's, that the last leaf is a commit leaf with the head's time and state root,
//! that the buckets lead to that root, and that this version knows every document. Everything else is checked when it
//! is read.

use std::{collections::BTreeMap, ops::Deref, sync::Arc};

use quorate_core::{
    hash::{Hash, leaf_hash},
    position::{LogIndex, TreeSize},
    tree::{Frontier, tile::TileReader},
};
use quorate_ledger::{
    effects::BucketSummary,
    error::StateTreeError,
    state_tree::StateTrees,
    view::{LedgerHead, LedgerId},
};

use super::{
    database::{Database, Scan},
    dropped,
    ledger::{LedgerView, Rows},
    meta::{self, AppliedRow},
    options::{StateOptions, Table},
    rows, system_records,
    tiles::{Edge, TileCache},
    usage,
    view::ReadView,
};
use crate::faults::StoreFault;

/// Builds the view of all that is in `database`, and the state trees for applying the next blocks.
pub(crate) fn load(
    database: Arc<Database>,
    cluster_id: [u8; 16],
    options: &StateOptions,
) -> Result<(ReadView, StateTrees), StoreFault> {
    let mut state_trees = StateTrees::with_budget(options.state_tree_cache_bytes, options.state_tree_buckets);
    Ok((load_into(&mut state_trees, database, cluster_id, options)?, state_trees))
}

/// The same, but a tree that is in `state_trees` and has the right root is not rebuilt.
pub(super) fn load_into(
    state_trees: &mut StateTrees,
    database: Arc<Database>,
    cluster_id: [u8; 16],
    options: &StateOptions,
) -> Result<ReadView, StoreFault> {
    let row = read_applied(&database)?;
    if row.cluster_id != cluster_id {
        let place = database.place(Table::Meta, rows::APPLIED);
        let (expected, found) = (hex::encode(cluster_id), hex::encode(row.cluster_id));
        return Err(StoreFault::mismatch(place, format!("cluster {expected}"), format!("cluster {found}")));
    }
    state_trees.expect_keys(database.estimated_rows(Table::Leaves));
    let cache = Arc::new(TileCache::new(options.tile_cache_bytes));
    let mut names = BTreeMap::new();
    let mut ledgers = Vec::new();
    for head in heads(&database, row.cluster.next_ledger)? {
        names.insert(head.name.clone(), head.id);
        let ledger = match dropped::load(ledgers.first(), state_trees, &head)? {
            Some(dropped) => dropped,
            None => load_ledger(&database, &cache, state_trees, head)?,
        };
        ledgers.push(Arc::new(ledger));
    }
    let mut view = ReadView {
        database,
        cache,
        applied: row.applied,
        features: options.features,
        cluster: row.cluster,
        lists_erased: row.lists_erased,
        names: Arc::new(names),
        ledgers,
    };
    usage::check(&view.database)?;
    system_records::check(&view)?;
    view.cluster.registry = Arc::new(system_records::registry(&view)?);
    view.cluster.frozen = Arc::new(system_records::frozen(&view)?);
    view.cluster.dropped = Arc::new(system_records::dropped(&view)?);
    view.cluster.access = system_records::access(&view)?;
    view.cluster.restore = system_records::restore(&view)?.map(Arc::new);
    view.cluster.features = system_records::features(&view)?;
    Ok(view)
}

pub(crate) fn read_applied(database: &Database) -> Result<AppliedRow, StoreFault> {
    decode_applied(database, database.get(Table::Meta, rows::APPLIED)?)
}

/// The same row as a crash would leave it.
pub(crate) fn persisted(database: &Database) -> Result<AppliedRow, StoreFault> {
    decode_applied(database, database.get_persisted(Table::Meta, rows::APPLIED)?)
}

fn decode_applied(
    database: &Database,
    row: Option<impl Deref<Target = [u8]>>,
) -> Result<AppliedRow, StoreFault> {
    let row = row.ok_or_else(|| database.damaged(Table::Meta, rows::APPLIED, "the row is missing"))?;
    AppliedRow::decode(&row).map_err(|error| database.damaged(Table::Meta, rows::APPLIED, error))
}

/// The heads of all ledgers with an id below `next`, in order.
pub(crate) fn heads(database: &Database, next: LedgerId) -> Result<Vec<Arc<LedgerHead>>, StoreFault> {
    let mut heads: Vec<Arc<LedgerHead>> = Vec::new();
    let mut scan = database.scan_prefix(Table::Meta, rows::HEADS)?;
    loop {
        let head = scan.next(|key, row| {
            let head = meta::decode_head(row).map_err(|error| database.damaged(Table::Meta, key, error))?;
            if key != rows::head(head.id) {
                return Err(database.damaged(
                    Table::Meta,
                    key,
                    format!("it holds the head of ledger {}", head.id.0),
                ));
            }
            Ok(head)
        })?;
        let Some(head) = head else { break };
        heads.push(head);
    }
    let found = heads.iter().map(|head| head.id.0).collect::<Vec<_>>();
    if !found.iter().copied().eq(0..next.0) {
        let place = database.place(Table::Meta, rows::HEADS);
        return Err(StoreFault::mismatch(place, format!("{} ledgers", next.0), format!("ledgers {found:?}")));
    }
    Ok(heads)
}

/// Builds the view of a ledger, all rows of which are stored.
pub(super) fn load_ledger(
    database: &Arc<Database>,
    cache: &Arc<TileCache>,
    state_trees: &mut StateTrees,
    head: Arc<LedgerHead>,
) -> Result<LedgerView, StoreFault> {
    let place = || format!("{}, ledger {}", database.path().display(), head.name);
    if state_trees.get(head.id).is_none_or(|tree| tree.root() != head.state_root) {
        let buckets = stored_buckets(database, head.id)?;
        state_trees.open(head.id, &head.state_root, buckets).map_err(|error| match error {
            StateTreeError::Source(fault) => fault,
            error => StoreFault::damaged(place(), error),
        })?;
    }
    let state_tree = state_trees
        .snapshot(head.id)
        .ok_or_else(|| StoreFault::damaged(place(), "the state tree did not open"))?;
    let mut view = LedgerView {
        database: Arc::clone(database),
        cache: Arc::clone(cache),
        head: Arc::clone(&head),
        edge: Edge::default(),
        state_tree,
        rows: Rows::default(),
    };
    let last = last_leaf_hashes(&view)?;
    view.edge = Edge::load(database, head.id, view.size(), &last)?;
    check_head(&view, place)?;
    Ok(view)
}

/// The hashes of the last leaves, which are in no full tile: size mod 256 of them.
fn last_leaf_hashes(view: &LedgerView) -> Result<Vec<Hash>, StoreFault> {
    let width = u64::from(quorate_core::tree::tile::WIDTH);
    let first = LogIndex::new(view.size().get() / width * width);
    view.records(first)?.map(|record| record.map(|record| leaf_hash(&record.leaf))).collect()
}

/// Compares the ledger's head with its log tree and its last leaf.
fn check_head(view: &LedgerView, place: impl Fn() -> String) -> Result<(), StoreFault> {
    let head = view.head();
    let frontier = Frontier::read(&TileReader::new(view.tiles()), view.size());
    let frontier = frontier.map_err(|error| StoreFault::damaged(place(), error))?;
    if frontier != head.frontier {
        let (expected, found) = (head.frontier.root(), frontier.root());
        let size = view.size();
        return Err(StoreFault::mismatch(
            place(),
            format!("log root {expected} at size {size}"),
            format!("{found} in its leaves and tiles"),
        ));
    }
    let commit = view.commit_leaf(view.size())?.filter(|_| view.size() > TreeSize::ZERO);
    let commit = commit.ok_or_else(|| StoreFault::damaged(place(), "its last leaf is not a commit leaf"))?;
    if (commit.state_root, commit.time) != (head.state_root, head.time) {
        return Err(StoreFault::mismatch(
            place(),
            format!("state root {} and time {} of its last commit leaf", commit.state_root, commit.time),
            format!("{} and {} in its head", head.state_root, head.time),
        ));
    }
    Ok(())
}

/// The stored buckets of a ledger, in key order.
pub(super) fn stored_buckets(database: &Database, ledger: LedgerId) -> Result<Buckets<'_>, StoreFault> {
    Ok(Buckets { database, scan: database.scan_prefix(Table::Buckets, &rows::ledger(ledger))? })
}

pub(super) struct Buckets<'d> {
    database: &'d Database,
    scan: Scan<'d>,
}

impl Iterator for Buckets<'_> {
    type Item = Result<(Vec<u8>, BucketSummary), StoreFault>;

    fn next(&mut self) -> Option<Self::Item> {
        let database = self.database;
        self.scan
            .next(|key, row| {
                let damaged = || database.damaged(Table::Buckets, key, "the row does not have 36 bytes");
                let (hash, count) = row.split_first_chunk::<{ Hash::LEN }>().ok_or_else(damaged)?;
                let count = count.try_into().map(u32::from_be_bytes).map_err(|_| damaged())?;
                let first_key = key.get(4..).unwrap_or_default().to_vec();
                Ok((first_key, BucketSummary { hash: Hash::new(*hash), count }))
            })
            .transpose()
    }
}
