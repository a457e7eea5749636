//! `quorate audit key`: creates the key of a witness, or shows the existing one.

use std::path::PathBuf;

use quorate_audit::ensure_witness_key;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Directory for the auditor's state
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,

    /// Name of the witness, such as auditor.example/one
    #[arg(long, value_name = "NAME")]
    name: String,
}

/// The document `witness_key`.
#[derive(Debug, Serialize)]
struct Document {
    name: String,
    vkey: String,
}

/// Makes a key, or shows the one that is there.
pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let key = ensure_witness_key(&args.dir, &args.name)?;
    let document = Document { name: args.name.clone(), vkey: key.verifier().to_string() };
    global.output().result("witness_key", &document, |key| format!("{}\n", key.vkey))?;
    global.output().hint("add it to policies as: witness NAME VKEY");
    Ok(Exit::Done)
}
