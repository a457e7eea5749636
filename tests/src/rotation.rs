//! Rotates ledgers on a real cluster: each is filled, frozen, archived and dropped. Disk use and memory must stay flat.

use std::{collections::BTreeMap, fs, os::unix::fs::MetadataExt as _, path::Path, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Client, Micros, Transaction};
use quorate_core::hash::sha256;

use crate::{clock, cluster::Cluster, life::anonymous_memory, shell::Shell};

const WRITERS: usize = 64;
/// How long a command, or the freeing of a ledger, may take.
const LIMIT: Duration = Duration::from_secs(1_800);
const MIB: u64 = 1 << 20;
/// `storage.kept_bytes`. With the default, the Raft log would need most of the run to reach its bound.
const KEPT_BYTES: u64 = 16 * MIB;
/// The Raft log is purged in segments of 16 MiB, and both of its ends lie within one.
const PURGED_LOG_BYTES: u64 = KEPT_BYTES + 32 * MIB;

/// The size of a run.
#[derive(Debug, Clone, Copy)]
pub struct Plan {
    /// How many ledgers follow each other; at least 4.
    pub rotations: u64,
    /// Transactions in each ledger, each with a new key.
    pub entries: u64,
    /// The size of each value.
    pub value_bytes: u64,
    /// Keeps the ledgers instead of dropping them, which shows that growth is detected.
    pub keep: bool,
}

/// The most that any node uses, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sample {
    /// The state with its snapshots.
    pub state: u64,
    /// The Raft log.
    pub log: u64,
    /// Anonymous resident memory.
    pub memory: u64,
}

/// Runs the rotations, prints a line for each, and returns what has grown.
///
/// # Panics
/// If a step fails.
pub async fn rotate(plan: Plan) -> Vec<String> {
    let cluster = Cluster::start_with(3, |config| {
        config.replace("kept_bytes = 536870912", &format!("kept_bytes = {KEPT_BYTES}"))
    });
    let (client, shell) = (cluster.client("trust"), Shell::of(&cluster).operator().within(LIMIT));
    let run = |line: String| {
        let ran = shell.run(line.split(' '));
        assert_eq!(ran.code, 0, "{line}: {}", ran.stderr);
        ran.stdout
    };
    println!("MiB on the largest node, with the ledger full and after it was dropped");
    println!("rotation  state: full   dropped  Raft log: full   dropped  memory: full   dropped");
    let mut samples = Vec::new();
    for rotation in 1..=plan.rotations {
        let name = format!("events-{rotation}");
        client.create_ledger(&name).await.expect("a new ledger");
        fill(&client, &name, plan).await;
        let full = sample(&cluster);
        run(format!("ledger freeze {name}"));
        if !plan.keep {
            run(format!("ledger archive {name} --out {name}"));
            run(format!("ledger drop {name} --archive {name} --i-understand {name}"));
            wait_until_freed(&cluster, rotation).await;
            assert_eq!(run(format!("get --ledger {name} {} --raw", key(0))), value(&name, 0, plan));
            fs::remove_dir_all(cluster.path().join(&name)).expect("an archive");
        }
        // The allocator returns freed memory within a second.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let after = sample(&cluster);
        let [a, b, c, d, e, f] =
            [full.state, after.state, full.log, after.log, full.memory, after.memory].map(mib);
        println!("{rotation:>8} {a:>12} {b:>9} {c:>15} {d:>9} {e:>13} {f:>9}");
        samples.push(after);
    }
    growth(&samples)
}

async fn fill(client: &Client, name: &str, plan: Plan) {
    let ledger = client.ledger(name);
    let write = |number| {
        // A drop waits until this time has passed.
        let not_after = Micros::new(clock::micros_from_now(Duration::from_secs(20)));
        ledger.commit(Transaction::new().put(key(number), value(name, number, plan)).not_after(not_after))
    };
    let writes = stream::iter(0..plan.entries).map(write).buffer_unordered(WRITERS);
    writes.try_for_each(|_| async { Ok(()) }).await.expect("every write is certified");
}

fn key(number: u64) -> String {
    format!("event/{}", &sha256(&[&number.to_be_bytes()]).to_string()[..24])
}

