//! Validates requests that write.

use bytes::Bytes;
use quorate_core::{
    authorship::BatchSignature,
    batch,
    entry::MAX_OPS,
    name::LedgerName,
    position::TreeSize,
    precondition::Precondition,
    system::{access::AUDIT_LOGIN_PREFIX, login::LOGIN_PREFIX},
};
use quorate_ledger::block::{self, MAX_ATTRIBUTES, MAX_PRECONDITIONS};
use quorate_proto::{convert::InvalidCondition, v1};
use tonic::Status;

use super::field;
use crate::{api::errors::Reason, signer::Requirement};

/// Length of a salt, bytes.
const SALT: usize = 16;

/// Length of a signature, bytes.
const SIGNATURE: usize = 64;

/// The longest ECDSA P-256 signature in ASN.1 DER, bytes.
const MAX_ECDSA_SIGNATURE: usize = 72;

/// Longest document that announces a key, bytes.
const MAX_ANNOUNCEMENT: usize = 256;

/// Limits that are replicated settings of the cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WriteLimits {
    /// Largest value, bytes.
    pub(crate) value_len: u32,
}

/// A valid request for one transaction.
#[derive(Debug)]
pub(crate) struct CheckedCommit {
    pub(crate) ledger: LedgerName,
    pub(crate) idempotency_key: Bytes,
    pub(crate) not_after: u64,
    /// In the client's order. The salt of a put is empty where the client sent none.
    pub(crate) writes: Vec<block::Write>,
    pub(crate) preconditions: Vec<Precondition>,
    pub(crate) signature: Option<SentSignature>,
    /// Whether the answer waits for certification.
    pub(crate) certified: bool,
    pub(crate) trusted: TreeSize,
    pub(crate) need: Requirement,
}

/// The signature of a request, of which only the form is checked.
#[derive(Debug)]
pub(crate) enum SentSignature {
    OfSigningKey(Bytes),
    /// It lacks the fields that follow from the request.
    OfBatch(BatchSignature),
}

/// A valid request for a new ledger.
#[derive(Debug)]
pub(crate) struct CheckedCreate {
    pub(crate) ledger: LedgerName,
    pub(crate) idempotency_key: Bytes,
    pub(crate) not_after: u64,
}

impl CheckedCommit {
    pub(crate) fn new(request: v1::CommitRequest, limits: WriteLimits) -> Result<Self, Status> {
        let ledger = match field::ledger(&request.ledger)? {
            system if system == LedgerName::system() && announces_key(&request) => system,
            audit if audit == LedgerName::audit() && erases_logins(&request) => audit,
            _ => writable(&request.ledger)?,
        };
        field::idempotency_key(&request.idempotency_key, "idempotency_key")?;
        let not_after = field::not_after(request.not_after)?;
        let certified = match v1::Wait::try_from(request.wait) {
            Ok(v1::Wait::Unspecified | v1::Wait::Certified) => true,
            Ok(v1::Wait::Committed) => false,
            Err(_) => {
                let problem = format_args!("{} is neither WAIT_COMMITTED nor WAIT_CERTIFIED", request.wait);
                return Err(Reason::WaitUnknown.of("wait", problem));
            }
        };
        Ok(Self {
            ledger,
            not_after,
            signature: signature(&request)?,
            writes: writes(request.writes, limits)?,
            preconditions: preconditions(request.preconditions)?,
            idempotency_key: request.idempotency_key,
            certified,
            trusted: TreeSize::new(request.trusted_size),
            need: field::need((request.min_cosigners, &request.witnesses, request.min_witnesses), "")?,
        })
    }
}

impl CheckedCreate {
    pub(crate) fn new(request: v1::CreateLedgerRequest) -> Result<Self, Status> {
        let ledger = writable(&request.ledger)?;
        field::idempotency_key(&request.idempotency_key, "idempotency_key")?;
        let not_after = field::not_after(request.not_after)?;
        Ok(Self { ledger, idempotency_key: request.idempotency_key, not_after })
    }
}

