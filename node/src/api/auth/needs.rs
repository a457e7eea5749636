//! What each call and each path needs. One that is missing from the [`TABLE`] is for administrators alone.

use bytes::Bytes;
use quorate_core::{
    mark::Authority,
    name::LedgerName,
    seal,
    system::{
        access::{Grant, Right},
        epochs::COSIGNERS_KEY,
        restore::RESTORE_KEY,
    },
};
use quorate_ledger::{access::Access, marks};
use quorate_proto::v1::{self, write::Write};

/// What a call needs in a closed cluster. An open one asks only who changes the cluster itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Need {
    /// Nothing: it tells nothing about any ledger.
    Nothing,
    /// To have any right, on any ledger.
    Known,
    /// A right on the ledger that it names.
    On(Right),
    /// To write to all of the ledger that it creates.
    Create,
    /// To run the cluster, in an open one too.
    Operate,
    /// To decide who may do what, in an open one too.
    Administer,
}

impl Need {
    /// Whether only operators have it in an open cluster: what cannot be undone is not for everybody.
    pub(super) const fn is_of_operators(self) -> bool {
        matches!(self, Self::Operate | Self::Administer | Self::On(Right::Erase))
    }

    /// Whether the call writes a transaction in the caller's name.
    pub(super) const fn has_author(self) -> bool {
        matches!(self, Self::Create | Self::On(Right::Write | Right::Erase))
    }
}

/// Every call of `quorate.v1`, and every path of the HTTP port and the console port. The other services of the client port,
/// `grpc.health.v1.Health` and `grpc.reflection`, tell nothing about any ledger.
pub(in crate::api) const TABLE: &[(&str, Need)] = &[
    ("Commit", Need::On(Right::Write)),
    ("CommitStream", Need::Known),
    ("Get", Need::On(Right::Read)),
    ("GetMany", Need::On(Right::Read)),
    ("Scan", Need::On(Right::Read)),
    ("History", Need::On(Right::Read)),
    // Of a ledger that they may not read, callers get their own transactions.
    ("GetTransaction", Need::On(Right::Prove)),
    ("ListTransactions", Need::On(Right::Log)),
    ("Subscribe", Need::On(Right::Log)),
    ("InclusionProof", Need::On(Right::Prove)),
    ("ConsistencyProof", Need::On(Right::Prove)),
    ("GetCheckpoint", Need::On(Right::Prove)),
    ("CreateLedger", Need::Create),
    ("ListLedgers", Need::Known),
    ("ListEpochs", Need::On(Right::Prove)),
    // The token says who is calling.
    ("Login", Need::Nothing),
    ("Status", Need::Known),
    // Evidence is verified on its own, whoever submits it.
    ("SubmitEvidence", Need::Known),
    ("ListMembers", Need::Operate),
    ("Invite", Need::Operate),
    ("Promote", Need::Operate),
    ("Remove", Need::Operate),
    ("Replace", Need::Operate),
    ("MoveNodes", Need::Operate),
    ("TransferLeadership", Need::Operate),
    ("Drain", Need::Operate),
    ("Depose", Need::Operate),
    ("Freeze", Need::Operate),
    ("Thaw", Need::Operate),
    ("DropLedger", Need::Administer),
    ("ExpireLedger", Need::Administer),
    ("ListAccess", Need::Administer),
    ("ChangeAccess", Need::Administer),
    ("Harden", Need::Administer),
    ("AcceptRestore", Need::Administer),
    // Of `_audit`, which every backup includes.
    ("ReportBackup", Need::On(Right::Read)),
    ("/livez", Need::Nothing),
    ("/readyz", Need::Nothing),
    ("/metrics", Need::Nothing),
    ("/<ledger>/checkpoint", Need::On(Right::Prove)),
    ("/<ledger>/tile/<L>/<N>", Need::On(Right::Prove)),
    ("/<ledger>/tile/entries/<N>", Need::On(Right::Prove)),
    ("/console/<file>", Need::Nothing),
    // These make calls at the client ports, without a key. Each of them is judged there by its own row.
    ("/console/config.json", Need::Nothing),
    ("/console/relay", Need::Nothing),
    ("/console/relay/<call>", Need::Nothing),
];

/// Whether a node serves a path of this form on its console port, where nobody can say who they are.
#[must_use]
pub fn is_for_everybody(path: &str) -> bool {
    need_of(path) == Need::Nothing
}

/// What a call or a path needs.
pub(super) fn need_of(name: &str) -> Need {
    TABLE.iter().find(|(own, _)| *own == name).map_or(Need::Administer, |(_, need)| *need)
}

/// What a call needs with this request.
pub(super) fn need_for(call: &str, subject: &impl Subject) -> Need {
    subject.special_right().map_or_else(|| need_of(call), Need::On)
}

/// What a request says about the ledger that it is for.
pub(in crate::api) trait Subject {
    /// The ledger that it names.
    fn ledger(&self) -> Option<&str> {
        None
    }

    /// The right that it needs in place of what its call needs.
    fn special_right(&self) -> Option<Right> {
        None
    }

    /// The key of the one current document of `_system` that it reads, if it reads nothing else.
    fn document(&self) -> Option<&Bytes> {
        None
    }

