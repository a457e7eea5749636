//! Statements that wait for a key in another process. Pure.
//!
//! Contract: bounded, however slow the key is or however long it is away. The newest checkpoint of a ledger, which covers all
//! before it, and the beginnings of epochs are never left out.

use std::collections::BTreeMap;

use quorate_core::{name::LedgerName, position::TreeSize};

use super::signing_guard::Statement;

/// Statements that wait for each ledger.
const KEPT: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Backlog(BTreeMap<LedgerName, BTreeMap<TreeSize, Statement>>);

impl Backlog {
    /// Adds a statement in place of an earlier one about its checkpoint. True if another one was left out for it.
    pub(super) fn add(&mut self, mut statement: Statement) -> bool {
        let waiting = self.0.entry(statement.ledger.clone()).or_default();
        statement.begins_epoch |= waiting.get(&statement.size).is_some_and(|earlier| earlier.begins_epoch);
        waiting.insert(statement.size, statement);
        if waiting.len() <= KEPT {
            return false;
        }
        // By root and not by age, so that slow nodes leave out the same checkpoints, and the others get a majority.
        let spare = waiting.values().rev().skip(1).filter(|one| !one.begins_epoch);
        let left_out = spare.max_by_key(|one| one.root.as_bytes()).map(|one| one.size);
        left_out.and_then(|size| waiting.remove(&size)).is_some()
    }

    /// The oldest statement of each ledger: a busy one does not hold up the others.
    pub(super) fn oldest(&self) -> Vec<Statement> {
        self.0.values().filter_map(|waiting| waiting.values().next().cloned()).collect()
    }

    pub(super) fn has(&self, ledger: &LedgerName, size: TreeSize) -> bool {
        self.0.get(ledger).is_some_and(|waiting| waiting.contains_key(&size))
    }

    /// Removes a statement, but not a later one that has taken its place.
    pub(super) fn signed(&mut self, statement: &Statement) {
        let Some(waiting) = self.0.get_mut(&statement.ledger) else { return };
        if waiting.get(&statement.size) == Some(statement) {
            waiting.remove(&statement.size);
        }
        if waiting.is_empty() {
            self.0.remove(&statement.ledger);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_core::hash::sha256;

    use super::*;

    fn statement(size: u64) -> Statement {
        let (root, begins_epoch) = (sha256(&[&size.to_be_bytes()]), size.is_multiple_of(500));
        Statement { ledger: LedgerName::system(), size: TreeSize::new(size), root, time: 1, begins_epoch }
    }

    #[test]
    fn the_newest_and_the_beginnings_of_epochs_stay() {
        let mut backlog = Backlog::default();
        for size in 1..3_000 {
            assert_eq!(backlog.add(statement(size)), size > KEPT as u64);
            assert!(backlog.has(&LedgerName::system(), TreeSize::new(size)));
        }
        assert!((1..6).all(|epoch| backlog.has(&LedgerName::system(), TreeSize::new(epoch * 500))));
    }

    #[test]
    fn slow_keys_sign_mostly_the_same_checkpoints() {
        let signed = |turn| {
            let (mut backlog, mut signed) = (Backlog::default(), BTreeSet::new());
            for size in 1..3_000 {
                backlog.add(statement(size));
                if size % 10 == turn {
                    let oldest = backlog.oldest().remove(0);
                    backlog.signed(&oldest);
                    signed.insert(oldest.size);
                }
            }
            signed
        };
        assert!(signed(1).intersection(&signed(6)).count() > 250);
    }

    #[test]
    fn a_renewal_outlasts_the_signature_before_it() {
        let (mut backlog, renewed) = (Backlog::default(), Statement { time: 2, ..statement(1) });
        backlog.add(statement(1));
        backlog.add(renewed.clone());
        backlog.signed(&statement(1));
        assert_eq!(backlog.oldest(), [renewed]);
    }
}
