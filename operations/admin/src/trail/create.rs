//! Makes a new or existing ledger the start of a trail.

use quorate_client::{AccessChange, Client, Error, LedgerInfo, Principal};
use quorate_trail::{Trail, names};
use serde::Serialize;

use super::checks::{find, missing_signature_requirements, refuse_frozen, refuse_notary_records};
use super::error::TrailError;
use crate::access::{change, missing_grants, owns_control};
use crate::hardening::require_signatures;

/// What [`create`] changed, and the document `trail_creation`.
#[derive(Debug, Clone, Default, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Created {
    pub trail: String,
    pub changed: bool,
    pub created_ledgers: Vec<String>,
    pub signed_ledgers: Vec<String>,
    pub grants: Vec<Granted>,
}

/// A grant that was added.
#[derive(Debug, Clone, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Granted {
    pub principal: String,
    pub role: String,
    pub ledger: String,
    pub prefix: String,
}

/// Creates the first ledger and the control ledger where they are missing, and extends the roles and the signature requirement of
/// the current ledger to the whole trail.
pub async fn create(client: &Client, name: &str) -> Result<Created, TrailError> {
    names::check(name)?;
    // Writers can create ledgers too, and would otherwise be refused only after that.
    client.list_access().await?;
    // The restriction comes before the grants, so that an interruption leaves nothing more open than the first ledger.
    let (trail, created) = create_ledgers(client, name).await?;
    let grants = extend_grants(&trail).await?;
    let changed =
        !(created.created_ledgers.is_empty() && created.signed_ledgers.is_empty() && grants.is_empty());
    Ok(Created { trail: name.to_owned(), changed, grants, ..created })
}

/// The part of [`create`] that changes no roles.
pub(crate) async fn create_ledgers(client: &Client, name: &str) -> Result<(Trail, Created), TrailError> {
    let ledgers = client.list_ledgers().await?;
    let trail = Trail::open(&client.ledger(name)).await?;
    refuse_unsuitable(&trail, &ledgers).await?;
    let mut created = Created::default();
    for ledger in [name, &names::control(name)] {
        if find(&ledgers, ledger).is_none() && create_ledger(client, ledger).await? {
            created.created_ledgers.push(ledger.to_owned());
        }
    }
    created.signed_ledgers = missing_signature_requirements(&trail).await?;
    for pattern in &created.signed_ledgers {
        require_signatures(client, pattern, true).await?;
    }
    Ok((trail, created))
}

/// Returns the trail, and whether [`create_ledgers`] has nothing to do. Otherwise, it fails if that function would.
pub(crate) async fn inspect(
    client: &Client,
    name: &str,
    ledgers: &[LedgerInfo],
) -> Result<(Trail, bool), TrailError> {
    let trail = Trail::open(&client.ledger(name)).await?;
    let exists = find(ledgers, name).and(find(ledgers, &names::control(name))).is_some();
    let is_complete =
        exists && owns_control(&trail).await? && missing_signature_requirements(&trail).await?.is_empty();
    if !is_complete {
        refuse_unsuitable(&trail, ledgers).await?;
    }
    Ok((trail, is_complete))
}

async fn refuse_unsuitable(trail: &Trail, ledgers: &[LedgerInfo]) -> Result<(), TrailError> {
    let control = names::control(trail.name());
    if find(ledgers, trail.name()).is_some() && !trail.is_rotated() {
        refuse_frozen(trail.current()).await?;
        refuse_notary_records(trail.current()).await?;
    }
    if find(ledgers, &control).is_some() && !owns_control(trail).await? {
        return Err(TrailError::ControlTaken(control));
    }
    Ok(())
}

/// Returns `false` if the ledger exists already.
pub(crate) async fn create_ledger(client: &Client, name: &str) -> Result<bool, Error> {
    match client.create_ledger(name).await {
        Ok(_) => Ok(true),
        Err(Error::Rejected(why)) if why.reason == "ledger_exists" => Ok(false),
        Err(error) => Err(error),
    }
}

/// Each change names the revision that it was decided on, so a concurrent revocation is never undone.
async fn extend_grants(trail: &Trail) -> Result<Vec<Granted>, TrailError> {
    let mut added = Vec::<Granted>::new();
    change(trail.client(), |now| {
        let mut principals = Vec::new();
        for principal in &now.principals {
            let missing = missing_grants(trail.name(), trail.is_rotated(), &principal.grants);
            if !missing.is_empty() {
                added.retain(|granted| granted.principal != principal.name);
                added.extend(missing.iter().map(|grant| Granted {
                    principal: principal.name.clone(),
                    role: grant.role.clone(),
                    ledger: grant.ledger.clone(),
                    prefix: String::from_utf8_lossy(&grant.key_prefix).into_owned(),
                }));
                principals.push(Principal {
                    grants: [&principal.grants[..], &missing].concat(),
                    ..principal.clone()
                });
            }
        }
        Ok(AccessChange { principals, ..AccessChange::default() })
    })
    .await?;
    Ok(added)
}
