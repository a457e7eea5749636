//! `quorate advisory exempt`: grants and ends an artifact's exception from an advisory.

use std::ffi::OsString;
use std::time::Duration;

use clap::ArgGroup;
use clap::builder::NonEmptyStringValueParser;
use quorate_base::time::clock;
use quorate_client::Micros;
use quorate_notary::report::Exception;
use quorate_notary::{AdvisoryError, Artifact, Error, Kind};
use serde::Serialize;

use crate::args::{hash_named, parse_duration, parse_nonzero_duration, parse_until};
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::Session;

/// Exempt one artifact from one advisory for a limited time, or end such an exception
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("when").required(true).args(["until", "duration", "end"]))]
#[command(override_usage = "\
quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --reason <TEXT> --until <TIME>
       quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --reason <TEXT> --expires-in <DURATION>
       quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --undo")]
#[command(after_help = "\
The exception applies to the artifact and to the components in its SBOMs. Other artifacts with the
same components are still refused. It confers no trust, and overrides neither another advisory nor an
untrust of one version. It needs the role notary or administrator.

  quorate advisory exempt GHSA-jfh8-c2jp-5v3q app.jar --expires-in 14d --reason 'JNDI is off'
  quorate advisory exempt GHSA-jfh8-c2jp-5v3q app.jar --undo")]
pub(crate) struct Args {
    /// The ID of the advisory, or an alias such as a CVE
    #[arg(value_name = "ID")]
    id: String,

    /// The artifact, in any form that `quorate explain` accepts
    #[arg(value_name = "ARTIFACT")]
    artifact: OsString,

    /// When the exception ends: 2026-12-01T09:30:00+01:00, or 2026-12-01 for the end of that day; UTC unless a time zone is given
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Micros>,

    /// How long the exception lasts, such as 12h or 14d
    #[arg(long = "expires-in", value_name = "DURATION", value_parser = parse_nonzero_duration)]
    duration: Option<Duration>,

    /// End the exception now
    #[arg(long = "undo", conflicts_with = "reason")]
    end: bool,

    /// Why the artifact is exempt; `quorate explain` shows it
    #[arg(long, value_name = "TEXT", required_unless_present = "end", value_parser = NonEmptyStringValueParser::new())]
    reason: Option<String>,

    /// Exclude files and subdirectories, as when the directory was notarized; may be repeated
    #[arg(long, value_name = "NAME")]
    exclude: Vec<String>,
}

/// The document `exemption`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    ledger: &'a str,
    advisory: &'a str,
    exceptions: Vec<Exception>,
    ended: Vec<String>,
}

/// Other commands read a duration as a time in the past.
fn parse_expiry(text: &str) -> Result<Micros, &'static str> {
    let time = parse_until(text).ok().filter(|_| parse_duration(text).is_err());
    time.ok_or("expected 2026-12-01 or 2026-12-01T09:30:00+01:00; for a duration, use --expires-in")
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let artifacts = hash_named(&args.artifact, &args.exclude, session.output).await?;
    let artifacts = artifacts.distinct();
    // The platforms of an image are separate artifacts.
    if artifacts
        .iter()
        .any(|it| it.kind == Kind::Component || (artifacts.len() > 1 && it.kind != Kind::Image))
    {
        return Err(CliError::usage(
            "an exception is for one artifact, but this argument stands for several files or components",
            "name the file, image or dir://PATH that the SBOM is attached to, or one package URL",
        ));
    }
    let (ledger, id) = (&session.ledger_name, text::line(&args.id));
    let name = text::line(&args.artifact.to_string_lossy());
    let mut document = Document { ledger, advisory: &args.id, exceptions: Vec::new(), ended: Vec::new() };
    if let Some(reason) = &args.reason {
        document.exceptions = grant(session, args, artifacts, reason).await?;
    } else {
        for artifact in artifacts {
            if session.notary().end_exception(artifact.sha256, &args.id).await? {
                document.ended.push(artifact.key());
            }
        }
    }
    session.output.result("exemption", &document, |document| match document.exceptions.first() {
        Some(Exception { expires_at, .. }) => {
            format!("exempted {name} from {id} in the ledger {ledger} until {expires_at}\n")
        }
        None if document.ended.is_empty() => {
            format!("{name} has no exception from {id} in the ledger {ledger}; nothing was changed\n")
        }
        None => format!("ended the exception of {name} from {id} in the ledger {ledger}\n"),
    })
}

async fn grant(
    session: &Session,
    args: &Args,
    artifacts: &[Artifact],
    reason: &str,
) -> Result<Vec<Exception>, CliError> {
    let after = |duration: Duration| clock::now().checked_add(u64::try_from(duration.as_micros()).ok()?);
    let expires = args.until.or_else(|| after(args.duration?));
    let expires = expires.ok_or_else(|| {
        CliError::usage("--expires-in is too long for any clock", "give a duration such as 14d")
    })?;
    match session.notary().exempt_all(artifacts, &args.id, expires, reason).await {
        Err(error @ Error::Advisory(AdvisoryError::NotCovered { .. })) => Err(CliError::not_found(
            error,
            format!("nothing was changed; check that {} is the right ledger", session.ledger_name),
        )),
        granted => Ok(granted?.iter().map(Exception::from).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_document_keeps_its_form() {
        let [advisory, sha256, expires_at, reason, index] = ["MAL-1", "ab", "t", "r", "7"].map(str::to_owned);
        let exceptions = vec![Exception { advisory, sha256, expires_at, reason, index }];
        let document = Document { ledger: "default", advisory: "MAL-1", exceptions, ended: Vec::new() };
        let expected = concat!(
            r#"{"schema": 1,"kind": "exemption","ledger": "default","advisory": "MAL-1","exceptions": [{"advisory": "MAL-1","#,
            r#""sha256": "ab","expires_at": "t","reason": "r","index": "7"}],"ended": []}"#
        );
        assert_eq!(compact("exemption", &document), expected);
    }
}
