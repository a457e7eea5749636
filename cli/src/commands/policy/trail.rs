//! `quorate policy export --trail`: one policy for all the ledgers of a trail.

use quorate_client::Policy;
use quorate_context::policy_files;
use quorate_core::name::LedgerName;
use quorate_trail::{Trail, names};

use crate::error::CliError;
use crate::session::Session;

/// The cosigners of `rules`, for the trail's first ledger and for `_system`, which has the keys of the later ones. Once the trail has been
/// rotated, the policy lists its control ledger too, which makes `verify --range` refuse a proof that ignores rotations.
pub(super) async fn policy(session: &Session, rules: &Policy) -> Result<Policy, CliError> {
    let name = names::split(session.ledger.name()).0;
    names::check(name)?;
    let trail = Box::pin(Trail::open(&session.client.ledger(name))).await?;
    let mut ledgers = vec![name.to_owned(), LedgerName::SYSTEM.to_owned()];
    if trail.is_rotated() {
        ledgers.push(names::control(name));
    }
    let mut keys = Vec::new();
    for ledger in ledgers {
        let origin = session.client.cluster().ledger(&LedgerName::new(&ledger).map_err(CliError::other)?);
        let policy = session.client.ledger(ledger).policy().await?;
        let log = policy
            .log(origin.as_str())
            .ok_or_else(|| CliError::other("the policy of the ledger does not list its log"))?;
        keys.push(log.key().clone());
    }
    policy_files::with_logs(&keys.iter().collect::<Vec<_>>(), rules).map_err(CliError::other)
}
