//! `quorate release publish`: writes the status of releases as static files.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use quorate_notary::{Release, ReleaseFilter};
use quorate_status::{Error, Options, Publication, Publisher, PublisherKey};

use crate::args::{Global, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::output::{Output, Table, text};
use crate::process::StopSignal;
use crate::session::online;

/// Publish the status of releases as static files
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Writes PRODUCT.status, which customers check with `quorate verify --status`. The first run also
creates the signing key, the status ledger and PRODUCT.trust, which customers need. Only approved
releases are listed, and one that was listed stays listed (docs/releases.md).

A status expires. Leave --follow running, or repeat the command well within half of --valid-for.

  quorate release publish shop --to /var/www/status --follow
  quorate release publish shop@2.4.1 --to public/ --valid-for 12h")]
pub(crate) struct Args {
    /// A release, or a product for all of its approved releases
    #[arg(value_name = "PRODUCT[@VERSION]", required = true)]
    releases: Vec<ReleaseFilter>,

    /// Directory that the web server serves
    #[arg(long, value_name = "DIR")]
    to: PathBuf,

    /// Keep running, and publish each change within seconds
    #[arg(long)]
    follow: bool,

    /// How long a status counts, from 1m to 30d; a server can replay it for that long
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_nonzero_duration)]
    valid_for: Duration,

    /// Key that signs the status; it is created if it is missing [default: status.key beside the contexts file]
    #[arg(long, value_name = "FILE")]
    signing_key: Option<PathBuf>,

    /// Ledger in which statuses are committed [default: LEDGER.status]
    #[arg(long, value_name = "NAME")]
    status_ledger: Option<String>,

    /// Make a release unknown while an advisory or a component affects it
    #[arg(long)]
    withhold_affected: bool,

    /// Ignore what earlier statuses said about this release, to reinstate it after a lift or to stop listing it; may be repeated
    #[arg(long, value_name = "PRODUCT@VERSION", conflicts_with = "follow")]
    forget: Vec<Release>,

    /// Replace the trust file, after a restore or with a new key; every customer then needs the new one
    #[arg(long, conflicts_with = "follow")]
    new_trust_file: bool,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let mut options = Options::new(args.releases.clone(), args.to.clone());
    options.status_ledger.clone_from(&args.status_ledger);
    options.lifetime = args.valid_for;
    options.withhold_affected = args.withhold_affected;
    options.forget.clone_from(&args.forget);
    options.new_trust_file = args.new_trust_file;
    let key_path = match &args.signing_key {
        Some(path) => path.clone(),
        None => quorate_context::contexts_file()?.with_file_name("status.key"),
    };
    online(global, async |session| {
        let (key, output) = (PublisherKey::open(&key_path, &args.to)?, session.output);
        if key.is_new() {
            output.hint(&format!("created the signing key {}; keep a copy of it", key_path.display()));
        }
        let mut publisher = Publisher::new(&session.ledger, key, options)?;
        if !args.follow {
            return once(output, &mut publisher).await;
        }
        let mut stop = StopSignal::listen()?;
        tokio::select! {
            ended = follow(output, &mut publisher) => ended,
            _ = stop.received() => Ok(Exit::Done),
        }
    })
}

async fn once(output: Output, publisher: &mut Publisher) -> Result<Exit, CliError> {
    let mut failure = None;
    for result in publisher.publish().await? {
        match result {
            Ok(publication) => {
                show(output, &publication)?;
                output.warn_all(&publication.warnings);
            }
            Err(error) if failure.is_none() => failure = Some(error),
            Err(error) => output.warn(&describe(error)),
        }
    }
    failure.map_or(Ok(Exit::Done), |error| Err(error.into()))
}

/// It ends only if its first round shows that nothing can be published with these settings.
async fn follow(output: Output, publisher: &mut Publisher) -> Result<Exit, CliError> {
    let (mut is_first, mut reported) = (true, BTreeSet::new());
    loop {
        let results = publisher.publish().await.unwrap_or_else(|error| vec![Err(error)]);
        let is_hopeless =
            is_first && results.iter().all(|it| it.as_ref().is_err_and(|it| !it.is_temporary()));
        let mut warnings = BTreeSet::new();
        for result in results {
            match result {
                Ok(publication) => {
                    if is_first || publication.written {
                        show(output, &publication)?;
                    }
                    warnings.extend(publication.warnings);
                }
                Err(error) if is_hopeless => return Err(error.into()),
                Err(error) => warnings.extend([format!("retrying: {}", describe(error))]),
            }
        }
        output.warn_all(warnings.difference(&reported));
        if is_first {
            output.hint("following the ledger; Ctrl-C stops");
        }
        (is_first, reported) = (false, warnings);
        tokio::time::sleep(Publisher::INTERVAL).await;
    }
}

fn describe(error: Error) -> String {
    let error = CliError::from(error);
    [error.full_message()].into_iter().chain(error.exit().1).collect::<Vec<_>>().join("; ")
}

fn show(output: Output, publication: &Publication) -> Result<(), CliError> {
    output.event("release_publication", publication, |publication| {
        let mut table = Table::new(["RELEASE", "STATUS", "ARTIFACTS", "PUBLIC REASON"]);
        for listed in &publication.releases {
            let reason = text::line(listed.reason.as_deref().unwrap_or_default());
            table.row([
                &text::line(&listed.release),
                listed.status.word(),
                &listed.artifacts.to_string(),
                &reason,
            ]);
        }
        let what = if publication.written { "wrote" } else { "unchanged:" };
        format!("{what} {}, valid until {}\n{table}", text::line(&publication.file), publication.expires)
    })?;
    if publication.trust_written {
        output.hint(&format!(
            "give customers {} (SHA-256 {}) by a channel that they trust; they run `quorate verify FILE --status URL --trust {}.trust`",
            publication.trust_file, publication.trust_sha256, publication.product
        ));
    }
    Ok(())
}
