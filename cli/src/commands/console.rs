//! `quorate console`: the page for browsers, served from this machine or written to a file.

use std::path::{Path, PathBuf};

use quorate_client::files::publish;
use quorate_context::policy_files;
use quorate_core::name::{LedgerName, Origin};
use quorate_core::policy::{Log, Policy};
use quorate_gateway::console::{single_file, status_page};
use reqwest::Url;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::process::{StopSignal, block_on};
use crate::session::{client_builder, online, stay_logged_in};

/// Check artifacts, browse ledgers and monitor the cluster in a web browser
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Serves the console on this machine and prints its URL. The browser verifies every response against
your trust policy. The console reads with your permissions and cannot write. Its URL contains a
secret, so do not share it. Press Ctrl-C to stop. To show what an advisory affects, the console
updates the local copy of the ledger that `quorate impact` uses.

With --out, the page and your policy are written to a single file that you can host on your site,
or sign and distribute. That file contains no secret and can read only public data. With
--trust, the page instead checks downloads against the status that `quorate release publish`
writes. Host it in the same directory.

  quorate console
  quorate console --context prod --ledger builds
  quorate console --out verify.html --relay https://ledger.example/console/
  quorate console --out site/index.html --trust site/shop.trust")]
pub(crate) struct Args {
    /// Port to listen on at 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "PORT", conflicts_with = "export")]
    port: Option<u16>,

    /// Write the page to this file instead of serving it
    #[arg(long = "out", value_name = "FILE")]
    export: Option<PathBuf>,

    /// URL of the node console through which the exported page reads [default: none, so the page only verifies receipts]
    #[arg(long, value_name = "URL", requires = "export", value_parser = parse_relay)]
    relay: Option<Url>,

    /// Trust file of a product, for a page that checks its downloads against the published status
    #[arg(long, value_name = "FILE", requires = "export", conflicts_with = "relay")]
    trust: Option<PathBuf>,
}

/// The document `console`.
#[derive(Debug, Serialize)]
struct Document {
    url: Option<String>,
    file: Option<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    require_built()?;
    if let (Some(path), Some(trust)) = (&args.export, &args.trust) {
        let trust = quorate_status::read_trust(trust)?;
        return export(global, path, &status_page(trust.product(), &trust.series(), &trust.to_string()));
    }
    let (settings, output) = (global.settings()?, global.output());
    let ledger = global.chosen_ledger()?;
    if let Some(path) = &args.export {
        let policy = exported_policy(global, policy_files::load(&settings.policy)?, ledger.as_ref())?;
        return export(global, path, &single_file(&policy, ledger.as_ref(), args.relay.as_ref()));
    }
    block_on(async {
        let mut stop = StopSignal::listen()?.or_terminal_closes()?;
        let builder = client_builder(global, &settings)?;
        stay_logged_in(global, &builder).await?;
        let url = quorate_gateway::console::serve_for_user(builder, args.port.unwrap_or(0), ledger).await?;
        let said = format!("{url}\n");
        output.result("console", &Document { url: Some(url), file: None }, |_| said)?;
        output.hint("open this address in a browser; anyone who has it can read with your permissions. Ctrl-C stops the console");
        stop.received().await;
        Ok(Exit::Done)
    })
}

fn export(global: &Global, path: &Path, page: &str) -> Result<Exit, CliError> {
    publish(path, page.as_bytes())?;
    let file = path.display().to_string();
    let said = format!("the page is in {}\n", text::line(&file));
    global.output().result("console", &Document { url: None, file: Some(file) }, |_| said)
}

pub(super) fn require_built() -> Result<(), CliError> {
    quorate_gateway::console::IS_BUILT.then_some(()).ok_or_else(|| {
        CliError::usage(
            "this binary was built without the console's page",
            "install a package of it, or run `make build` with Node.js, npm and rustup installed (docs/install.md)",
        )
    })
}

/// Adds the key of the ledger if it is missing: the public may not look it up.
fn exported_policy(global: &Global, given: Policy, ledger: Option<&LedgerName>) -> Result<Policy, CliError> {
    let is_wanted =
        |log: &Log| Origin::parse(log.key().name()).is_ok_and(|origin| Some(origin.ledger()) == ledger);
    if ledger.is_none() || given.logs().iter().any(is_wanted) {
        return Ok(given);
    }
    let registered = online(global, async |session| Ok(session.ledger.policy().await?))?;
    given.with_logs(given.logs().iter().chain(registered.logs()).map(Log::key)).map_err(CliError::other)
}

/// The host becomes part of a content security policy, which has no way to name an IPv6 address.
fn parse_relay(text: &str) -> Result<Url, &'static str> {
    let is_name = |host: &str| host.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c));
    let is_plain =
        |url: &Url| url.username().is_empty() && url.password().is_none() && url.fragment().is_none();
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.filter(|url| url.host_str().is_some_and(is_name) && is_plain(url)).ok_or(
        "expected the address of a node's console, such as https://ledger.example/console/: with a host name or an IPv4 \
         address, and without a password or a secret",
    )
}
