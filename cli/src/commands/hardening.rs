//! `quorate hardening`: the keys that can sign administrative changes, and the writes that must be signed.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_admin::access::ClientKey;
use quorate_admin::hardening as admin;
use quorate_admin::hardening::{Credentials, Decisions, KeyReference, Plan, RecoveryFiles, Report};
use quorate_base::time::clock;
use quorate_core::system::hardening::SystemRecords;

use crate::args::Global;
use crate::confirm;
use crate::error::{CliError, Exit};
use crate::output::{Output, Table, text};
use crate::session::{Session, online};

/// Manage the signatures that writes and administrative changes require
#[derive(Debug, Subcommand)]
#[command(after_help = "\
In a hardened cluster, every replica verifies that each write is signed by its author, and each
administrative change by a listed administrator key. Commands sign with the credential that they
already use. New clusters are hardened; `enable` is the upgrade step for those of earlier releases.
A KEY is a key ID, a unique prefix of one, or a certificate file. See docs/permissions.md.

  quorate hardening enable --recovery-dir recovery
  quorate hardening enable --unsigned 3f9a01bc  # if release 0.3.0 has hardened the cluster
  quorate hardening allow-unsigned 3f9a01bc
  quorate hardening allow-unsigned --issuer corp --undo
  quorate hardening add-key operator-2/operator.crt
  quorate hardening show
  quorate hardening remove-key 3f9a01bc
  quorate hardening rotate-recovery-key --recovery-dir recovery-2 \\
    --cert recovery/recovery.crt --cert-key recovery/recovery.key
  quorate hardening require-signatures 'release-*'")]
