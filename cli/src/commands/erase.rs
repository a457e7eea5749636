//! `quorate erase`: destroys one value, or many.

mod apply;
pub(crate) mod archives;
mod bulk;

use quorate_admin::backup::Archives;
use quorate_admin::retention::{Scope, Selection, Target, plan_trail};
use quorate_client::{Revision, Transaction};

use self::apply::Erasure;
use crate::args::{Global, KeyAs, WriteArgs};
use crate::confirm::confirm;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::{Session, with_archives};

/// Permanently destroy one value of a key, or many values (requires the eraser role)
#[derive(Debug, clap::Args)]
#[command(override_usage = "quorate erase [OPTIONS] <KEY> --revision <REVISION>
       quorate erase [OPTIONS] <--prefix <PREFIX>|--older-than <TIME>|--file <FILE>>...")]
#[command(after_help = "\
Every node removes the value, its attributes and the salt of its digest from its database, snapshot
and log. The key, revision, timestamps, length and digest remain, and all proofs and receipts stay
valid. Reads return \"erased\" with a proof of the erasure. Other revisions keep their values.

The command returns once the erasure is recorded. The nodes then need seconds to minutes to remove
the data, and an offline node starts when it returns. `quorate status` shows which nodes still hold
erased values. Earlier backups, exports and receipts still contain the value (see
docs/operations/erasure.md).

  quorate history person/4711
  quorate erase person/4711 --revision 2
  quorate erase person/4711 --revision 2 --i-understand person/4711    # no confirmation prompt

With --prefix, --older-than or --file, the command erases every value that meets all the given
conditions. It shows a count and asks once. If it is interrupted, repeat it. Selecting by prefix or
age also requires the auditor or reader role (see docs/operations/retention.md).

  quorate erase --prefix person/4711/ --dry-run
  quorate erase --file values.csv
  quorate erase --prefix events/ --older-than 365d --i-understand default --max 100000

In a trail, the command covers all ledgers, and rewrites the archives of those that were dropped. It
exits with code 1 and lists them if an archive cannot be changed. It does the same for a rotated ledger
if the cluster does not have signed writes yet, because only then do the nodes destroy such values.")]
pub(crate) struct Args {
    /// Key, 1 to 1,024 bytes
    #[arg(value_name = "KEY", requires = "revision", required_unless_present_any = ["prefix", "older_than", "from"])]
    key: Option<String>,

    #[command(flatten)]
    key_as: KeyAs,

    /// Revision to erase (see `quorate history KEY`)
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(u64).range(1..), requires = "key")]
    revision: Option<u64>,

    /// Confirm by repeating the key, or for many values the name of the ledger [default: prompt on the terminal]
    #[arg(long, value_name = "KEY|LEDGER")]
    i_understand: Option<String>,

    #[command(flatten)]
    write: WriteArgs,

    #[command(flatten)]
    bulk: bulk::Args,

    #[command(flatten)]
    archives: archives::Args,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let access = args.archives.read()?;
    let (Some(given), Some(revision)) = (&args.key, args.revision) else {
        return bulk::run(global, &args.bulk, args.key_as, args.i_understand.as_deref(), &access);
    };
    args.write.check()?;
    let (key, shown) = (args.key_as.encoding.decode(given)?, text::shell_word(given));
    let what = format!("the value of revision {revision} of key {shown}");
    let warning = format!("This destroys {what} on every node. It cannot be undone.\nType the key");
    let consequence = format!("this destroys {what} permanently");
    confirm(args.i_understand.as_deref(), given, &warning, &consequence)?;
    let target = Target { key: key.into(), revision: Revision::new(revision) };
    with_archives(global, access.clone(), async |session| {
        let scope = Scope::open(&session.ledger, global.single_ledger).await?;
        let result = Box::pin(erase_one(session, &scope, args, &target, &access)).await;
        if !result.as_ref().is_err_and(|error| ["ledger_frozen", "ledger_dropped"].contains(&error.reason()))
        {
            return result;
        }
        // The ledger may have been rotated in the meantime.
        let later = Scope::open(&session.ledger, global.single_ledger).await?;
        if later.trail().members().len() == scope.trail().members().len() {
            return result;
        }
        Box::pin(erase_one(session, &later, args, &target, &access)).await
    })
}

async fn erase_one(
    session: &Session,
    scope: &Scope,
    args: &Args,
    target: &Target,
    access: &Archives,
) -> Result<Exit, CliError> {
    if !scope.has_rotated() {
        return erase_in_ledger(session, args, target).await;
    }
    let selection =
        Selection { listed: Some([target.clone()].into()), include_protected: true, ..Selection::default() };
    let plan = plan_trail(scope, &selection, None).await?;
    if let Some(current) = plan.ledgers.iter().find(|part| part.listed > 0 && !part.is_rotated) {
        return erase_in_ledger(&session.for_ledger(current.ledger.name()), args, target).await;
    }
    if args.write.has_condition_or_receipt() {
        return Err(CliError::usage(
            "nothing was erased: the value is in a rotated ledger, where conditions and --receipt do not apply",
            "repeat the command without them",
        ));
    }
    Erasure { session, scope, plan: &plan }.apply(access).await
}

async fn erase_in_ledger(
    session: &Session,
    args: &Args,
    Target { key, revision }: &Target,
) -> Result<Exit, CliError> {
    let exit =
        args.write.commit(session, key, Transaction::new().erase(key.clone(), *revision), "erased").await?;
    session
        .output
        .hint("the nodes are now destroying it: `quorate status` shows which still hold erased values");
    Ok(exit)
}
