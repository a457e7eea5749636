//! `quorate policy export --follow`: the policy for the current members and administrators.

use quorate_admin::access::ClientKey;
use quorate_admin::policy::administrators;
use quorate_client::{CheckpointOptions, Client, Policy};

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
    let certificate = settings.cert.and_then(|path| ClientKey::read(&path).ok());
    let administrators =
        administrators(&client, certificate.as_ref(), |why| session.output.warn(why)).await?;
    client.flush().await?;
    Ok(policy.with_administrators(administrators))
}
