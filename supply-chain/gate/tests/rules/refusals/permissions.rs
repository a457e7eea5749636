//! The permissions of each role, as `docs/permissions.md` gives them.

use super::model::Model;
use super::operation::{Before, Marking, Operation, Step};
use super::state::State;
use super::universe::{Actor, Fact, Key, Level, View};

/// Whether a step must succeed or must be denied; `None` if the manual does not say.
pub(super) fn expected(model: &Model, is_hardened: bool, step: &Step, before: Before) -> Option<bool> {
    let at_best = permits(&model.least, is_hardened, step, before);
    let at_worst = permits(&model.most, is_hardened, step, before);
    at_best.filter(|_| at_best == at_worst)
}

fn permits(state: &State, is_hardened: bool, Step(actor, operation): &Step, before: Before) -> Option<bool> {
    let is_entitled = actor.is_entitled(is_hardened);
    let is_leader = *actor == Actor::Leader;
    let (is_sealed, standing) = match operation.key() {
        Some(Key::Record(name)) => (state.has(Fact::Sealed(name)), state.standing(name)),
        _ => (false, Level::Trusted),
    };
    let may_seal = actor.may_replace();
    let may_replace = may_seal && !(is_leader && is_hardened && is_sealed);
    let may_amend = may_seal || (actor.is_builder() && !is_sealed);
    let may_record = may_amend && actor.may_approve();
    Some(match *operation {
        Operation::Notarize(view) | Operation::Attach(view, _) => {
            let is_junk = state.has(Fact::Junk(view.own()));
            match standing {
                _ if !may_record => false,
                Level::Trusted if !is_junk && !is_untrusted_elsewhere(state, view) => true,
                // A build does not look for a withdrawal beneath a trusted record.
                _ if before.holds_trusted_record => return None,
                Level::Trusted if is_untrusted_elsewhere(state, view) => return None,
                Level::Trusted => may_replace,
                _ => false,
            }
        }
        Operation::Retrust(_) if is_entitled || !may_record => is_entitled,
        Operation::Retrust(_) if standing > Level::Trusted && !(may_replace && actor.may_lift()) => false,
        // It is denied if there is also an alias to drop, or a seal to remove.
        Operation::Retrust(_) => return None,
        Operation::Withdraw(_, Level::Unsupported) if standing == Level::Untrusted => false,
        Operation::Withdraw(..) => may_seal && may_record,
        Operation::Seal(_) => may_seal,
        Operation::Put(.., marking) | Operation::Amend(.., marking) | Operation::PutRecord(.., marking)
            if !may_mark(*actor, marking) =>
        {
            false
        }
        Operation::Attest(..) | Operation::Amend(..) | Operation::Import(_) => may_amend,
        Operation::Put(..) | Operation::PutRecord(..) => may_replace || (may_amend && !before.was_written),
        Operation::Expire(..) | Operation::Delete(_) => may_replace,
        Operation::Erase(..) | Operation::Retention => {
            matches!(actor, Actor::Administrator | Actor::Eraser) || (is_leader && !is_hardened)
        }
        // Its seals and alias entries only add, but its mark is privileged.
        Operation::Migrate if !is_entitled && may_amend => return None,
        Operation::Migrate
        | Operation::Unseal(_)
        | Operation::RetractDocument(..)
        | Operation::RetractErased(_)
        | Operation::RetractAuthor(_)
        | Operation::RetractTransactions(_)
        | Operation::ForgeRetraction => is_entitled,
        // The signers are sealed, and another key is an approval.
        Operation::Rotate(_) => is_entitled || *actor == Actor::Client,
        // A gateway logs a signature, whoever submits it. The test itself restores the cluster.
        Operation::Sign(..) | Operation::Restore | Operation::AcceptRestore => true,
    })
}

const fn may_mark(actor: Actor, marking: Marking) -> bool {
    match marking {
        Marking::Unmarked | Marking::BeforeUpgrade => true,
        Marking::Approval => actor.may_approve(),
        Marking::Lift => actor.may_lift(),
    }
}

fn is_untrusted_elsewhere(state: &State, view: View) -> bool {
    let mut others = state.names(view).into_iter().filter(|name| *name != view.own());
    state.has_damaged_aliases(view) || others.any(|name| state.status(name) == Level::Untrusted)
}
