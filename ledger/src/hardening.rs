//! Applies the rules of a [hardened cluster](quorate_core::system::hardening) to the requests of a block.
//!
//! Authority is checked against the state after the block's earlier requests. A leader therefore gains nothing by putting a request
//! into the same block as the hardening or the revocation that forbids it.
//!
//! The approval of a removal must reach the clients.
//! The leader completes a removal without a signature. If it could omit the approval, or combine the removal with another change,
//! it could make every client refuse the new set.

use prost::{Message as _, bytes::Bytes};
use quorate_core::{
    authorship::SignatureError,
    hash::Hash,
    name::{LedgerName, Origin},
    position::{LogIndex, Micros},
    system::{
        access::{ANONYMOUS, CLUSTER, OPERATOR, Right},
        epochs::COSIGNERS_KEY,
        hardening::{
            AdminMeta, AdminSignature, HardeningError, RecordWrite, SystemTransaction, SystemView,
            request_digest, writes_subject,
        },
        nodes::{NODE_PREFIX, NodeRecord, NodeState},
    },
};

use crate::{access::Denial, block::Request, judge::Facts, signatures};

/// Whether the author of a request is proven by a signature, and not only claimed by the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Signed {
    No,
    /// By a listed or registered key of the author.
    Yes,
    /// By this key, which is a login, for example. The request must be rejected, but [the rules of seals](crate::seals) can give a
    /// more helpful reason.
    ByUnregistered(Hash),
}

/// Checks the authority for a request to `_system` that would get this log index. Returns whether an administrator signed it.
pub(crate) fn authorise_records(
    view: &SystemView<'_>,
    request: &Request,
    facts: &Facts,
    index: LogIndex,
    time: Micros,
) -> Result<bool, Denial> {
    let writes = request.writes.iter().zip(&facts.writes).map(|(write, facts)| RecordWrite {
        key: write.key.clone(),
        revision: facts.newest.map_or(0, |newest| newest.revision.get()).saturating_add(1),
        // Anything but a put is rejected when the record is validated.
        value: write.put.as_ref().map(|put| put.value.clone()).unwrap_or_default(),
    });
    let writes: Vec<RecordWrite> = writes.collect();
    let is_signed =
        view.authorise(&SystemTransaction { index, time, author: &request.author, writes: &writes })?;
    check_pending(view, request)?;
    Ok(is_signed)
}

/// Checks the authority for a request to any other ledger, until the cluster has [signed writes](crate::signed_writes). Its
/// credential, its roles and the signature of a signing key have been checked already.
pub(crate) fn authorise_writes(
    view: &SystemView<'_>,
    request: &Request,
    ledger: &LedgerName,
    time: Micros,
) -> Result<Signed, Denial> {
    let admin_key = verify_admin_signature(view, request, ledger)?;
    let has_request_signature = signatures::SigningKeyMeta::of(request)?.signature.is_some();
    let signing_key = Hash::try_from(&*request.credential).ok().filter(|_| has_request_signature);
    if request.writes.iter().any(|write| write.erase.is_some()) {
        check_erasure(view, request, ledger, admin_key.or(signing_key), time)?;
        return Ok(Signed::Yes);
    }
    if ledger.is_system() {
        check_audit_record(request)?;
        return Ok(Signed::No);
    }
    let is_signed_ledger = view.hardening.is_some_and(|hardening| hardening.requires_signatures(ledger));
    let unsigned = || HardeningError::SignedLedger { ledger: ledger.to_string() };
    let checked = match (admin_key, signing_key) {
        (Some(key), _) if is_signed_ledger => match check_administrator(view, request, &key, time) {
            // Clients try the key that they have. This one needs a signing key, not administrative power.
            Err(HardeningError::NotListed { .. }) => Err(unsigned()),
            checked => checked.map(|()| Signed::Yes),
        },
        (Some(key), _) => match view.signer(&key, time) {
            Err(HardeningError::NotListed { key }) => Ok(Signed::ByUnregistered(key)),
            principal => check_author(request, principal?).map(|()| Signed::Yes),
        },
        (None, Some(_)) => Ok(Signed::Yes),
        (None, None) if is_signed_ledger => Err(unsigned()),
        (None, None) => check_unsigned_author(view, request).map(|()| Signed::No),
    };
    Ok(checked?)
}

/// The refusal of an erasure that has no signature.
#[must_use]
pub fn unsigned_erasure() -> HardeningError {
    HardeningError::SignatureRequired { action: "an erasure".to_owned() }
}

/// The metadata that stores an administrator's signature of this request, and the subject that it must have signed. Returns `None`
/// if the request is malformed.
#[must_use]
pub fn admin_meta(
    request: &Request,
    origin: &Origin,
    signature: AdminSignature,
) -> Option<(AdminMeta, Hash)> {
    let statement = signatures::statement(request, origin.clone())?;
    let digest = request_digest(&statement.preconditions, &request.idempotency_key);
    let meta = AdminMeta { signature: Some(signature), request: Bytes::copy_from_slice(digest.as_bytes()) };
    Some((meta, writes_subject(&digest, statement.not_after, &statement.writes)))
}

