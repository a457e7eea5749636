//! The permissions of each role, as `docs/permissions.md` gives them.

use super::model::{Model, State};
use super::operation::{Before, Operation, Step};
use super::universe::{Actor, Fact, Key, Level};

/// Whether a step must succeed or must be denied; `None` if the manual does not say.
pub(super) fn expected(model: &Model, is_hardened: bool, step: &Step, before: Before) -> Option<bool> {
    let at_best = permits(&model.least, is_hardened, step, before);
    let at_worst = permits(&model.most, is_hardened, step, before);
    at_best.filter(|_| at_best == at_worst)
}

fn permits(state: &State, is_hardened: bool, Step(actor, operation): &Step, before: Before) -> Option<bool> {
    let is_entitled = actor.is_entitled(is_hardened);
    let is_leader = *actor == Actor::Leader;
    let (is_sealed, status) = match operation.key() {
        Some(Key::Record(name)) => (state.has(Fact::Sealed(name)), state.status(name)),
        _ => (false, Level::Trusted),
    };
    let may_seal = is_entitled || is_leader;
    let may_replace = is_entitled || (is_leader && !is_sealed);
    let may_amend = may_seal || (actor.is_builder() && !is_sealed);
    let needs_retrust = state.has(Fact::RequiresRetrust);
    Some(match *operation {
        Operation::Notarize(view) | Operation::Copy(view) | Operation::Attach(view, _) => {
            let is_refused = needs_retrust && state.verdicts(view).withdrawal == Level::Untrusted;
            match (is_refused, status) {
                _ if !may_amend => false,
                (false, Level::Trusted) => true,
                // A build does not look for a withdrawal beneath a trusted record.
                _ if before.holds_trusted_record => return None,
                (true, Level::Untrusted) => false,
                (true, _) => return None,
                (false, _) => may_replace,
            }
        }
        Operation::Retrust(_) if is_entitled || !may_amend => is_entitled,
        Operation::Retrust(_) if status > Level::Trusted && !may_replace => false,
        // It is denied if there is also an alias to drop, or a seal to remove.
        Operation::Retrust(_) => return None,
        Operation::Withdraw(_, Level::Unsupported) if status == Level::Untrusted => {
            may_replace && !needs_retrust
        }
        Operation::Withdraw(..) | Operation::Seal(_) | Operation::RequireRetrust(true) => may_seal,
        Operation::Attest(..) | Operation::Amend(..) | Operation::Import(_) => may_amend,
        Operation::Put(..) | Operation::RecordAsEarlierRelease(..) => {
            may_replace || (may_amend && !before.was_written)
        }
        Operation::Expire(..) | Operation::Delete(_) => may_replace,
        Operation::Erase(..) | Operation::Retention => {
            matches!(actor, Actor::Administrator | Actor::Eraser) || (is_leader && !is_hardened)
        }
        // Its seals and alias entries only add, but its mark is privileged.
        Operation::Migrate if !is_entitled && may_amend => return None,
        Operation::Migrate
        | Operation::RequireRetrust(false)
        | Operation::Unseal(_)
        | Operation::RetractDocument(..)
        | Operation::RetractErased(_)
        | Operation::RetractAuthor(_)
        | Operation::RetractTransactions(_)
        | Operation::ForgeRetraction
        | Operation::Rotate(_) => is_entitled,
        // A gateway logs the signature, whoever submits it.
        Operation::Sign(..) => true,
    })
}
