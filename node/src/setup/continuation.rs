//! The check, at every start, that the state contains the history that the cluster file says it continues.

use quorate_config::Continued;

use crate::store::{faults::StoreFault, state::ReadView};

/// Checks that a state that is not empty contains this history.
///
/// # Errors
/// A fault that names the ledger.
pub(crate) fn check_history(continued: &Continued, view: &ReadView) -> Result<(), StoreFault> {
    for (name, size, root) in &continued.ledgers {
        let found = match view.ledger(name) {
            // It has grown and was dropped since, so its earlier roots are gone.
            Some(ledger) if ledger.dropped().is_some() && *size < ledger.size() => continue,
            Some(ledger) => ledger.root_at(*size)?,
            None => None,
        };
        if found != Some(*root) {
            let found = found.map_or_else(|| "none".to_owned(), |found| found.to_string());
            return Err(StoreFault::mismatch(
                format!("the history of ledger {name} that this cluster continues"),
                format!("the log root {root} at size {size}, as in the cluster file"),
                found,
            ));
        }
    }
    Ok(())
}
