//! Applies a block: a block in, its effects out.
//!
//! Contract: [`apply`] is a function of the view, the state trees and the block. It changes only the state trees, which are
//! those after the block when it returns. An error is always a fault that stops the node, and the state trees must not be
//! used after one. Requests are judged one after the other, each against the state that the ones before it left. Each ledger
//! that grew gets one commit leaf.
//!
//! What a block changes in settings, cosigner set and frozen or dropped ledgers holds from the next block on. A ledger that it creates is
//! born with a commit leaf and takes requests from the next block on. A document of `_system` that this version does not know
//! stops the node: a newer version knows what it changes, and ignoring it would make this replica diverge.
//! A [hardened](crate::hardening) cluster rejects such a document instead, and its changes of access hold from the next request on.

use std::{cell::RefCell, collections::BTreeMap, sync::Arc};

use quorate_core::{
    batch::RootVerifier,
    entry::{EntryError, MAX_LEDGERS_PER_BLOCK, MAX_NOT_AFTER, request_id},
    hash::Hash,
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::{BlockHeight, Epoch, LogIndex, Micros},
    system::{
        access::{ANONYMOUS, CLUSTER},
        hardening::HardeningError,
    },
    tree::Frontier,
};

use crate::{
    access::{Access, Denial},
    block::{Block, Request},
    effects::{Effects, LedgerEffects},
    error::{ApplyError, GenesisError},
    features,
    hardening::{self, Signed},
    judge::{self, Facts, Rules, malformed},
    open_ledger::{Earlier, OpenLedger},
    outcome::{BlockOutcome, Committed, NewCheckpoint, Rejection, RequestOutcome},
    registry::{CosignerSet, Registry},
    renewal,
    seals::SealCheck,
    signed_writes,
    state_tree::{StateTree, StateTrees},
    system::{self, NamedLedgers, NotCommitted, SystemChange, SystemRules},
    view::{ClusterState, LeafSource, LedgerHead, LedgerId, Settings, View},
};

/// Applies a block: see the module documentation. `block_hash` is the hash of the block as it was signed.
///
/// # Errors
/// [`ApplyError`], none of which is an outcome.
pub fn apply<V>(
    view: &V,
    state_trees: &mut StateTrees,
    block: &Block,
    height: BlockHeight,
    block_hash: Hash,
) -> Result<Effects, ApplyError<<V as View>::Error>>
where
    V: View + LeafSource<Error = <V as View>::Error>,
{
    let mut work = Work::begin(view, state_trees, block, height)?;
    let judged = block.requests.iter().enumerate().map(|(position, request)| work.judge(position, request));
    let judged = judged.collect::<Result<Vec<_>, _>>()?;
    let before = (Arc::clone(&work.before.registry), work.before.epoch);
    let (mut cluster, ledgers) = work.close()?;
    cluster.last_block = Some((height, block_hash));
    let requests = judged.into_iter().map(|judged| judged.outcome(&ledgers)).collect();
    let checkpoints = ledgers.iter().map(|ledger| checkpoint(ledger, &before, &cluster)).collect();
    Ok(Effects { cluster, ledgers, outcome: BlockOutcome { height, requests, checkpoints } })
}

/// A block being applied.
struct Work<'a, V: LeafSource> {
    view: &'a V,
    state_trees: &'a mut StateTrees,
    /// The block's requests with their positions in it, by ledger; those of ledgers that are not open yet.
    requests: BTreeMap<&'a str, Vec<(usize, &'a Request)>>,
    /// By position in the block.
    ids: Vec<RequestIds>,
    /// The requests of a batch share a signature.
    roots: RefCell<RootVerifier>,
    time: Micros,
    /// The state of the cluster before the block, by which its requests are judged.
    before: ClusterState,
    /// The state after the block.
    after: ClusterState,
    /// The ledgers that requests have named so far; `None`: it did not exist before the block, or was dropped.
    names: BTreeMap<&'a str, Option<LedgerId>>,
    ledgers: BTreeMap<LedgerId, OpenLedger<'a, V>>,
}

/// What became of a request; a committed one gets its outcome when the block is closed, since its leaf and the block's size are
/// known only then.
enum Judged {
    Committed { ledger: LedgerId, index: LogIndex },
    Done(RequestOutcome),
}

impl Judged {
    fn rejected(rejection: Rejection) -> Self {
        Self::Done(RequestOutcome::Rejected(rejection))
    }

