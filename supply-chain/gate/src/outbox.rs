//! Records break-glass, and decisions if the policy asks, as events in a ledger.
//!
//! Contract: a record is in a file before it is sent, and that file is removed only when the ledger is proven to have its key. A record
//! therefore survives an outage, and is stored once. Its key is random, so no writer can take it first.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_base::time::{clock, rfc3339};
use quorate_client::files::{FileError, create_directory, write_atomically};
use quorate_client::{Client, EventStream, Ledger, Precondition, PutOptions, ReadOptions, Transaction};
use quorate_core::display::shorten;
use quorate_core::hash::sha256;
use quorate_keys::registry::EVENT;
use quorate_verdict::gate::{Enforcement, GatePolicy, Refusal};
use serde_json::{Value, json};

use crate::error::Error;

/// The names of the streams sort in the order in which they are sent.
const BREAK_GLASS: &str = "break-glass";
const DECISIONS: &str = "decisions";
/// A builder chooses the text of refusals, and must not be able to make a record too large for the ledger.
const ARTIFACTS_IN_RECORD: usize = 50;
const REFUSALS_OF_ARTIFACT: usize = 3;
const MAX_CHARS: usize = 300;
const RECORDS_IN_TRANSACTION: usize = 8;
/// Beyond this number of waiting records, decisions are no longer added. Break-glass always is.
const MAX_WAITING: usize = 10_000;

/// The records that one cluster's ledger does not have yet.
#[derive(Debug)]
pub struct Outbox {
    directory: PathBuf,
    ledger: Ledger,
    records_decisions: bool,
    /// The number of waiting records, once the directory has been listed. It saves a listing for each decision, and misses only
    /// what other gates have added or sent since the last [`Outbox::send`] began.
    count: Mutex<Option<usize>>,
}

/// What a gate has decided in one check.
#[derive(Debug)]
pub struct Check<'a> {
    /// The ledger with the artifacts.
    pub ledger: &'a str,
    /// Who asked, as the machine claims.
    pub user: Option<&'a str>,
    /// The reason, if break-glass has overridden a refusal.
    pub break_glass: Option<&'a str>,
    /// What happened to the refusals.
    pub mode: Enforcement,
    /// Each artifact's name, its digest if that is not part of the name, and its refusals.
    pub artifacts: Vec<(&'a str, Option<String>, Vec<&'a Refusal>)>,
}

impl Outbox {
    /// The outbox below `directory` for the ledger that a policy names.
    pub fn new(client: &Client, policy: &GatePolicy, directory: &Path) -> Self {
        let scope = sha256(&[format!("{}\n{}", client.cluster(), policy.record).as_bytes()]);
        Self {
            directory: directory.join(scope.to_string()),
            ledger: client.ledger(&policy.record),
            records_decisions: policy.record_decisions,
            count: Mutex::default(),
        }
    }

    /// Adds the records of a check, unless it needs none. It blocks until they are on disk.
    pub fn add(&self, check: &Check<'_>) -> Result<(), Error> {
        let stream = match check.break_glass {
            Some(_) => BREAK_GLASS,
            None if !self.records_decisions => return Ok(()),
            None if self.is_full()? => {
                return Err(Error::OutboxFull(self.directory.clone()));
            }
            None => DECISIONS,
        };
        create_directory(&self.directory)?;
        let (stream, time) = (EventStream::new(stream)?, rfc3339(clock::now()));
        let artifacts: Vec<_> = check
            .artifacts
            .iter()
            .filter(|(.., refusals)| self.records_decisions || !refusals.is_empty())
            .collect();
        for part in artifacts.chunks(ARTIFACTS_IN_RECORD) {
            let record = json!({
                "time": time,
                "user": check.user.map(|it| shorten(it, MAX_CHARS)),
                "ledger": check.ledger,
                "mode": check.mode.word(),
                "reason": check.break_glass.map(|it| shorten(it, MAX_CHARS)),
                "artifacts": Vec::from_iter(part.iter().map(|(name, sha256, refusals)| describe(name, sha256.as_deref(), refusals, check.mode))),
            });
            let key = stream.new_keys(1)?.remove(0);
            let name = String::from_utf8_lossy(&key[EVENT.prefix().len()..]).replace('/', ".");
            write_atomically(&self.directory.join(format!("{name}.json")), record.to_string().as_bytes())?;
            if let Some(count) = &mut *self.count() {
                *count += 1;
            }
        }
        Ok(())
    }

