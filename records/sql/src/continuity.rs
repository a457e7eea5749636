//! Checks that the ledgers of a copy, each of which is verified, form the trail without a gap.

use std::collections::BTreeSet;

use quorate_keys::registry::TRAIL_LINK;
use quorate_trail::{Link, Member};

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::schema::in_ledgers;
use crate::status::{Inventory, Status};

/// `members` are the ledgers that `_system` requires, and `whole` those that the copy has up to their last leaf. A copy may be
/// behind, so only its newest ledger may be incomplete. Returns warnings.
pub(crate) async fn check(
    database: &mut Database,
    inventory: &Inventory,
    members: &[Member],
    whole: &BTreeSet<&str>,
) -> Result<Vec<String>, Error> {
    let names: Vec<_> = members.iter().map(|member| member.ledger.name()).collect();
    let Some(newest) = names.iter().rposition(|name| inventory.ledgers.contains_key(*name)) else {
        return Err(Error::Incomplete(names.first().copied().unwrap_or_default().to_owned()));
    };
    if let Some(name) = names[..newest].iter().find(|name| !whole.contains(**name)) {
        return Err(Error::Incomplete((*name).to_owned()));
    }
    let mut warnings = Vec::new();
    for successor in 1..=newest {
        let previous = inventory.status(names[successor - 1]);
        let problem = match find_link(database, &previous, names[successor]).await? {
            Found::Link => continue,
            Found::Erased => "was erased",
            // A rotation writes the link after the freeze.
            Found::Nothing if successor == newest => "is not in the copy yet",
            Found::Nothing => {
                return Err(Error::Unlinked {
                    ledger: names[successor].to_owned(),
                    previous: previous.ledger,
                });
            }
        };
        warnings
            .push(format!("the link from {} to the end of {} {problem}", names[successor], previous.ledger));
    }
    if let Some(next) = names.get(newest + 1) {
        warnings.push(format!(
            "the copy is behind: it ends in {}, and the trail continues in {next}",
            names[newest]
        ));
    }
    Ok(warnings)
}

enum Found {
    Link,
    Erased,
    Nothing,
}

/// Any writer can add false links, so they are ignored.
async fn find_link(database: &mut Database, previous: &Status, successor: &str) -> Result<Found, Error> {
    let link =
        Link { ledger: previous.ledger.clone(), size: previous.tree.size(), root: previous.tree.root() };
    let query = format!(
        "SELECT value, erased_at FROM operations WHERE key = '{}' AND {}",
        TRAIL_LINK.prefix(),
        in_ledgers(&[successor])
    );
    let rows = database.rows(&query, &[]).await?;
    if rows.iter().any(|row| row[0].as_bytes().and_then(Link::decode).as_ref() == Some(&link)) {
        return Ok(Found::Link);
    }
    Ok(if rows.iter().any(|row| row[1] != Cell::Null) { Found::Erased } else { Found::Nothing })
}
