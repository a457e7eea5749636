//! `quorate ledger`: creates, lists, freezes, archives and drops ledgers.

use clap::Subcommand;
use quorate_admin::ledgers::Listing;
use quorate_client::{Error, LedgerInfo};
use quorate_trail::names;

use crate::args::{Global, IfNotExists};
use crate::confirm::confirm;
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::{Session, online};

mod archive;
mod drop;

/// Create, list, freeze, archive and drop ledgers
#[derive(Debug, Subcommand)]
#[command(after_help = "  quorate ledger create builds
  quorate ledger create builds --if-not-exists  # in a script that may run again
  quorate ledger list
  quorate ledger show builds
  quorate ledger thaw builds")]
pub(crate) enum Command {
    /// Create a ledger; ledger names cannot be reused
    Create {
        /// Name of the ledger: up to 64 lowercase letters, digits, dots, hyphens and underscores
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
    /// List the ledgers in the cluster
    List,
    /// Show a ledger and whether it accepts writes
    Show {
        /// Name of the ledger
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Freeze a ledger so that it rejects writes (requires the operator role)
    #[command(after_help = "\
From the next block on, every write to the ledger is rejected with exit code 5. The freeze applies
on every node, survives restarts, and carries over to clusters restored from a backup. Reads, proofs
and subscriptions continue to work, and writes acknowledged before the freeze still get their
receipts. You can freeze a ledger even when the disks are too full for writes. Freezing a frozen
ledger has no effect.

  quorate ledger freeze builds-2025 --reason 'the year is over'
  quorate ledger show builds-2025
  quorate ledger thaw builds-2025")]
    Freeze(Change),
    /// Thaw a frozen ledger so that it accepts writes again, unless it was rotated (requires the operator role)
    Thaw(Change),
    /// Export a frozen ledger as files that anyone can verify offline
    #[command(after_help = "\
Writes to DIR an export of the ledger, an export of _system that proves the ledger is frozen (see
docs/reference/formats.md, section 7.5), and statement.json with the certified checkpoint. DIR appears only
after everything has been written and verified. If the command is interrupted, run it again. The
checkpoint and tiles follow c2sp.org/tlog-tiles, so any static web server can serve DIR. An object
store is configured as for `quorate backup create`.

  quorate ledger freeze builds-2025
  quorate ledger archive builds-2025 --out /archive/builds-2025
  quorate ledger archive builds-2025 --out s3://archives/builds-2025
  quorate ledger verify /archive/builds-2025 --policy default.policy")]
    Archive(archive::Args),
    /// Delete an archived ledger from the nodes for good (requires the administrator role)
    #[command(after_help = "\
Verifies the whole archive, and checks that it holds exactly the frozen ledger. The nodes then keep
only the ledger's name, its final checkpoint and the location of the archive, and free its disk space
and memory. Receipts remain valid, and commands that read use the archive, with the same proofs.

A drop cannot be undone. Backups keep the ledger until it expires. Access control does not protect an
archive, and only a trail can erase its values. A ledger that holds untrusts cannot be dropped. If the
command is interrupted, run it again.

  quorate ledger drop builds-2025 --archive /archive/builds-2025 --dry-run
  quorate ledger drop builds-2025 --archive s3://archives/builds-2025 --i-understand builds-2025
  quorate get --ledger builds-2025 greeting")]
    Drop(drop::Args),
    /// End the retention of a dropped ledger, so that backups delete it (requires the administrator role)
    #[command(after_help = "\
The next run of each backup deletes its copy of the ledger, and verification no longer requires the
copy or the archive. Delete the archive yourself. Expiry cannot be undone.

  quorate ledger expire builds-2018 --i-understand builds-2018")]
    Expire {
        /// Name of the ledger, which must be dropped
        #[arg(value_name = "NAME")]
        name: String,
        /// Confirm without a prompt by repeating the name of the ledger
        #[arg(long, value_name = "NAME")]
        i_understand: Option<String>,
    },
    /// Verify an archived ledger offline, and optionally look up a key or a receipt in it
    #[command(after_help = "\
Recomputes every root and tile from the leaves, and checks that the ledger is frozen at this size.
The signers must satisfy your policy.

  quorate ledger verify /archive/builds-2025 --policy default.policy
  quorate ledger verify /archive/builds-2025 --policy default.policy --key greeting
  quorate ledger verify /archive/builds-2025 --policy default.policy --receipt old.tlog-proof")]
    Verify(archive::VerifyArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Change {
    /// Name of the ledger
    #[arg(value_name = "NAME")]
    name: String,
    /// Reason for the freeze, shown to clients whose writes are rejected and stored permanently in _system
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Proceed only if the freeze state still has this revision (see `ledger show`), to guard against concurrent changes
    #[arg(long = "if-revision", value_name = "REVISION")]
    expect_revision: Option<u64>,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::Verify(args) => archive::verify(global, args),
        Command::Archive(args) => archive::archive(global, args),
        Command::Drop(args) => drop::run(global, args),
        command @ Command::Expire { name, i_understand } => {
            let consequence =
                format!("every backup will delete its copy of ledger {name}, and that cannot be undone");
            confirm(i_understand.as_deref(), name, &format!("{consequence}.\nType its name"), &consequence)?;
            online(global, async |session| carry_out(session, command).await)
        }
        command => online(global, async |session| carry_out(session, command).await),
    }
}

async fn carry_out(session: &Session, command: &Command) -> Result<Exit, CliError> {
    let client = &session.client;
    let (ledgers, done) = match command {
        Command::Create { name, if_not_exists } => match client.create_ledger(name).await {
            Err(Error::Rejected(why)) if why.reason == "ledger_exists" && if_not_exists.is_set() => {
                (vec![existing(session, name).await?], String::new())
            }
            created => (vec![created?], format!("created; use it with --ledger {name}")),
        },
        Command::Show { name } => (vec![session.client.ledger_info(name).await?], String::new()),
        Command::Freeze(Change { name, reason, expect_revision }) => {
            let frozen = client.admin().freeze(name, reason, *expect_revision).await?;
            let size = frozen.size;
            let done = format!("frozen at size {size}; `quorate ledger archive {name} --out DIR` exports it");
            (vec![session.client.ledger_info(name).await?], done)
        }
        Command::Thaw(Change { name, reason, expect_revision }) => {
            refuse_rotated(session, name).await?;
            client.admin().thaw(name, reason, *expect_revision).await?;
            (vec![session.client.ledger_info(name).await?], "it accepts writes".to_owned())
        }
        Command::Expire { name, .. } => {
            client.ledger(name).expire().await?;
            let done = "expired: the next run of each backup deletes its copy; delete the archive yourself";
            (vec![session.client.ledger_info(name).await?], done.to_owned())
        }
        _ => (client.list_ledgers().await?, String::new()),
    };
    let document = Listing::of(&ledgers);
    session.output.result("ledgers", &document, table)?;
    if !done.is_empty() {
        session.output.hint(&done);
    }
    if !document.verified {
        session.output.warn(
            "names, keys and states are unverified, reported by one node: the policy does not list the ledger _system, whose \
             registry proves them (add its policy file with --policy)",
        );
    }
    Ok(Exit::Done)
}

/// A ledger that rejects writes cannot stand in for a new one.
async fn existing(session: &Session, name: &str) -> Result<LedgerInfo, CliError> {
    let ledger = session.client.ledger_info(name).await?;
    let subject = format!("ledger {name}");
    if ledger.archive.is_some() {
        return Err(IfNotExists::mismatch(
            subject,
            "it was dropped",
            "a name cannot be reused, so choose another",
        ));
    }
    if ledger.is_frozen() {
        let next = format!(
            "`quorate ledger show {name}` shows why; if it starts a trail, use `quorate trail create {name}` instead"
        );
        return Err(IfNotExists::mismatch(subject, "it is frozen", &next));
    }
    IfNotExists::report_unchanged(session.output, subject);
    Ok(ledger)
}

/// Readers of a trail have moved past a rotated ledger, and would miss what is written there.
async fn refuse_rotated(session: &Session, name: &str) -> Result<(), CliError> {
    let Some(rotation) = Box::pin(session.client.rotation_of(name)).await? else { return Ok(()) };
    let (trail, _) = names::split(name);
    Err(CliError::failed(
        format!(
            "ledger {name} cannot be thawed: it was rotated to {}, which commits to its final checkpoint",
            rotation.successor
        ),
        format!(
            "append and erase take --ledger {trail}; `quorate trail show {trail}` shows the current ledger"
        ),
    ))
}

fn table(document: &Listing) -> String {
    let mut table = Table::new(["NAME", "SIZE", "STATE", "ORIGIN"]);
    let mut notes = String::new();
    for ledger in &document.ledgers {
        table.row([&ledger.name, ledger.size.as_deref().unwrap_or_default(), ledger.state(), &ledger.origin]);
        // A trail has a ledger for each month, and `trail show` lists their details.
        if ledger.rotated_to.is_some() && document.ledgers.len() > 1 {
            continue;
        }
        if let Some(archive) = &ledger.archive {
            notes.push_str(&format!("{}: dropped; its archive is at {}\n", ledger.name, text::line(archive)));
        } else if let Some(freeze) = &ledger.freeze {
            let state = if freeze.frozen { "frozen" } else { "thawed" };
            let reason = if freeze.reason.is_empty() { "no reason given" } else { &freeze.reason };
            let (name, reason) = (&ledger.name, text::line(reason));
            notes.push_str(&format!(
                "{name}: {state} (revision {} of frozen/{name} in _system): {reason}\n",
                freeze.revision
            ));
        }
    }
    format!("{table}{notes}")
}

#[cfg(test)]
mod tests {
    use quorate_admin::ledgers::{Freeze, Ledger};

    use super::*;
    use crate::output::golden::{compact, some};
    use crate::output::json;

    #[test]
    fn the_document_keeps_its_form() {
        let document = Listing { ledgers: Vec::new(), verified: true };
        let expected =
            "{\n  \"schema\": 1,\n  \"kind\": \"ledgers\",\n  \"ledgers\": [],\n  \"verified\": true\n}\n";
        assert_eq!(json::document("ledgers", &document).unwrap_or_default(), expected);
        let freeze = |frozen| Freeze { frozen, reason: "full".into(), revision: "1".into() };
        let ledger = |freeze: Option<Freeze>| Ledger {
            name: "default".into(),
            origin: "o".into(),
            log_vkey: "o+1+2".into(),
            size: some("26"),
            frozen: freeze.is_some(),
            freeze,
            archive: None,
            expired: false,
            rotated_to: None,
        };
        let document = Listing { ledgers: vec![ledger(None), ledger(Some(freeze(true)))], verified: true };
        let expected = r#"{"schema": 1,"kind": "ledgers","ledgers": [{"name": "default","origin": "o","log_vkey": "o+1+2","size": "26","frozen": false,"freeze": null,"archive": null,"expired": false,"rotated_to": null},{"name": "default","origin": "o","log_vkey": "o+1+2","size": "26","frozen": true,"freeze": {"frozen": true,"reason": "full","revision": "1"},"archive": null,"expired": false,"rotated_to": null}],"verified": true}"#;
        assert_eq!(compact("ledgers", &document), expected);
    }
}
