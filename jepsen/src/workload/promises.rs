//! What has to hold from the moment in which it is acknowledged: it is asked about again and again, at any node.
//!
//! These calls come one after the other, in a ledger of their own, so each answer is judged as it arrives.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use quorate_client::{
    Client, ClientBuilder, Error, KeyState, Ledger, LogIndex, Micros, PutOptions, ReadOptions, Revision,
    Transaction,
};
use quorate_tests::clock::now;
use rand::{SeedableRng as _, seq::IndexedRandom as _};
use rand_chacha::ChaCha8Rng;
use tokio::task::{JoinHandle, block_in_place};

use super::asking::LIMIT;
use crate::{history::Recorder, nodes::Nodes, operator::Operator};

pub const LEDGER: &str = "promises";
/// How long a promise is asked about.
const ASKED_FOR: Duration = Duration::from_secs(60);
/// Questions between two promises. Each erasure has all nodes rewrite files and purge their logs, so they must be seconds apart.
const QUESTIONS: usize = 16;
const PAUSE: Duration = Duration::from_millis(250);

pub const KINDS: [&str; 4] = ["known", "revoked", "expired", "erased"];

enum Promise {
    /// The request is answered with this index, and not executed again.
    Known(Transaction, LogIndex),
    /// Nothing is written through this connection, whose key was good when it was opened.
    Revoked(Ledger),
    Expired,
    Erased,
}

/// How often each kind of promise was seen to hold, and which did not.
#[derive(Debug, Default)]
pub struct Tally {
    pub kept: BTreeMap<&'static str, u64>,
    pub broken: Vec<String>,
}

/// Makes and checks promises until it is stopped.
#[derive(Debug)]
pub struct Promises {
    stop: Arc<AtomicBool>,
    task: JoinHandle<Tally>,
}

impl Promises {
    pub fn start(nodes: &Nodes, seed: u64, recorder: &Arc<Recorder>) -> Self {
        nodes.operator.insist(&format!("ledger create {LEDGER}")).expect("a healthy cluster");
        let at = |id| nodes.cluster.client_of(id).ledger(LEDGER);
        let (endpoints, policy) = (nodes.cluster.endpoints(), nodes.cluster.policy());
        let authority = nodes.cluster.authority_pem();
        let maker = Maker {
            ledger: nodes.cluster.client("promises").ledger(LEDGER),
            replicas: nodes.ids().into_iter().map(at).collect(),
            operator: nodes.operator.clone(),
            recorder: Arc::clone(recorder),
            stranger: Box::new(move || {
                Client::builder()
                    .endpoints(endpoints.clone())
                    .policy(policy.clone())
                    .ca_pem(authority.clone())
            }),
        };
        let stop = Arc::new(AtomicBool::new(false));
        Self { task: tokio::spawn(maker.run(seed, Arc::clone(&stop))), stop }
    }

    /// Ends once each kind of promise was checked, or `patience` is over.
    pub async fn stop(mut self, patience: Duration) -> Tally {
        self.stop.store(true, Ordering::Relaxed);
        let ended = tokio::time::timeout(patience, &mut self.task).await;
        self.task.abort();
        ended.map(|tally| tally.expect("a client does not panic")).unwrap_or_default()
    }
}

struct Maker {
    ledger: Ledger,
    replicas: Vec<Ledger>,
    operator: Operator,
    recorder: Arc<Recorder>,
    /// A client that has no key yet.
    stranger: Box<dyn Fn() -> ClientBuilder + Send + Sync>,
}

