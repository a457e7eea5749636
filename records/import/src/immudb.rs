//! A database of a running immudb server as a source: its transactions up to the state that it has when it is opened.
//!
//! Contract: transactions are read a page at a time. Before any of a page is given out, every value hashes to its entry, the
//! entries to their header, each header continues the one before, and the last one is proven to be in the state.

mod connection;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod proof;
mod settings;
mod wire;

use std::collections::HashMap;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message as _;
use quorate_base::time::clock;
use quorate_client::files::read_text;
use quorate_client::{Hash, Micros, PutOptions};
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, parse_x509_pem};

use self::connection::{Connection, Failure};
use self::proof::Flaw;
use self::wire::{
    EntriesSpec, ONLY_DIGEST, RAW_VALUE, State, Tx, TxEntry, TxList, TxScanRequest, VerifiableTx,
    VerifiableTxRequest,
};
use crate::error::Error;
use crate::event::{Event, Observer};
use crate::source::{Entry, Identity, Mode, Opened, Reader, Sink, Survey, Unit};

pub use reqwest::Url;

pub use self::connection::Server;
pub use self::settings::Settings;

/// Most transactions that immudb sends at once.
const MAX_PAGE: u32 = 1_000;
/// Pages grow until they have about so many bytes.
const PAGE_BYTES: usize = 2 << 20;
/// How far the server's clock may be ahead when it says that a value has expired.
const CLOCK_SLACK_S: u64 = 300;
const REFERENCE: &str = "application/vnd.immudb.reference";

/// An immudb database to import.
#[derive(Clone)]
pub struct Options {
    /// The server and the credentials.
    pub server: Server,
    /// A PEM file with the public key that must have signed the server's state.
    pub public_key: Option<PathBuf>,
    /// A transaction and its accumulated hash, which the history must contain.
    pub state: Option<(NonZeroU64, Hash)>,
    /// The first transaction to import: 1, unless older values were truncated.
    pub from: NonZeroU64,
}

pub(crate) struct Database {
    connection: Connection,
    state: State,
    first: u64,
}

impl Database {
    pub(crate) fn open(options: &Options, observer: Observer<'_>) -> Result<Opened, Error> {
        let key = options.public_key.as_deref().map(public_key).transpose()?;
        let Server { database, address, username, .. } = &options.server;
        observer(Event::Hint(&format!("connecting to the database {database} at {address} as {username}")));
        let connection = Connection::open(&options.server)?;
        let state: State = connection.call("CurrentState", &()).map_err(|failure| {
            failure.into_error("read the state", "check that the user may read the database")
        })?;
        let mut checked = vec!["hashes", "chain", "proofs"];
        checked.extend(key.as_ref().map(|_| "signature"));
        checked.extend(options.state.map(|_| "given_state"));
        let survey = Survey {
            kind: "immudb",
            units: "transactions",
            first: options.from.get(),
            last: state.tx,
            digests: vec![("state_hash", hex::encode(&state.hash))],
            checked,
            unverified: 0,
        };
        let mode = Mode::History(Identity::Chained { name: format!("immudb/{}", options.server.database) });
        let database = Self { connection, state, first: survey.first };
        database.check_state(options, key.as_deref()).inspect_err(|_| database.close())?;
        if key.is_none() && options.state.is_none() {
            observer(Event::Hint(
                "the state of immudb is taken as the server reports it; --public-key and --state check it",
            ));
        }
        Ok(Opened { survey, mode, amendments: None, doubt: None, reader: Box::new(database) })
    }

    fn check_state(&self, options: &Options, key: Option<&[u8]>) -> Result<(), Error> {
        let last = self.state.tx;
        if let Some(key) = key {
            proof::check_signature(&self.state, &options.server.database, key)
                .map_err(|flaw| Error::unverified(flaw, "check the address and --public-key"))?;
        }
        if options.from.get() > last.max(1) {
            return Err(Error::rejected(
                format!("the database ends with transaction {last}"),
                "give a smaller --from",
            ));
        }
        match options.state.map(|(id, hash)| (id.get(), hash)) {
            Some((id, _)) if id > last => Err(unproven(id, Flaw::AfterEnd)),
            Some((id, hash)) => self.prove(id, hash),
            None => Ok(()),
        }
    }

    fn prove(&self, id: u64, accumulated: Hash) -> Result<(), Error> {
        let request =
            VerifiableTxRequest { tx: self.state.tx, prove_since: id, entries: Some(EntriesSpec::default()) };
        let answer: VerifiableTx = self.connection.call("VerifiableTxById", &request).map_err(|failure| {
            failure.into_error(&format!("get the proof of transaction {id}"), "run the same command again")
        })?;
        proof::check_in_state(id, accumulated, &answer.proof, &self.state).map_err(|flaw| unproven(id, flaw))
    }

    /// Transactions with all their entries, and with the values that the server gives.
    fn page(&self, first: u64, limit: u32) -> Result<TxList, Failure> {
        let scan =
            |entries| self.connection.call::<TxList>("TxScan", &TxScanRequest { first, limit, entries });
        let page = scan(Some(EntriesSpec {
            keys: Some(RAW_VALUE),
            sorted_sets: Some(ONLY_DIGEST),
            sql: Some(ONLY_DIGEST),
        }))?;
        if page.txs.iter().all(|tx| u32::try_from(tx.entries.len()) == Ok(tx.header.entries)) {
            return Ok(page);
        }
        // Documents and expired entries are sent only if no value is asked for.
        let entries = page.txs.into_iter().flat_map(|tx| tx.entries).filter(|entry| !entry.value.is_empty());
        let values: HashMap<Bytes, Bytes> = entries.map(|entry| (entry.value_hash, entry.value)).collect();
        let mut whole = scan(None)?;
        for entry in whole.txs.iter_mut().flat_map(|tx| &mut tx.entries) {
            entry.value = values.get(&entry.value_hash).cloned().unwrap_or_default();
        }
        Ok(whole)
    }
}

