//! Defers signatures while many ledgers are being written. Pure.
//!
//! A block makes one checkpoint in each ledger that it touches, so with many ledgers nearly every write would cost a signature on each
//! node and its verification on all others. While more than a few ledgers are active, a statement is therefore signed only when it is
//! *demanded*: a call waits for it, or a peer has signed it or asks for it. Otherwise only the newest statement of a ledger is signed,
//! after [`DEFERRED_FOR`].
//!
//! Statements are durable and have their time before they arrive here, so they may be signed in any order without contradicting each
//! other (docs/design/ledger.md).

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use quorate_core::{hash::Hash, name::LedgerName, position::TreeSize};

use super::signing_guard::Statement;

/// Signing every checkpoint of so many ledgers costs about as much as the rest of a block.
const FEW_LEDGERS: usize = 8;

/// The period in which active ledgers are counted.
const WINDOW: Duration = Duration::from_millis(100);

/// How long deferral stays on after a window with many ledgers.
const STAYS_ON: Duration = Duration::from_secs(1);

/// How long a ledger stays unsigned if nobody asks for it.
const DEFERRED_FOR: Duration = Duration::from_secs(4);

/// How long a superseded statement can still be demanded. A snapshot needs its heads signed after a flush, which takes seconds.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// The most statements, and the most demands, that are kept for one ledger.
const KEPT: usize = 4_096;

/// The unsigned statements of all ledgers.
#[derive(Debug, Default)]
pub(super) struct Deferral {
    /// Replaces [`FEW_LEDGERS`].
    eager_ledgers: Option<usize>,
    ledgers: BTreeMap<LedgerName, Ledger>,
    /// The ledgers that grew in the current window; no more than are needed to tell that there are many.
    active: BTreeSet<LedgerName>,
    window_ends: Duration,
    on_until: Duration,
    /// Statements that are no longer deferred, and wait for the key.
    released: Vec<Statement>,
}

#[derive(Debug, Default)]
struct Ledger {
    /// By ascending size.
    unsigned: VecDeque<Unsigned>,
    /// Sizes that were demanded before their statements arrived.
    demanded: BTreeSet<TreeSize>,
    /// Whether the next statement is demanded, whatever its size.
    is_next_demanded: bool,
    /// The largest size that was offered, deferred and passed on to the key.
    offered: TreeSize,
    deferred: TreeSize,
    signed: TreeSize,
}

/// A [`Statement`] without the name of its ledger.
#[derive(Debug)]
struct Unsigned {
    size: TreeSize,
    root: Hash,
    time: u64,
    /// When it was deferred, on the monotonic clock.
    since: Duration,
}

impl Deferral {
    pub(super) fn new(eager_ledgers: Option<usize>) -> Self {
        Self { eager_ledgers, ..Self::default() }
    }

    /// Keeps the statements that can wait, and returns those that must be signed now.
    pub(super) fn offer(&mut self, mut statements: Vec<Statement>, now: Duration) -> Vec<Statement> {
        statements.iter().for_each(|statement| self.count(statement, now));
        let is_on = self.is_on(now);
        statements.retain(|statement| {
            let ledger = self.ledgers.entry(statement.ledger.clone()).or_default();
            let is_demanded = ledger.take_demand(statement.size);
            let must_sign = is_demanded || !is_on || !ledger.may_defer(statement);
            ledger.offered = ledger.offered.max(statement.size);
            if must_sign {
                ledger.take(statement.size);
                ledger.signed = ledger.signed.max(statement.size);
            } else {
                ledger.defer(statement, now);
            }
            must_sign
        });
        statements
    }

    fn count(&mut self, statement: &Statement, now: Duration) {
        if now >= self.window_ends {
            self.window_ends = now.saturating_add(WINDOW);
            self.active.clear();
        }
        let few = self.eager_ledgers.unwrap_or(FEW_LEDGERS);
        let is_counted = self.active.len() <= few
            && self.ledgers.get(&statement.ledger).is_some_and(|ledger| ledger.may_defer(statement));
        if is_counted && self.active.insert(statement.ledger.clone()) && self.active.len() > few {
            self.on_until = now.saturating_add(STAYS_ON);
        }
    }

    /// Releases the statement of a size, now or when it arrives. The ledger must exist.
    pub(super) fn demand(&mut self, name: &LedgerName, size: TreeSize) {
        if !self.ledgers.contains_key(name) {
            self.ledgers.insert(name.clone(), Ledger::default());
        }
        self.demand_for_peer(name, size);
    }