impl Maker {
    async fn run(self, seed: u64, stop: Arc<AtomicBool>) -> Tally {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut made: VecDeque<(Instant, &str, String, Promise)> = VecDeque::new();
        let mut tally = Tally::default();
        for (number, kind) in KINDS.into_iter().cycle().enumerate() {
            self.recorder.wait_while_idle().await;
            let (begun, name) = (now(), format!("{kind}-{number}"));
            match self.make(kind, &name).await {
                Some(promise) => made.push_front((begun, kind, name, promise)),
                None => tokio::time::sleep(PAUSE).await,
            }
            made.retain(|(begun, ..)| begun.elapsed() < ASKED_FOR);
            for (_, kind, name, promise) in made.iter().cycle().take(QUESTIONS) {
                self.recorder.wait_while_idle().await;
                let replica = self.replicas.choose(&mut random).unwrap_or(&self.ledger);
                let begun = self.recorder.time();
                let held = holds(promise, name, replica).await;
                let was_lied = self.recorder.was_lied_since(begun);
                match held {
                    // Who may write is the word of the node that is asked, unless the key signs.
                    Ok(false) if was_lied && matches!(promise, Promise::Revoked(_)) => {}
                    Err(_) if was_lied => {}
                    Ok(true) => *tally.kept.entry(kind).or_default() += 1,
                    Ok(false) => {
                        tally.broken.push(format!("{name} was acknowledged, and is not {kind} afterwards"))
                    }
                    Err(Error::Unavailable { .. } | Error::Rejected(_)) => {}
                    Err(error) => tally.broken.push(format!("{name}: {error}")),
                }
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                tokio::time::sleep(PAUSE).await;
            }
            if !tally.broken.is_empty() || (stop.load(Ordering::Relaxed) && tally.kept.len() == KINDS.len()) {
                break;
            }
        }
        tally
    }

    /// `None` if a fault was in the way: then nothing is promised.
    async fn make(&self, kind: &str, name: &str) -> Option<Promise> {
        let operate =
            |words: String| block_in_place(|| self.operator.run(&format!("{words} --timeout 5s"))).ok();
        let first = self.ledger.commit(put(name)).await.ok()?;
        match kind {
            "known" => {
                let request = put(name)
                    .idempotency_key(name)
                    .not_after(Micros::new(first.time.get() + 600 * Micros::PER_SECOND));
                let index = self.ledger.commit(request.clone()).await.ok()?.index;
                Some(Promise::Known(request, index))
            }
            "revoked" => {
                let added = operate(format!("access add {name} --role writer --ledger {LEDGER}"))?;
                let client = (self.stranger)().api_key(added["api_key"].as_str()?.parse().ok()?);
                let ledger = client.build().ok()?.ledger(LEDGER);
                ledger.commit(put(name)).await.ok()?;
                // The key alone: its name keeps the role.
                operate(format!("access revoke {name} --key {}", added["key_id"].as_str()?))?;
                Some(Promise::Revoked(ledger))
            }
            "expired" => {
                let end = Micros::new(first.time.get() + Micros::PER_SECOND);
                let write =
                    Transaction::new().put_with(name.to_owned(), "v", PutOptions::new().expires_at(end));
                self.ledger.commit(write.timeout(LIMIT)).await.ok()?;
                tokio::time::sleep(Duration::from_secs(1)).await;
                // The ledger's time counts, whatever the clocks say.
                (self.ledger.commit(put("time")).await.ok()?.time >= end).then_some(Promise::Expired)
            }
            _ => operate(format!(
                "erase {name} --revision {} --ledger {LEDGER} --i-understand {name}",
                Revision::FIRST
            ))
            .map(|_| Promise::Erased),
        }
    }
}

fn put(key: &str) -> Transaction {
    Transaction::new().put(key.to_owned(), "v").timeout(LIMIT)
}

async fn holds(promise: &Promise, name: &str, replica: &Ledger) -> Result<bool, Error> {
    let state = async { replica.get(name, ReadOptions::new().timeout(LIMIT)).await.map(|read| read.state) };
    match promise {
        Promise::Known(request, index) => Ok(replica.commit(request.clone()).await?.index == *index),
        Promise::Revoked(ledger) => match ledger.commit(put(name)).await {
            Err(Error::Denied { .. }) => Ok(true),
            other => other.map(|_| false),
        },
        Promise::Expired => Ok(state.await? == KeyState::Expired),
        Promise::Erased => Ok(matches!(state.await?, KeyState::Erased { .. })),
    }
}
