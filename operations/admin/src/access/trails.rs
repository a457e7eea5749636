//! Finds the trails that a grant or a signature requirement concerns.

use quorate_client::{Client, Error, Grant, Ledger, ReadOptions};
use quorate_trail::{Trail, names};

use super::derived::{derived, touches};

/// A grant, followed by those that it needs on the trails that it covers.
pub(super) async fn with_derived(client: &Client, grant: &Grant) -> Result<Vec<Grant>, Error> {
    let trails = trails_under(client, &grant.ledger).await?;
    let derived = trails.iter().flat_map(|trail| derived(trail, grant));
    Ok([grant.clone()].into_iter().chain(derived).collect())
}

/// The trails of which a name or pattern covers a ledger.
pub(crate) async fn trails_under(client: &Client, pattern: &str) -> Result<Vec<String>, Error> {
    if pattern.is_empty() {
        return Ok(Vec::new());
    }
    let trail_of =
        |control: &str| names::of_control(control).filter(|trail| touches(trail, pattern)).map(str::to_owned);
    let ledgers = match Box::pin(client.list_ledgers()).await {
        Ok(ledgers) => ledgers,
        // A cluster that certifies nothing must remain manageable.
        Err(error) => {
            let statuses = client.status().await;
            let mut claimed = statuses.iter().flat_map(|(_, status)| status).flat_map(|it| &it.ledgers);
            return if claimed.any(|it| trail_of(&it.name).is_some()) { Err(error) } else { Ok(Vec::new()) };
        }
    };
    let mut trails = Vec::new();
    for name in ledgers.iter().filter_map(|ledger| trail_of(&ledger.name)) {
        if ledgers.iter().any(|ledger| ledger.name == name) {
            let trail = Box::pin(Trail::open(&client.ledger(&name))).await?;
            if owns_control(&trail).await? {
                trails.push(name);
            }
        }
    }
    Ok(trails)
}

/// Whether the ledger with the name of a trail's control ledger is one. Nothing is written there before the first rotation, so a ledger
/// that holds data by then belongs to somebody else, and the trail's principals must not get access to it.
pub(crate) async fn owns_control(trail: &Trail) -> Result<bool, Error> {
    Ok(trail.is_rotated() || is_unwritten(&trail.control()).await?)
}

/// Whether a ledger has only the leaf with which it was created.
pub(crate) async fn is_unwritten(ledger: &Ledger) -> Result<bool, Error> {
    let certified = Box::pin(ledger.current_checkpoint(ReadOptions::new().linearizable())).await?;
    Ok(certified.checkpoint().size.get() <= 1)
}
