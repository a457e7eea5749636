//! `quorate policy publish`: the settings of a public ledger as one file.

use std::path::Path;
use std::sync::Arc;

use quorate_admin::policy::of_ledger;
use quorate_client::files::{publish, read_text};
use quorate_client::{CheckpointOptions, MemoryTrust};
use quorate_context::ContextError;
use quorate_context::public::{PublicLedger, certificates_in};
use quorate_core::policy::Policy;
use serde::Serialize;

use crate::args::{Global, IfNotExists};
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::online;

/// The document `policy_published`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    fingerprint: String,
    file: String,
}

pub(super) fn run(
    global: &Global,
    out: &Path,
    keep_policy: bool,
    if_not_exists: IfNotExists,
) -> Result<Exit, CliError> {
    let settings = global.settings()?;
    let cacert = certificates_in(&read_text(settings.cacert.as_ref().ok_or(ContextError::NoCaCertificate)?)?);
    online(global, async |session| {
        let ledger = &session.ledger_name;
        session.ledger.require_unrotated().await?;
        if if_not_exists.is_set() {
            // If no node responds, a client keeps the policy that it has, and an outdated file would seem current.
            session.ledger.checkpoint(CheckpointOptions::latest()).await?;
        }
        let policy = of_ledger(&*session.ledger.policy().await?, ledger)?;
        let policy = match (keep_policy || out.is_file()).then(|| published_policy(out)) {
            Some(published) if keep_policy => published?,
            Some(Ok(published))
                if !if_not_exists.is_set() && published.fingerprint() != policy.fingerprint() =>
            {
                session.output.warn(
                    "the file gets another policy, so readers need the new fingerprint; --keep-policy would have kept the old one",
                );
                policy
            }
            _ => policy,
        };
        let public = settings
            .anonymous_builder()?
            .policy(policy.clone())
            .trust(Arc::new(MemoryTrust::new()))
            .build()?;
        match public.ledger(ledger).single_ledger().checkpoint(CheckpointOptions::latest()).await {
            Err(error) if error.denial().is_some() => {
                let next = format!(
                    "`quorate access grant anonymous --role reader --ledger {ledger}` makes it public"
                );
                return Err(CliError::usage(format!("ledger {ledger} is not public"), next));
            }
            Err(error @ quorate_client::Error::Unavailable { .. }) if keep_policy => return Err(error.into()),
            Err(error) if keep_policy => {
                let problem =
                    format!("the policy in {} does not verify ledger {ledger}: {error}", out.display());
                return Err(CliError::usage(
                    problem,
                    "after a restore, omit --keep-policy and publish the new fingerprint",
                ));
            }
            _ => {}
        }
        let file = PublicLedger { endpoints: settings.endpoints.clone(), cacert, policy: policy.to_string() };
        let file = format!("{:#}\n", serde_json::json!(file));
        if if_not_exists.finds_text(out, &file, "to replace it, leave out --if-not-exists")? {
            IfNotExists::report_unchanged(session.output, out.display());
        } else {
            publish(out, file.as_bytes())?;
        }
        let document = Document {
            ledger: ledger.clone(),
            fingerprint: policy.fingerprint().to_string(),
            file: out.display().to_string(),
        };
        session.output.result("policy_published", &document, |Document { ledger, fingerprint, file }| {
            text::lines(&format!(
                "Put {file} on a web server. With its URL, readers run:\n\n  quorate context add {ledger} --from URL --fingerprint \
                 {fingerprint}\n"
            ))
        })
    })
}

fn published_policy(file: &Path) -> Result<Policy, CliError> {
    let invalid = |problem: String| {
        CliError::usage(
            format!("{}: {problem}", file.display()),
            "--keep-policy needs a file that this command has written",
        )
    };
    let published: PublicLedger =
        serde_json::from_str(&read_text(file)?).map_err(|error| invalid(error.to_string()))?;
    Policy::parse(published.policy).map_err(|error| invalid(error.to_string()))
}
