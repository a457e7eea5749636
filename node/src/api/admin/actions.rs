//! Administrative actions, and what the [audit trail](crate::audit_trail) keeps of each.
//!
//! Contract: an action that changes what is replicated is recorded *before* it begins, with the outcome `unknown`; its outcome
//! is the next revision of the same key. So whatever crashes, none is done without a record. Draining and moving the lead have
//! to work when nothing can be written: they are recorded afterwards, and so is closing an open cluster.

use std::future::Future;

use prost::Message as _;
use quorate_core::{
    hash::Hash,
    name::LedgerName,
    system::{
        access::{OPERATOR, credential_id, validate_principal},
        dropped::is_location,
        hardening::{AdminKey, HardeningRecord},
    },
};
use quorate_proto::{convert, v1};
use scopeguard::ScopeGuard;
use serde_json::{Value, json};

use crate::{
    api::{
        auth::caller::Caller,
        errors::{Problem, Reason},
        interface::Api,
    },
    audit_trail::MAX_RECORD,
};

/// The most bytes of a backup's destination that are recorded.
const MAX_DESTINATION: usize = 1_024;

const ERASE: &str = "erase";

/// What somebody asked for, without secrets.
pub(in crate::api) struct Action {
    name: &'static str,
    details: Value,
    /// Whether it is not done unless it can be recorded.
    is_recorded_first: bool,
}

impl Action {
    fn new(name: &'static str, details: Value) -> Self {
        // `_system` has all of it.
        let details =
            if details.to_string().len() > MAX_RECORD / 2 { json!({ "too_long": true }) } else { details };
        Self { name, details, is_recorded_first: true }
    }

    fn recorded_afterwards(self) -> Self {
        Self { is_recorded_first: false, ..self }
    }

    /// Whether the action changes replicated state, and so needs a signature in a hardened cluster.
    pub(super) const fn is_replicated(&self) -> bool {
        self.is_recorded_first
    }

    fn record(&self, caller: &Caller, outcome: &str) -> Value {
        let mut record = json!({
            "action": self.name,
            "by": caller.name,
            "key_id": caller.shown_key.map(|key| key.to_string()),
            "details": self.details,
            "outcome": outcome,
        });
        if let Some(issuer) = &caller.issuer {
            record["issuer"] = issuer.as_str().into();
        }
        record
    }

    /// The keys stay in their own ledger, whose log names them.
    pub(in crate::api) fn erase(request: &v1::CommitRequest) -> Option<Self> {
        let erases = |write: &&v1::Write| matches!(write.write, Some(v1::write::Write::Erase(_)));
        let values = request.writes.iter().filter(erases).count();
        (values > 0).then(|| Self::new(ERASE, json!({ "ledger": request.ledger, "values": values })))
    }
}

/// A request that changes the cluster.
pub(in crate::api) trait Administrative {
    fn action(&self) -> Action;
}

macro_rules! actions {
    ($($request:ident($asked:ident) => $action:expr;)*) => {
        $(impl Administrative for v1::$request {
            fn action(&self) -> Action {
                let $asked = self;
                $action
            }
        })*
    };
}

actions! {
    InviteRequest(asked) => Action::new("invite", json!({ "valid_ms": asked.valid_ms }));
    PromoteRequest(asked) => Action::new("promote", json!({ "node": asked.node_id }));
    RemoveRequest(asked) => Action::new("remove", json!({ "node": asked.node_id }));
    ReplaceRequest(asked) => Action::new("replace", json!({ "node": asked.old_node_id, "by": asked.new_node_id }));
    MoveNodesRequest(asked) => Action::new("move", json!({ "nodes": each(&asked.nodes, moved) }));
    FreezeRequest(asked) => Action::new("freeze", json!({ "ledger": asked.ledger, "reason": asked.reason }));
    ThawRequest(asked) => Action::new("thaw", json!({ "ledger": asked.ledger, "reason": asked.reason }));
    DropLedgerRequest(asked) => {
        // A location that is refused may contain a password.
        let archive = Some(&asked.archive).filter(|location| is_location(location));
        Action::new("drop", json!({ "ledger": asked.ledger, "size": asked.size, "archive": archive }))
    };
    ChangeAccessRequest(asked) => Action::new("access", access(asked));
    HardenRequest(asked) => Action::new("harden", hardening(asked));
    AcceptRestoreRequest(asked) => Action::new("accept-restore", json!({ "reason": asked.reason }));
    ExpireLedgerRequest(asked) => Action::new("expire", json!({ "ledger": asked.ledger }));
    TransferLeadershipRequest(asked) => Action::new("transfer", json!({ "to": asked.node_id })).recorded_afterwards();
    DeposeRequest(asked) => {
        Action::new("depose", json!({ "node": asked.node_id, "undo": asked.undo })).recorded_afterwards()
    };
    DrainRequest(asked) => {
        Action::new("drain", json!({ "node": asked.node_id, "drain": asked.drain })).recorded_afterwards()
    };
}

fn each<T>(items: &[T], shown: impl Fn(&T) -> Value) -> Value {
    items.iter().map(shown).collect()
}

