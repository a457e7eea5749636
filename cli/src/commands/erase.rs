//! `quorate erase`: destroys a value.

use quorate_client::{Revision, Transaction};

use crate::args::{Global, KeyArgs, WriteArgs};
use crate::confirm::confirm;
use crate::error::{CliError, Exit};
use crate::session::online;

/// Permanently destroy the value of one revision of a key (requires the eraser role)
#[derive(Debug, clap::Args)]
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
  quorate erase person/4711 --revision 2 --i-understand person/4711    # no confirmation prompt")]
pub(crate) struct Args {
    #[command(flatten)]
    key: KeyArgs,

    /// Revision to erase (see `quorate history KEY`)
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(u64).range(1..))]
    revision: u64,

    /// Repeat the key to confirm [default: prompt on the terminal]
    #[arg(long, value_name = "KEY")]
    i_understand: Option<String>,

    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    args.write.check()?;
    let (key, shown) = (args.key.bytes()?, args.key.as_given());
    let what = format!("the value of revision {} of key {shown}", args.revision);
    let warning = format!("This destroys {what} on every node. It cannot be undone.\nType the key");
    let consequence = format!("this destroys {what} permanently");
    confirm(args.i_understand.as_deref(), args.key.given(), &warning, &consequence)?;
    online(global, async |session| {
        let transaction = Transaction::new().erase(key.clone(), Revision::new(args.revision));
        let exit = args.write.commit(session, &key, transaction, "erased").await?;
        session
            .output
            .hint("the nodes are now destroying it: `quorate status` shows which still hold erased values");
        Ok(exit)
    })
}
