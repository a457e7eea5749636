//! `quorate verify --status`: checks an artifact against the status that its publisher serves.

use std::ffi::OsStr;
use std::path::PathBuf;

use quorate_notary::Release;
use quorate_status::check::State;
use quorate_status::{Checked, Customer, Location, read_trust};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::process;

#[derive(Debug, clap::Args)]
#[group(
    id = "of_status",
    conflicts_with_all = ["receipt", "of_range", "verdict", "key", "signed_by", "old_policy", "membership"]
)]
pub(super) struct Args {
    /// Where the publisher serves the status of its releases, or a local copy of it
    #[arg(long, value_name = "URL", requires_all = ["artifact", "trust"])]
    pub(super) status: Option<String>,

    /// Trust file that you got from the publisher (PRODUCT.trust)
    #[arg(long, value_name = "FILE", requires = "status")]
    trust: Option<PathBuf>,

    /// Require that the artifact is published as this release
    #[arg(long, value_name = "PRODUCT@VERSION", requires = "status")]
    release: Option<Release>,
}

pub(super) fn run(global: &Global, args: &Args, artifact: &OsStr) -> Result<Exit, CliError> {
    let (Some(status), Some(trust)) = (&args.status, &args.trust) else {
        return Err(CliError::usage("--status needs a trust file", "add --trust PRODUCT.trust"));
    };
    let (trust, output) = (read_trust(trust)?, global.output());
    let location = Location::parse(status, trust.product())?;
    if location.is_exposed() {
        output.warn("without HTTPS, others on the network can replay an earlier status until it expires");
    }
    let trust_dir = global.settings()?.trust_path()?;
    let customer = Customer { trust, location, trust_dir, timeout: global.timeout, max_age: global.max_age };
    let artifact = quorate_notary::identify(artifact)?;
    let checked = process::block_on(async { Ok(customer.check(&artifact, args.release.as_ref()).await?) })?;
    let printed =
        output.result("release_status", &checked, |checked| describe(checked, args.release.as_ref()));
    match (checked.status, printed) {
        (State::Published, printed) => printed,
        // A closed pipe must not turn a refusal into a success.
        (_, Ok(_) | Err(CliError::ReaderGone)) => Ok(Exit::NotFound),
        (_, Err(error)) => Err(error),
    }
}

fn describe(checked: &Checked, wanted: Option<&Release>) -> String {
    let detail = match (&checked.release, &checked.reason) {
        (Some(release), Some(reason)) => format!("{release}: {reason}"),
        (Some(release), None) => release.clone(),
        (None, _) => {
            let subject = wanted.map_or_else(|| checked.product.clone(), Release::to_string);
            format!("it is not a published artifact of {subject}")
        }
    };
    let line = text::line(&format!("{}: {} ({detail})", checked.name, checked.status.word()));
    format!("{line}\nthe status was issued at {}, and expires at {}\n", checked.issued, checked.expires)
}
