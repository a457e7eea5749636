//! `quorate impact --follow`: prints and posts an event for each change.

use std::path::PathBuf;
use std::time::Duration;

use quorate_client::files::{create_directory, read_text};
use quorate_core::hash::sha256;
use quorate_mirror::follow::{Event, Follower, News, Update, Watch, Webhook};
use quorate_notary::ReleaseFilter;
use reqwest::Url;

use crate::args::parse_nonzero_duration;
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::process::StopSignal;
use crate::session::Session;

#[derive(Debug, clap::Args)]
#[group(id = "following", requires = "follow", conflicts_with_all = ["subjects", "name", "vex", "vex_author", "admission", "admission_cacert", "admission_token_file"])]
pub(super) struct Args {
    /// Keep running, and print an event when a release becomes affected or clear, an exception is about to expire, or the imports
    /// have stopped (docs/releases.md)
    #[arg(long)]
    pub(super) follow: bool,

    /// Also post each event to this URL, at least once
    #[arg(long, value_name = "URL", requires = "webhook_secret_file")]
    webhook: Option<Url>,

    /// File with the secret that signs the posts, in base64
    #[arg(long, value_name = "FILE", requires = "webhook")]
    webhook_secret_file: Option<PathBuf>,

    /// File that keeps what has been reported [default: a file for each ledger, product and webhook below ~/.local/state/quorate]
    #[arg(long, value_name = "FILE")]
    journal: Option<PathBuf>,

    /// First repeat the events that follow this cursor [default: those that were not delivered]
    #[arg(long, value_name = "CURSOR")]
    after: Option<u64>,

    /// How long before its end an exception is reported
    #[arg(long, value_name = "DURATION", default_value = "3d", value_parser = parse_nonzero_duration)]
    expiry_notice: Duration,

    /// Report when no import has added a range for this long
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = parse_nonzero_duration)]
    feed_max_age: Duration,
}

pub(super) async fn run(
    session: &Session,
    args: &Args,
    copy: &LocalCopy,
    product: Option<&ReleaseFilter>,
) -> Result<Exit, CliError> {
    let webhook = match args.webhook.clone().zip(args.webhook_secret_file.as_ref()) {
        Some((url, file)) => Some(Webhook::new(url, &read_text(file)?)?),
        None => None,
    };
    let watch = Watch {
        product: product.cloned(),
        expiry_notice: args.expiry_notice,
        feed_max_age: args.feed_max_age,
    };
    let (target, journal) = (copy.artifacts_target(session).await?, journal(session, args, product)?);
    let follower = Follower::new(session.ledger.clone(), target, watch, webhook, &journal, args.after)?;
    let mut stop = StopSignal::listen()?;
    session.output.hint(&format!(
        "following the ledger {} with the journal {}; Ctrl-C stops",
        session.ledger_name,
        journal.display()
    ));
    let report = |update: Update<'_>| match update {
        Update::Event(event) => session.output.event("impact_event", event, describe),
        Update::Delay(why) => {
            session.output.warn(&format!("{}; retrying", text::line(why)));
            Ok(())
        }
    };
    tokio::select! {
        ended = follower.run(report) => match ended? {},
        _ = stop.received() => Ok(Exit::Done),
    }
}

/// Each webhook has its own, so that a run without it does not take its events.
fn journal(session: &Session, args: &Args, product: Option<&ReleaseFilter>) -> Result<PathBuf, CliError> {
    if let Some(file) = &args.journal {
        return Ok(file.clone());
    }
    let directory = quorate_context::default_trust_dir()?.with_file_name("journals");
    create_directory(&directory)?;
    let (cluster, product) = (session.client.cluster(), product.map(ToString::to_string).unwrap_or_default());
    let scope = format!(
        "{cluster} {} {product} {}",
        session.ledger_name,
        args.webhook.as_ref().map_or("", Url::as_str)
    );
    Ok(directory.join(format!("{:.16}.json", sha256(&[scope.as_bytes()]).to_string())))
}

fn describe(event: &Event) -> String {
    let sentence = match &event.news {
        News::ReleaseAffected { release, status, causes, fixed_in, fix_approved } => {
            let causes = if causes.is_empty() { String::new() } else { format!(" ({})", causes.join(", ")) };
            let doubt = if *fix_approved == Some(true) { "" } else { " (not approved)" };
            let fix = fixed_in.as_ref().map(|it| format!("; fixed in {it}{doubt}")).unwrap_or_default();
            format!("{release} is {status}{causes}{fix}")
        }
        News::ReleaseClear { release } => format!("{release} is no longer refused"),
        News::ExceptionExpiring { advisory, subject, expires_at } => {
            format!("the exception of {subject} from {advisory} ends at {expires_at}")
        }
        News::LedgerUnreadable { since, reason } => {
            format!("no change could be seen since {since}: {reason}")
        }
        News::FeedStale { last_import } => format!("no import has added a range since {last_import}"),
    };
    format!("{}  {}  {}\n", event.cursor, event.time, text::line(&sentence))
}
