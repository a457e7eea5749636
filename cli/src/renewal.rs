//! Keeps a login with a token alive while a command runs, and explains why one has expired.

use quorate_base::time::clock;
use quorate_client::{ClientBuilder, Error};
use quorate_context::login::{Expired, LoginError, Renewal};

use crate::args::Global;
use crate::error::CliError;
use crate::output::time;

/// Renews the login in use if that is due, and again whenever it is until the runtime ends.
///
/// A failed renewal does not stop the command, because the login may still be valid or the ledger public.
pub(crate) async fn stay_logged_in(global: &Global, builder: &ClientBuilder) -> Result<(), CliError> {
    if let Some(renewal) = Renewal::of(&global.settings()?, clock::now) {
        let client = builder.clone().build()?;
        // Other failures are saved with the login, and reported once it has expired.
        if let Err(error @ LoginError::Foreign(_)) = renewal.renew_if_due(&client).await {
            global.output().warn(&format!("the login will not be renewed: {error}"));
        }
        tokio::spawn(renewal.keep_alive(client));
    }
    Ok(())
}

/// Replaces the advice to get an API key if the cause is a login that has expired.
pub(crate) fn explain_expiry(global: &Global, error: CliError) -> CliError {
    if error.reason() != "unauthenticated" {
        return error;
    }
    let Some(renewal) = global.settings().ok().and_then(|settings| Renewal::of(&settings, clock::now)) else {
        return error;
    };
    let next =
        "log in again with `quorate login`; a job whose token has expired needs a new one from its CI system"
            .to_owned();
    let (message, done) = match renewal.expired() {
        Some(Expired { at, problem }) => (
            format!("the login expired at {}", time::rfc3339_secs(at.as_secs())),
            format!(
                "it could not be renewed: {}",
                problem.as_deref().unwrap_or("the renewal had not finished")
            ),
        ),
        None => (
            "the cluster no longer accepts this login".to_owned(),
            "it was revoked, or has just expired".to_owned(),
        ),
    };
    let source = match error {
        _ if error.client_alone().is_some() => Error::denied("unauthenticated", &message).into(),
        // It says how much of the work was done.
        partly => partly,
    };
    CliError::Partly { source: Box::new(source), done, next }
}
