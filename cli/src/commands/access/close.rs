//! `quorate access close` and `open`.

use quorate_admin::access::{Lockout, set_closed};
use quorate_base::time::clock;
use quorate_client::Access;

use crate::confirm::ask_yes;
use crate::error::CliError;
use crate::session::Session;

/// Closes the cluster, after showing who would be shut out.
pub(super) async fn close(session: &Session, yes: bool) -> Result<Access, CliError> {
    let now = session.client.list_access().await?;
    if now.closed {
        session.output.hint("access control is already enabled");
        return Ok(now);
    }
    session.output.warn_all(Lockout::preview(&session.client, &now, clock::now()).await.warnings());
    let question = "Each node reports only the callers since its last start. Enable access control?";
    if !yes && !ask_yes(session.output, question)? {
        return Err(CliError::usage("nothing was changed", "--yes enables access control without asking"));
    }
    let closed = set_closed(&session.client, true).await?;
    session.output.hint(
        "access control is enabled: only known principals are served; `quorate access open` disables it",
    );
    Ok(closed)
}

pub(super) async fn open(session: &Session) -> Result<Access, CliError> {
    let opened = set_closed(&session.client, false).await?;
    session.output.warn(
        "access control is disabled: any client that can reach the cluster can read and write every ledger",
    );
    Ok(opened)
}
