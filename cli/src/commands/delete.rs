//! `quorate delete`: deletes a key.

use quorate_client::Transaction;

use crate::args::{Global, KeyArgs, WriteArgs};
use crate::error::{CliError, Exit};
use crate::session::online;

/// Delete a key, keeping its history
#[derive(Debug, clap::Args)]
#[command(after_help = "\
After the deletion, the key has no value. Earlier values remain in the log and in the key's history.

  quorate delete greeting
  quorate delete greeting --if-revision 2")]
pub(crate) struct Args {
    #[command(flatten)]
    key: KeyArgs,

    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        args.write.check()?;
        let key = args.key.bytes()?;
        let transaction = Transaction::new().delete(key.clone());
        args.write.commit(session, &key, transaction, "deleted").await
    })
}
