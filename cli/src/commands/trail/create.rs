//! `quorate trail create`.

use quorate_admin::trail::{self, Created, Granted};

use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::Session;

pub(super) async fn run(session: &Session, name: &str) -> Result<Exit, CliError> {
    let created = Box::pin(trail::create(&session.client, name)).await?;
    session.output.result("trail_creation", &created, table)?;
    session.output.hint(&format!(
        "write to it with --ledger {name}, and run `quorate trail maintain {name} --every month` from a timer"
    ));
    Ok(Exit::Done)
}

fn table(created: &Created) -> String {
    if !created.changed {
        return format!("nothing was changed: the trail {} is already set up\n", created.trail);
    }
    let ledgers = created.created_ledgers.iter().map(|ledger| format!("created ledger {ledger}\n"));
    let signed = created.signed_ledgers.iter().map(|ledgers| format!("required signatures on {ledgers}\n"));
    let grants = created.grants.iter().map(|Granted { principal, role, ledger, prefix }| {
        let keys = if prefix.is_empty() {
            String::new()
        } else {
            format!(", for keys under {}", text::line(prefix))
        };
        format!("granted {principal} the role {role} on {ledger}{keys}\n")
    });
    ledgers.chain(signed).chain(grants).collect()
}
