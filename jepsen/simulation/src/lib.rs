//! The invariants of ARCHITECTURE.md that concern several nodes or several moments, by the same names. Pure: the simulation
//! (`simulate/`) shows it every node that has changed, after each step.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
};

type Hash = [u8; 32];

/// A running node at one moment.
#[derive(Debug, Clone, Default, Hash)]
pub struct Observation {
    pub node: u64,
    /// Whether it is the first of this process.
    pub is_first: bool,
    pub directory_id: Vec<u8>,
    /// Raft indexes.
    pub committed: Option<u64>,
    pub flushed: Option<u64>,
    pub purged: Option<u64>,
    /// Index and term.
    pub applied: Option<(u64, u64)>,
    /// Term, height and hash of the blocks that are new in its log.
    pub blocks: Vec<(u64, u64, Hash)>,
    pub ledgers: Vec<Ledger>,
    /// As applied.
    pub epoch: u64,
    pub cosigners: BTreeSet<u64>,
    pub voters: BTreeSet<u64>,
    /// Id, key, and whether the node was removed.
    pub members: Vec<(u64, String, bool)>,
}

#[derive(Debug, Clone, Default, Hash)]
pub struct Ledger {
    pub name: String,
    pub size: u64,
    pub root: Hash,
    /// What the node has last recorded that it will sign; size 0 if nothing.
    pub promised: Statement,
    /// Whether it has signed that. Until then, a power cut may take the record back.
    pub is_signed: bool,
}

#[derive(Debug, Clone, Copy, Default, Hash)]
pub struct Statement {
    pub size: u64,
    pub root: Hash,
    pub time: u64,
}

/// What was seen of all nodes so far.
#[derive(Debug, Default)]
pub struct Invariants {
    committed: Option<u64>,
    terms: BTreeMap<u64, u64>,
    blocks: BTreeMap<(u64, u64), Hash>,
    roots: BTreeMap<(String, u64), Hash>,
    /// By node and ledger.
    promised: BTreeMap<(u64, String), u64>,
    signed: BTreeMap<(u64, String), Statement>,
    directories: BTreeMap<u64, Vec<u8>>,
    keys: BTreeMap<u64, String>,
    owners: BTreeMap<String, u64>,
    /// The first epoch in which each node was seen removed.
    removed: BTreeMap<u64, u64>,
    sets: BTreeMap<u64, BTreeSet<u64>>,
}

impl Invariants {
    /// # Errors
    /// The name of the invariant that is broken, and the values that break it.
    pub fn check(&mut self, seen: &Observation) -> Result<(), String> {
        self.committed = self.committed.max(seen.committed);
        if let Some((index, term)) = seen.applied {
            // The process before may have committed, applied and flushed it in its last step, which nobody saw.
            if seen.is_first {
                self.committed = self.committed.max(Some(index));
            }
            at_most("applied ≤ committed", Some(index), self.committed)?;
            unique("applied ≤ committed", &mut self.terms, index, &term)?;
        }
        at_most("purge ≤ flushed", seen.purged, seen.flushed)?;
        for (term, height, hash) in &seen.blocks {
            unique("one block per (term, height)", &mut self.blocks, (*term, *height), hash)?;
        }
        unique("one data directory per node", &mut self.directories, seen.node, &seen.directory_id)?;
        seen.ledgers.iter().try_for_each(|ledger| self.check_ledger(seen, ledger))?;
        self.check_members(seen)
    }

    fn check_ledger(&mut self, seen: &Observation, ledger: &Ledger) -> Result<(), String> {
        let (own, promised) = ((seen.node, ledger.name.clone()), ledger.promised);
        for (size, root) in [(ledger.size, ledger.root), (promised.size, promised.root)] {
            unique("one root per size", &mut self.roots, (ledger.name.clone(), size), &root)?;
        }
        // After a crash, a node has signed more than it has applied again.
        let before = self.promised.insert(own.clone(), promised.size);
        if !seen.is_first && before.is_some_and(|before| before < promised.size) {
            at_most("signed ≤ applied", promised.size, ledger.size)?;
        }
        let signed = self.signed.entry(own).or_default();
        at_most("signed size and time never fall", signed.size, promised.size)?;
        at_most("signed size and time never fall", signed.time, promised.time)?;
        if ledger.is_signed {
            *signed = promised;
        }
        Ok(())
    }

