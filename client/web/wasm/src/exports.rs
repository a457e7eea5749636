//! What JavaScript calls. It writes into buffers that this module owns, so no pointer from outside is ever followed.
#![expect(unsafe_code, reason = "functions are exported by name; there is no unsafe block")]

use std::cell::RefCell;

use quorate_core::answer::KeyRange;
use quorate_core::hash::Hash;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::exchange::{Exchange, Outcome, Stop};
use crate::hashing::Hashers;
use crate::lookup::Lookup;
use crate::reads::{self, Cursor, Page};
use crate::shapes::{self, base64, object};
use crate::{cluster, decisions, incidents, offline, records, releases, trails};

/// A listing, a lookup and a file that is hashed each have an instance of the module to themselves.
#[derive(Default)]
struct Instance {
    inputs: Vec<Vec<u8>>,
    output: String,
    cursor: Cursor,
    lookup: Lookup,
    hashers: Hashers,
}

thread_local! {
    static INSTANCE: RefCell<Instance> = RefCell::default();
}

/// Adds a buffer for the next [`run`]: first the question in JSON, then the answers.
#[unsafe(no_mangle)]
extern "C" fn input(length: usize) -> *mut u8 {
    INSTANCE.with_borrow_mut(|instance| instance.inputs.push_mut(vec![0; length]).as_mut_ptr())
}

/// Uses the buffers up. Gives the length of the JSON at [`output`].
#[unsafe(no_mangle)]
extern "C" fn run() -> usize {
    INSTANCE.with_borrow_mut(|instance| {
        let reply = match instance.answer() {
            Ok(result) => object! {result: result},
            Err(Stop::Need { call, request }) => object! {call: call, request: base64(&request)},
            Err(Stop::Failed { kind, message, evidence }) => {
                object! {kind: kind, message: message, evidence: evidence}
            }
            Err(Stop::UnknownSigners { message, names }) => {
                object! {kind: "unverified", message: message, unknownSigners: names}
            }
        };
        instance.output = reply.to_string();
        instance.output.len()
    })
}

#[unsafe(no_mangle)]
extern "C" fn output() -> *const u8 {
    INSTANCE.with_borrow(|instance| instance.output.as_ptr())
}

impl Instance {
    /// After the last page, the instance can begin another listing.
    fn listed<T>(&mut self, page: Page<T>, shape: fn(T) -> Value) -> Value {
        if page.last {
            self.cursor = Cursor::default();
        }
        page.into_json(shape)
    }

    fn answer(&mut self) -> Outcome<Value> {
        let exchange = &Exchange::new(std::mem::take(&mut self.inputs))?;
        let question = &exchange.question;
        match question.ask.as_str() {
            "hash" => Ok(self.hashers.sha256(&exchange.rest())),
            "hashes" => Ok(self.hashers.all(&exchange.rest())),
            "digest" => Ok(Hash::new(Sha256::digest(exchange.rest().concat()).into()).to_string().into()),
            "policy" => offline::policy(exchange),
            "receipt" => offline::receipt(exchange),
            "origin" => offline::origin(exchange),
            "evidence" => offline::evidence(exchange),
            "ledgerPolicy" => offline::ledger_policy(exchange),
            "releaseStatus" => releases::status(exchange),
            "record" => Ok(records::parse(exchange)),
            "key" => records::key(exchange),
            "trail" => trails::describe(exchange),
            "isRotation" => trails::is_rotation(exchange),
            "statuses" => decisions::statuses(exchange, &mut self.lookup),
            "examine" => decisions::examine(exchange, &mut self.lookup),
            "ranges" => incidents::ranges(exchange, &mut self.lookup),
            "withdrawals" => incidents::withdrawals(exchange, &mut self.lookup),
            "lookupGet" => self.lookup.get(exchange),
            "lookupRead" => self.lookup.read(exchange),
            "get" => Ok(reads::get(exchange)?.1),
            "scan" => {
                let range = KeyRange::prefix(&question.key()?);
                let page = reads::scan(exchange, range, question.limit, &mut self.cursor)?;
                Ok(self.listed(page, shapes::entry))
            }
            "history" => {
                let page = reads::history(exchange, question.key()?, question.limit, &mut self.cursor)?;
                Ok(self.listed(page, shapes::revision))
            }
            "transaction" => reads::transaction(exchange),
            "epochs" => cluster::epochs(exchange),
            "restore" => cluster::is_restore_settled(exchange),
            "listedEvidence" => cluster::listed_evidence(exchange),
            "convictions" => cluster::convictions(exchange),
            "signedRoot" => cluster::signed_root(exchange),
            "status" => cluster::status(exchange),
            "leaves" => cluster::leaves(exchange),
            other => Err(Stop::input(format!(
                "quorate.wasm cannot answer {other}: it is of another version than the script"
            ))),
        }
    }
}