pub(crate) enum Command {
    /// Harden a running cluster and require signed writes, permanently, after showing the effects
    Enable(EnableArgs),
    /// Show the administrator keys, the recovery key, the signed ledgers and the unsigned credentials
    Show,
    /// Let keys or issuers write without a signature; their writes then cannot confer trust
    AllowUnsigned {
        /// ID or certificate file of a registered key
        #[arg(value_name = "KEY", required_unless_present = "issuers")]
        keys: Vec<String>,
        /// Issuer whose logins and certificates write without a signature; may be repeated
        #[arg(long = "issuer", value_name = "NAME")]
        issuers: Vec<String>,
        /// Require their signatures again
        #[arg(long)]
        undo: bool,
    },
    /// List operator certificates or registered keys as administrator keys
    AddKey {
        /// Key ID or certificate file
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
        /// Replace the list: permanently revoke all other listed keys and keys of administrative principals, except your own
        #[arg(long)]
        revoke_others: bool,
    },
    /// Remove an administrator key from the list, without revoking it
    RemoveKey {
        /// Key ID or certificate file
        #[arg(value_name = "KEY")]
        key: String,
    },
    /// Replace the recovery key, which must be given with --cert and --cert-key
    RotateRecoveryKey {
        /// Directory for the new recovery.crt and recovery.key; a key that is already there is used
        #[arg(long, value_name = "DIR")]
        recovery_dir: PathBuf,
    },
    /// Make a ledger refuse unsigned writes, even those of anonymous and of unsigned credentials
    RequireSignatures {
        /// Name of the ledger, or a prefix followed by *
        #[arg(value_name = "LEDGER")]
        name: String,
        /// Accept unsigned writes again
        #[arg(long = "undo")]
        off: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct EnableArgs {
    /// Directory for recovery.crt and recovery.key, required unless the cluster is hardened; a key that is already there is used
    #[arg(long, value_name = "DIR")]
    recovery_dir: Option<PathBuf>,
    /// Key ID or certificate file of an administrator key besides your own; may be repeated
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<String>,
    /// Permanently revoke the keys of administrative principals that are not named
    #[arg(long)]
    revoke_others: bool,
    /// ID or certificate file of a registered key that will write without a signature, and cannot confer trust; may be repeated
    #[arg(long, value_name = "KEY")]
    unsigned: Vec<String>,
    /// Issuer whose logins and certificates will write without a signature, and cannot confer trust; may be repeated
    #[arg(long, value_name = "NAME")]
    unsigned_issuer: Vec<String>,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::Show => {
            let records = online(global, async |session| Ok(session.client.system_records().await?))?;
            global.output().result("hardening", &Report::of(&records, false, clock::now()), table)
        }
        Command::Enable(args) => change(global, async |session| enable(global, session, args).await),
        Command::AllowUnsigned { keys, issuers, undo } => change(global, async |session| {
            let named = Credentials { keys: references(keys)?, issuers: issuers.clone() };
            let changed = admin::allow_unsigned(&session.client, &named, !undo).await?;
            session.output.hint(match undo {
                true => "their writes must be signed, which needs an Ed25519 or ECDSA P-256 key and a client that signs",
                false => "their writes cannot confer trust, and a compromised node can forge them",
            });
            Ok(changed)
        }),
        Command::AddKey { keys, revoke_others } => change(global, async |session| {
            let keys = references(keys)?;
            Ok(match revoke_others {
                true => admin::replace_keys(&session.client, &keys).await?,
                false => admin::add_keys(&session.client, &keys).await?,
            })
        }),
        Command::RemoveKey { key } => change(global, async |session| {
            let changed = admin::remove_key(&session.client, &reference(key)?).await?;
            session
                .output
                .hint("an unlisted key can still read, and a registered one write, until `quorate access revoke` revokes it");
            Ok(changed)
        }),
        Command::RotateRecoveryKey { recovery_dir } => rotate(global, &RecoveryFiles::new(recovery_dir)),
        Command::RequireSignatures { name, off } => {
            change(global, async |session| Ok(admin::require_signatures(&session.client, name, !off).await?))
        }
    }
}

/// Makes a change, which returns whether it had an effect, and shows the resulting state.
fn change(
    global: &Global,
    make: impl AsyncFnOnce(&Session) -> Result<bool, CliError>,
) -> Result<Exit, CliError> {
    online(global, async |session| {
        let changed = make(session).await?;
        report(session.output, &session.client.system_records().await?, changed)
    })
}

fn report(output: Output, records: &SystemRecords, changed: bool) -> Result<Exit, CliError> {
    if !changed {
        output.hint("nothing was changed: the cluster is already in this state");
    }
    output.result("hardening", &Report::of(records, changed, clock::now()), table)
}

async fn enable(global: &Global, session: &Session, args: &EnableArgs) -> Result<bool, CliError> {
    let decisions = Decisions {
        certificate: global.settings()?.cert.as_deref().map(ClientKey::read).transpose()?,
        recovery: args.recovery_dir.as_deref().map(RecoveryFiles::new),
        keys: references(&args.keys)?,
        revoke_others: args.revoke_others,
        unsigned: Credentials { keys: references(&args.unsigned)?, issuers: args.unsigned_issuer.clone() },
    };
    let plan = Plan::new(&session.client, decisions).await?;
    if let (Some(unused), None) = (&args.recovery_dir, &plan.recovery) {
        session.output.warn(&format!(
            "nothing is written to {}: this cluster was created hardened, and got its recovery key then",
            unused.display()
        ));
    }
    if plan.has_changes() {
        session.output.warn(&admin::review(&plan, clock::now()));
        if !args.yes && !confirm::ask_yes(session.output, "Harden the cluster?")? {
            return Err(CliError::usage("nothing was changed", "--yes hardens the cluster without asking"));
        }
    }
    plan.enable(&session.client).await?;
    if let Some(recovery) = &plan.recovery {
        advise_on_custody(session.output, recovery);
    }
    Ok(plan.has_changes())
}

fn rotate(global: &Global, next: &RecoveryFiles) -> Result<Exit, CliError> {
    let mut caller = None;
    let rotation = online(global, async |session| {
        caller = session.client.public_key();
        Ok(admin::rotate_recovery_key(&session.client, next).await?)
    });
    // The old key has no access once it is replaced, whether by this run or an interrupted one. The new key reads the proof.
    let successor = global.with_certificate(next.certificate.clone(), next.key.clone());
    if let Some(key) = next.public_key()?.filter(|key| caller.as_ref().is_some_and(|caller| caller != key))
        && let Ok(records) = online(&successor, async |session| Ok(session.client.system_records().await?))
        && records.view().hardening.is_some_and(|hardening| hardening.recovery_key == key)
    {
        advise_on_custody(global.output(), next);
        return report(global.output(), &records, rotation.is_ok());
    }
    rotation?;
    Err(CliError::other(
        "the cluster did not prove that the recovery key was replaced: keep both keys, and repeat the command",
    ))
}

fn advise_on_custody(output: Output, recovery: &RecoveryFiles) {
    output.hint(&format!(
        "take {} and its certificate offline: the recovery key has every right, and cannot be replaced if it is lost",
        recovery.key.display()
    ));
}

fn references(arguments: &[String]) -> Result<Vec<KeyReference>, CliError> {
    arguments.iter().map(|argument| reference(argument)).collect()
}

fn reference(argument: &str) -> Result<KeyReference, CliError> {
    if argument.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(KeyReference::Id(argument.to_owned()));
    }
    Ok(KeyReference::Certificate(ClientKey::read(Path::new(argument))?))
}