    fn check_members(&mut self, seen: &Observation) -> Result<(), String> {
        for (id, key, is_removed) in &seen.members {
            unique("ids and keys are used once", &mut self.keys, *id, key)?;
            unique("ids and keys are used once", &mut self.owners, key.clone(), id)?;
            if *is_removed {
                self.removed.entry(*id).or_insert(seen.epoch);
            } else if let Some(removed_in) = self.removed.get(id) {
                at_most("a removed node never comes back", seen.epoch, *removed_in)?;
            }
        }
        // There is no set until the cluster is founded.
        if seen.cosigners.is_empty() {
            return Ok(());
        }
        if !seen.voters.is_subset(&seen.cosigners) {
            return Err(format!("voter ⊆ cosigner set: {:?} vote, {:?} cosign", seen.voters, seen.cosigners));
        }
        unique("one set per epoch", &mut self.sets, seen.epoch, &seen.cosigners)
    }
}

fn at_most<T: Ord + Debug>(name: &str, value: T, bound: T) -> Result<(), String> {
    if value <= bound { Ok(()) } else { Err(format!("{name}: {value:?} is more than {bound:?}")) }
}

/// A key has one value, ever.
fn unique<K: Ord + Debug, V: Eq + Clone + Debug>(
    name: &str,
    known: &mut BTreeMap<K, V>,
    key: K,
    value: &V,
) -> Result<(), String> {
    match known.get(&key) {
        Some(first) if first != value => {
            return Err(format!("{name}: {key:?} had {first:?}, and has {value:?}"));
        }
        Some(_) => {}
        None => drop(known.insert(key, value.clone())),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    type Change = fn(&mut Observation);

    fn after_a_healthy_node(change: Change) -> Result<(), String> {
        let promised = Statement { size: 4, root: [4; 32], time: 100 };
        let mut seen = Observation {
            committed: Some(9),
            flushed: Some(5),
            purged: Some(5),
            applied: Some((9, 2)),
            blocks: vec![(2, 7, [7; 32])],
            ledgers: vec![Ledger { name: "a".into(), size: 6, root: [6; 32], promised, is_signed: true }],
            cosigners: [1, 2].into(),
            voters: [1].into(),
            members: vec![(1, "one".into(), false), (3, "three".into(), true)],
            ..Observation::default()
        };
        let mut invariants = Invariants::default();
        invariants.check(&seen).unwrap();
        change(&mut seen);
        invariants.check(&seen)
    }

    #[test]
    fn each_planted_violation_is_named() {
        let planted: [(&str, Change); 15] = [
            ("applied ≤ committed", |seen| seen.applied = Some((10, 2))),
            ("applied ≤ committed", |seen| seen.applied = Some((9, 3))),
            ("purge ≤ flushed", |seen| seen.purged = Some(6)),
            ("one block per", |seen| seen.blocks[0].2 = [0; 32]),
            ("one data directory", |seen| seen.directory_id.push(1)),
            ("one root per size", |seen| seen.ledgers[0].root = [0; 32]),
            ("one root per size", |seen| seen.ledgers[0].promised.size = 6),
            ("signed ≤ applied", |seen| seen.ledgers[0].promised.size = 8),
            ("signed size and time", |seen| seen.ledgers[0].promised.size = 2),
            ("signed size and time", |seen| seen.ledgers[0].promised.time = 99),
            ("ids and keys", |seen| seen.members[0].1 = "other".into()),
            ("ids and keys", |seen| seen.members[0].0 = 4),
            ("a removed node", |seen| (seen.epoch, seen.members[1].2) = (1, false)),
            ("voter ⊆", |seen| seen.voters = [3].into()),
            ("one set per epoch", |seen| seen.cosigners = [1].into()),
        ];
        for (name, violation) in planted {
            let found = after_a_healthy_node(violation).expect_err(name);
            assert!(found.starts_with(name), "{name}: {found}");
        }
    }

    #[test]
    fn a_node_may_come_back_with_less_applied_than_it_signed() {
        let crashed: Change =
            |seen| (seen.is_first, seen.applied, seen.ledgers[0].size) = (true, Some((5, 1)), 2);
        assert_eq!(after_a_healthy_node(crashed), Ok(()));
    }
}
