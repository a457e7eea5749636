//! A ledger while a block is applied to it: its state before the block, and what the block has done so far.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_core::{
    entry::{CommitLeaf, MAX_KEY_LEN, OpKind, Operation},
    hash::Hash,
    name::LedgerName,
    position::{Epoch, LogIndex, Micros, Revision, TreeSize},
    seal::{SEAL_PREFIX, seal_key},
};

use crate::{
    block::{Request, Write},
    effects::{Content, Erasure, LedgerEffects, NewRequest, PlacedOperation, TransactionRecord},
    error::{ApplyError, StateTreeError},
    judge::{Facts, Newest, WriteFacts},
    keys::{Key, Keys, Location, Written},
    lanes::Lanes,
    log_hashes::{self, Unhashed},
    state_tree::{LeafReader, StateTrees},
    view::{KnownRequest, LeafSource, LedgerHead, LedgerId, View},
};

pub(crate) struct OpenLedger<'v, V: LeafSource> {
    before: Arc<LedgerHead>,
    born: bool,
    /// The time of the leaves this block adds.
    time: Micros,
    transactions: Vec<Unhashed<'v>>,
    keys: Keys<'v>,
    requests: BTreeMap<Hash, NewRequest>,
    /// What the view has of the ids that the block's requests may be known by, in ascending order.
    stored: Vec<(Hash, Option<KnownRequest>)>,
    erased: Vec<Erasure>,
    view: &'v V,
    leaves: LeafReader<'v, V>,
}

/// Whether a request was committed before.
pub(crate) enum Earlier {
    /// The transaction at this index answers it.
    Known(LogIndex),
    /// There was a transaction, and its `not_after` has passed: the request is judged as a new one.
    Forgotten,
    Never,
}