    /// The principal that it names as its author.
    fn act_as(&self) -> Option<&str> {
        None
    }

    /// How far the grants of a principal cover its writes.
    fn coverage(&self, _access: &Access, _principal: &str, _ledger: &LedgerName) -> Coverage {
        Coverage::Full
    }
}

/// Whether grants allow a write, as far as that is known before its key is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::api) enum Coverage {
    None,
    /// Only if it creates its key, or amends one that is not sealed.
    IfItAdds,
    Full,
}

/// The subject of a call that names its ledgers later.
pub(in crate::api) struct AnyLedger;

impl Subject for AnyLedger {}

macro_rules! subjects {
    ($($request:ident $(($right:expr))?),*; $($other:ty),*) => {
        $(impl Subject for v1::$request {
            fn ledger(&self) -> Option<&str> {
                Some(&self.ledger)
            }
            $(fn special_right(&self) -> Option<Right> {
                $right(self)
            })?
        })*
        $(impl Subject for $other {})*
    };
}

impl Subject for v1::CommitRequest {
    fn ledger(&self) -> Option<&str> {
        Some(&self.ledger)
    }

    fn special_right(&self) -> Option<Right> {
        self.writes.iter().any(|write| matches!(write.write, Some(Write::Erase(_)))).then_some(Right::Erase)
    }

    fn act_as(&self) -> Option<&str> {
        self.preconditions.last()?.act_as()
    }

    fn coverage(&self, access: &Access, principal: &str, ledger: &LedgerName) -> Coverage {
        let (grants, held) = (access.grants(principal), marks::authority_of(access, principal, ledger));
        let writes = self.writes.iter().filter_map(|write| write.write.as_ref());
        writes.map(|write| coverage(write, grants, held, ledger)).min().unwrap_or(Coverage::Full)
    }
}

fn coverage(write: &Write, grants: &[Grant], held: Authority, ledger: &LedgerName) -> Coverage {
    let may = |right, key: &[u8]| {
        grants.iter().any(|grant| grant.allows(right, ledger) && key.starts_with(&grant.key_prefix))
    };
    match write {
        Write::Put(put)
            if marks::check_put(held, &put.key, &put.attributes, put.expires_at != 0).is_err() =>
        {
            Coverage::None
        }
        Write::Delete(delete) if marks::check_delete(held, &delete.key).is_err() => Coverage::None,
        Write::Erase(erase) if may(Right::Erase, &erase.key) => Coverage::Full,
        Write::Delete(delete) if seal::may_replace(grants, ledger, &delete.key) => Coverage::Full,
        Write::Put(put) if seal::may_replace(grants, ledger, &put.key) => Coverage::Full,
        Write::Put(put)
            if may(Right::Write, &put.key) && put.expires_at == 0 && !seal::is_reserved(&put.key) =>
        {
            Coverage::IfItAdds
        }
        _ => Coverage::None,
    }
}

impl Subject for v1::GetRequest {
    fn ledger(&self) -> Option<&str> {
        Some(&self.ledger)
    }

    fn document(&self) -> Option<&Bytes> {
        let is_current = self.options.as_ref().is_none_or(|options| options.at.is_none());
        (self.ledger == LedgerName::SYSTEM && is_current).then_some(&self.key)
    }
}

impl Subject for v1::GetManyRequest {
    fn ledger(&self) -> Option<&str> {
        Some(&self.ledger)
    }

    /// Clients read the state of a restore together with the cosigner set, which `ListEpochs` shows them anyway.
    fn document(&self) -> Option<&Bytes> {
        let is_current = self.options.as_ref().is_none_or(|options| options.at.is_none());
        let reads_restore = self.ledger == LedgerName::SYSTEM && self.keys == [RESTORE_KEY, COSIGNERS_KEY];
        self.keys.first().filter(|_| is_current && reads_restore)
    }
}

impl Subject for v1::ReportBackupRequest {
    fn ledger(&self) -> Option<&str> {
        Some(LedgerName::AUDIT)
    }
}

subjects! {
    ListTransactionsRequest (|asked: &Self| asked.contents.then_some(Right::Read)),
    SubscribeRequest (|asked: &Self| asked.contents.then_some(Right::Read)),
    ScanRequest, HistoryRequest, GetTransactionRequest, InclusionProofRequest,
    ConsistencyProofRequest, GetCheckpointRequest, CreateLedgerRequest, FreezeRequest, ThawRequest,
    DropLedgerRequest;
    v1::LoginRequest, v1::ListLedgersRequest, v1::ListEpochsRequest, v1::StatusRequest, v1::ListMembersRequest,
    v1::InviteRequest, v1::PromoteRequest, v1::RemoveRequest, v1::ReplaceRequest, v1::MoveNodesRequest,
    v1::TransferLeadershipRequest, v1::DrainRequest, v1::DeposeRequest, v1::ListAccessRequest, v1::ChangeAccessRequest,
    v1::HardenRequest, v1::AcceptRestoreRequest, v1::ExpireLedgerRequest,
    v1::SubmitEvidenceRequest, tonic::Streaming<v1::CommitStreamRequest>
}