/// Parses the name of a ledger that clients may write to.
fn writable(name: &str) -> Result<LedgerName, Status> {
    let ledger = field::ledger(name)?;
    if ledger.is_system() {
        let problem = format_args!("{ledger} belongs to the cluster itself: clients cannot write to it");
        return Err(Reason::SystemLedger.of("ledger", problem));
    }
    Ok(ledger)
}

/// Whether this is all that callers may write to `_system`: which key a token is good for (see `LoginRequest`).
fn announces_key(request: &v1::CommitRequest) -> bool {
    let [v1::Write { write: Some(v1::write::Write::Put(put)) }] = &*request.writes else { return false };
    let is_small = put.value.len() <= MAX_ANNOUNCEMENT && put.attributes.is_empty();
    // Of other keys, an outcome would tell whether they exist.
    let asks_only = request.preconditions.iter().all(|precondition| precondition.key == put.key);
    is_small && asks_only && put.key.starts_with(LOGIN_PREFIX)
}

/// Whether a transaction only erases records of logins, which hold personal data. Nothing else in `_audit` can be erased.
fn erases_logins(request: &v1::CommitRequest) -> bool {
    let erases_login = |write: &v1::Write| matches!(&write.write, Some(v1::write::Write::Erase(erase)) if erase.key.starts_with(AUDIT_LOGIN_PREFIX.as_bytes()));
    !request.writes.is_empty() && request.writes.iter().all(erases_login)
}

fn signature(request: &v1::CommitRequest) -> Result<Option<SentSignature>, Status> {
    let signature = match (request.signature.len(), &request.author_signature) {
        (0, None) => return Ok(None),
        (0, Some(signature)) => SentSignature::OfBatch(batch_signature(signature.clone())?),
        (SIGNATURE, None) => SentSignature::OfSigningKey(request.signature.clone()),
        (_, Some(_)) => {
            return Err(Reason::SignatureInvalid.of("signature", "the request also has author_signature"));
        }
        (len, None) => {
            return Err(
                Reason::SignatureInvalid.of("signature", format_args!("{len} bytes, not {SIGNATURE}"))
            );
        }
    };
    let lacks_salt =
        |write: &v1::Write| matches!(&write.write, Some(v1::write::Write::Put(put)) if put.salt.is_empty());
    if let Some(position) = request.writes.iter().position(lacks_salt) {
        let problem = "missing: the signature covers it, so the client has to draw it";
        return Err(Reason::SaltLength.of(format!("writes[{position}].put.salt"), problem));
    }
    Ok(Some(signature))
}

fn batch_signature(sent: v1::AuthorSignature) -> Result<BatchSignature, Status> {
    let v1::AuthorSignature { public_key, signature, nonce, path } = sent;
    let invalid =
        |field, problem: &str| Err(Reason::SignatureInvalid.of(format!("author_signature.{field}"), problem));
    if signature.len() > MAX_ECDSA_SIGNATURE {
        return invalid("signature", "it is longer than any Ed25519 or ECDSA P-256 signature");
    }
    if nonce.len() != size_of::<batch::Nonce>() {
        return invalid("nonce", "it must have 16 bytes");
    }
    if !path.len().is_multiple_of(32) || path.len() / 32 > batch::MAX_PATH {
        return invalid("path", "it must consist of up to 8 hashes of 32 bytes");
    }
    Ok(BatchSignature { public_key, signature, nonce, path, ..BatchSignature::default() })
}

fn writes(writes: Vec<v1::Write>, limits: WriteLimits) -> Result<Vec<block::Write>, Status> {
    if writes.is_empty() {
        return Err(
            Reason::WritesEmpty.of("writes", format_args!("empty: a transaction has 1 to {MAX_OPS} writes"))
        );
    }
    if writes.len() > MAX_OPS {
        let problem = format_args!("{} writes: a transaction has at most {MAX_OPS}", writes.len());
        return Err(Reason::TooManyWrites.of("writes", problem));
    }
    let writes = writes.into_iter().enumerate();
    let checked: Vec<_> =
        writes.map(|(position, write)| one_write(position, write, limits)).collect::<Result<_, _>>()?;
    let mut keys: Vec<(&Bytes, usize)> = checked.iter().map(|write| &write.key).zip(0..).collect();
    keys.sort_unstable();
    let again = keys.windows(2).filter(|pair| pair[0].0 == pair[1].0).map(|pair| pair[1].1);
    if let Some(position) = again.min() {
        let name = match &checked[position] {
            block::Write { put: Some(_), .. } => "put",
            block::Write { erase: Some(_), .. } => "erase",
            _ => "delete",
        };
        let problem = "another write has the same key: a key occurs at most once in a transaction";
        return Err(Reason::KeyDuplicate.of(format!("writes[{position}].{name}.key"), problem));
    }
    Ok(checked)
}

