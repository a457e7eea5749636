//! `quorate advisory exempt`: grants and ends the exception of an artifact or a product from an advisory.

use std::ffi::{OsStr, OsString};
use std::time::Duration;

use clap::ArgGroup;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use quorate_base::time::clock;
use quorate_client::Micros;
use quorate_notary::report::{Exception, ProductException};
use quorate_notary::rule::Justification;
use quorate_notary::{AdvisoryError, Error, Grounds, Kind, Package, ProductScope, Release};
use serde::Serialize;

use crate::args::{hash_named, parse_duration, parse_nonzero_duration, parse_until};
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::Session;

/// Exempt an artifact or a product from one advisory for a limited time, or end such an exception
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("when").required(true).args(["until", "duration", "end"]))]
#[command(override_usage = "\
quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --reason <TEXT> --until <TIME>
       quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --reason <TEXT> --expires-in <DURATION>
       quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --undo
       quorate advisory exempt [OPTIONS] <ID> --product <NAME> --component <URL> --author <NAME> ...")]
#[command(after_help = "\
The exception applies to the artifact and to the components in its SBOMs. Other artifacts with the
same components are still refused. It confers no trust, and overrides neither another advisory nor an
untrust of one version. It needs the role notary or administrator.

With --product, it covers the named components in every artifact that one of the named authors
notarizes as a release of that product, so a rebuild is not refused again (docs/releases.md).

  quorate advisory exempt CVE-2021-44228 --product shop --author ci --expires-in 14d \\
    --component pkg:maven/org.apache.logging.log4j/log4j-core@2.14.1 --reason 'JNDI is off'
  quorate advisory exempt GHSA-jfh8-c2jp-5v3q app.jar --expires-in 14d --reason 'JNDI is off'
  quorate advisory exempt CVE-2021-44228 app.jar --expires-in 90d --reason 'JndiLookup is removed' \\
    --justification vulnerable_code_not_present
  quorate advisory exempt GHSA-jfh8-c2jp-5v3q app.jar --undo")]
pub(crate) struct Args {
    /// The ID of the advisory, or an alias such as a CVE
    #[arg(value_name = "ID")]
    id: String,

    /// The artifact, in any form that `quorate explain` accepts
    #[arg(value_name = "ARTIFACT", required_unless_present = "product")]
    artifact: Option<OsString>,

    /// Exempt the releases of this product instead of one artifact
    #[arg(long, value_name = "NAME", value_parser = Release::parse_product, conflicts_with_all = ["artifact", "justification", "exclude"])]
    product: Option<String>,

    /// The component of the product that is exempt, as `quorate explain` spells it; without a version, all versions. May be repeated
    #[arg(long, value_name = "URL", value_parser = parse_component, conflicts_with_all = ["artifact", "end"])]
    component: Vec<Package>,

    /// The principal whose builds of the product are exempt; may be repeated
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new(), conflicts_with_all = ["artifact", "end"])]
    author: Vec<String>,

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

    /// Why the advisory does not affect the artifact, so that `quorate impact --vex` states not_affected [default: the exception
    /// only accepts the risk]
    #[arg(long, value_name = "LABEL", conflicts_with = "end", value_parser = justifications())]
    justification: Option<Justification>,

    /// Exclude files and subdirectories, as when the directory was notarized; may be repeated
    #[arg(long, value_name = "NAME")]
    exclude: Vec<String>,
}

/// The document `exemption`.
#[derive(Debug, Default, Serialize)]
struct Exempted<'a> {
    ledger: &'a str,
    advisory: &'a str,
    exceptions: Vec<Exception>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    product_exceptions: Vec<ProductException>,
    ended: Vec<String>,
}

fn justifications() -> impl TypedValueParser<Value = Justification> {
    PossibleValuesParser::new(Justification::ALL.map(Justification::word)).try_map(Justification::try_from)
}

/// Other commands read a duration as a time in the past.
fn parse_expiry(text: &str) -> Result<Micros, &'static str> {
    let time = parse_until(text).ok().filter(|_| parse_duration(text).is_err());
    time.ok_or("expected 2026-12-01 or 2026-12-01T09:30:00+01:00; for a duration, use --expires-in")
}

