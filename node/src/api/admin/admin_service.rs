//! The service `quorate.v1.Admin`: the members of the cluster, frozen ledgers, and who may do what. For operators only
//! ([`access`](crate::api::auth::access)).

use bytes::Bytes;
use quorate_core::{
    hash::Hash,
    name::LedgerName,
    position::{Epoch, NodeId, TreeSize},
    system::{
        change::Freezing,
        dropped::{MAX_LOCATION, is_location},
        hardening::HardeningError,
    },
};
use quorate_ledger::{registry::SECRET_LEN, system::FreezeState};
use quorate_proto::v1::{self, admin_server::Admin};
use tonic::{Request, Response, Status};

use super::actions::Administrative;
use crate::{
    api::{
        auth::{caller::Caller, needs::Subject},
        errors::{Problem, Reason},
        interface::Api,
        writes::ledgers,
    },
    consensus::{Progress, Role},
    ledger_admin::{Dropping, Frozen, drop_ledger, freeze},
    membership::{MembershipService, Move},
};

type Answer<T> = Result<Response<T>, Status>;

impl Api {
    /// A call that changes the cluster, and so is recorded.
    async fn administer<Q, A, F>(
        &self,
        name: &'static str,
        request: Request<Q>,
        work: impl FnOnce(Q, Caller) -> F + Send,
    ) -> Answer<A>
    where
        Q: Subject + Administrative + Send + Sync,
        A: Send,
        F: Future<Output = Result<A, Problem>> + Send,
    {
        let recorded = |asked: Q, _, caller: Caller| async move {
            let action = asked.action();
            if !action.is_replicated() {
                self.check_listed(&caller)?;
            } else if caller.admin_signature.is_none() && self.is_hardened() {
                return Err(HardeningError::SignatureRequired { action: name.to_owned() }.into());
            }
            self.recorded(action, &caller, work(asked, caller.clone())).await
        };
        self.call_by(name, request, recorded).await
    }

    fn membership(&self) -> Result<&MembershipService, Problem> {
        let membership = self.parts().membership.as_ref();
        membership.ok_or_else(|| Reason::NodeStopped.refuse("this node cannot change the cluster").into())
    }

    fn membership_for(&self, caller: &Caller) -> Result<MembershipService, Problem> {
        Ok(self.membership()?.signed_with(caller.admin_signature.clone()))
    }

    fn members_now(&self) -> Result<v1::ListMembersResponse, Problem> {
        let membership = self.membership()?;
        let consensus = self.backend().consensus();
        let me = self.parts().node.id.get();
        if consensus.role != Role::Leader
            && let Some(leader) = consensus.leader
        {
            let error = crate::sequencer::SubmitError::NotLeader { leader: Some(NodeId::new(leader)) };
            return Err(error.into());
        }
        let registry = membership.registry();
        let progress = membership.consensus().replication();
        let last = consensus.last_log_index.unwrap_or(0);
        let behind = |progress: &Progress| last.saturating_sub(progress.reached());
        let silence = |progress: &Progress| {
            progress.silence.map(|silence| u64::try_from(silence.as_millis()).unwrap_or(u64::MAX))
        };
        let member = |(id, node): (&NodeId, &quorate_ledger::registry::NodeRecord)| {
            let progress = progress.get(&id.get()).filter(|_| id.get() != me);
            v1::MemberInfo {
                node_id: id.get(),
                state: node.standing().name().to_owned(),
                voter: consensus.membership.is_voter(id.get()),
                client_address: node.client_address.clone(),
                peer_address: node.peer_address.clone(),
                cosigner_vkey: node.vkey.clone(),
                removed_in_epoch: node.removed_in_epoch,
                behind: progress.map(behind),
                silent_ms: progress.and_then(silence),
            }
        };
        let now = self.parts().node.clock.now().get();
        let open = registry.invitations().values().filter(|invitation| {
            invitation.expires_at > now && registry.node(NodeId::new(invitation.node_id)).is_none()
        });
        Ok(v1::ListMembersResponse {
            epoch: registry.epoch().get(),
            node_id: me,
            leader: consensus.leader.unwrap_or(0),
            change: membership.doing(),
            members: registry.nodes().iter().map(member).collect(),
            invitations: open
                .map(|one| v1::InvitationInfo { node_id: one.node_id, expires_at: one.expires_at })
                .collect(),
        })
    }