    /// Like [`Deferral::demand`], but ignores a ledger that is not known here, so that a peer cannot fill the memory with names.
    pub(super) fn demand_for_peer(&mut self, name: &LedgerName, size: TreeSize) {
        let Some(ledger) = self.ledgers.get_mut(name) else { return };
        if size <= ledger.offered {
            self.released.extend(ledger.release(name, size));
        } else if ledger.demanded.insert(size) && ledger.demanded.len() > KEPT {
            ledger.demanded.pop_first();
        }
    }

    /// Releases the newest statement of a ledger if it is deferred, and otherwise the next one.
    pub(super) fn demand_newest(&mut self, name: &LedgerName) {
        let Some(ledger) = self.ledgers.get_mut(name) else { return };
        match ledger.release(name, ledger.offered) {
            Some(statement) => self.released.push(statement),
            None => ledger.is_next_demanded = true,
        }
    }

    /// Releases the newest statement of each ledger that has waited long enough, and forgets old statements.
    pub(super) fn release_overdue(&mut self, now: Duration) {
        let age = |unsigned: &Unsigned| now.saturating_sub(unsigned.since);
        for (name, ledger) in &mut self.ledgers {
            let covered = ledger.unsigned.partition_point(|unsigned| unsigned.size < ledger.signed);
            if ledger.unsigned.get(covered).is_some_and(|oldest| age(oldest) >= DEFERRED_FOR) {
                self.released.extend(ledger.release(name, ledger.offered));
            }
            let expired = ledger.unsigned.partition_point(|unsigned| age(unsigned) >= KEPT_FOR);
            ledger.unsigned.drain(..expired);
            if ledger.unsigned.is_empty() {
                ledger.unsigned.shrink_to_fit();
            }
        }
    }

    /// Whether many ledgers are being written.
    pub(super) fn is_on(&self, now: Duration) -> bool {
        now < self.on_until
    }

    pub(super) fn has_released(&self) -> bool {
        !self.released.is_empty()
    }

    pub(super) fn take_released(&mut self) -> Vec<Statement> {
        std::mem::take(&mut self.released)
    }

    /// Whether deferral may be why a size is not certified: its statement waits here, or it is beyond a certified size that lags.
    pub(super) fn delays(&self, name: &LedgerName, size: TreeSize, certified: TreeSize) -> bool {
        self.ledgers
            .get(name)
            .is_some_and(|ledger| certified < size.min(ledger.deferred) || ledger.position(size).is_some())
    }

    /// Whether a ledger lags only because of deferral: everything that this node has signed is certified.
    pub(super) fn is_resting(&self, name: &LedgerName, certified: TreeSize) -> bool {
        self.ledgers.get(name).is_some_and(|ledger| ledger.deferred > certified && ledger.signed <= certified)
    }
}

impl Ledger {
    /// The first statement after a start makes a ledger usable, a repeated one was asked for, and members act on the internal ledgers.
    fn may_defer(&self, statement: &Statement) -> bool {
        TreeSize::ZERO < self.offered && self.offered < statement.size && !statement.ledger.is_system()
    }

    /// Whether a size was demanded. Demands up to it are settled.
    fn take_demand(&mut self, size: TreeSize) -> bool {
        let is_demanded = std::mem::take(&mut self.is_next_demanded) || self.demanded.contains(&size);
        while self.demanded.first().is_some_and(|first| *first <= size) {
            self.demanded.pop_first();
        }
        is_demanded
    }

    fn defer(&mut self, &Statement { size, root, time, .. }: &Statement, now: Duration) {
        self.deferred = size;
        self.unsigned.push_back(Unsigned { size, root, time, since: now });
        if self.unsigned.len() > KEPT {
            // The next one inherits the wait, so that a very busy ledger becomes overdue too.
            let dropped = self.unsigned.pop_front().filter(|dropped| dropped.size > self.signed);
            if let Some((dropped, next)) = dropped.zip(self.unsigned.front_mut()) {
                next.since = dropped.since;
            }
        }
    }

    fn position(&self, size: TreeSize) -> Option<usize> {
        self.unsigned.binary_search_by_key(&size, |unsigned| unsigned.size).ok()
    }

    fn take(&mut self, size: TreeSize) -> Option<Unsigned> {
        self.unsigned.remove(self.position(size)?)
    }