fn moved(node: &v1::MovedNode) -> Value {
    json!({ "node": node.node_id, "client_address": node.client_address, "peer_address": node.peer_address })
}

fn access(change: &v1::ChangeAccessRequest) -> Value {
    let grant = |grant: &v1::Grant| json!({ "role": grant.role, "ledger": grant.ledger, "key_prefix": grant.key_prefix.escape_ascii().to_string() });
    let key = |key: &v1::Credential| {
        let id = credential_id(&key.public_key).to_string();
        json!({ "key_id": id, "principal": name(&key.principal), "revoked": key.revoked, "signs": key.signs })
    };
    json!({
        "closed": change.closed,
        "principals": each(&change.principals, |one| json!({ "name": name(&one.name), "grants": each(&one.grants, grant) })),
        "keys": each(&change.credentials, key),
        "issuers": each(&change.issuers, |issuer| json!({ "name": issuer.name, "rules": issuer.rules.len() })),
        "revoked_keys": each(&change.revoked_keys, |id| key_id(id)),
    })
}

fn hardening(request: &v1::HardenRequest) -> Value {
    let record = HardeningRecord::decode(request.record.clone()).unwrap_or_default();
    let key = |key: &AdminKey| {
        let principal = if key.principal == OPERATOR { Some(OPERATOR) } else { name(&key.principal) };
        json!({ "key_id": key.id().to_string(), "principal": principal })
    };
    json!({
        "keys": each(&record.keys, key),
        "recovery_key_id": record.recovery_key_id().to_string(),
        "signed_ledgers": record.signed_ledgers,
        "revoked_keys": each(&request.revoked_keys, |id| key_id(id)),
    })
}

fn key_id(id: &[u8]) -> Value {
    json!(Hash::try_from(id).ok().map(|id| id.to_string()))
}

/// A mail address is refused as a name so that it is not kept permanently. The record of that refusal must not keep it either.
fn name(principal: &str) -> Option<&str> {
    validate_principal(principal).is_ok().then_some(principal)
}

impl Api {
    /// Whether actions are recorded. Once there is a trail, disabling access control does not interrupt it.
    fn keeps_trail(&self) -> bool {
        let view = self.view();
        view.cluster().access.is_closed() || view.ledger(&LedgerName::audit()).is_some()
    }

    /// Records a backup as its client reports it. A node cannot tell a backup from other reads.
    pub(in crate::api) async fn record_backup(
        &self,
        mut report: v1::ReportBackupRequest,
        caller: &Caller,
    ) -> Result<v1::ReportBackupResponse, Problem> {
        let Some(trail) = self.parts().audit_trail.as_ref().filter(|_| self.keeps_trail()) else {
            return Ok(v1::ReportBackupResponse {});
        };
        if !self.0.backup_reports.admit(caller.address, self.parts().node.clock.monotonic()) {
            return Err(Reason::RateLimited
                .refuse("too many backups were reported: try again in a few seconds")
                .into());
        }
        self.check_space()?;
        report.destination.truncate(report.destination.floor_char_boundary(MAX_DESTINATION));
        let details = json!({ "destination": report.destination, "added": report.added, "encrypted": report.encrypted });
        trail
            .write_now(&trail.record("actions", Action::new("backup", details).record(caller, "done")))
            .await?;
        Ok(v1::ReportBackupResponse {})
    }

    /// Does the work of an action, and records it if the cluster keeps a trail before or after it. An erasure starts the trail.
    pub(in crate::api) async fn recorded<A>(
        &self,
        action: Action,
        caller: &Caller,
        work: impl Future<Output = Result<A, Problem>>,
    ) -> Result<A, Problem> {
        let Some(trail) = &self.parts().audit_trail else { return work.await };
        let record = trail.record("actions", action.record(caller, "unknown"));
        let is_begun = action.is_recorded_first && (self.keeps_trail() || action.name == ERASE);
        if is_begun {
            trail.write_now(&record).await?;
        }
        // A call is dropped when its caller hangs up or its time ends, but the action may have taken effect by then.
        let record = scopeguard::guard(record, |record| {
            if !is_begun && self.keeps_trail() {
                trail.write_later(record);
            }
        });
        let result = work.await;
        let mut record = ScopeGuard::into_inner(record);
        let outcome = outcome(&result);
        // Who is sent on to the leader asks again there.
        if is_begun || (self.keeps_trail() && outcome != "not_leader") {
            record.value["outcome"] = outcome.into();
            let from = caller.address.map(tracing::field::display);
            tracing::info!(from, record = %record.value, "administrative action");
            trail.write_soon(record).await;
        }
        result
    }
}

/// `done`, the reason of a refusal that had no effect, or `unknown`.
fn outcome<A>(result: &Result<A, Problem>) -> String {
    let refusal = match result {
        Ok(_) => return "done".to_owned(),
        Err(Problem::Refused(status)) => convert::detail(status),
        Err(Problem::Outdated | Problem::Fault(_)) => None,
    };
    refusal.filter(|detail| detail.no_effect).map_or_else(|| "unknown".to_owned(), |detail| detail.reason)
}