    async fn invite_node(
        &self,
        request: v1::InviteRequest,
        caller: &Caller,
    ) -> Result<v1::InviteResponse, Problem> {
        let membership = self.membership_for(caller)?;
        let secret = <[u8; SECRET_LEN]>::try_from(&*request.secret).map_err(|_| {
            let got = request.secret.len();
            Reason::SecretLength.of("secret", format_args!("{got} bytes, not {SECRET_LEN}"))
        })?;
        let invited = membership.invite(&secret, request.valid_ms).await?;
        let cluster = &membership.node().cluster;
        let file =
            membership.cluster_file().map_err(|error| Reason::OutcomeUnknown.refuse(error.to_string()))?;
        let present = membership.registry();
        let peers = present.nodes().values().filter(|node| node.cosigns());
        Ok(v1::InviteResponse {
            node_id: invited.node.get(),
            expires_at: invited.expires_at.get(),
            cluster_file: file,
            peers: peers
                .map(|node| v1::PeerAddress { node_id: node.node_id, address: node.peer_address.clone() })
                .collect(),
            cluster_id: Bytes::copy_from_slice(cluster.id.as_bytes()),
            hardened: self.is_hardened(),
        })
    }

    async fn set_frozen(
        &self,
        state: FreezeState,
        (ledger, reason): (&str, &str),
        expected: Option<u64>,
        caller: &Caller,
    ) -> Result<v1::FreezeResponse, Problem> {
        let ledger = LedgerName::new(ledger).map_err(|error| Reason::LedgerInvalid.of("ledger", error))?;
        let asked = Freezing { ledger: &ledger, state, reason, expected };
        let Frozen { freeze, size } = freeze(&self.membership_for(caller)?, asked).await?;
        Ok(v1::FreezeResponse { freeze: freeze.map(ledgers::freeze), size: size.get() })
    }

    async fn drop_archived(
        &self,
        asked: v1::DropLedgerRequest,
        caller: &Caller,
    ) -> Result<v1::DropLedgerResponse, Problem> {
        let ledger =
            LedgerName::new(&asked.ledger).map_err(|error| Reason::LedgerInvalid.of("ledger", error))?;
        if ledger.is_system() {
            return Err(Reason::NotFreezable
                .of("ledger", format_args!("{ledger} is internal and cannot be dropped"))
                .into());
        }
        let root = Hash::try_from(asked.log_root.as_ref())
            .map_err(|error| Reason::Malformed.of("log_root", error))?;
        if !is_location(&asked.archive) {
            let problem = format_args!(
                "give an absolute path or s3://BUCKET/PREFIX, without credentials and of at most {MAX_LOCATION} bytes"
            );
            return Err(Reason::LocationInvalid.of("archive", problem).into());
        }
        let dropping = Dropping {
            ledger: &ledger,
            archived: (TreeSize::new(asked.size), root),
            location: &asked.archive,
        };
        let dropped = drop_ledger(&self.membership_for(caller)?, dropping).await?;
        Ok(v1::DropLedgerResponse { archive: dropped.location().to_owned() })
    }

    async fn drain_node(&self, request: v1::DrainRequest) -> Result<v1::DrainResponse, Problem> {
        let (asked, me) = (node("node_id", request.node_id)?, self.parts().node.id);
        if asked != me {
            let problem =
                format!("this is node {me}, not node {asked}: send the call to that node's address");
            return Err(Reason::OtherNode.refuse(problem).into());
        }
        let membership = self.membership()?;
        membership.drain(request.drain).await?;
        Ok(v1::DrainResponse { drained: membership.is_drained() })
    }
}

fn node(field: &str, id: u64) -> Result<NodeId, Problem> {
    match id {
        0 => Err(Reason::NodeIdZero.of(field, "node ids start at 1").into()),
        id => Ok(NodeId::new(id)),
    }
}

fn changed(epoch: Epoch) -> v1::ChangeResponse {
    v1::ChangeResponse { epoch: epoch.get() }
}

#[tonic::async_trait]
impl Admin for Api {
    async fn list_members(
        &self,
        request: Request<v1::ListMembersRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.call("ListMembers", request, |_, _| async move { self.members_now() }).await
    }

    async fn invite(&self, request: Request<v1::InviteRequest>) -> Answer<v1::InviteResponse> {
        let work = |asked, caller| async move { self.invite_node(asked, &caller).await };
        self.administer("Invite", request, work).await
    }

    async fn promote(&self, request: Request<v1::PromoteRequest>) -> Answer<v1::ChangeResponse> {
        let work = |asked: v1::PromoteRequest, caller| async move {
            let id = node("node_id", asked.node_id)?;
            Ok(changed(self.membership_for(&caller)?.promote(id, asked.expected_epoch).await?))
        };
        self.administer("Promote", request, work).await
    }

    async fn remove(&self, request: Request<v1::RemoveRequest>) -> Answer<v1::ChangeResponse> {
        let work = |asked: v1::RemoveRequest, caller| async move {
            let id = node("node_id", asked.node_id)?;
            Ok(changed(self.membership_for(&caller)?.remove(id, asked.expected_epoch, asked.approval).await?))
        };
        self.administer("Remove", request, work).await
    }