fn value(ledger: &str, number: u64, plan: Plan) -> String {
    let part =
        |part: u64| sha256(&[ledger.as_bytes(), &number.to_be_bytes(), &part.to_be_bytes()]).to_string();
    let mut value: String = (0..plan.value_bytes.div_ceil(64)).map(part).collect();
    value.truncate(usize::try_from(plan.value_bytes).expect("a value that fits into memory"));
    value
}

async fn wait_until_freed(cluster: &Cluster, dropped: u64) {
    let start = clock::now();
    for id in cluster.nodes.keys() {
        let metric = |name| cluster.metric(*id, &[name]);
        while metric("quorate_dropped_ledgers ") < dropped || metric("quorate_dropped_ledgers_on_disk") > 0 {
            assert!(clock::now() - start < LIMIT, "node {id} does not free the ledger");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}

fn sample(cluster: &Cluster) -> Sample {
    cluster.nodes.keys().fold(Sample::default(), |most, id| {
        let disk = |part| {
            let mut files = BTreeMap::new();
            add_files(&cluster.path().join(format!("node-{id}/data/{part}")), &mut files);
            files.values().sum::<u64>()
        };
        let memory = anonymous_memory(cluster.pid(*id)).expect("a running node") << 10;
        Sample {
            state: most.state.max(disk("state")),
            log: most.log.max(disk("log")),
            memory: most.memory.max(memory),
        }
    })
}

/// Collects the sizes of files by inode, because snapshots are hard links. Files may vanish meanwhile.
fn add_files(directory: &Path, files: &mut BTreeMap<u64, u64>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(found) if found.is_dir() => add_files(&entry.path(), files),
            Ok(found) => drop(files.insert(found.ino(), found.len())),
            Err(_) => {}
        }
    }
}

fn mib(bytes: u64) -> String {
    format!("{}.{}", bytes / MIB, bytes % MIB * 10 / MIB)
}

/// What is larger at the end than in the first half of a run, in which caches and the Raft log reach their bounds.
///
/// The state may gain 2 MiB, for `_system` and RocksDB's own log. The Raft log and memory fluctuate, so their lowest value in the
/// last quarter counts. The log may reach its bound, and memory may be a tenth higher.
pub fn growth(samples: &[Sample]) -> Vec<String> {
    let (early, late) = (&samples[..samples.len() / 2], &samples[samples.len() * 3 / 4..]);
    let most = |of: fn(&Sample) -> u64| early.iter().map(of).max().unwrap_or(0);
    let least = |of: fn(&Sample) -> u64| late.iter().map(of).min().unwrap_or(0);
    let (state, log, memory) = (most(|it| it.state), most(|it| it.log), most(|it| it.memory));
    let checks = [
        ("the state", state, late.last().map_or(0, |last| last.state), 2 * MIB),
        ("the Raft log", log, least(|it| it.log), PURGED_LOG_BYTES.saturating_sub(log)),
        ("memory", memory, least(|it| it.memory), memory / 10),
    ];
    let grown = checks.into_iter().filter(|(_, before, after, slack)| *after > before + slack);
    grown
        .map(|(what, before, after, _)| format!("{what} grew from {} to {} MiB", mib(before), mib(after)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_growth_is_found_and_fluctuation_is_not() {
        let flat = |round: u64| Sample {
            state: MIB,
            log: (20 + round % 2 * 30) * MIB,
            memory: (90 + round % 3 * 20) * MIB,
        };
        let run = |sample: &dyn Fn(u64) -> Sample| growth(&(0..12).map(sample).collect::<Vec<_>>());
        assert_eq!(run(&flat), [""; 0]);
        assert_eq!(
            run(&|round| Sample { state: round * MIB, ..flat(round) }),
            ["the state grew from 5.0 to 11.0 MiB"]
        );
        assert_eq!(run(&|round| Sample { log: round * 20 * MIB, ..flat(round) }).len(), 1);
        assert_eq!(run(&|round| Sample { memory: (100 + round * 4) * MIB, ..flat(round) }).len(), 1);
    }
}
