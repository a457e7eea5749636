//! `quorate access changes`: the administrative actions in the audit trail, and what they left behind.

use std::path::PathBuf;

use quorate_admin::access::audit_log::{Action, Recorded};
use quorate_admin::access::{Changes, ClientKey};
use quorate_client::Hash;
use serde_json::Value;

use super::list::short;
use crate::args::parse_key_id;
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::Session;

/// List administrative actions from the audit trail, such as everything that was done with a stolen key
#[derive(Debug, clap::Args)]
#[command(after_help = "\
With a key, the list also includes the actions taken with every key that it registered and through
every issuer that it changed, and ends with the keys and issuers that are still valid.

  quorate access changes
  quorate access changes --certificate operator/operator.crt")]
#[group(multiple = false)]
pub(crate) struct Args {
    /// List only what was done with the key that has this full ID
    #[arg(long, value_name = "ID", value_parser = parse_key_id)]
    key: Option<Hash>,
    /// List only what was done with the key of this certificate (PEM)
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let of_certificate = args.certificate.as_deref().map(ClientKey::read).transpose()?.map(|key| key.id());
    let report = Changes::read(&session.client, args.key.or(of_certificate)).await?;
    if report.changes.iter().any(|change| change.value.is_truncated()) {
        session
            .output
            .warn("an action was too long to be recorded in full: review every key in `quorate access list`");
    }
    session.output.result("access_changes", &report, table)
}

fn text_of(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// What an action did, in one line.
fn summary(action: &Action) -> String {
    if action.action != "access" || action.is_truncated() {
        return action.details.to_string();
    }
    let mode = action.details["closed"]
        .as_bool()
        .map(|closed| format!("access control {}", if closed { "enabled" } else { "disabled" }));
    let roles = action.items("principals").map(|principal| {
        let grants = principal["grants"].as_array().into_iter().flatten();
        let grants: Vec<_> = grants
            .map(|grant| {
                format!("{} {}", text_of(&grant["role"]), text_of(&grant["ledger"])).trim().to_owned()
            })
            .collect();
        format!(
            "roles of {}: {}",
            text_of(&principal["name"]),
            if grants.is_empty() { "none".to_owned() } else { grants.join(", ") }
        )
    });
    let keys = action.items("keys").map(|key| {
        let verb = if key["revoked"] == true { "revoked" } else { "registered" };
        format!("key {} of {} {verb}", short(text_of(&key["key_id"])), text_of(&key["principal"]))
    });
    let issuers = action
        .items("issuers")
        .map(|issuer| format!("issuer {} has {} rules", text_of(&issuer["name"]), issuer["rules"]));
    let revoked = action.items("revoked_keys").map(|id| format!("key {} revoked", short(text_of(id))));
    mode.into_iter().chain(roles).chain(keys).chain(issuers).chain(revoked).collect::<Vec<_>>().join("; ")
}

fn table(document: &Changes) -> String {
    if document.changes.is_empty() {
        return "the audit trail has no such action\n".to_owned();
    }
    let mut changes = Table::new(["TIME", "BY", "KEY", "ACTION", "OUTCOME", "DETAILS"]);
    for Recorded { time, value: action, .. } in &document.changes {
        let key = action.key_id.as_deref().map_or("-", short);
        changes.row([time, &action.by, key, &action.action, &action.outcome, &summary(action)]);
    }
    let keys = document
        .valid_keys
        .iter()
        .map(|key| format!("  quorate access revoke {} --key {}\n", key.principal, short(&key.key_id)));
    let issuers =
        document.enabled_issuers.iter().map(|name| format!("  quorate access issuer remove {name}\n"));
    let undo: String = keys.chain(issuers).collect();
    let heading = if undo.is_empty() {
        ""
    } else {
        "\nThese keys and issuers are still valid. To remove those that you do not recognise:\n"
    };
    format!("{changes}{heading}{}", text::lines(&undo))
}
