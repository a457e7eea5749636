//! The calls that clients make.

use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::{self, TryStreamExt as _};
use quorate_client::{Ledger, Query, ReadOptions, Transaction, Wait};
use rand::Rng as _;

use crate::choice::Choice;
use crate::config::{Call, Config};
use crate::error::Error;
use crate::keys::{KeySpace, Rng, new_rng, random_value};
use crate::loops::Client;
use crate::recording::{Failed, Kind};

/// Most operations in a transaction that loads keys...
const LOAD_BATCH: usize = 1_000;
/// ...and most bytes of its values...
const LOAD_BYTES: usize = 1 << 20;
/// ...and how many of these transactions are in flight.
const LOADS: usize = 8;

/// What each client does, again and again.
#[derive(Debug, Clone)]
pub(crate) struct Workload {
    call: Call,
    keys: Arc<KeySpace>,
    /// Which key comes next.
    choice: Choice,
    value_bytes: usize,
    read: ReadOptions,
    wait: Wait,
}

impl Workload {
    pub(crate) fn new(config: &Config) -> Result<Self, Error> {
        config.validate()?;
        let choice = match config.keys {
            Some(keys) => Choice::of(keys.count, keys.distribution)?,
            // Without a number of keys, every run writes keys that no other run has written.
            None => Choice::new_from(new_rng()?.next_u64()),
        };
        let Config { call, value_bytes, wait, .. } = *config;
        let read = if config.verified { ReadOptions::new() } else { ReadOptions::new().unverified() };
        Ok(Self { call, keys: Arc::new(config.key_space()?), choice, value_bytes, read, wait })
    }

    /// The kind of most calls, as which those count that were never sent.
    pub(crate) const fn kind(&self) -> Kind {
        match self.call {
            Call::Put(_) | Call::Mixed(0..50) => Kind::Write,
            Call::Get | Call::Scan(_) | Call::Mixed(_) => Kind::Read,
        }
    }

    /// Clients that share connections, each of which has handles for all ledgers.
    ///
    /// # Errors
    /// If the operating system gives no random numbers.
    pub(crate) fn clients(
        &self,
        count: u32,
        connections: &[Arc<[Ledger]>],
    ) -> Result<Vec<LedgerClient>, Error> {
        let client = |(_, ledgers): (u32, &Arc<[Ledger]>)| {
            Ok(LedgerClient {
                workload: self.clone(),
                ledgers: Arc::clone(ledgers),
                turn: 0,
                rng: new_rng()?,
            })
        };
        (0..count).zip(connections.iter().cycle()).map(client).collect()
    }

    #[expect(clippy::disallowed_methods, reason = "the user chooses the prefix of the keys")]
    fn transaction(&self, numbers: impl IntoIterator<Item = u64>, rng: &mut Rng) -> Transaction {
        numbers.into_iter().fold(Transaction::new(), |transaction, number| {
            transaction.put(self.keys.key(number), random_value(rng, self.value_bytes))
        })
    }

    /// Writes the keys of the numbers below `keys`, and waits until they are certified.
    ///
    /// # Errors
    /// The first error: a missing key would distort the measurement.
    pub(crate) async fn load(&self, ledger: &Ledger, keys: u64) -> Result<(), Error> {
        let fitting = LOAD_BYTES.checked_div(self.value_bytes).unwrap_or(LOAD_BATCH);
        let batch = u64::try_from(fitting.clamp(1, LOAD_BATCH)).unwrap_or(1);
        let firsts = (0..keys.div_ceil(batch)).map(|number| number * batch);
        let load = async |first: u64| {
            let numbers = first..keys.min(first + batch);
            let transaction = self.transaction(numbers, &mut new_rng()?);
            ledger.commit(transaction).await.map_err(Error::from)
        };
        stream::iter(firsts).map(load).buffer_unordered(LOADS).try_for_each(async |_| Ok(())).await
    }
}

pub(crate) struct LedgerClient {
    workload: Workload,
    /// At least one.
    ledgers: Arc<[Ledger]>,
    /// The place of the ledger for the prepared call.
    turn: usize,
    rng: Rng,
}

/// A prepared call.
pub(crate) enum Ready {
    /// With the number of operations.
    Put(Transaction, u64),
    Get(Vec<u8>),
    Scan(Vec<u8>, u32),
}

impl LedgerClient {
    fn put(&mut self, batch: u32) -> Ready {
        let numbers = self.workload.choice.numbers(batch, &mut self.rng);
        let transaction = self.workload.transaction(numbers, &mut self.rng).wait(self.workload.wait);
        Ready::Put(transaction, u64::from(batch))
    }

    fn key(&mut self) -> Vec<u8> {
        let numbers = self.workload.choice.numbers(1, &mut self.rng);
        self.workload.keys.key(numbers.first().copied().unwrap_or_default())
    }

    /// The ledger for the next call, at random, so that clients do not visit them in step.
    fn turn(&mut self) -> usize {
        match u64::try_from(self.ledgers.len()) {
            Ok(count @ 2..) => usize::try_from(self.rng.next_u64() % count).unwrap_or_default(),
            _ => 0,
        }
    }

    fn ledger(&self) -> &Ledger {
        &self.ledgers[self.turn]
    }

    async fn get(&self, key: Vec<u8>) -> Result<u64, Failed> {
        let read = self.ledger().get(key, self.workload.read).await?;
        read.value.map(|_| 1).ok_or(Failed::Absent)
    }

    async fn scan(&self, first: Vec<u8>, page: u32) -> Result<u64, Failed> {
        let query = Query::Range { first, end: None };
        let page = self.ledger().scan(query, self.workload.read).page_size(page).next_page().await?;
        let keys = page.map_or(0, |page| page.entries.len());
        u64::try_from(keys).ok().filter(|keys| *keys > 0).ok_or(Failed::Absent)
    }
}

impl Client for LedgerClient {
    type Ready = Ready;

    fn prepare(&mut self) -> Ready {
        self.turn = self.turn();
        match self.workload.call {
            Call::Put(batch) => self.put(batch),
            Call::Mixed(reads) if self.rng.next_u64() % 100 >= u64::from(reads) => self.put(1),
            Call::Get | Call::Mixed(_) => Ready::Get(self.key()),
            Call::Scan(page) => Ready::Scan(self.key(), page),
        }
    }

    async fn send(&self, ready: Ready) -> (Kind, Result<u64, Failed>) {
        match ready {
            Ready::Put(transaction, operations) => {
                let done = self.ledger().commit(transaction).await;
                (Kind::Write, done.map(|_| operations).map_err(Failed::from))
            }
            Ready::Get(key) => (Kind::Read, self.get(key).await),
            Ready::Scan(first, page) => (Kind::Read, self.scan(first, page).await),
        }
    }
}