    fn outcome(self, ledgers: &[LedgerEffects]) -> RequestOutcome {
        let (ledger, index) = match self {
            Self::Done(outcome) => return outcome,
            Self::Committed { ledger, index } => (ledger, index),
        };
        let ledger = &ledgers[ledgers.binary_search_by_key(&ledger, LedgerEffects::id).expect("it grew")];
        let transaction = usize::try_from(index.get() - ledger.first_index.get());
        let record = &ledger.transactions[transaction.expect("a block has few transactions")];
        RequestOutcome::Committed(Committed {
            index,
            leaf: record.leaf.clone(),
            operations: record.operations.clone(),
            size: ledger.head.frontier.size(),
        })
    }
}

impl<'a, V> Work<'a, V>
where
    V: View + LeafSource<Error = <V as View>::Error>,
{
    fn begin(
        view: &'a V,
        state_trees: &'a mut StateTrees,
        block: &'a Block,
        height: BlockHeight,
    ) -> Result<Self, ApplyError<<V as View>::Error>> {
        let before = view.cluster().map_err(ApplyError::Store)?;
        let last = before.last_block.map(|(last, _)| last);
        let expected = last.map_or(Some(BlockHeight::new(0)), BlockHeight::next);
        if expected != Some(height) {
            return Err(ApplyError::WrongHeight { height, last });
        }
        let mut work = Self {
            view,
            state_trees,
            requests: BTreeMap::new(),
            ids: block.requests.iter().map(|request| RequestIds::of(request, &before.access)).collect(),
            roots: RefCell::default(),
            time: Micros::new(block.time),
            after: before.clone(),
            before,
            names: BTreeMap::new(),
            ledgers: BTreeMap::new(),
        };
        work.found(block).map_err(|problem| ApplyError::Genesis { height, problem })?;
        for (position, request) in block.requests.iter().enumerate() {
            work.requests.entry(&request.ledger).or_default().push((position, request));
        }
        Ok(work)
    }

    /// Founds the cluster if this is its first block.
    fn found(&mut self, block: &Block) -> Result<(), GenesisError> {
        let genesis = match (&self.before.origin, &block.genesis) {
            (Some(_), None) => return Ok(()),
            // A fault would let one leader stop every replica.
            (Some(_), Some(_)) if self.is_hardened() => return Ok(()),
            (Some(origin), Some(_)) => return Err(GenesisError::Exists { origin: origin.clone() }),
            (None, None) => return Err(GenesisError::Missing),
            (None, Some(_)) if !block.requests.is_empty() => return Err(GenesisError::HasRequests),
            (None, Some(genesis)) => genesis,
        };
        let id = ClusterId::try_from(&*genesis.cluster_id)?;
        let origin = ClusterOrigin::new(&genesis.cluster_name, &id)?;
        self.after.origin = Some(origin);
        self.after.id = Some(id);
        self.give_birth(LedgerName::system());
        Ok(())
    }

    /// Judges the request at this position of the block, and commits it if nothing is against it.
    fn judge(
        &mut self,
        position: usize,
        request: &'a Request,
    ) -> Result<Judged, ApplyError<<V as View>::Error>> {
        let Some(id) = self.open(&request.ledger)? else {
            return Ok(Judged::rejected(self.not_open(&request.ledger)));
        };
        let ledger = &self.ledgers[&id];
        let request_id = match &self.ids[position].own {
            Ok(request_id) => *request_id,
            Err(error) => return Ok(Judged::rejected(unnamed(error))),
        };
        let again = match ledger.earlier(&request_id) {
            Earlier::Known(index) => return Ok(Judged::Done(RequestOutcome::Known { index })),
            Earlier::Forgotten => true,
            Earlier::Never => false,
        };
        let mut signed = Signed::No;
        if self.before.features >= features::ACCESS || self.is_hardened() {
            for id in self.ids[position].others() {
                if let Earlier::Known(index) = ledger.earlier(id) {
                    return Ok(Judged::Done(RequestOutcome::Known { index }));
                }
            }
            signed = match self.check_author(request, ledger) {
                Ok(signed) => signed,
                Err(denial) => return Ok(Judged::rejected(denial.into())),
            };
        }
        if self.after.continues.is_some() && id != LedgerId::SYSTEM {
            return Ok(Judged::rejected(Rejection::NotContinued));
        }
        if let Some((ledger, reason)) = self.before.frozen.get_key_value(ledger.name()) {
            let (ledger, reason) = (ledger.clone(), reason.clone());
            return Ok(Judged::rejected(Rejection::Frozen { ledger, reason }));
        }
        let rules = Rules { time: ledger.time(), settings: self.settings() };
        if let Err(rejection) = judge::check_form(request, ledger.repeats(position), &rules) {
            return Ok(Judged::rejected(rejection));
        }
        let facts = ledger.facts(self.state_trees, position, request)?;
        let seals = SealCheck::new(self.access(), ledger.name(), request, &facts, signed);
        let sealed = ledger.sealed(self.state_trees, seals.keys())?;
        let (named, renewed) = match id {
            LedgerId::SYSTEM => (self.named(request)?, self.renewed(request, ledger)?),
            _ => (BTreeMap::new(), 0),
        };
        let judged =
            judge::judge(request, &facts, &rules).map_err(NotCommitted::from).and_then(|operations| {
                seals.check(&sealed).map_err(Rejection::from)?;
                let changes = match id {
                    LedgerId::SYSTEM => self.system_changes(request, &facts, ledger, &named, renewed)?,
                    _ => Vec::new(),
                };
                self.check_room(id, &changes)?;
                Ok((operations, changes))
            });
        let (operations, changes) = match judged {
            Ok(judged) => judged,
            Err(NotCommitted::Rejected(rejection)) => return Ok(Judged::rejected(rejection)),
            Err(NotCommitted::Newer(document)) => return Err(ApplyError::Newer(document)),
        };
        let ledger = self.ledgers.get_mut(&id).expect("the ledger is open");
        let index = ledger.commit((position, request), (request_id, again), operations);
        changes.into_iter().for_each(|change| self.change(change));
        Ok(Judged::Committed { ledger: id, index })
    }

    fn settings(&self) -> Settings {
        match self.after.continues {
            None => self.before.settings,
            // The settings are still those of the previous cluster: they do not bound what founds this one.
            Some(_) => {
                Settings { max_not_after_us: MAX_NOT_AFTER.get(), max_value_len: system::MAX_VALUE_LEN }
            }
        }
    }

    fn access(&self) -> &Access {
        if self.is_hardened() { &self.after.access } else { &self.before.access }
    }

    fn is_hardened(&self) -> bool {
        self.after.access.hardening().is_some()
    }

    fn origin(&self) -> &ClusterOrigin {
        self.before.origin.as_ref().expect("a cluster with a ledger is founded")
    }

    fn check_author(&self, request: &Request, ledger: &OpenLedger<'a, V>) -> Result<Signed, Denial> {
        let access = self.access();
        let knows_seals = self.before.features >= features::HARDENING || self.is_hardened();
        access.judge(request, ledger.name(), ledger.time(), knows_seals)?;
        access.judge_signature(request, self.origin(), ledger.name())?;
        if !self.is_hardened() || ledger.id() == LedgerId::SYSTEM {
            return Ok(Signed::No);
        }
        let view = self.after.system_view(self.origin());
        if !view.has_signed_writes() {
            return hardening::authorise_writes(&view, request, ledger.name(), ledger.time());
        }
        // The request was deduplicated under the names that its login had before this block.
        let is_new_name = !login_names(&self.before.access, request).any(|name| *name == request.author);
        if is_new_name && login_names(access, request).next().is_some() {
            return Err(HardeningError::StaleLogin { author: request.author.clone() }.into());
        }
        let roots = &mut self.roots.borrow_mut();
        signed_writes::authorise((access, &view), request, ledger.name(), ledger.time(), roots)
    }

    /// How many of the ledger records that a first transaction leaves out have been renewed.
    fn renewed(
        &self,
        request: &Request,
        system: &OpenLedger<'a, V>,
    ) -> Result<usize, ApplyError<<V as View>::Error>> {
        match renewal::required_by(&self.after, request) {
            Some((keys, inherited)) => system.count_written_since(self.state_trees, &keys, inherited),
            None => Ok(0),
        }
    }

    /// Checks the authority for a request to `_system` and its records, and returns what they change.
    fn system_changes(
        &self,
        request: &Request,
        facts: &Facts,
        system: &OpenLedger<'a, V>,
        named: &NamedLedgers,
        renewed: usize,
    ) -> Result<Vec<SystemChange>, NotCommitted> {
        let view = self.after.system_view(self.origin());
        // No administrator key is valid yet, and ledger records never need a signature.
        let is_signed = !renewal::is_renewal(&self.after, request)
            && hardening::authorise_records(&view, request, facts, system.next_index(), system.time())
                .map_err(Rejection::from)?;
        let rules = SystemRules {
            cluster: &self.after,
            epoch: self.before.epoch,
            time: system.time(),
            ledgers: named,
            renewed,
            features: self.view.features(),
        };
        // A later release records its feature before it writes anything unknown. Without an administrator's signature on that
        // record, an unknown field can only come from a leader that tries to stop the other replicas.
        let enables_feature =
            is_signed && request.writes.iter().any(|write| write.key == features::FEATURES_KEY);
        match system::judge(request, facts, &rules) {
            Err(NotCommitted::Newer(record)) if self.is_hardened() && !enables_feature => {
                Err(malformed("writes".to_owned(), format!("unknown system record: {record}")).into())
            }
            judged => judged,
        }
    }

    /// The rejection of a request whose ledger cannot be opened.
    fn not_open(&self, name: &str) -> Rejection {
        match LedgerName::new(name).ok().and_then(|name| self.before.dropped.get(&name)) {
            Some(dropped) => Rejection::Dropped(Arc::clone(dropped)),
            None => Rejection::UnknownLedger { ledger: name.to_owned() },
        }
    }

    /// Opens a ledger if there was one of this name before the block, and it was not dropped.
    fn open(&mut self, name: &'a str) -> Result<Option<LedgerId>, ApplyError<<V as View>::Error>> {
        if let Some(found) = self.names.get(name) {
            return Ok(*found);
        }
        let head = match LedgerName::new(name) {
            Ok(valid) if !self.before.dropped.contains_key(&valid) => {
                self.view.ledger(&valid).map_err(ApplyError::Store)?
            }
            _ => None,
        };
        let id = head.as_ref().map(|head| head.id);
        if let Some(head) = head {
            let found = self.state_trees.get(head.id).map(StateTree::root);
            if found != Some(head.state_root) {
                return Err(ApplyError::WrongStateTree { ledger: head.id, expected: head.state_root, found });
            }
            let mut ledger = OpenLedger::new(self.view, head, false, self.time);
            let requests = self.requests.remove(name).unwrap_or_default();
            let ids = requests.iter().map(|(position, _)| &self.ids[*position]);
            ledger.look_up(ids.flat_map(|ids| ids.own.iter().chain(ids.others())).copied().collect())?;
            ledger.prepare(self.state_trees, &requests);
            self.ledgers.insert(ledger.id(), ledger);
        }
        self.names.insert(name, id);
        Ok(id)
    }

    /// The ledgers that a request freezes, thaws or drops, as far as they exist. Those born in this block do.
    fn named(&self, request: &Request) -> Result<NamedLedgers, ApplyError<<V as View>::Error>> {
        let mut named = BTreeMap::new();
        for name in request.writes.iter().filter_map(|write| system::ledger_named_by(&write.key)) {
            let is_born = self.ledgers.values().any(|ledger| *ledger.name() == name);
            let head = self.view.ledger(&name).map_err(ApplyError::Store)?;
            if is_born || head.is_some() {
                let frozen_head = head.filter(|_| self.before.frozen.contains_key(&name));
                named.insert(name, frozen_head);
            }
        }
        Ok(named)
    }

    /// Whether the block may still touch this ledger, and those that the request creates.
    fn check_room(&self, id: LedgerId, changes: &[SystemChange]) -> Result<(), Rejection> {
        let touched = self.ledgers.values().filter(|ledger| ledger.is_touched() || ledger.id() == id).count();
        let births = changes.iter().filter(|change| matches!(change, SystemChange::Birth(_))).count();
        if touched + births > MAX_LEDGERS_PER_BLOCK {
            return Err(Rejection::TooManyLedgers);
        }
        Ok(())
    }

    fn change(&mut self, change: SystemChange) {
        match change {
            SystemChange::Birth(name) => self.give_birth(name),
            SystemChange::Registry(registry) => {
                self.after.epoch = registry.epoch();
                self.after.registry = Arc::new(registry);
            }
            SystemChange::Settings(settings) => self.after.settings = settings,
            SystemChange::Continued => self.after.continues = None,
            SystemChange::Restore(record) => self.after.restore = Some(Arc::new(record)),
            SystemChange::Features(newest) => self.after.features = newest,
            SystemChange::Frozen(name, reason) => {
                Arc::make_mut(&mut self.after.frozen).insert(name, reason);
            }
            SystemChange::Thawed(name) => {
                Arc::make_mut(&mut self.after.frozen).remove(&name);
            }
            SystemChange::Dropped(dropped) => {
                Arc::make_mut(&mut self.after.dropped).insert(dropped.name().clone(), dropped);
            }
            SystemChange::Hardening(record) => self.after.access.harden(record),
            SystemChange::Closed(closed) => self.after.access.set_closed(closed),
            SystemChange::Principal(record) => self.after.access.put_principal(record),
            SystemChange::Credential(record) => self.after.access.put_credential(record),
            SystemChange::Revocation(key) => self.after.access.revoke(key),
            SystemChange::Issuer(record) => self.after.access.put_issuer(record),
            SystemChange::Login(token, record) => self.after.access.put_login(token, record),
        }
    }

    fn give_birth(&mut self, name: LedgerName) {
        let id = self.after.next_ledger;
        self.after.next_ledger =
            LedgerId(id.0.checked_add(1).expect("a cluster has fewer than 2^32 ledgers"));
        self.state_trees.create(id);
        let frontier = Frontier::new();
        let head = LedgerHead { id, name, frontier, time: self.time, state_root: Hash::ZERO };
        self.ledgers.insert(id, OpenLedger::new(self.view, Arc::new(head), true, self.time));
    }

    /// Ends the block in every ledger that grew.
    fn close(mut self) -> Result<(ClusterState, Vec<LedgerEffects>), ApplyError<<V as View>::Error>> {
        if let Some(system) = self.ledgers.get(&LedgerId::SYSTEM).filter(|ledger| ledger.is_touched()) {
            self.after.access.forget_logins(system.time());
        }
        let touched = self.ledgers.into_values().filter(OpenLedger::is_touched);
        let closed = touched.map(|ledger| ledger.close(self.state_trees, self.before.epoch));
        Ok((self.after, closed.collect::<Result<_, _>>()?))
    }
}

