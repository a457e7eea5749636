//! `quorate policy export --follow`: the policy for the current members and administrators.

use std::fs;

use quorate_admin::access::ClientKey;
use quorate_admin::policy::{current_administrators, known_administrators};
use quorate_client::{CheckpointOptions, Client, Error, Policy};

use crate::args::{Global, IfNotExists};
use crate::error::CliError;
use crate::session::{Session, trusting_builder};

pub(super) async fn current_policy(
    global: &Global,
    session: &Session,
    accept_weaker: bool,
    if_not_exists: IfNotExists,
) -> Result<Policy, CliError> {
    let settings = global.settings()?;
    let client: Client = match accept_weaker {
        true => trusting_builder(global, &settings)?.0.accept_weaker_sets().build()?,
        false => session.client.clone(),
    };
    if if_not_exists.is_set() {
        // If no node responds, a client keeps the policy that it has, and an outdated file would seem current.
        client.ledger(&session.ledger_name).single_ledger().checkpoint(CheckpointOptions::latest()).await?;
    }
    let policy = client.ledger(&session.ledger_name).policy().await?;
    if accept_weaker {
        let members: Vec<_> =
            policy.replicas(client.cluster()).map(|replica| replica.name().to_string()).collect();
        session.output.warn(&format!(
            "this policy requires {} of {}: use it only if these are the intended members",
            policy.threshold(),
            members.join(", ")
        ));
    }
    // The client has already reported a certificate that it cannot use.
    let certificate = settings.cert.and_then(|path| ClientKey::from_pem(&fs::read(path).ok()?).ok());
    let known = known_administrators(&client, certificate.as_ref());
    let administrators = match current_administrators(&client, &known).await {
        Ok(current) => current,
        Err(error @ (Error::Denied { .. } | Error::Config(_) | Error::Unavailable { .. })) => {
            session.output.warn(&format!("the administrators in this policy may be out of date: {error}"));
            known
        }
        Err(error) => return Err(error.into()),
    };
    client.flush().await?;
    Ok(policy.with_administrators(administrators))
}