    async fn replace(&self, request: Request<v1::ReplaceRequest>) -> Answer<v1::ChangeResponse> {
        let work = |asked: v1::ReplaceRequest, caller| async move {
            let old = node("old_node_id", asked.old_node_id)?;
            let new = node("new_node_id", asked.new_node_id)?;
            Ok(changed(self.membership_for(&caller)?.replace(old, new, asked.expected_epoch).await?))
        };
        self.administer("Replace", request, work).await
    }

    async fn move_nodes(&self, request: Request<v1::MoveNodesRequest>) -> Answer<v1::ChangeResponse> {
        let work = |asked: v1::MoveNodesRequest, caller| async move {
            let moves = asked.nodes.into_iter().map(|moved| {
                let v1::MovedNode { node_id, client_address: client, peer_address: peer } = moved;
                node("nodes.node_id", node_id).map(|node| Move { node, client, peer })
            });
            let moves = moves.collect::<Result<Vec<_>, _>>()?;
            Ok(changed(self.membership_for(&caller)?.move_nodes(&moves, asked.expected_epoch).await?))
        };
        self.administer("MoveNodes", request, work).await
    }

    async fn transfer_leadership(
        &self,
        request: Request<v1::TransferLeadershipRequest>,
    ) -> Answer<v1::TransferLeadershipResponse> {
        let work = |asked: v1::TransferLeadershipRequest, _| async move {
            let to = (asked.node_id != 0).then_some(NodeId::new(asked.node_id));
            let leader = self.membership()?.transfer(to).await?;
            Ok(v1::TransferLeadershipResponse { leader: leader.get() })
        };
        self.administer("TransferLeadership", request, work).await
    }

    async fn freeze(&self, request: Request<v1::FreezeRequest>) -> Answer<v1::FreezeResponse> {
        let work = |asked: v1::FreezeRequest, caller| async move {
            let about = (asked.ledger.as_str(), asked.reason.as_str());
            self.set_frozen(FreezeState::Frozen, about, asked.expected_revision, &caller).await
        };
        self.administer("Freeze", request, work).await
    }

    async fn thaw(&self, request: Request<v1::ThawRequest>) -> Answer<v1::FreezeResponse> {
        let work = |asked: v1::ThawRequest, caller| async move {
            let about = (asked.ledger.as_str(), asked.reason.as_str());
            self.set_frozen(FreezeState::Thawed, about, asked.expected_revision, &caller).await
        };
        self.administer("Thaw", request, work).await
    }

    async fn drop_ledger(&self, request: Request<v1::DropLedgerRequest>) -> Answer<v1::DropLedgerResponse> {
        let work = |asked, caller| async move { self.drop_archived(asked, &caller).await };
        self.administer("DropLedger", request, work).await
    }

    async fn list_access(&self, request: Request<v1::ListAccessRequest>) -> Answer<v1::ListAccessResponse> {
        self.call("ListAccess", request, |_, _| async move { self.access_now() }).await
    }

    async fn change_access(
        &self,
        request: Request<v1::ChangeAccessRequest>,
    ) -> Answer<v1::ChangeAccessResponse> {
        let work = |asked, caller| async move { self.change_access(asked, &caller).await };
        self.administer("ChangeAccess", request, work).await
    }

    async fn harden(&self, request: Request<v1::HardenRequest>) -> Answer<v1::ChangeAccessResponse> {
        let work = |asked, caller| async move { self.write_hardening(asked, &caller).await };
        self.administer("Harden", request, work).await
    }

    async fn accept_restore(
        &self,
        request: Request<v1::AcceptRestoreRequest>,
    ) -> Answer<v1::ChangeAccessResponse> {
        let work = |asked, caller| async move { self.write_acceptance(asked, &caller).await };
        self.administer("AcceptRestore", request, work).await
    }

    async fn expire_ledger(
        &self,
        request: Request<v1::ExpireLedgerRequest>,
    ) -> Answer<v1::ChangeAccessResponse> {
        let work = |asked, caller| async move { self.write_expiry(asked, &caller).await };
        self.administer("ExpireLedger", request, work).await
    }

    async fn report_backup(
        &self,
        request: Request<v1::ReportBackupRequest>,
    ) -> Answer<v1::ReportBackupResponse> {
        let work = |report, _, caller| async move { self.record_backup(report, &caller).await };
        self.call_by("ReportBackup", request, work).await
    }

    async fn depose(&self, request: Request<v1::DeposeRequest>) -> Answer<v1::DeposeResponse> {
        let work = |asked: v1::DeposeRequest, _| async move {
            let leader = self.membership()?.depose(node("node_id", asked.node_id)?, asked.undo).await?;
            let node_id = self.parts().node.id.get();
            Ok(v1::DeposeResponse { node_id, leader: leader.map_or(0, NodeId::get) })
        };
        self.administer("Depose", request, work).await
    }

    async fn drain(&self, request: Request<v1::DrainRequest>) -> Answer<v1::DrainResponse> {
        self.administer("Drain", request, |asked, _| self.drain_node(asked)).await
    }
}