impl Reader for Database {
    fn read(&self, from: u64, sink: Sink<'_>) -> Result<(), Error> {
        let (mut next, mut size, mut previous) = (from.max(self.first), 1, None);
        while next <= self.state.tx {
            let limit = u32::try_from(self.state.tx - next + 1).map_or(size, |left| left.min(size));
            let page = match self.page(next, limit) {
                Ok(page) => page,
                // Either the page is too large, or this finds the transaction that cannot be read.
                Err(Failure::TooLarge | Failure::Refused(_)) if limit > 1 => {
                    size = limit / 2;
                    continue;
                }
                Err(failure) => {
                    let advice = "if the database was truncated, give its first whole transaction with --from; otherwise \
                                  look at the server's log, and run the same command again";
                    return Err(failure.into_error(&format!("read transaction {next}"), advice));
                }
            };
            size = if page.encoded_len() < PAGE_BYTES { MAX_PAGE.min(size * 2) } else { size.div_ceil(2) };
            let mut units = Vec::with_capacity(page.txs.len());
            for (id, tx) in (next..=self.state.tx).zip(page.txs) {
                let unit = unit(id, previous, tx).map_err(|flaw| unproven(id, flaw))?;
                previous = Some(unit.digest);
                units.push(unit);
            }
            let last = units.last().ok_or_else(|| unproven(next, Flaw::NotSent))?;
            self.prove(last.number, last.digest)?;
            next = last.number + 1;
            units.into_iter().try_for_each(&mut *sink)?;
        }
        Ok(())
    }

    fn close(&self) {
        self.connection.close();
    }
}

fn unproven(id: u64, flaw: Flaw) -> Error {
    Error::unverified(
        format!("transaction {id} of immudb: {flaw}"),
        "the database is damaged, was changed, or is another one: keep it for examination, and try a replica or a backup",
    )
}

fn public_key(path: &Path) -> Result<Vec<u8>, Error> {
    let point = parse_x509_pem(read_text(path)?.as_bytes()).ok().and_then(|(_, pem)| {
        SubjectPublicKeyInfo::from_der(&pem.contents)
            .ok()
            .map(|(_, key)| key.subject_public_key.data.to_vec())
    });
    point.filter(|point| [65, 97].contains(&point.len())).ok_or_else(|| {
        Error::invalid_options(
            format!("{} is not a public key of P-256 or P-384", path.display()),
            "`openssl ec -in SIGNING_KEY -pubout` writes it",
        )
    })
}

/// Checks that a transaction is consistent in itself and continues the one before.
fn unit(id: u64, before: Option<Hash>, tx: Tx) -> Result<Unit, Flaw> {
    let (digest, previous) = (proof::check_entries(&tx)?, proof::hash(&tx.header.previous_hash)?);
    if tx.header.id != id || before.is_some_and(|before| before != previous) {
        return Err(Flaw::BrokenChain);
    }
    let time =
        quorate_base::time::rfc3339_secs(u64::try_from(tx.header.time_s).map_err(|_| Flaw::NegativeTime)?);
    let options = PutOptions::new().attribute("immudb.tx", id.to_string()).attribute("immudb.time", time);
    let entries = tx.entries.iter().map(|stored| entry(stored, options.clone())).collect::<Result<_, _>>()?;
    Ok(Unit { number: id, digest, previous, entries })
}

/// The first byte of a stored key, and that of a stored value, say what it is.
fn entry(stored: &TxEntry, mut options: PutOptions) -> Result<Entry, Flaw> {
    let key = match stored.key.first() {
        Some(0) if stored.metadata.non_indexable => return Ok(Entry::LeftOut("not_indexed")),
        Some(0) => stored.key.slice(1..),
        Some(1) => return Ok(Entry::LeftOut("sorted_sets")),
        Some(2) => return Ok(Entry::LeftOut("sql")),
        Some(3) => return Ok(Entry::LeftOut("documents")),
        _ => return Ok(Entry::LeftOut("unknown")),
    };
    if stored.metadata.deleted {
        return Ok(Entry::Delete { key, options });
    }
    let micros = |secs: u64| Micros::new(secs.max(1).saturating_mul(Micros::PER_SECOND));
    let expires_s = stored.metadata.expiration.as_ref().map(|at| u64::try_from(at.time_s).unwrap_or(0));
    options.expires_at = expires_s.map(micros);
    if !proof::has_its_value(stored) {
        let now_s = clock::now().as_secs();
        let expired_s = expires_s.filter(|at| stored.value.is_empty() && *at <= now_s + CLOCK_SLACK_S);
        let expired_s = expired_s.ok_or(Flaw::ValueHash)?;
        // An empty value that has expired takes its place: it hides the one before, and keeps the revisions in step.
        let options = options.expires_at(micros(expired_s.min(now_s)));
        let options = options.attribute("immudb.expired_value_hash", hex::encode(&stored.value_hash));
        return Ok(Entry::Put { key, value: Bytes::new(), options });
    }
    Ok(match stored.value.split_first() {
        Some((0, _)) => Entry::Put { key, value: stored.value.slice(1..), options },
        Some((1, rest)) if let Some((at, [0, target @ ..])) = rest.split_first_chunk() => {
            let options = options
                .content_type(REFERENCE)
                .attribute("immudb.at_tx", u64::from_be_bytes(*at).to_string());
            Entry::Put { key, value: stored.value.slice_ref(target), options }
        }
        _ => Entry::LeftOut("unknown"),
    })
}

#[cfg(test)]
mod tests;