impl<'v, V> OpenLedger<'v, V>
where
    V: View + LeafSource<Error = <V as View>::Error>,
{
    /// `before` is the ledger's head in `view`.
    pub(crate) fn new(view: &'v V, before: Arc<LedgerHead>, born: bool, block_time: Micros) -> Self {
        Self {
            view,
            leaves: LeafReader::new(view),
            time: block_time.max(before.time),
            before,
            born,
            transactions: Vec::new(),
            keys: Keys::default(),
            requests: BTreeMap::new(),
            stored: Vec::new(),
            erased: Vec::new(),
        }
    }

    pub(crate) fn name(&self) -> &LedgerName {
        &self.before.name
    }

    /// The time of the leaves this block adds.
    pub(crate) fn time(&self) -> Micros {
        self.time
    }

    /// Whether the block adds leaves here.
    pub(crate) fn is_touched(&self) -> bool {
        self.born || !self.transactions.is_empty()
    }

    pub(crate) fn next_index(&self) -> LogIndex {
        self.index_of(self.transactions.len())
    }

    /// Log index of the block's transaction with this number, which need not exist yet.
    fn index_of(&self, transaction: usize) -> LogIndex {
        let first = self.before.frontier.size().next_index();
        u64::try_from(transaction).ok().and_then(|count| first.checked_add(count)).expect("a log index fits")
    }

    /// # Panics
    /// If the id was not [looked up](OpenLedger::look_up).
    pub(crate) fn earlier(&self, request_id: &Hash) -> Earlier {
        let stored = || {
            let at = self.stored.binary_search_by_key(&request_id, |(id, _)| id);
            self.stored[at.expect("the ids of a block's requests were looked up")].1
        };
        match self.requests.get(request_id).map(|new| new.known).or_else(stored) {
            Some(known) if self.time <= known.not_after => Earlier::Known(known.index),
            Some(_) => Earlier::Forgotten,
            None => Earlier::Never,
        }
    }

    /// Looks up request ids for [`OpenLedger::earlier`], together, which takes the store less time.
    pub(crate) fn look_up(&mut self, mut ids: Vec<Hash>) -> Result<(), ApplyError<<V as View>::Error>> {
        ids.sort_unstable();
        ids.dedup();
        let stored = self.view.requests(self.before.id, &ids).map_err(ApplyError::Store)?;
        self.stored = ids.into_iter().zip(stored).collect();
        Ok(())
    }

    /// Collects the keys that these requests of the block name, valid or not, and looks each up in the state tree. That is done
    /// in key order, so that each bucket is read once. A failed read only ends the lookups: it is repeated, and reported, when
    /// the key is needed.
    pub(crate) fn prepare(&mut self, state_trees: &StateTrees, requests: &[(usize, &'v Request)]) {
        self.keys = Keys::of(requests);
        self.transactions.reserve(requests.len());
        let Some(state_tree) = state_trees.get(self.before.id) else { return };
        let valid = |key: &&mut Key<'_>| (1..=MAX_KEY_LEN).contains(&key.bytes.len());
        let mut keys: Vec<&mut Key<'v>> = self.keys.iter_mut().filter(valid).collect();
        let bytes: Vec<&[u8]> = keys.iter().map(|key| &**key.bytes).collect();
        let found = |at: usize, found: Option<(LogIndex, Operation)>| {
            keys[at].before = Some(found.map(|(index, operation)| Newest::new(index, &operation)));
        };
        state_tree.lookup_all(&self.leaves, &bytes, found).ok();
    }

    /// Whether two writes of the request at this position of the block have the same key.
    pub(crate) fn repeats(&self, position: usize) -> bool {
        self.keys.repeat(position)
    }

    /// The state of all keys of the request at this position of the block, with what the block has written to them so far.
    pub(crate) fn facts(
        &self,
        state_trees: &StateTrees,
        position: usize,
        request: &Request,
    ) -> Result<Facts, ApplyError<<V as View>::Error>> {
        let (preconditions, writes) = self.keys.of_request(position).split_at(request.preconditions.len());
        let facts = |(write, key): (&Write, &usize)| -> Result<_, ApplyError<<V as View>::Error>> {
            let newest = self.newest(state_trees, *key)?;
            Ok(WriteFacts { newest, erased: self.erased_index(write, *key, newest.as_ref())? })
        };
        Ok(Facts {
            preconditions: preconditions
                .iter()
                .map(|key| self.newest(state_trees, *key))
                .collect::<Result<_, _>>()?,
            writes: request.writes.iter().zip(writes).map(facts).collect::<Result<_, _>>()?,
        })
    }

    /// Those of these keys that have a seal, after what the block has written so far.
    pub(crate) fn sealed<'k>(
        &self,
        state_trees: &StateTrees,
        keys: impl Iterator<Item = &'k [u8]>,
    ) -> Result<BTreeSet<&'k [u8]>, ApplyError<<V as View>::Error>> {
        let mut sealed = BTreeSet::new();
        // The keys whose seals no request of the block names, so that the block cannot have changed them.
        let mut unnamed = Vec::new();
        for key in keys.filter(|key| SEAL_PREFIX.len() + key.len() <= MAX_KEY_LEN) {
            let Some(seal) = self.keys.number_of(&seal_key(key)) else {
                unnamed.push(key);
                continue;
            };
            if self.newest(state_trees, seal)?.is_some_and(|newest| newest.kind == OpKind::Put) {
                sealed.insert(key);
            }
        }
        if unnamed.is_empty() {
            return Ok(sealed);
        }
        unnamed.sort_unstable();
        let seals: Vec<Vec<u8>> = unnamed.iter().map(|key| seal_key(key)).collect();
        let seals: Vec<&[u8]> = seals.iter().map(Vec::as_slice).collect();
        let state_tree = state_trees.get(self.before.id).expect("the tree of an open ledger was there");
        state_tree.lookup_all(&self.leaves, &seals, |at, found| {
            if found.is_some_and(|(_, operation)| operation.kind == OpKind::Put) {
                sealed.insert(unnamed[at]);
            }
        })?;
        Ok(sealed)
    }

    /// How many of these keys an earlier block has written since the ledger had this size.
    pub(crate) fn count_written_since(
        &self,
        state_trees: &StateTrees,
        keys: &BTreeSet<Vec<u8>>,
        size: TreeSize,
    ) -> Result<usize, ApplyError<<V as View>::Error>> {
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let state_tree = state_trees.get(self.before.id).expect("the tree of an open ledger was there");
        let mut count = 0;
        state_tree.lookup_all(&self.leaves, &keys, |_, found| {
            count += usize::from(found.is_some_and(|(index, _)| !size.contains(index)));
        })?;
        Ok(count)
    }

    fn newest(
        &self,
        state_trees: &StateTrees,
        key: usize,
    ) -> Result<Option<Newest>, ApplyError<<V as View>::Error>> {
        let key = &self.keys[key];
        if let Some(written) = &key.written {
            return Ok(Some(written.newest));
        }
        if let Some(before) = key.before {
            return Ok(before);
        }
        let state_tree = state_trees.get(self.before.id).expect("the tree of an open ledger was there");
        let found = state_tree.lookup(&self.leaves, key.bytes)?;
        Ok(found.map(|(index, operation)| Newest::new(index, &operation)))
    }

    /// For an erase: the log index of the write to be erased, if it exists.
    fn erased_index(
        &self,
        write: &Write,
        key: usize,
        newest: Option<&Newest>,
    ) -> Result<Option<LogIndex>, ApplyError<<V as View>::Error>> {
        let (Some(revision), Some(newest)) = (write.erase.map(Revision::new), newest) else {
            return Ok(None);
        };
        if revision < Revision::FIRST || revision > newest.revision {
            return Ok(None);
        }
        if let Some((transaction, _)) = self.location_of(key, revision) {
            return Ok(Some(self.index_of(transaction)));
        }
        let ledger = self.before.id;
        let stored = self.view.write_index(ledger, &write.key, revision).map_err(ApplyError::Store)?;
        stored.map(Some).ok_or_else(|| ApplyError::LostRevision { ledger, key: write.key.to_vec(), revision })
    }

    /// Where this revision of a key is in the block, if the block wrote it.
    fn location_of(&self, key: usize, revision: Revision) -> Option<Location> {
        let written = self.keys[key].written.as_ref()?;
        written.location_before(usize::try_from(written.newest.revision.since(revision)?).ok()?)
    }

    /// Commits the request at this position of the block with these operations, and returns its log index. `again` is
    /// [`NewRequest::again`].
    pub(crate) fn commit(
        &mut self,
        (position, request): (usize, &'v Request),
        (request_id, again): (Hash, bool),
        operations: Vec<Operation>,
    ) -> LogIndex {
        let index = self.next_index();
        let keys = self.keys.of_request(position)[request.preconditions.len()..].to_vec();
        for (number, (key, operation)) in keys.into_iter().zip(&operations).enumerate() {
            if operation.kind.is_write() {
                let location = (self.transactions.len(), number);
                self.keys[key].write(Newest::new(index, operation), location);
            } else {
                self.erase(key, operation);
            }
        }
        let not_after = Micros::new(request.not_after);
        self.requests.insert(
            request_id,
            NewRequest { id: request_id, known: KnownRequest { index, not_after }, again },
        );
        let contents = request.writes.iter().map(content).collect();
        self.transactions.push(Unhashed { request, request_id, operations, contents });
        index
    }

    /// Destroys what an earlier transaction wrote: at once if it is one of this block, through the store otherwise.
    fn erase(&mut self, key: usize, operation: &Operation) {
        match (self.location_of(key, operation.revision), operation.prev_index) {
            (Some((transaction, position)), _) => self.transactions[transaction].contents[position] = None,
            (None, Some(index)) => self.erased.push(Erasure { index, key: self.keys[key].bytes.clone() }),
            (None, None) => {}
        }
    }

    /// Ends the block in this ledger: updates the state tree, adds the commit leaf, and computes the new head.
    pub(crate) fn close(
        self,
        state_trees: &mut StateTrees,
        epoch: Epoch,
    ) -> Result<LedgerEffects, StateTreeError<<V as View>::Error>> {
        let first_index = self.index_of(0);
        let lanes = Lanes::if_quicker();
        let transactions = log_hashes::records(lanes, self.transactions, self.time);
        let state_leaves: Vec<_> =
            self.keys.written().map(|written| state_leaf(&transactions, written)).collect();
        let state_tree = state_trees.get_mut(self.before.id).expect("the tree of an open ledger was there");
        let buckets = state_tree.update(&self.leaves, &state_leaves)?;
        let commit_leaf = CommitLeaf {
            time: self.time,
            first_index,
            tx_count: u32::try_from(transactions.len()).expect("a block has few transactions"),
            state_root: state_tree.root(),
            epoch,
        };
        let commit_leaf = commit_leaf.encode().to_vec();
        let leaves = transactions.iter().map(|transaction| &transaction.leaf).chain([&commit_leaf]);
        let leaf_hashes = log_hashes::leaf_hashes(lanes, leaves);
        let mut head =
            LedgerHead { time: self.time, state_root: state_tree.root(), ..(*self.before).clone() };
        let node_hashes = log_hashes::extend(lanes, &mut head.frontier, &leaf_hashes);
        Ok(LedgerEffects {
            head,
            born: self.born,
            first_index,
            commit_leaf,
            leaf_hashes,
            node_hashes,
            state_leaves,
            buckets,
            requests: self.requests.into_values().collect(),
            erased: self.erased,
            transactions,
        })
    }

    pub(crate) fn id(&self) -> LedgerId {
        self.before.id
    }
}

/// The newest write of a key that these transactions have written.
fn state_leaf(transactions: &[TransactionRecord], written: &Written) -> (LogIndex, PlacedOperation) {
    let (transaction, position) = written.location;
    let bytes = transactions[transaction].operations[position].clone();
    let position = u16::try_from(position).expect("the form was checked");
    (written.newest.index, PlacedOperation { bytes, position })
}

/// What the store keeps of a write apart from the log, so that it can be erased.
fn content(write: &Write) -> Option<Content> {
    write.put.as_ref().map(|put| Content {
        salt: put.salt.clone(),
        attributes: put.attributes.clone(),
        value: put.value.clone(),
    })
}
