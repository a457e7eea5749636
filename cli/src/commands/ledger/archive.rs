//! `quorate ledger archive` and `verify`: a frozen ledger in open formats, with a statement of what it holds.

use std::path::{Path, PathBuf};

use quorate_admin::backup::{
    ArchivedLedger, ArchivedValue, archive_ledger, archive_ledger_to_store, proven_erasures,
};
use quorate_archive::{Export, FrozenLedger, Lookup, ReceiptLeaf};
use quorate_archive_s3::Location;
use quorate_client::files::read_receipt;
use quorate_client::{Policy, Receipt, Signers, check_archive_index};
use quorate_context::membership::Found;
use quorate_context::policy_files;

use crate::args::{EmbeddedPolicyArgs, Global, IdentityArgs, KeyAs, RecipientArgs};
use crate::commands::backup::{destination, show_progress};
use crate::error::{CliError, Exit};
use crate::membership::{MembershipArgs, unknown_signers};
use crate::output::json::Bytes;
use crate::output::{Table, text};
use crate::session::online;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the ledger, which must be frozen
    #[arg(value_name = "NAME")]
    name: String,
    /// Output directory or s3://BUCKET/PREFIX; must be empty or not exist
    #[arg(long = "out", value_name = "DIR")]
    to: Location,
    /// Directory in which an archive for an object store is prepared; needs room for about twice the ledger
    #[arg(long, value_name = "DIR", default_value = ".")]
    work_dir: PathBuf,
    #[command(flatten)]
    recipients: RecipientArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// Directory or s3://BUCKET/PREFIX of the archived ledger
    #[arg(value_name = "DIR")]
    dir: Location,
    /// Show the archived value of this key
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    #[command(flatten)]
    key_as: KeyAs,
    /// Check that this receipt is part of the archived history
    #[arg(long, value_name = "FILE")]
    receipt: Option<PathBuf>,
    #[command(flatten)]
    identities: IdentityArgs,
    #[command(flatten)]
    embedded: EmbeddedPolicyArgs,
    /// Trust policy of a restored cluster that has erased values in this archive since; may be repeated
    #[arg(long, value_name = "FILE")]
    erasure_policy: Vec<PathBuf>,
    #[command(flatten)]
    membership: MembershipArgs,
}

/// Archives a frozen ledger.
pub(super) fn archive(
    global: &Global,
    Args { name, to, work_dir, recipients }: &Args,
) -> Result<Exit, CliError> {
    let recipients = recipients.read()?;
    online(global, async |session| {
        let (client, bar) = (&session.client, session.output.progress_bar("copying", 0));
        let (recipients, progress) = (recipients.as_ref(), show_progress(&bar));
        let frozen = match to {
            Location::Directory(to) => archive_ledger(client, name, to, recipients, progress).await?,
            Location::S3 { .. } => {
                let (storage, _cleanup) = destination::open(to, session.output)?;
                archive_ledger_to_store(client, name, (storage, work_dir), recipients, progress).await?
            }
        };
        bar.finish_and_clear();
        session.output.result("archived_ledger", &ArchivedLedger::of(to, &frozen, "inside"), table)?;
        session.output.hint(&format!(
            "`quorate ledger verify {to}` verifies it offline; keep a copy of the policy elsewhere"
        ));
        Ok(Exit::Done)
    })
}

/// Verifies an archived ledger.
pub(super) fn verify(global: &Global, args: &VerifyArgs) -> Result<Exit, CliError> {
    let key = args.key.as_deref().map(|key| args.key_as.encoding.decode(key)).transpose()?;
    let export = Export::open_in(args.dir.open()?)?.decrypt_with(args.identities.read()?);
    let (policy, origin) =
        args.embedded.choose(global, export.policy(), |policy| export.policy_over(policy))?;
    let membership = find_membership(global, args, &export, &policy)?;
    let policy = policy_of_signers(args, &export, &membership)?.unwrap_or(&policy);
    let receipt =
        args.receipt.as_deref().map(|path| verified_receipt(path, membership.signers())).transpose()?;
    let export = accept_erasures(global, args, export, (origin == "given").then_some(policy))?;
    let found = export.look_up(policy, Lookup { key: key.as_deref(), receipt: receipt.as_ref() })?;
    check_index(global, &export, &found.ledger);
    let mut document = ArchivedLedger::of(&args.dir, &found.ledger, origin);
    if let Some(path) = &args.receipt {
        if !found.has_receipt {
            let origin = &document.checkpoint.origin;
            return Err(CliError::unverified(
                format!("{} is not part of the history of {origin} in {}", path.display(), args.dir),
                "the receipt belongs to another ledger, or one of the two is forged: keep both",
            ));
        }
        document.receipt = Some(path.display().to_string());
    }
    document.value = key.map(|key| ArchivedValue::of(&key, found.write.as_ref()));
    let exit = match &document.value {
        Some(value) if value.value.is_none() => Exit::NotFound,
        _ => Exit::Done,
    };
    global.output().result("archived_ledger", &document, table)?;
    Ok(exit)
}

