//! Calls for operators: adding and removing nodes, and freezing and dropping ledgers.
//!
//! In a hardened cluster, each change is [signed and its effect is proven](super::signed_change). Other responses are not proven.

use std::time::Duration;

use prost::Message as _;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::name::LedgerName;
use quorate_core::position::NodeId;
use quorate_core::system::dropped::{DropRecord, dropped_key};
use quorate_core::system::hardening::InvitationKey;
use quorate_core::system::nodes::{InvitationRecord, invitation_key};
use quorate_proto::v1;

use super::admin_records;
use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::transport::Rpc;

pub use quorate_proto::v1::{
    FreezeResponse as Frozen, InvitationInfo, InviteResponse as Invited, ListMembersResponse as Members,
    MemberInfo, MovedNode, PeerAddress,
};

/// Calls for operators: they change the nodes of the cluster, and freeze ledgers. Made by [`Client::admin`].
///
/// Only operators may make them: clients with a certificate
/// ([`ClientBuilder::identity_pem`](crate::ClientBuilder::identity_pem)) that names an operator of this cluster.
///
/// A change is answered once it is decided. The cluster then carries it out on its own, whatever happens to the caller.
/// [`Admin::members`] shows the progress. It is not an error to repeat a request for a change that is in progress or
/// done.
#[derive(Debug, Clone)]
pub struct Admin(pub(super) Client);

impl Client {
    /// Returns the calls for operators.
    #[must_use]
    pub fn admin(&self) -> Admin {
        Admin(self.clone())
    }
}

impl Admin {
    /// Lists the nodes, and the changes in progress.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller is not an operator.
    pub async fn members(&self) -> Result<Members, Error> {
        self.ask(v1::ListMembersRequest {}).await.map_err(Error::of_read)
    }

    /// Invites a node: reserves the next node id for the node that presents `secret` within the time `valid`. Zero
    /// means an hour. Use a new secret for each call.
    ///
    /// # Errors
    /// [`Error`]. If the outcome is unknown, an id may be reserved that nobody uses, which does no harm.
    pub async fn invite(&self, secret: [u8; 32], valid: Duration) -> Result<Invited, Error> {
        let valid_ms = u64::try_from(valid.as_millis()).unwrap_or(u64::MAX);
        // Once a leader has seen the secret, the invitation must never be signed.
        if !self.0.must_sign().await {
            return match self.ask(v1::InviteRequest { secret: secret.to_vec().into(), valid_ms }).await {
                Err(refusal) if refusal.needs_signature() => {
                    self.0.hardening().await?;
                    let last = "the cluster did not prove in time that it is hardened: invite again, with a new secret".to_owned();
                    Err(Error::unavailable(Outcome::NotDone, 1, last))
                }
                invited => Ok(Invited { hardened: false, ..invited? }),
            };
        }
        let public_key = InvitationKey::new(&secret).public_key();
        let mut signed = InvitationRecord::default();
        let invited = self
            .0
            .send_signed(|state, now| {
                let node = NodeId::new(state.records.view().highest_node_id().saturating_add(1));
                signed = InvitationRecord::new(
                    &admin_records::cluster_id(&state.records)?,
                    node,
                    &public_key,
                    now,
                    valid_ms,
                );
                let write = state.records.next_write(&invitation_key(node), signed.encode_to_vec());
                Ok((v1::InviteRequest { secret: public_key.to_vec().into(), valid_ms }, vec![write]))
            })
            .await?;
        Ok(Invited { node_id: signed.node_id, expires_at: signed.expires_at, hardened: true, ..invited })
    }

    /// Makes a joining node a member, and returns the new epoch. The node must have caught up. `expected_epoch` must be
    /// the current epoch; 0 stands for any.
    ///
    /// # Errors
    /// [`Error::Rejected`] says why this is not possible.
    pub async fn promote(&self, node: NodeId, expected_epoch: u64) -> Result<u64, Error> {
        let request = v1::PromoteRequest { node_id: node.get(), expected_epoch };
        Ok(self.0.administer(request, admin_records::promote).await?.epoch)
    }

    /// Makes the joining node `new` a member and removes `old`, in one step. See [`Admin::promote`] for the epoch.
    ///
    /// # Errors
    /// [`Error::Rejected`] says why this is not possible.
    pub async fn replace(&self, old: NodeId, new: NodeId, expected_epoch: u64) -> Result<u64, Error> {
        let request = v1::ReplaceRequest { old_node_id: old.get(), new_node_id: new.get(), expected_epoch };
        Ok(self.0.administer(request, admin_records::replace).await?.epoch)
    }

