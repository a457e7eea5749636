//! A database of a running immudb server as a source: its transactions up to the state that it has when it is opened.
//!
//! Contract: transactions are read a page at a time. Before any of a page is given out, every value hashes to its entry, the
//! entries to their header, each header continues the one before, and the last one is proven to be in the state.

mod connection;
mod proof;
mod wire;

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message as _;
use quorate_client::{Hash, Micros, PutOptions};
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, parse_x509_pem};

use self::connection::{Connection, Failure, Server};
use self::proof::Flaw;
use self::wire::{
    EntriesSpec, ONLY_DIGEST, RAW_VALUE, State, Tx, TxEntry, TxList, TxScanRequest, VerifiableTx,
    VerifiableTxRequest,
};
use super::source::{Entry, Mode, Sink, Source, Survey, Unit, refused};
use crate::clock;
use crate::error::CliError;
use crate::files::read_text;
use crate::output::{Output, time};

/// Most transactions that immudb sends at once.
const MAX_PAGE: u32 = 1_000;
/// Pages grow until they have about so many bytes.
const PAGE_BYTES: usize = 2 << 20;
/// How far the server's clock may be ahead when it says that a value has expired.
const CLOCK_SLACK_S: u64 = 300;
const REFERENCE: &str = "application/vnd.immudb.reference";

/// Import every key of an immudb database with its whole history, and check immudb's proofs
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    server: Server,

    /// The public key with which the server signs its state, as its clients have it
    #[arg(long, value_name = "FILE")]
    public_key: Option<PathBuf>,

    /// A state that you noted earlier (`immuclient current`): the history must contain it
    #[arg(long, value_name = "TX:HASH", value_parser = parse_state)]
    state: Option<(u64, Hash)>,

    /// Begin with this transaction, if older values were truncated
    #[arg(long, value_name = "TX", default_value = "1", value_parser = clap::value_parser!(u64).range(1..))]
    from: u64,
}

fn parse_state(text: &str) -> Result<(u64, Hash), &'static str> {
    let state = text
        .split_once(':')
        .and_then(|(tx, hash)| tx.parse().ok().zip(Hash::from_hex(&hash.to_lowercase()).ok()));
    state
        .filter(|(tx, _)| *tx > 0)
        .ok_or("give the id of a transaction, a colon, and its hash in 64 hex digits")
}

pub(super) struct Database {
    connection: Connection,
    state: State,
    survey: Survey,
}

impl Database {
    pub(super) fn open(args: &Args, output: Output) -> Result<Self, CliError> {
        let key = args.public_key.as_deref().map(public_key).transpose()?;
        let connection = Connection::open(&args.server)?;
        let state: State = connection.call("CurrentState", &()).map_err(|failure| {
            failure.into_error("read the state", "check that the user may read the database")
        })?;
        let mut checked = vec!["hashes", "chain", "proofs"];
        checked.extend(key.as_ref().map(|_| "signature"));
        checked.extend(args.state.map(|_| "given_state"));
        let survey = Survey {
            kind: "immudb",
            units: "transactions",
            first: args.from,
            last: state.tx,
            digests: vec![("state_hash", hex::encode(&state.hash))],
            checked,
            mode: Mode::History { name: format!("immudb/{}", args.server.database) },
        };
        let database = Self { connection, state, survey };
        database.check_state(args, key.as_deref()).inspect_err(|_| database.close())?;
        if key.is_none() && args.state.is_none() {
            output.hint(
                "the state of immudb is taken as the server reports it; --public-key and --state check it",
            );
        }
        Ok(database)
    }

    fn check_state(&self, args: &Args, key: Option<&[u8]>) -> Result<(), CliError> {
        let last = self.state.tx;
        if let Some(key) = key {
            proof::check_signature(&self.state, &args.server.database, key)
                .map_err(|flaw| CliError::unverified(flaw, "check the address and --public-key"))?;
        }
        if args.from > last.max(1) {
            return Err(refused(
                format!("the database ends with transaction {last}"),
                "give a smaller --from",
            ));
        }
        match args.state {
            Some((id, _)) if id > last => Err(unproven(id, "the server's history ends before it")),
            Some((id, hash)) => self.prove(id, hash),
            None => Ok(()),
        }
    }

    fn prove(&self, id: u64, accumulated: Hash) -> Result<(), CliError> {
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

impl Source for Database {
    fn survey(&self) -> &Survey {
        &self.survey
    }

    fn read(&self, from: u64, sink: Sink<'_>) -> Result<(), CliError> {
        let (mut next, mut size, mut previous) = (from.max(self.survey.first), 1, None);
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
            let last = units.last().ok_or_else(|| unproven(next, "the server does not send it"))?;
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

fn unproven(id: u64, flaw: Flaw) -> CliError {
    CliError::unverified(
        format!("transaction {id} of immudb: {flaw}"),
        "the database is damaged, was changed, or is another one: keep it for examination, and try a replica or a backup",
    )
}

fn public_key(path: &Path) -> Result<Vec<u8>, CliError> {
    let point = parse_x509_pem(read_text(path)?.as_bytes()).ok().and_then(|(_, pem)| {
        SubjectPublicKeyInfo::from_der(&pem.contents)
            .ok()
            .map(|(_, key)| key.subject_public_key.data.to_vec())
    });
    point.filter(|point| [65, 97].contains(&point.len())).ok_or_else(|| {
        CliError::usage(
            format!("{} is not a public key of P-256 or P-384", path.display()),
            "`openssl ec -in SIGNING_KEY -pubout` writes it",
        )
    })
}

/// Checks that a transaction is consistent in itself and continues the one before.
fn unit(id: u64, before: Option<Hash>, tx: Tx) -> Result<Unit, Flaw> {
    let (digest, previous) = (proof::check_entries(&tx)?, proof::hash(&tx.header.previous_hash)?);
    if tx.header.id != id || before.is_some_and(|before| before != previous) {
        return Err("it does not continue the transaction before it");
    }
    let time = time::rfc3339_secs(u64::try_from(tx.header.time_s).map_err(|_| "it is dated before 1970")?);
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
        let expired_s =
            expired_s.ok_or("a value is missing, or does not have the hash that its entry names")?;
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