/// The table of `quorate hardening`.
fn table(document: &Report) -> String {
    let Some(recovery_key) = &document.recovery_key_id else {
        return "this cluster is not hardened (`quorate hardening enable` hardens it)\n".to_owned();
    };
    let mut keys = Table::new(["PRINCIPAL", "STATE", "KEY"]);
    for key in &document.keys {
        keys.row([&key.principal, key.state, &key.key_id]);
    }
    keys.row(["(recovery)", "valid", recovery_key]);
    let ledgers = if document.signed_ledgers.is_empty() {
        "none".to_owned()
    } else {
        document.signed_ledgers.join(", ")
    };
    format!(
        "{keys}this cluster is hardened; ledgers that accept only signed writes: {ledgers}\n{}",
        writers(document)
    )
}

fn writers(document: &Report) -> String {
    if !document.signed_writes {
        return "other writes need no signature yet (`quorate hardening enable` requires it)\n".to_owned();
    }
    let keys = document.unsigned_keys.iter().map(|key| format!("key {} of {}", key.key_id, key.principal));
    let issuers = document.unsigned_issuers.iter().map(|name| format!("issuer {name}"));
    let lines: String = keys.chain(issuers).map(|entry| format!("\n  {}", text::line(&entry))).collect();
    format!(
        "every credential must sign its writes; declared unsigned, and unable to confer trust:{}\n",
        if lines.is_empty() { " none" } else { &lines }
    )
}

#[cfg(test)]
mod tests {
    use quorate_admin::hardening::{KeyReport, UnsignedKey};

    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Report {
            hardened: true,
            changed: false,
            keys: vec![KeyReport { key_id: "ab".into(), principal: "operator".into(), state: "valid" }],
            recovery_key_id: some("cd"),
            signed_ledgers: vec!["builds".into()],
            signed_writes: true,
            unsigned_keys: vec![UnsignedKey { key_id: "ef".into(), principal: "app".into() }],
            unsigned_issuers: vec!["corp".into()],
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "hardening","hardened": true,"changed": false,"#,
            r#""keys": [{"key_id": "ab","principal": "operator","state": "valid"}],"#,
            r#""recovery_key_id": "cd","signed_ledgers": ["builds"],"signed_writes": true,"#,
            r#""unsigned_keys": [{"key_id": "ef","principal": "app"}],"unsigned_issuers": ["corp"]}"#
        );
        assert_eq!(compact("hardening", &document), expected);
    }
}
