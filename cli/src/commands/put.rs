//! `quorate put`: writes a value.

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::files::read_value;
use quorate_client::{Micros, PutOptions, Transaction};

use crate::args::{Global, KeyArgs, WriteArgs, parse_attribute, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::session::online;

/// Write a value
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Pass the value as an argument, read it from a file with --file, or use `-` to read it from stdin.

  quorate put greeting 'hello, world'
  quorate put config --file app.toml --content-type application/toml --if-absent
  date | quorate put now - --expires-in 1h --receipt now.tlog-proof")]
pub(crate) struct Args {
    #[command(flatten)]
    key: KeyArgs,

    /// Value to write, or - for stdin
    #[arg(
        value_name = "VALUE",
        required_unless_present = "file",
        conflicts_with = "file",
        allow_hyphen_values = true
    )]
    value: Option<String>,

    /// Read the value from a file
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,

    /// Media type of the value, such as application/json
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,

    /// Attribute to store with the value; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_attribute)]
    attr: Vec<(String, String)>,

    /// Expire the value after this duration, measured by this machine's clock
    #[arg(long, value_name = "DURATION", value_parser = parse_nonzero_duration)]
    expires_in: Option<Duration>,

    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        args.write.check()?;
        let key = args.key.bytes()?;
        let value = match (&args.value, &args.file) {
            (Some(value), _) if value != "-" => value.clone().into_bytes(),
            (_, Some(file)) => read_value(file)?,
            _ => read_value("-".as_ref())?,
        };
        let expires_at = match args.expires_in {
            None => None,
            Some(after) => Some(expiry_after(after).ok_or_else(|| {
                CliError::usage(
                    "--expires-in is too long for any clock",
                    "leave it out: then the value never expires",
                )
            })?),
        };
        let options =
            PutOptions { content_type: args.content_type.clone(), attributes: args.attr.clone(), expires_at };
        let transaction = Transaction::new().put_with(key.clone(), value, options);
        args.write.commit(session, &key, transaction, "put").await
    })
}

fn expiry_after(lifetime: Duration) -> Option<Micros> {
    clock::now().checked_add(u64::try_from(lifetime.as_micros()).ok()?)
}
