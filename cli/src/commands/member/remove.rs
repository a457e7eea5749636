//! `quorate member remove`, and the warning that clients need a new policy.

use quorate_client::{Members, NodeId};
use quorate_cluster::membership::Goal;
use quorate_core::system::access::credential_id;

use super::change::{Change, wait_for};
use crate::error::CliError;
use crate::session::Session;

pub(super) async fn run(session: &Session, node: u64, change: &Change) -> Result<Members, CliError> {
    let client = &session.client;
    // Before the first call, this is the policy of the files, which other clients probably have too.
    let policy = client.policy();
    client.admin().remove(NodeId::new(node), change.expect_epoch).await?;
    let members = wait_for(session, Goal::Removed(node), change).await?;
    let remaining = members.members.iter().filter(|member| member.state == "member").count();
    let is_named =
        client.public_key().is_some_and(|key| policy.administrators().contains(&credential_id(&key)));
    if !is_named && remaining < policy.replicas(client.cluster()).count() {
        session.output.warn(
            "the trust policy does not name your key as an administrator's, so clients refuse the remaining members if fewer \
             signatures now suffice: give them a new policy from `quorate policy export --follow --accept-weaker`",
        );
    }
    Ok(members)
}
