//! `quorate trail create`.

use quorate_admin::trail::{self, Created};
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::Session;

/// The document `trail_creation`.
#[derive(Debug, Serialize)]
struct Document {
    trail: String,
    changed: bool,
    created_ledgers: Vec<String>,
    signed_ledgers: Vec<String>,
    grants: Vec<Grant>,
}

#[derive(Debug, Serialize)]
struct Grant {
    principal: String,
    role: String,
    ledger: String,
    prefix: String,
}

pub(super) async fn run(session: &Session, name: &str) -> Result<Exit, CliError> {
    let created = Box::pin(trail::create(&session.client, name)).await?;
    let changed = created != Created::default();
    let grants = created.grants.into_iter().map(|(principal, grant)| Grant {
        principal,
        role: grant.role,
        ledger: grant.ledger,
        prefix: String::from_utf8_lossy(&grant.key_prefix).into_owned(),
    });
    let document = Document {
        trail: name.to_owned(),
        changed,
        created_ledgers: created.ledgers,
        signed_ledgers: created.signed_ledgers,
        grants: grants.collect(),
    };
    session.output.result("trail_creation", &document, table)?;
    session.output.hint(&format!(
        "write to it with --ledger {name}, and run `quorate trail maintain {name} --every month` from a timer"
    ));
    Ok(Exit::Done)
}

fn table(document: &Document) -> String {
    if !document.changed {
        return format!("nothing was changed: the trail {} is already set up\n", document.trail);
    }
    let ledgers = document.created_ledgers.iter().map(|ledger| format!("created ledger {ledger}\n"));
    let signed = document.signed_ledgers.iter().map(|ledgers| format!("required signatures on {ledgers}\n"));
    let grants = document.grants.iter().map(|Grant { principal, role, ledger, prefix }| {
        let keys = if prefix.is_empty() {
            String::new()
        } else {
            format!(", for keys under {}", text::line(prefix))
        };
        format!("granted {principal} the role {role} on {ledger}{keys}\n")
    });
    ledgers.chain(signed).chain(grants).collect()
}
