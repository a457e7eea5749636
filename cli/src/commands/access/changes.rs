//! `quorate access changes`: the administrative actions in the audit trail, and what they left behind.

use std::path::PathBuf;

use quorate_admin::access::KeyState;
use quorate_admin::access::audit_log::{self, Action, Recorded};
use quorate_base::time::clock;
use quorate_client::{Access, Hash};
use serde::Serialize;
use serde_json::Value;

use super::keys::client_key_in;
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
pub(super) struct Args {
    /// List only what was done with the key that has this full ID
    #[arg(long, value_name = "ID", value_parser = parse_key_id)]
    key: Option<Hash>,
    /// List only what was done with the key of this certificate (PEM)
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
}

/// The document `access_changes`.
#[derive(Debug, Serialize)]
struct Document {
    changes: Vec<Recorded<Action>>,
    /// The keys that these actions registered, as far as they are still valid.
    valid_keys: Vec<ValidKey>,
    /// The issuers that these actions changed, as far as they are enabled.
    enabled_issuers: Vec<String>,
}

#[derive(Debug, Serialize)]
struct ValidKey {
    principal: String,
    key_id: String,
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let of_certificate = args.certificate.as_deref().map(client_key_in).transpose()?.map(|key| key.id());
    let mut changes = audit_log::actions(&session.client).await?;
    if let Some(key) = args.key.or(of_certificate) {
        changes = audit_log::derived_from(changes, &key);
    }
    if changes.iter().any(|change| change.value.is_truncated()) {
        session
            .output
            .warn("an action was too long to be recorded in full: review every key in `quorate access list`");
    }
    let document = Document::of(changes, &session.client.list_access().await?);
    session.output.result("access_changes", &document, table)
}

impl Document {
    fn of(changes: Vec<Recorded<Action>>, now: &Access) -> Self {
        let done = || changes.iter().map(|change| &change.value).filter(|action| action.may_be_done());
        let is_changed = |name: &str| {
            done().flat_map(|action| action.items("issuers")).any(|issuer| issuer["name"] == name)
        };
        let valid = now.credentials.iter().filter(|key| KeyState::of(key, clock::now()) == KeyState::Valid);
        let valid_keys = valid
            .map(|key| (key, hex::encode(&key.id)))
            .filter(|(key, id)| {
                is_changed(&key.issuer) || done().flat_map(Action::registered_keys).any(|added| added == id)
            })
            .map(|(key, key_id)| ValidKey { principal: key.principal.clone(), key_id })
            .collect();
        let enabled_issuers =
            now.issuers.iter().map(|issuer| issuer.name.clone()).filter(|name| is_changed(name)).collect();
        Self { changes, valid_keys, enabled_issuers }
    }
}

fn short(id: &str) -> &str {
    id.get(..16).unwrap_or(id)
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

fn table(document: &Document) -> String {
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