    /// Stores the waiting records in the ledger. It makes no call if there are none, and can be cancelled at any time.
    pub async fn send(&self) -> Result<(), Error> {
        for names in self.waiting()?.chunks(RECORDS_IN_TRANSACTION) {
            let keys: Vec<_> = names.iter().map(|name| EVENT.key(name.replacen('.', "/", 1))).collect();
            let paths: Vec<_> =
                names.iter().map(|name| self.directory.join(format!("{name}.json"))).collect();
            // An earlier attempt may have been committed, and its record erased since.
            let reads = self.ledger.get_many(&keys, ReadOptions::new()).await?;
            let mut transaction = Transaction::new();
            for ((key, path), _) in
                keys.into_iter().zip(&paths).zip(reads).filter(|(_, read)| read.written.is_none())
            {
                let record = fs::read(path).map_err(FileError::io("read", path))?;
                transaction = transaction
                    .precondition(Precondition::RevisionEquals(key.clone().into(), None))
                    .put_reserved(key, record, PutOptions::new().content_type("application/json"));
            }
            if !transaction.is_empty() {
                self.ledger.commit(transaction).await?;
            }
            // A file that remains is only looked up again.
            paths.iter().for_each(|path| drop(fs::remove_file(path)));
            if let Some(count) = &mut *self.count() {
                *count = count.saturating_sub(paths.len());
            }
        }
        Ok(())
    }

    /// A warning for records that could not be sent.
    pub fn warning(&self, problem: impl std::fmt::Display) -> String {
        format!(
            "records of this gate wait in {} until they can be stored in the ledger {}: {problem}; see docs/gates.md#records",
            self.directory.display(),
            self.ledger.name()
        )
    }

    fn count(&self) -> MutexGuard<'_, Option<usize>> {
        self.count.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_full(&self) -> Result<bool, FileError> {
        let known = *self.count();
        let count = known.map_or_else(|| self.waiting().map(|names| names.len()), Ok)?;
        Ok(count >= MAX_WAITING)
    }

    /// `STREAM.ID` for each record, in the order of sending. It also corrects the count.
    fn waiting(&self) -> Result<Vec<String>, FileError> {
        let entries = match fs::read_dir(&self.directory) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                *self.count() = Some(0);
                return Ok(Vec::new());
            }
            entries => entries.map_err(FileError::io("read", &self.directory))?,
        };
        let files = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<_> =
            files.filter_map(|file| Some(file.strip_suffix(".json")?.to_owned())).collect();
        names.retain(|name| {
            name.split_once('.').is_some_and(|(stream, _)| [BREAK_GLASS, DECISIONS].contains(&stream))
        });
        names.sort();
        *self.count() = Some(names.len());
        Ok(names)
    }
}

fn describe(name: &str, sha256: Option<&str>, refusals: &[&Refusal], mode: Enforcement) -> Value {
    let refusal = |it: &&Refusal| json!({"rule": it.rule, "reason": shorten(&it.reason, MAX_CHARS)});
    json!({
        "name": shorten(name, MAX_CHARS),
        "sha256": sha256,
        "allowed": !refusals.iter().any(|it| it.stops(mode)),
        "refusals": Vec::from_iter(refusals.iter().take(REFUSALS_OF_ARTIFACT).map(refusal)),
    })
}