/// A damaged index loses nothing, but makes every read slow.
fn check_index(global: &Global, export: &Export, frozen: &FrozenLedger) {
    let ledger = frozen.ledger();
    let root = ledger.certified().checkpoint().root;
    let checked = export.index(ledger.name()).map_err(std::io::Error::other).and_then(|index| {
        index.map_or(Ok(()), |file| check_archive_index(Box::new(file), root, ledger.state_root()))
    });
    if let Err(error) = checked {
        global.output().warn(&format!(
            "the archive is intact, but reads will be slow until its index is restored from another copy: {error}"
        ));
    }
}

/// Accepts the missing values whose erasure in a trail the archive proves.
fn accept_erasures(
    global: &Global,
    args: &VerifyArgs,
    export: Export,
    given: Option<&Policy>,
) -> Result<Export, CliError> {
    if given.is_none() && !args.erasure_policy.is_empty() {
        return Err(CliError::usage(
            "--erasure-policy would have no effect, because no signer is checked without a policy",
            "give the policy of the archive's cluster with --policy",
        ));
    }
    let later = args.erasure_policy.chunks(1).map(policy_files::load).collect::<Result<Vec<_>, _>>()?;
    let trusted = given.map(|given| [vec![given.clone()], later].concat());
    let proven = proven_erasures(&export, trusted.as_deref())?;
    if proven.unverified > 0 {
        global.output().warn(
            "the archive has proofs of erasure that are damaged or that this policy does not accept; if a restored cluster has \
             erased values, give its _system policy with --erasure-policy",
        );
    }
    if proven.kept > 0 {
        let kept = text::count(proven.kept, "erased value");
        global
            .output()
            .warn(&format!("the archive still holds {kept}; `quorate trail maintain` rewrites it"));
    }
    Ok(export.erased_elsewhere(proven.values))
}

fn find_membership(
    global: &Global,
    args: &VerifyArgs,
    export: &Export,
    policy: &Policy,
) -> Result<Found, CliError> {
    let policy_paths = global.settings()?.policy;
    let beside: Vec<&Path> = policy_paths.iter().map(PathBuf::as_path).collect();
    let mut found = args.membership.find(policy, &beside)?;
    if !args.membership.is_given()
        && let Ok(Some(file)) = export.membership_file()
    {
        found.add(format_args!("the membership file in {}", args.dir), file);
    }
    Ok(found)
}

/// The policy for the cosigner set that signed all checkpoints of the archive. If there is none, verification will say why.
fn policy_of_signers<'a>(
    args: &VerifyArgs,
    export: &Export,
    found: &'a Found,
) -> Result<Option<&'a Policy>, CliError> {
    let notes: Vec<_> = export.ledgers().iter().filter_map(|ledger| export.note(ledger).ok()).collect();
    if let Some(unknown) = notes.iter().find_map(|note| found.signers().unknown(note)) {
        // An altered archive is reported as such, whoever signed it.
        export.look_up(found.signers().logs_only(), Lookup { key: None, receipt: None })?;
        return Err(unknown_signers(found, &args.dir, &unknown));
    }
    Ok(found.signers().policy_for_all(&notes))
}

/// The signers of the receipt need not be known, because the caller requires that its checkpoint is in the archived history.
fn verified_receipt(path: &Path, signers: &Signers) -> Result<ReceiptLeaf, CliError> {
    let leaf = Receipt::parse(&read_receipt(path)?)
        .and_then(|receipt| ReceiptLeaf::verify(&receipt, signers.logs_only()));
    leaf.map_err(|source| CliError::Receipt { path: path.to_owned(), source })
}

fn table(document: &ArchivedLedger) -> String {
    let checkpoint = &document.checkpoint;
    let mut lines = format!(
        "verified: ledger {} of {}, frozen at size {}, {} transactions, {} keys; every root follows from the files\n\
         log root {}, {} cosigners, policy {}\n",
        document.ledger,
        document.cluster,
        checkpoint.size,
        document.transactions,
        document.keys,
        checkpoint.log_root,
        checkpoint.cosigners.len(),
        document.policy
    );
    if let Some(receipt) = &document.receipt {
        lines.push_str(&format!("{} is part of this history\n", text::line(receipt)));
    }
    if let Some(value) = &document.value {
        let mut table = Table::new(["KEY", "STATE", "REVISION", "INDEX", "VALUE"]);
        table.row([
            &value.key.cell(),
            &value.state.replace('_', " "),
            value.revision.as_deref().unwrap_or_default(),
            value.index.as_deref().unwrap_or_default(),
            &value.value.as_ref().map(Bytes::cell).unwrap_or_default(),
        ]);
        lines.push_str(&table.to_string());
    }
    lines
}