/// The ids by which a request may be known.
struct RequestIds {
    own: Result<Hash, EntryError>,
    /// The one it had if it was sent before its author had a name: a client that gets a credential between two attempts sends the
    /// second one under another name.
    without_name: Option<Hash>,
    /// Those under the other principals of its login. A signature does not name the author, so a leader could otherwise repeat the
    /// request as each of them.
    of_login: Vec<Hash>,
}

impl RequestIds {
    fn of(request: &Request, access: &Access) -> Self {
        let id = |author: &str| request_id(author, &request.idempotency_key);
        let has_name = ![ANONYMOUS, CLUSTER].contains(&request.author.as_str());
        let others = login_names(access, request).filter(|name| **name != request.author);
        Self {
            own: id(&request.author),
            without_name: has_name.then(|| id(ANONYMOUS).ok()).flatten(),
            of_login: others.filter_map(|name| id(name).ok()).collect(),
        }
    }

    fn others(&self) -> impl Iterator<Item = &Hash> {
        self.without_name.iter().chain(&self.of_login)
    }
}

/// In a cluster with signed writes, the principals of the current and recent logins of a request's key.
fn login_names<'a>(access: &'a Access, request: &Request) -> impl Iterator<Item = &'a String> + use<'a> {
    let key = Hash::try_from(&*request.credential).ok().filter(|_| access.has_signed_writes());
    key.into_iter().flat_map(|key| access.recent_principals(&key))
}

/// The rejection of a request that can have no id.
fn unnamed(error: &EntryError) -> Rejection {
    let field = match error {
        EntryError::AuthorLength { .. } => "author",
        _ => "idempotency_key",
    };
    malformed(field.to_owned(), error.to_string())
}

/// The checkpoint that a block made in a ledger.
fn checkpoint(
    ledger: &LedgerEffects,
    (registry, epoch): &(Arc<Registry>, Epoch),
    after: &ClusterState,
) -> NewCheckpoint {
    let mut sets: Vec<Arc<CosignerSet>> = registry.cosigners().cloned().into_iter().collect();
    if ledger.id() == LedgerId::SYSTEM && after.epoch != *epoch {
        sets.extend(after.registry.cosigners().cloned());
    }
    let LedgerHead { name, frontier, time, state_root, .. } = &ledger.head;
    NewCheckpoint {
        ledger: name.clone(),
        size: frontier.size(),
        root: frontier.root(),
        state_root: *state_root,
        time: *time,
        sets,
    }
}
