//! The calls that each client makes, one after the other, by chance from a seed.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use quorate_client::{Client, ClientBuilder, Ledger, ReadOptions};
use quorate_tests::clock::now;
use rand::{RngExt as _, SeedableRng as _, seq::IndexedRandom as _};
use rand_chacha::ChaCha8Rng;
use tokio::{sync::Notify, task::JoinHandle};

use super::{ACCOUNTS, KEYS, MONEY, asking::ask};
use crate::history::{Answer, Call, Condition, Found, Recorder, Write};

/// Between two calls of a client that only reads.
const READERS_PAUSE: Duration = Duration::from_millis(100);
/// A reader that is not served for this long starts again with a new client. It reaches one machine only, so once it has learnt
/// that the node there was removed, nobody can tell it about the successor.
const RECONNECT_AFTER: Duration = Duration::from_secs(9);

/// Clients that run until they are stopped.
#[derive(Debug)]
pub struct Clients {
    seed: u64,
    reads: ReadOptions,
    registers: u64,
    recorder: Arc<Recorder>,
    stop: Arc<AtomicBool>,
    alarm: Arc<Notify>,
    tasks: Vec<JoinHandle<()>>,
}

impl Clients {
    /// Opens the accounts, and starts a client with each of these connections. Numbers and seed
    /// decide what they ask.
    pub async fn start(
        connections: Vec<Client>,
        seed: u64,
        reads: ReadOptions,
        pause: Duration,
        recorder: &Arc<Recorder>,
    ) -> Self {
        // The search for an order takes exponentially longer with the calls that a register has at once.
        let registers = KEYS.max(connections.len() as u64 / 2);
        let (recorder, (stop, alarm, tasks)) = (Arc::clone(recorder), Default::default());
        let mut clients = Self { seed, reads, registers, recorder, stop, alarm, tasks };
        for connection in connections {
            let mut one = clients.next(&connection, CALLS);
            if one.number == 0 {
                let opened = one.open_accounts().await;
                assert!(
                    matches!(opened, Answer::Committed { .. }),
                    "the accounts are not opened: {opened:?}"
                );
            }
            clients.spawn(one, pause);
        }
        clients
    }

    /// Starts another client, which writes nothing.
    pub fn add_reader(&mut self, builder: ClientBuilder) {
        let reader = self.next(&builder.clone().build().expect("a client"), READS);
        self.spawn(One { reconnect: Some(builder), ..reader }, READERS_PAUSE);
    }

    pub const fn count(&self) -> usize {
        self.tasks.len()
    }

    fn next(&self, connection: &Client, choices: u32) -> One {
        let Self { reads, registers, .. } = *self;
        let (number, ledger, recorder) =
            (self.count(), connection.ledger("default"), Arc::clone(&self.recorder));
        let random = ChaCha8Rng::seed_from_u64(self.seed.wrapping_add(number as u64));
        One {
            number,
            ledger,
            reads,
            registers,
            choices,
            random,
            calls: 0,
            recorder,
            reconnect: None,
            failing_since: None,
        }
    }

    fn spawn(&mut self, mut one: One, pause: Duration) {
        let (stop, alarm) = (Arc::clone(&self.stop), Arc::clone(&self.alarm));
        self.tasks.push(tokio::spawn(async move {
            while !stop.load(Ordering::Relaxed) {
                one.recorder.wait_while_idle().await;
                one.act().await;
                tokio::time::timeout(pause, alarm.notified()).await.ok();
            }
        }));
    }

    /// Those that rest make their next call now.
    pub fn wake(&self) {
        self.alarm.notify_waiters();
    }

    /// Lets each of them end its call.
    pub async fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        self.wake();
        for task in self.tasks {
            task.await.expect("a client does not panic");
        }
    }
}

/// How many choices a client has in [`One::act`], and how many of the first ones only read.
const CALLS: u32 = 12;
const READS: u32 = 6;

/// One client.
struct One {
    number: usize,
    ledger: Ledger,
    reads: ReadOptions,
    registers: u64,
    /// [`CALLS`] or [`READS`].
    choices: u32,
    random: ChaCha8Rng,
    calls: u64,
    recorder: Arc<Recorder>,
    /// Only readers have it: see [`RECONNECT_AFTER`].
    reconnect: Option<ClientBuilder>,
    failing_since: Option<Instant>,
}