fn one_write(position: usize, write: v1::Write, limits: WriteLimits) -> Result<block::Write, Status> {
    match write.write {
        None => {
            let problem = "neither a put nor a delete nor an erase";
            Err(Reason::WriteMissing.of(format!("writes[{position}]"), problem))
        }
        Some(v1::write::Write::Erase(erase)) => {
            field::key(&erase.key, || format!("writes[{position}].erase.key"))?;
            if erase.revision == 0 {
                let problem = "0: say which write's value to erase, from 1";
                return Err(Reason::RevisionMissing.of(format!("writes[{position}].erase.revision"), problem));
            }
            Ok(block::Write { key: erase.key, put: None, erase: Some(erase.revision) })
        }
        Some(v1::write::Write::Delete(delete)) => {
            field::key(&delete.key, || format!("writes[{position}].delete.key"))?;
            Ok(block::Write { key: delete.key, put: None, erase: None })
        }
        Some(v1::write::Write::Put(put)) => {
            field::key(&put.key, || format!("writes[{position}].put.key"))?;
            check_put(&put, limits).map_err(|(reason, name, problem)| {
                reason.of(format!("writes[{position}].put.{name}"), problem)
            })?;
            let v1::Put { key, value, attributes, expires_at, salt } = put;
            let put = Some(block::Put { salt, attributes, value, expires_at });
            Ok(block::Write { key, put, erase: None })
        }
    }
}

fn check_put(put: &v1::Put, limits: WriteLimits) -> Result<(), (Reason, &'static str, String)> {
    let value = put.value.len();
    if u32::try_from(value).map_or(true, |len| len > limits.value_len) {
        let problem = format!("{value} bytes: this cluster takes values of at most {}", limits.value_len);
        return Err((Reason::ValueTooLong, "value", problem));
    }
    let attributes = put.attributes.len();
    if attributes > MAX_ATTRIBUTES {
        let problem = format!("{attributes} bytes: attributes have at most {MAX_ATTRIBUTES}");
        return Err((Reason::AttributesTooLong, "attributes", problem));
    }
    let salt = put.salt.len();
    if salt != 0 && salt != SALT {
        let problem = format!("{salt} bytes: a salt has {SALT}, or is left out");
        return Err((Reason::SaltLength, "salt", problem));
    }
    Ok(())
}

fn preconditions(mut preconditions: Vec<v1::Precondition>) -> Result<Vec<Precondition>, Status> {
    // Authorization has already made this principal the author.
    preconditions.pop_if(|last| last.act_as().is_some());
    if preconditions.len() > MAX_PRECONDITIONS {
        let problem = format_args!("{} preconditions: at most {MAX_PRECONDITIONS}", preconditions.len());
        return Err(Reason::TooManyPreconditions.of("preconditions", problem));
    }
    preconditions.into_iter().enumerate().map(|(position, one)| precondition(position, one)).collect()
}

fn precondition(position: usize, precondition: v1::Precondition) -> Result<Precondition, Status> {
    field::key(&precondition.key, || format!("preconditions[{position}].key"))?;
    Precondition::try_from(precondition).map_err(|invalid| {
        let field = format!("preconditions[{position}]");
        match invalid {
            InvalidCondition::Missing => {
                Reason::ConditionMissing.of(field, "no condition: say what must hold for the key")
            }
            InvalidCondition::ActAs => {
                let problem =
                    "act_as must be true and the last precondition, with the name of a principal as its key";
                Reason::ConditionMissing.of(field, problem)
            }
            InvalidCondition::False(name) => {
                let problem = "false: only true can be asked for; its opposite is another condition";
                Reason::ConditionFalse.of(format!("{field}.{name}"), problem)
            }
        }
    })
}