    /// Records where these nodes are reached from now on, and returns the new epoch. See [`Admin::promote`] for the epoch.
    ///
    /// # Errors
    /// [`Error::Rejected`] says why this is not possible; the reason is `nodes_too_old` while a node runs a release that could
    /// not read it.
    pub async fn move_nodes(&self, nodes: Vec<MovedNode>, expected_epoch: u64) -> Result<u64, Error> {
        let request = v1::MoveNodesRequest { nodes, expected_epoch };
        Ok(self.0.administer(request, admin_records::move_nodes).await?.epoch)
    }

    /// Drains a node, so that it serves no new clients, or ends that. The request goes to the node itself. Returns
    /// whether it is drained now.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn drain(&self, node: NodeId, drain: bool) -> Result<bool, Error> {
        let shared = &self.0.shared;
        let unknown =
            || Error::not_found("unknown_node", format!("no known replica says that it is node {node}"));
        let position = shared.replicas.locate(node).await.ok_or_else(unknown)?;
        let replica = shared.replicas.at(position).ok_or_else(unknown)?;
        let request = v1::DrainRequest { node_id: node.get(), drain };
        let answer = request.send(&replica, shared.settings.timeout).await;
        Ok(answer.map_err(|failure| failure.into_error(1, Outcome::Unknown))?.drained)
    }

    /// Freezes a ledger: it then accepts no writes ([`Error::Frozen`]), while reads, proofs and subscriptions work as
    /// before. If it is frozen already, nothing happens.
    ///
    /// `expected` is how often the ledger was frozen or thawed so far, so that concurrent decisions are noticed; `None`
    /// stands for any number.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason `freeze_changed` if the ledger was frozen or thawed since.
    pub async fn freeze(&self, ledger: &str, reason: &str, expected: Option<u64>) -> Result<Frozen, Error> {
        let (ledger, reason) = (ledger.to_owned(), reason.to_owned());
        let request = v1::FreezeRequest { ledger, reason, expected_revision: expected };
        self.0.administer(request, admin_records::freeze).await
    }

    /// Thaws a ledger: it accepts writes again. See [`Admin::freeze`] for `expected`.
    ///
    /// # Errors
    /// As [`Admin::freeze`].
    pub async fn thaw(&self, ledger: &str, reason: &str, expected: Option<u64>) -> Result<Frozen, Error> {
        let (ledger, reason) = (ledger.to_owned(), reason.to_owned());
        let request = v1::ThawRequest { ledger, reason, expected_revision: expected };
        self.0.administer(request, admin_records::thaw).await
    }

    /// Drops a frozen ledger for good, if it has the size and the root of `archived`. Returns the recorded location, which is
    /// the earlier one if the ledger was dropped before.
    ///
    /// Nodes cannot check the archive, so use `quorate_admin::backup::plan_drop`, which verifies it first.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason `not_frozen`, `archive_mismatch` or `nodes_too_old`.
    pub async fn drop_ledger(
        &self,
        ledger: &str,
        archived: &Checkpoint,
        location: &str,
    ) -> Result<String, Error> {
        let request = v1::DropLedgerRequest {
            ledger: ledger.to_owned(),
            size: archived.size.get(),
            log_root: archived.root.as_bytes().to_vec().into(),
            archive: location.to_owned(),
        };
        match self.0.try_unsigned(&request).await? {
            Some(response) => Ok(response.archive),
            None => Ok(self.drop_signed(request).await?.archive),
        }
    }

    async fn drop_signed(&self, request: v1::DropLedgerRequest) -> Result<v1::DropLedgerResponse, Error> {
        let name =
            LedgerName::new(&request.ledger).map_err(|error| Error::invalid("ledger", error.to_string()))?;
        let key = dropped_key(&name);
        // The last leaf needs no proof here: replicas check it against the signed root.
        let last = self
            .ask(v1::GetCheckpointRequest {
                ledger: request.ledger.clone(),
                size: request.size,
                wait_ms: 5_000,
                ..Default::default()
            })
            .await;
        self.0
            .send_signed(|state, _| {
                if state.records.get(&key).is_some() {
                    return Ok((request.clone(), Vec::new()));
                }
                let last = last.clone()?.checkpoint.unwrap_or_default();
                let record = DropRecord {
                    ledger: request.ledger.clone(),
                    size: request.size,
                    root: request.log_root.clone(),
                    location: request.archive.clone(),
                    commit_leaf: last.commit_leaf,
                    commit_path: last.commit_path,
                };
                Ok((request.clone(), vec![state.records.next_write(&key, record.encode_to_vec())]))
            })
            .await
    }

    async fn ask<R: Rpc>(&self, request: R) -> Result<R::Response, Error> {
        Ok(self.0.shared.replicas.call(&request, self.0.deadline()).await?.response)
    }
}
