//! `quorate access logins`: who logged in with a token, and the erasure of those records.

use quorate_admin::access::audit_log::{self, Login, Recorded};
use serde::Serialize;

use super::list::short;
use crate::confirm::confirm;
use crate::error::{CliError, Exit};
use crate::output::Table;
use crate::session::Session;

/// List who logged in with a token, or erase a person's records from the audit trail
#[derive(Debug, clap::Args)]
#[command(after_help = "\
`quorate tx INDEX` shows the key of the login that wrote a transaction. After an erasure, the time
and key of each login remain, but not whose it was.

  quorate access logins --key 3f9a01bc
  quorate access logins --subject alice@corp.example
  quorate access logins --subject alice@corp.example --erase")]
pub(crate) struct Args {
    /// List only the logins with this subject, email address or user name
    #[arg(long, value_name = "TEXT")]
    subject: Option<String>,
    /// List only the logins whose key ID begins with these digits
    #[arg(long, value_name = "ID")]
    key: Option<String>,
    /// Permanently erase the listed records
    #[arg(long, requires = "subject")]
    erase: bool,
    /// Repeat the subject to confirm [default: prompt on the terminal]
    #[arg(long, value_name = "TEXT", requires = "erase")]
    i_understand: Option<String>,
}

/// The document `logins`.
#[derive(Debug, Serialize)]
struct Document {
    logins: Vec<Recorded<Login>>,
    erased: bool,
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let key = args.key.as_deref().unwrap_or_default().to_ascii_lowercase();
    let keep = |login: &Login| {
        login.key_id.starts_with(&key) && args.subject.as_deref().is_none_or(|person| login.is_of(person))
    };
    let logins = audit_log::logins(&session.client, keep).await?;
    if let Some(subject) = args.subject.as_deref().filter(|_| args.erase) {
        if logins.is_empty() {
            return Err(CliError::not_found(
                "the audit trail has no login of this subject",
                "`quorate access logins` lists them",
            ));
        }
        let what = format!("{} records of who logged in", logins.len());
        let warning = format!("This destroys {what} on every node. It cannot be undone.\nType the subject");
        confirm(
            args.i_understand.as_deref(),
            subject,
            &warning,
            &format!("this destroys {what} permanently"),
        )?;
        audit_log::erase_logins(&session.client, &logins).await?;
    }
    session.output.result("logins", &Document { logins, erased: args.erase }, table)
}

fn table(document: &Document) -> String {
    if document.erased {
        return format!("erased {} records of logins\n", document.logins.len());
    }
    if document.logins.is_empty() {
        return "the audit trail has no such login; its record may have been erased\n".to_owned();
    }
    let mut rows = Table::new(["TIME", "KEY", "ISSUER", "SUBJECT", "NAME", "PRINCIPALS"]);
    for Recorded { time, value: login, .. } in &document.logins {
        let name = login.email.as_ref().or(login.username.as_ref()).map_or("-", String::as_str);
        rows.row([
            time,
            short(&login.key_id),
            &login.issuer,
            login.subject.as_deref().unwrap_or("-"),
            name,
            &login.principals.join(", "),
        ]);
    }
    rows.to_string()
}
