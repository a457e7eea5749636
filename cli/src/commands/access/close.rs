//! `quorate access close` and `open`.

use quorate_admin::access::{Lockout, set_closed};
use quorate_base::time::clock;
use quorate_client::{Access, Micros, UnnamedCaller};

use crate::confirm::ask_yes;
use crate::error::CliError;
use crate::output::time;
use crate::session::Session;

/// How many callers are listed.
const SHOWN: usize = 30;

/// Closes the cluster, after showing who would be shut out.
pub(super) async fn close(session: &Session, yes: bool) -> Result<Access, CliError> {
    let now = session.client.list_access().await?;
    if now.closed {
        session.output.hint("access control is already enabled");
        return Ok(now);
    }
    for warning in shut_out(&Lockout::preview(&session.client, &now, clock::now()).await) {
        session.output.warn(&warning);
    }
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

/// Who would be shut out: by address, who called without a known key, the latest first; and who has a key but no role.
fn shut_out(lockout: &Lockout) -> Vec<String> {
    let callers = &lockout.callers;
    let row = |UnnamedCaller { address, calls, last_call }: &UnnamedCaller| {
        let last = time::rfc3339_secs(Micros::new(*last_call).as_secs());
        format!("{address} would lose access: {calls} calls without a known key, the last one at {last}")
    };
    let mut lines: Vec<String> = callers.iter().take(SHOWN).map(row).collect();
    if callers.len() > SHOWN {
        lines.push(format!("and {} more addresses", callers.len() - SHOWN));
    }
    lines.extend(lockout.principals.iter().map(|name| {
        format!("{name} would lose access: it has a key but no role (`quorate access grant {name}`)")
    }));
    lines.extend(
        lockout
            .unreachable
            .iter()
            .map(|(endpoint, error)| format!("{endpoint} did not report its callers: {error}")),
    );
    lines
}

#[cfg(test)]
mod tests {
    use quorate_client::Credential;

    use super::*;

    #[test]
    fn who_would_be_shut_out_is_named_once_with_all_calls() {
        let caller =
            |address: &str, calls, last_call| UnnamedCaller { address: address.into(), calls, last_call };
        let callers = [
            caller("10.0.0.1", 2, 1_000_000),
            caller("10.0.0.2", 1, 9_000_000),
            caller("10.0.0.1", 3, 5_000_000),
        ];
        let key = Credential { principal: "ci".into(), ..Credential::default() };
        let revoked = Credential { principal: "old".into(), revoked: true, ..Credential::default() };
        let access = Access { credentials: vec![key.clone(), key, revoked], ..Access::default() };
        let lines = shut_out(&Lockout::new(callers, &access, clock::now()));
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(lines[0].starts_with("10.0.0.2"));
        assert!(
            lines[1].starts_with("10.0.0.1") && lines[1].contains("5 calls") && lines[1].contains("00:00:05")
        );
        assert!(lines[2].starts_with("ci would"));
    }
}
