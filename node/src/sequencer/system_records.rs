//! Transactions in `_system` that this node submits by itself.

use bytes::Bytes;
use prost::Message;
use quorate_core::{name::LedgerName, precondition::Precondition, system::access::CLUSTER};
use quorate_ledger::{
    block::{Put, Request, Write},
    system::LedgerRecord,
};

use crate::{clock::Clock, context::NodeContext};

/// How long such a transaction stays valid, microseconds.
const VALID_US: u64 = 60 * 1_000_000;

/// A request that puts documents if the conditions hold. The idempotency key identifies what is requested.
///
/// # Errors
/// The operating system has no random bytes.
pub(crate) fn request(
    idempotency_key: Bytes,
    documents: Vec<(Vec<u8>, Vec<u8>)>,
    conditions: Vec<Precondition>,
    clock: &Clock,
) -> Result<Request, RandomError> {
    let mut writes = Vec::with_capacity(documents.len());
    for (key, value) in documents {
        let put = Put { salt: salt()?, attributes: Bytes::new(), value: value.into(), expires_at: 0 };
        writes.push(Write { key: key.into(), put: Some(put), erase: None });
    }
    let meta = quorate_proto::v1::TransactionMeta { author: CLUSTER.to_owned() };
    Ok(Request {
        ledger: LedgerName::SYSTEM.to_owned(),
        author: CLUSTER.to_owned(),
        idempotency_key,
        not_after: clock.now().get().saturating_add(VALID_US),
        meta: meta.encode_to_vec().into(),
        meta_salt: salt()?,
        preconditions: conditions.into_iter().map(Into::into).collect(),
        writes,
        credential: Bytes::new(),
    })
}

/// The document by which a ledger is created.
pub(crate) fn ledger_record(node: &NodeContext, name: &LedgerName, log_vkey: String) -> LedgerRecord {
    LedgerRecord { name: name.to_string(), origin: node.cluster.origin.ledger(name).to_string(), log_vkey }
}

/// A random salt, 16 bytes.
///
/// # Errors
/// The operating system has none.
pub(crate) fn salt() -> Result<Bytes, RandomError> {
    let mut salt = [0; 16];
    getrandom::fill(&mut salt).map_err(RandomError)?;
    Ok(Bytes::copy_from_slice(&salt))
}

/// A salt could not be generated.
#[derive(Debug, thiserror::Error)]
#[error("no random bytes from the operating system: {0}")]
pub(crate) struct RandomError(getrandom::Error);
