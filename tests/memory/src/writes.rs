//! Commit and CreateLedger. The transition function validates the requests and decides their outcomes.

use prost::Message as _;
use quorate_core::authorship::SignedMeta;
use quorate_core::name::LedgerName;
use quorate_core::precondition::Precondition;
use quorate_ledger::block;
use quorate_ledger::marks;
use quorate_ledger::outcome::{Rejection, RequestOutcome};
use quorate_model::Shown;
use quorate_proto::v1::{self, write};
use tonic::{Code, Status};

use crate::access;
use crate::errors::{refusal, rejected, unimplemented};
use crate::state::{self, State};
use crate::status::ledger_info;

pub(crate) fn commit(
    state: &mut State,
    author: &str,
    asked: v1::CommitRequest,
) -> Result<v1::CommitResponse, Status> {
    if !asked.signature.is_empty() {
        return Err(unimplemented("signed transactions"));
    }
    let name = writable(&asked.ledger)?;
    state.ledger(&asked.ledger)?.resolve_size(asked.trusted_size, "trusted_size")?;
    let is_certified = asked.wait() != v1::Wait::Committed;
    let mut request = block::Request {
        writes: asked.writes.into_iter().map(to_write).collect(),
        preconditions: asked.preconditions.into_iter().map(to_precondition).collect(),
        ..state::request(&asked.ledger, author, asked.idempotency_key, asked.not_after)
    };
    // As on a node, the retry of a committed request is answered whatever its author may do now.
    if !state.is_before_upgrade && !state.is_known(&request) {
        let salt = marks::admit(state.access(), &request, &name, true, state::META_SALT);
        request.meta_salt = salt.map_err(|denial| rejected(&denial.into()))?.to_vec().into();
    }
    if state.unsigned.contains(author) {
        let meta = SignedMeta { author: author.to_owned(), unsigned: true, ..SignedMeta::default() };
        request.meta = meta.encode_to_vec().into();
    }
    access::sign(state.access(), &name, &mut request);
    let (index, known) = index_of(state.submit(request))?;
    if std::mem::take(&mut state.fails_after_next_commit) {
        state.is_available = false;
        state.loses_next_response = true;
    }
    if std::mem::take(&mut state.loses_next_response) {
        // Without details, like the status of a broken connection, so the client cannot tell what happened.
        return Err(Status::unavailable("the test has dropped the response"));
    }
    let ledger = state.ledger(&asked.ledger)?;
    let mut transaction = ledger.without_values(index, Shown::All);
    let mut checkpoint = None;
    if is_certified {
        checkpoint = Some(ledger.checkpoint(ledger.size(), asked.trusted_size, &state.clock)?);
    } else {
        transaction.path.clear();
    }
    Ok(v1::CommitResponse { transaction: Some(transaction.into()), checkpoint, known })
}

pub(crate) fn create_ledger(
    state: &mut State,
    author: &str,
    asked: v1::CreateLedgerRequest,
) -> Result<v1::CreateLedgerResponse, Status> {
    let name = writable(&asked.ledger)?;
    let request = state::request(LedgerName::SYSTEM, author, asked.idempotency_key, asked.not_after);
    let outcome = state.create_ledger(&name, request);
    if matches!(outcome, RequestOutcome::Rejected(Rejection::Precondition { .. })) {
        let problem = format!("{name} exists already: a name is never used twice");
        return Err(refusal(Code::AlreadyExists, "ledger_exists", "ledger", problem));
    }
    let (index, _) = index_of(outcome)?;
    let transaction = state.ledger(LedgerName::SYSTEM)?.model.transaction_proof(index, Shown::All);
    Ok(v1::CreateLedgerResponse {
        ledger: Some(ledger_info(&asked.ledger, state.ledger(&asked.ledger)?)),
        transaction: Some(transaction.into()),
    })
}

fn writable(name: &str) -> Result<LedgerName, Status> {
    let name = LedgerName::new(name)
        .map_err(|error| refusal(Code::InvalidArgument, "ledger_invalid", "ledger", error))?;
    if name.is_system() {
        let problem = format!("{name} belongs to the cluster itself: clients cannot write to it");
        return Err(refusal(Code::PermissionDenied, "system_ledger", "ledger", problem));
    }
    Ok(name)
}

/// The log index of a request's transaction, and whether an earlier attempt committed it.
fn index_of(outcome: RequestOutcome) -> Result<(u64, bool), Status> {
    match outcome {
        RequestOutcome::Committed(committed) => Ok((committed.index.get(), false)),
        RequestOutcome::Known { index } => Ok((index.get(), true)),
        RequestOutcome::Rejected(rejection) => Err(rejected(&rejection)),
    }
}

fn to_write(asked: v1::Write) -> block::Write {
    match asked.write {
        Some(write::Write::Put(v1::Put { key, value, attributes, expires_at, salt })) => {
            block::Write { key, put: Some(block::Put { salt, attributes, value, expires_at }), erase: None }
        }
        Some(write::Write::Delete(delete)) => block::Write { key: delete.key, put: None, erase: None },
        Some(write::Write::Erase(erase)) => {
            block::Write { key: erase.key, put: None, erase: Some(erase.revision) }
        }
        // The transition function rejects the empty key.
        None => block::Write::default(),
    }
}

fn to_precondition(asked: v1::Precondition) -> block::Precondition {
    Precondition::try_from(asked)
        .expect("a cluster in memory has no logins, and the client sends valid conditions")
        .into()
}