    fn release(&mut self, name: &LedgerName, size: TreeSize) -> Option<Statement> {
        let Unsigned { root, time, .. } = self.take(size)?;
        self.signed = self.signed.max(size);
        Some(Statement { ledger: name.clone(), size, root, time, begins_epoch: false })
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;

    const START: Duration = Duration::from_secs(100);

    fn name(number: usize) -> LedgerName {
        LedgerName::new(&format!("ledger-{number}")).unwrap()
    }

    fn statement(ledger: LedgerName, size: u64) -> Statement {
        let root = sha256(&[&size.to_be_bytes()]);
        Statement { ledger, size: TreeSize::new(size), root, time: size, begins_epoch: false }
    }

    fn block(ledgers: usize, size: u64) -> Vec<Statement> {
        (0..ledgers).map(|number| statement(name(number), size)).collect()
    }

    /// Twenty ledgers, each signed at size 1 and deferred at sizes 2 and 3.
    fn busy() -> Deferral {
        let mut deferral = Deferral::default();
        assert_eq!(deferral.offer(block(20, 1), START), block(20, 1));
        assert_eq!(deferral.offer([block(20, 2), block(20, 3)].concat(), START), []);
        deferral
    }

    #[test]
    fn every_checkpoint_of_a_few_ledgers_is_signed() {
        let mut deferral = Deferral::default();
        for size in 1..50 {
            assert_eq!(deferral.offer(block(FEW_LEDGERS, size), START), block(FEW_LEDGERS, size));
        }
        assert_eq!(busy().offer(block(1, 4), START + STAYS_ON), block(1, 4));
        let mut eager = Deferral::new(Some(20));
        assert!((1..4).all(|size| eager.offer(block(20, size), START) == block(20, size)));
    }

    #[test]
    fn ledgers_are_counted_across_small_batches() {
        let mut deferral = Deferral::default();
        deferral.offer(block(20, 1), START);
        let signed = block(20, 2).into_iter().flat_map(|one| deferral.offer(vec![one], START));
        assert_eq!(signed.count(), FEW_LEDGERS);
    }

    #[test]
    fn internal_ledgers_and_renewals_are_never_deferred() {
        let mut deferral = busy();
        let statements = [1, 2, 3].map(|size| statement(LedgerName::system(), size)).to_vec();
        assert_eq!(deferral.offer(statements.clone(), START), statements);
        let renewed = vec![Statement { time: 9, ..statement(name(0), 3) }];
        assert_eq!(deferral.offer(renewed.clone(), START), renewed);
    }

    #[test]
    fn a_demand_releases_exactly_its_statement_whether_it_comes_early_or_late() {
        let mut deferral = busy();
        for size in [3, 2, 2, 5] {
            deferral.demand_for_peer(&name(7), TreeSize::new(size));
        }
        assert_eq!(deferral.take_released(), [statement(name(7), 3), statement(name(7), 2)]);
        let signed = deferral.offer([block(20, 4), block(20, 5), block(20, 6)].concat(), START);
        assert_eq!(signed, [statement(name(7), 5)]);
    }

    #[test]
    fn a_subscriber_gets_the_newest_statement_or_the_next() {
        let mut deferral = busy();
        deferral.demand_newest(&name(7));
        assert_eq!(deferral.take_released(), [statement(name(7), 3)]);
        deferral.demand_newest(&name(7));
        assert_eq!(deferral.offer([block(20, 4), block(20, 5)].concat(), START), [statement(name(7), 4)]);
    }

    #[test]
    fn the_newest_statement_is_signed_in_time_and_older_ones_are_forgotten() {
        let (mut deferral, certified) = (busy(), TreeSize::new(1));
        deferral.release_overdue(START + DEFERRED_FOR / 2);
        assert!(!deferral.has_released() && deferral.is_resting(&name(0), certified));
        deferral.release_overdue(START + DEFERRED_FOR);
        assert_eq!(deferral.take_released().len(), 20);
        assert!(!deferral.is_resting(&name(0), certified), "now the peers are late");
        let delays =
            |size, certified| deferral.delays(&name(0), TreeSize::new(size), TreeSize::new(certified));
        assert!(delays(3, 1) && delays(2, 3) && !delays(3, 3) && !delays(4, 3));
        deferral.release_overdue(START + KEPT_FOR);
        deferral.demand(&name(0), TreeSize::new(2));
        assert!(!deferral.has_released());
    }

    #[test]
    fn memory_is_bounded_and_a_very_busy_ledger_is_still_signed() {
        let mut deferral = busy();
        for step in 0..20_000 {
            let now = START + DEFERRED_FOR * step / 20_000;
            deferral.offer(block(FEW_LEDGERS + 1, u64::from(step) + 4), now);
            deferral.demand_for_peer(&name(1), TreeSize::new(u64::MAX - u64::from(step)));
            deferral.demand_for_peer(&name(100 + step as usize), TreeSize::new(1));
        }
        assert_eq!(deferral.ledgers.len(), 20);
        assert!(deferral.ledgers.values().all(|one| one.unsigned.len().max(one.demanded.len()) <= KEPT));
        deferral.release_overdue(START + DEFERRED_FOR);
        assert!(deferral.take_released().contains(&statement(name(0), 20_003)));
    }
}
