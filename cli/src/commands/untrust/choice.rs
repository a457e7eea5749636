//! What a command does if no ledger was chosen, and a withdrawal may belong in another one than `default`.

use quorate_mirror::withdrawal::Choice;

use crate::error::{CliError, Exit};
use crate::session::Session;

/// Fails if `check` finds a likelier ledger. Otherwise, the inner result is that of the command once it has succeeded: after a search
/// that did not finish, the command writes first, and then fails.
pub(crate) async fn require_right_ledger(
    session: &Session,
    check: impl Future<Output = Choice>,
) -> Result<Result<Exit, CliError>, CliError> {
    let choice = if session.is_ledger_chosen { Choice::Sound } else { check.await };
    let (finding, ledger) = match choice {
        Choice::Sound => return Ok(Ok(Exit::Done)),
        Choice::Unchecked => {
            return Ok(Err(CliError::failed(
                "the command was carried out in the ledger default, but no ledger was chosen, and the search for a likelier one \
                 did not finish",
                "if your gates use another ledger, repeat the command with --ledger NAME; --ledger default skips the search",
            )));
        }
        Choice::RecordsIn(ledger) => (
            format!("the ledger default has no records of artifacts, whereas the ledger {ledger} has"),
            ledger,
        ),
        Choice::MatchIn(ledger) => {
            (format!("the ledger {ledger} has a match that the ledger default lacks"), ledger)
        }
    };
    Err(CliError::usage(
        format!("nothing was written, because no ledger was chosen and {finding}"),
        format!(
            "repeat the command with --ledger {ledger}, or with --ledger default if your gates use that one; a context remembers \
             its ledger (`quorate context add --ledger`)"
        ),
    ))
}