impl One {
    async fn act(&mut self) {
        let key = |kind: &str, number: u64| format!("{kind}/{number}");
        let (one, register) =
            (self.random.random_range(0..KEYS), self.random.random_range(0..self.registers));
        match self.random.random_range(0..self.choices) {
            0 | 1 => drop(self.get(vec![key("register", register)]).await),
            2 => drop(self.get(vec![key("absent", one), key("register", register)]).await),
            3 => drop(self.get((0..ACCOUNTS).map(|number| key("account", number)).collect()).await),
            4 => drop(self.ask(Call::History(key("append", one))).await),
            5 => drop(self.ask(Call::Scan("toggle/".to_owned())).await),
            6 => drop(self.write("register", register).await),
            7 => self.swap(key("register", register)).await,
            8 | 9 => drop(self.write("append", one).await),
            10 => self.transfer().await,
            _ => self.toggle(key("toggle", one)).await,
        }
    }

    /// A name that no other call has.
    fn name(&mut self) -> String {
        self.calls += 1;
        format!("{}-{}", self.number, self.calls)
    }

    async fn ask(&mut self, call: Call) -> Answer {
        let since = self.failing_since.unwrap_or_else(now);
        let begun = self.recorder.time();
        let answer = ask(&self.ledger, &call, self.reads).await;
        self.recorder.note(self.number, begun, call, answer.clone());
        self.failing_since = (!answer.is_done()).then_some(since);
        if let Some(builder) = &self.reconnect
            && self.failing_since.take_if(|since| since.elapsed() > RECONNECT_AFTER).is_some()
        {
            self.ledger = builder.clone().build().expect("a client").ledger("default");
        }
        answer
    }

    async fn get(&mut self, keys: Vec<String>) -> Vec<Found> {
        match self.ask(Call::Get(keys)).await {
            Answer::Read { found, .. } => found,
            _ => Vec::new(),
        }
    }

    async fn commit(&mut self, writes: Vec<Write>, conditions: Vec<Condition>) -> Answer {
        self.ask(Call::Commit { writes, conditions }).await
    }

    async fn write(&mut self, kind: &str, number: u64) -> Answer {
        let name = self.name();
        self.commit(vec![(format!("{kind}/{number}"), Some(name))], Vec::new()).await
    }

    /// Writes what was just read, unless somebody else wrote it meanwhile.
    async fn swap(&mut self, key: String) {
        let found = self.get(vec![key.clone()]).await;
        let name = self.name();
        if !found.is_empty() {
            self.commit(vec![(key, Some(name))], found.into_iter().map(unchanged).collect()).await;
        }
    }

    /// The marks name the call in the log, because a deletion has no value.
    async fn toggle(&mut self, key: String) {
        let name = self.name();
        let value = self.random.random_bool(0.5).then(|| name.clone());
        self.commit(vec![(format!("mark/{}", self.number), Some(name)), (key, value)], Vec::new()).await;
    }

    async fn open_accounts(&mut self) -> Answer {
        let name = self.name();
        let account = |number| (format!("account/{number}"), Some(format!("{name} {MONEY}")));
        self.commit((0..ACCOUNTS).map(account).collect(), Vec::new()).await
    }

    /// Moves money between two accounts, if neither has changed since they were read.
    async fn transfer(&mut self) {
        let accounts: Vec<u64> = (0..ACCOUNTS).collect();
        let two: Vec<String> =
            accounts.sample(&mut self.random, 2).map(|number| format!("account/{number}")).collect();
        let found = self.get(two).await;
        let (name, part) = (self.name(), self.random.random_range(1..=MONEY));
        if let [from, to] = found.as_slice()
            && let (Some(has), Some(had)) = (money(from), money(to))
        {
            let moved = part.min(has);
            let writes = [(from, has - moved), (to, had + moved)];
            let writes = writes.map(|(found, money)| (found.key.clone(), Some(format!("{name} {money}"))));
            self.commit(writes.into(), found.into_iter().map(unchanged).collect()).await;
        }
    }
}

/// The condition that a key has not been written since it was read.
fn unchanged(found: Found) -> Condition {
    Condition { key: found.key, revision: found.written.map(|(_, revision)| revision), value: found.value }
}

/// What an account holds: the name of the transfer stands before it.
pub fn money(found: &Found) -> Option<u64> {
    found.value.as_ref()?.split_once(' ')?.1.parse().ok()
}
