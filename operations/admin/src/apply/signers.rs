//! The difference between the declared Sigstore signers of a ledger and those that it holds. Pure.

use quorate_sigstore::{Error, Log, RuleDefinition, Signers};

use super::change::{Action, Change, Kind};

/// Returns what the signers are to be, and appends the difference to `changes`. Untrusts stay as they are.
pub(super) fn reconcile(
    log: &str,
    declared: &[(String, RuleDefinition)],
    current: &Signers,
    prune: bool,
    changes: &mut Vec<Change>,
) -> Result<Signers, Error> {
    let existing = current.definitions();
    let mut signers = current.clone();
    let mut added = Vec::new();
    // Additions come first, so that a new trusted root does not take the number of the one that it replaces.
    for (name, definition) in declared.iter().filter(|rule| !existing.contains(rule)) {
        signers.register(name, definition)?;
        added.push(Change::new(Action::Add, Kind::Signer, name, describe(log, definition)));
    }
    for (name, definition) in existing.iter().filter(|rule| !declared.contains(rule)) {
        // Removing any other rule would invalidate earlier signatures, such as those of a key that was rotated.
        let is_replaced =
            declared.iter().any(|(own, narrow)| own == name && definition.rule().covers(narrow.rule()));
        if prune || is_replaced {
            signers.unregister(name, definition);
        }
        changes.push(Change::new(
            Action::of_undeclared(prune || is_replaced),
            Kind::Signer,
            name,
            describe(log, definition),
        ));
    }
    changes.append(&mut added);
    Ok(signers)
}

pub(super) fn describe(log: &str, definition: &RuleDefinition) -> String {
    if log == Log::DEFAULT_LEDGER { definition.to_string() } else { format!("{definition} in ledger {log}") }
}
