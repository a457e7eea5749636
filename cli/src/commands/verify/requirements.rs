//! What `--ledger` and `--max-age` require of a receipt that is genuine.

use std::path::Path;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::{CertifiedCheckpoint, Signers, VerifiedReceipt};
use quorate_core::name::Origin;
use quorate_core::policy::MAX_CLOCK_SKEW_S;

use crate::args::Global;
use crate::error::CliError;
use crate::output::time::rfc3339_secs;

pub(super) fn check(
    global: &Global,
    receipt: &Path,
    is_for_artifact: bool,
    signers: &Signers,
    verified: &VerifiedReceipt,
) -> Result<(), CliError> {
    let (receipt, certified) = (receipt.display(), verified.checkpoint());
    // The variable and the context choose the ledger to work in, whereas a receipt may come from anywhere.
    if global.has_flag("ledger") {
        let origin = Origin::parse(&certified.checkpoint().origin).map_err(CliError::other)?;
        let wanted = global.ledger_name()?;
        if *origin.ledger() != wanted {
            return Err(CliError::unverified(
                format!(
                    "{receipt} is genuine, but it is of the ledger {}, and not of {wanted}",
                    origin.ledger()
                ),
                "ask for a receipt of the ledger that you need",
            ));
        }
    }
    // The variable limits the age of verdicts, and only an artifact gets one.
    let limit = global.max_age.filter(|_| is_for_artifact || global.has_flag("max-age"));
    match limit.and_then(|limit| staleness(signers, certified, limit)) {
        None => Ok(()),
        Some(problem) => Err(CliError::unverified(
            format!("{receipt} is genuine, but does not meet --max-age (or QUORATE_MAX_AGE): {problem}"),
            "ask for a newer receipt, or ask the ledger with `quorate authenticate`",
        )),
    }
}

/// Why a checkpoint is not proven to be as recent as this. The allowances for clocks are those of an online verdict.
fn staleness(signers: &Signers, certified: &CertifiedCheckpoint, limit: Duration) -> Option<String> {
    let now = clock::now().as_secs();
    let latest = now.saturating_add(limit.as_secs().max(MAX_CLOCK_SKEW_S));
    let policy = signers.policy_for_all(std::slice::from_ref(certified.note()));
    let Some(signed) = policy.and_then(|policy| policy.quorum_time_until(certified, latest)) else {
        return Some("no quorum of known cosigners dates it, or their times are in the future".to_owned());
    };
    let age = now.saturating_sub(signed);
    // Cosignatures carry whole seconds.
    (age > limit.as_secs().saturating_add(1))
        .then(|| format!("it was cosigned at {}, {age} s ago", rfc3339_secs(signed)))
}