/// Returns the key of the administrator's signature in the metadata, if there is one.
pub(crate) fn verify_admin_signature(
    view: &SystemView<'_>,
    request: &Request,
    ledger: &LedgerName,
) -> Result<Option<Hash>, Denial> {
    let meta = AdminMeta::decode(request.meta.clone()).map_err(|_| SignatureError::Malformed("meta"))?;
    let Some(signature) = &meta.signature else { return Ok(None) };
    let origin = &view.origin.ledger(ledger);
    let (expected, subject) =
        admin_meta(request, origin, signature.clone()).ok_or(SignatureError::Malformed("request"))?;
    // Auditors depend on the stored digest.
    if meta != expected {
        return Err(HardeningError::OtherChange.into());
    }
    Ok(Some(signature.verify(origin, &subject)?))
}

fn check_administrator(
    view: &SystemView<'_>,
    request: &Request,
    key: &Hash,
    time: Micros,
) -> Result<(), HardeningError> {
    check_author(request, view.administrator(key, time)?)
}

pub(crate) fn check_author(request: &Request, principal: &str) -> Result<(), HardeningError> {
    // Requests are deduplicated by author, so a leader could otherwise repeat this one under another name.
    if principal != request.author {
        return Err(HardeningError::OtherAuthor {
            author: request.author.clone(),
            principal: principal.to_owned(),
        });
    }
    Ok(())
}

/// Erasing requires the signature of an administrator key, and the role even if access control is disabled.
pub(crate) fn check_erasure(
    view: &SystemView<'_>,
    request: &Request,
    ledger: &LedgerName,
    signed_by: Option<Hash>,
    time: Micros,
) -> Result<(), HardeningError> {
    check_administrator(view, request, &signed_by.ok_or_else(unsigned_erasure)?, time)?;
    let grants = view.grants(&request.author);
    let mut erasures = request.writes.iter().filter(|write| write.erase.is_some());
    let is_granted = erasures.all(|write| {
        grants
            .iter()
            .any(|grant| grant.allows(Right::Erase, ledger) && write.key.starts_with(&grant.key_prefix))
    });
    if is_granted || request.author == OPERATOR {
        return Ok(());
    }
    Err(HardeningError::NotGranted {
        principal: request.author.clone(),
        action: format!("this erasure in ledger {ledger}"),
    })
}

/// Nodes add records to the audit trail, but cannot delete them or make them expire.
pub(crate) fn check_audit_record(request: &Request) -> Result<(), HardeningError> {
    let only_adds =
        request.writes.iter().all(|write| write.put.as_ref().is_some_and(|put| put.expires_at == 0));
    if request.author == CLUSTER && only_adds {
        return Ok(());
    }
    Err(HardeningError::NotGranted {
        principal: request.author.clone(),
        action: "changing the audit trail".to_owned(),
    })
}

/// An unsigned author is the leader's claim, but it must be a possible one. Otherwise, revoking the only signing key of a principal
/// would let the leader write in its name.
fn check_unsigned_author(view: &SystemView<'_>, request: &Request) -> Result<(), HardeningError> {
    let author = request.author.as_str();
    let mut certificate_rules =
        view.issuers.values().filter(|issuer| issuer.is_ca()).flat_map(|issuer| &issuer.rules);
    if !request.credential.is_empty()
        || [ANONYMOUS, OPERATOR].contains(&author)
        || certificate_rules.any(|rule| rule.principal == author)
    {
        return Ok(());
    }
    Err(HardeningError::UnknownAuthor { author: author.to_owned() })
}

/// While a node is leaving, no other may start to leave, and the next set must remove it and carry its approval.
fn check_pending(view: &SystemView<'_>, request: &Request) -> Result<(), HardeningError> {
    let leaving = view.nodes.values().find(|node| node.standing() == NodeState::Leaving);
    let Some(leaving) = leaving.filter(|_| view.hardening.is_some()) else { return Ok(()) };
    let mut puts = request.writes.iter().filter_map(|write| Some((&write.key, write.put.as_ref()?)));
    let nodes: Vec<NodeRecord> = puts
        .clone()
        .filter(|(key, _)| key.starts_with(NODE_PREFIX))
        .filter_map(|(_, put)| NodeRecord::decode(put.value.clone()).ok())
        .collect();
    let is_allowed = match puts.find(|(key, _)| *key == COSIGNERS_KEY) {
        Some((_, set)) => {
            let is_removal =
                |node: &NodeRecord| node.node_id == leaving.node_id && node.standing() == NodeState::Removed;
            set.attributes == leaving.approval && matches!(nodes.as_slice(), [node] if is_removal(node))
        }
        None => nodes.iter().all(|node| node.standing() != NodeState::Leaving),
    };
    is_allowed.then_some(()).ok_or_else(|| HardeningError::InvalidRecord {
        key: COSIGNERS_KEY.escape_ascii().to_string(),
        problem: format!(
            "node {} is leaving, so the next change must remove it and carry its approval",
            leaving.node_id
        ),
    })
}
