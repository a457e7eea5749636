//! Who waits for which cosignatures.
//!
//! Hundreds of calls wait for the checkpoint of one block, and most signatures that arrive are of no use to them: too few yet, or of
//! another checkpoint. So calls that want the same form a group, which is looked at once and woken as a whole.
//!
//! Contract: a group exists only while somebody is in it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use quorate_core::{name::LedgerName, position::TreeSize};
use tokio::sync::Notify;

use super::certification::Requirement;
use crate::sync::lock;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wanted {
    pub(super) ledger: LedgerName,
    pub(super) size: TreeSize,
    pub(super) required: Requirement,
}

#[derive(Default)]
pub(super) struct Waiters(Mutex<BTreeMap<Arc<Wanted>, Group>>);

#[derive(Default)]
struct Group {
    members: usize,
    woken: Arc<Notify>,
}

/// Leaves its group when it is dropped.
struct Member<'w> {
    waiters: &'w Waiters,
    wanted: Arc<Wanted>,
    woken: Arc<Notify>,
}

impl Waiters {
    /// Looks until something is found: at once, and whenever the group is woken.
    pub(super) async fn find<T>(&self, wanted: Wanted, mut look: impl FnMut() -> Option<T>) -> T {
        let member = self.join(Arc::new(wanted));
        loop {
            // Before the look, so that what arrives just after it is not missed.
            let woken = member.woken.notified();
            if let Some(found) = look() {
                return found;
            }
            woken.await;
        }
    }

    /// Wakes all groups except those that would find nothing.
    pub(super) fn wake_unless(&self, is_lacking: impl Fn(&Wanted) -> bool) {
        let groups = lock(&self.0);
        let due = groups.iter().filter(|(wanted, _)| !is_lacking(wanted));
        let due: Vec<_> = due.map(|(_, group)| Arc::clone(&group.woken)).collect();
        // The first who is woken needs the lock to leave.
        drop(groups);
        due.iter().for_each(|woken| woken.notify_waiters());
    }

    /// Like [`Self::wake_unless`], but considers only the groups that wait for one of these checkpoints.
    pub(super) fn wake_at_unless(
        &self,
        checkpoints: impl IntoIterator<Item = (LedgerName, TreeSize)>,
        is_lacking: impl Fn(&Wanted) -> bool,
    ) {
        let groups = lock(&self.0);
        let mut due = Vec::new();
        for (ledger, size) in checkpoints {
            // The default requirement sorts before all others.
            let first = Wanted { ledger, size, required: Requirement::default() };
            let from_first = groups.range::<Wanted, _>(&first..);
            let waiting =
                from_first.take_while(|(wanted, _)| wanted.size == size && wanted.ledger == first.ledger);
            due.extend(
                waiting.filter(|(wanted, _)| !is_lacking(wanted)).map(|(_, group)| Arc::clone(&group.woken)),
            );
        }
        drop(groups);
        due.iter().for_each(|woken| woken.notify_waiters());
    }

    /// The checkpoints that calls are waiting for.
    pub(super) fn awaited(&self) -> BTreeSet<(LedgerName, TreeSize)> {
        lock(&self.0).keys().map(|wanted| (wanted.ledger.clone(), wanted.size)).collect()
    }

    fn join(&self, wanted: Arc<Wanted>) -> Member<'_> {
        let mut groups = lock(&self.0);
        let group = groups.entry(Arc::clone(&wanted)).or_default();
        group.members += 1;
        Member { waiters: self, wanted, woken: Arc::clone(&group.woken) }
    }
}

impl Drop for Member<'_> {
    fn drop(&mut self) {
        let mut groups = lock(&self.waiters.0);
        let group = groups.get_mut(&self.wanted).expect("a group stays while it has a member");
        group.members -= 1;
        if group.members == 0 {
            groups.remove(&self.wanted);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn wanted() -> Wanted {
        Wanted { ledger: LedgerName::system(), size: TreeSize::new(7), required: Requirement::default() }
    }

    #[test]
    fn what_arrives_just_after_a_look_is_found() {
        let (waiters, mut note) = (Waiters::default(), None);
        let look = || {
            waiters.wake_unless(|_| false);
            note.replace("the note")
        };
        assert_eq!(waiters.find(wanted(), look).now_or_never(), Some("the note"));
    }

    #[test]
    fn a_signature_wakes_every_group_of_its_checkpoint_and_no_other() {
        let waiters = Waiters::default();
        let members =
            [("a", 7, 0), ("b", 6, 0), ("b", 7, 0), ("b", 7, 3), ("c", 7, 0)].map(|(name, size, nodes)| {
                let ledger = LedgerName::new(name).unwrap();
                waiters.join(Arc::new(Wanted {
                    ledger,
                    size: TreeSize::new(size),
                    required: Requirement::nodes(nodes),
                }))
            });
        let woken = members.each_ref().map(|member| member.woken.notified());
        waiters.wake_at_unless([(LedgerName::new("b").unwrap(), TreeSize::new(7))], |_| false);
        assert_eq!(woken.map(|woken| woken.now_or_never().is_some()), [false, false, true, true, false]);
    }

    #[test]
    fn a_group_goes_with_the_last_who_gives_up() {
        let waiters = Waiters::default();
        let mut calls = [(); 2].map(|()| Box::pin(waiters.find(wanted(), || None::<()>)));
        assert!(calls.iter_mut().all(|call| call.now_or_never().is_none()));
        for (call, groups) in calls.into_iter().zip([1, 0]) {
            drop(call);
            assert_eq!(lock(&waiters.0).len(), groups);
        }
    }
}