fn parse_component(url: &str) -> Result<Package, &'static str> {
    Package::parse(url).ok_or("expected a package URL, such as pkg:npm/left-pad@1.3.0")
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let (ledger, id) = (&session.ledger_name, text::line(&args.id));
    let mut document = Exempted { ledger, advisory: &args.id, ..Exempted::default() };
    let name = if let Some(product) = &args.product {
        of_product(session, args, product, &mut document).await?;
        format!("the product {product}")
    } else {
        let artifact = args.artifact.as_deref().unwrap_or_default();
        of_artifact(session, args, artifact, &mut document).await?;
        text::line(&artifact.to_string_lossy())
    };
    session.output.result("exemption", &document, |document| {
        let of_product = document.product_exceptions.first().map(|it| &it.expires_at);
        match document.exceptions.first().map(|it| &it.expires_at).or(of_product) {
            Some(expires_at) => {
                format!("exempted {name} from {id} in the ledger {ledger} until {expires_at}\n")
            }
            None if document.ended.is_empty() => {
                format!("{name} has no exception from {id} in the ledger {ledger}; nothing was changed\n")
            }
            None => format!("ended the exception of {name} from {id} in the ledger {ledger}\n"),
        }
    })
}

async fn of_artifact(
    session: &Session,
    args: &Args,
    name: &OsStr,
    document: &mut Exempted<'_>,
) -> Result<(), CliError> {
    let artifacts = hash_named(name, &args.exclude, session.output).await?;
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
    if let Some(reason) = &args.reason {
        let grounds = Grounds { reason, justification: args.justification };
        let granted = session.notary().exempt_all(artifacts, &args.id, expiry(args)?, grounds).await;
        document.exceptions = in_ledger(session, granted)?.iter().map(Exception::from).collect();
        return Ok(());
    }
    for artifact in artifacts {
        if session.notary().end_exception(artifact.sha256, &args.id).await? {
            document.ended.push(artifact.key());
        }
    }
    Ok(())
}

async fn of_product(
    session: &Session,
    args: &Args,
    product: &str,
    document: &mut Exempted<'_>,
) -> Result<(), CliError> {
    if let Some(reason) = &args.reason {
        let scope = ProductScope { product, components: &args.component, authors: &args.author };
        let granted = session.notary().exempt_product(scope, &args.id, expiry(args)?, reason).await;
        document.product_exceptions =
            in_ledger(session, granted)?.into_iter().map(ProductException::from).collect();
        session
            .output
            .hint(&format!("`quorate impact --product {product}` shows which artifacts are exempt"));
    } else if session.notary().end_product_exception(product, &args.id).await? {
        document.ended.push(product.to_owned());
    }
    Ok(())
}

fn expiry(args: &Args) -> Result<Micros, CliError> {
    let after = |duration: Duration| clock::now().checked_add(u64::try_from(duration.as_micros()).ok()?);
    let expires = args.until.or_else(|| after(args.duration?));
    expires.ok_or_else(|| {
        CliError::usage("--expires-in is too long for any clock", "give a duration such as 14d")
    })
}

/// An advisory that covers nothing may be in another ledger.
fn in_ledger<T>(session: &Session, granted: Result<T, Error>) -> Result<T, CliError> {
    match granted {
        Err(error @ Error::Advisory(AdvisoryError::NotCovered { .. })) => Err(CliError::not_found(
            error,
            format!("nothing was changed; check that {} is the right ledger", session.ledger_name),
        )),
        granted => Ok(granted?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_document_keeps_its_form() {
        let [advisory, sha256, expires_at, reason, index] = ["MAL-1", "ab", "t", "r", "7"].map(str::to_owned);
        let exceptions = vec![Exception { advisory, sha256, expires_at, reason, justification: None, index }];
        let document = Exempted { ledger: "default", advisory: "MAL-1", exceptions, ..Exempted::default() };
        let expected = concat!(
            r#"{"schema": 1,"kind": "exemption","ledger": "default","advisory": "MAL-1","exceptions": [{"advisory": "MAL-1","#,
            r#""sha256": "ab","expires_at": "t","reason": "r","index": "7"}],"ended": []}"#
        );
        assert_eq!(compact("exemption", &document), expected);
    }
}
