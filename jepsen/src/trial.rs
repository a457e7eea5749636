//! A run: clients ask, faults come and go as the schedule says, everything heals, and the history is judged.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
    sync::Arc,
    time::Duration,
};

use clap::ValueEnum as _;
use quorate_client::{Client, ReadOptions};
use quorate_tests::{folder, house, strace};
use serde_json::{Value, json};

use crate::{
    history::{Fired, Recorder},
    judge::{
        all::compare,
        coverage::{self, Findings, answers, happened},
    },
    liar,
    liveness::processes::Processes,
    nemesis,
    nodes::{Machines, Nodes},
    picture::picture,
    record::{VERDICT, write_history},
    schedule::{Kind, Step, rolling_upgrade, schedule},
    states::Watchers,
    workload::{
        clients::Clients,
        neighbours::Neighbours,
        promises::{self, Promises, Tally},
        strangers::Strangers,
        subscribers::Subscriber,
    },
};

/// What is asked for.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// How long faults come and go, seconds. The time for replacing nodes is added
    #[arg(long, default_value_t = 300)]
    seconds: u64,

    /// Decides what clients ask, and which faults happen when
    #[arg(long, default_value_t = 1)]
    seed: u64,

    /// How many runs: each has the next seed. Those that are recorded already are left out
    #[arg(long, default_value_t = 1)]
    runs: u64,

    /// How many nodes: 3 to 7. Some partitions need 5
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(3..=7))]
    nodes: u64,

    /// How many clients ask at once, besides one that reads at each node
    #[arg(long, default_value_t = 12)]
    clients: usize,

    /// How long each client rests between its calls, milliseconds: for a machine that has other work
    #[arg(long, default_value_t = 0)]
    pause_ms: u64,

    /// How many other ledgers are written half of the time. With more than 8, the nodes defer signatures
    #[arg(long, default_value_t = 0)]
    neighbours: usize,

    /// Only these kinds of faults [default: all that are possible]
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Kind>,

    /// Ask for reads that may be stale. Such a run has to be found invalid: it shows that the judge sees them
    #[arg(long)]
    stale_reads: bool,

    /// Where each run leaves its history, its verdict and a picture. If something is wrong, the files of all nodes, too
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

impl Arguments {
    fn reads(&self) -> ReadOptions {
        match self.stale_reads {
            true => ReadOptions::new().max_staleness(Duration::from_secs(60)),
            false => ReadOptions::new().linearizable(),
        }
    }
}

/// How long it may take until every client is served again, once all nodes are ready.
const PATIENCE: Duration = Duration::from_secs(30);
/// Problems that are printed; the verdict has all.
const SHOWN: usize = 10;

/// Runs every seed that is not recorded yet.
pub async fn run(machines: &Arc<Machines>, arguments: &Arguments) -> ExitCode {
    let mut is_valid = true;
    for seed in arguments.seed..arguments.seed + arguments.runs {
        let out = arguments.out.join(format!("seed-{seed}"));
        if out.join(VERDICT).exists() {
            println!("seed {seed}: recorded already");
            continue;
        }
        fs::create_dir_all(&out).expect("a folder for the record");
        is_valid &= one(machines, arguments, seed, &out).await;
    }
    if is_valid { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// One run; whether it is valid.
async fn one(machines: &Arc<Machines>, arguments: &Arguments, seed: u64, out: &Path) -> bool {
    let (commit, kinds) = (commit(), kinds(machines, arguments));
    let mut nodes = Nodes::start_for_faults(machines, arguments.nodes);
    let all = nodes.cluster.client("trust");
    let recorder = Arc::new(Recorder::default());
    let connections = connections(&nodes, &all, arguments.clients);
    let watchers = Watchers::start(&nodes, &recorder);
    let (reads, pause) = (arguments.reads(), Duration::from_millis(arguments.pause_ms));
    let mut clients = Clients::start(connections, seed, reads, pause, &recorder).await;
    for id in nodes.ids() {
        clients.add_reader(nodes.cluster.identified(nodes.captive(id)));
    }
    let followers = [Subscriber::start(&all), Subscriber::start(&nodes.cluster.client("follower"))];
    let neighbours = Neighbours::start(&nodes.cluster, arguments.neighbours, &recorder).await;

    let upgrade = machines.previous.as_ref().map(|_| rolling_upgrade(seed, arguments.nodes, &kinds));
    let upgrade = upgrade.unwrap_or_default();
    let steps = schedule(seed, arguments.nodes, &kinds, Duration::from_secs(arguments.seconds));
    let (mut findings, mut timeline, mut guards) = (Findings::default(), Vec::new(), None);
    let healed = async {
        let mut bed = Processes::new(&mut nodes);
        nemesis::run(&mut bed, &upgrade, &recorder, &mut timeline).await?;
        secure(bed.nodes, machines)?;
        guards = Some((Promises::start(bed.nodes, seed, &recorder), Strangers::start(bed.nodes, &recorder)));
        nemesis::run(&mut bed, &steps, &recorder, &mut timeline).await
    };
    let healed = healed.await;
    let (healed_at, steps) = (recorder.time(), &[upgrade, steps].concat()[..timeline.len()]);
    let seconds = healed_at / 1_000_000;
    if healed.is_ok() {
        wait_served(&recorder, clients.count(), healed_at).await;
    }
    clients.stop().await;
    drop(neighbours);
    let mut promised = Tally::default();
    if let Some((promises, strangers)) = guards {
        findings.wrong.extend(strangers.stop());
        promised = promises.stop(if healed.is_ok() { PATIENCE } else { Duration::ZERO }).await;
    }
    let (states, operations) = (watchers.stop(), recorder.take());
    findings.wrong.extend(promised.broken);
    match healed {
        Ok(()) => {
            findings.wrong.extend(compare(&nodes, &all, &operations, followers).await);
            findings.wrong.extend(audit_authority(&nodes).err());
            let active = seconds - idle_seconds(steps, &timeline);
            findings.doubts.extend(coverage::doubts(&operations, active, healed_at, &kinds, steps));
            let unchecked = promises::KINDS.iter().filter(|kind| !promised.kept.contains_key(*kind));
            findings.doubts.extend(unchecked.map(|kind| format!("nothing was seen to stay {kind}")));
        }
        Err(unwell) => findings.wrong.push(unwell),
    }

    write_history(out, &operations).expect("the history can be written");
    let verdict = findings.verdict();
    if verdict != "valid" {
        keep_files(&mut nodes, out);
    }
    let title = format!("seed {seed}: {verdict}, {} operations in {seconds} s", operations.len());
    fs::write(out.join("run.svg"), picture(&title, &timeline, &states, &operations))
        .expect("a picture can be written");
    let document = json!({
        "verdict": verdict, "commit": commit, "seed": seed, "seconds": seconds, "nodes": arguments.nodes,
        "operations": operations.len(), "answers": answers(&operations), "faults": happened(steps),
        "wrong": findings.wrong, "doubts": findings.doubts, "promises_kept": promised.kept,
        "timeline": as_json(&timeline),
    });
    fs::write(out.join(VERDICT), format!("{document:#}\n")).expect("the verdict can be written");
    println!("{title}: {}", out.display());
    findings.wrong.iter().chain(&findings.doubts).take(SHOWN).for_each(|problem| println!("  {problem}"));
    verdict == "valid"
}

/// Enables access control. After a rolling upgrade, it also takes the upgrade step.
fn secure(nodes: &Nodes, machines: &Machines) -> Result<(), String> {
    nodes.close()?;
    if machines.previous.is_some() {
        nodes.harden()?;
    }
    Ok(())
}

/// Has the auditor verify the signatures of all administrative changes, and of the erasures in the ledger of promises.
fn audit_authority(nodes: &Nodes) -> Result<(), String> {
    let report = nodes.operator.run(&format!("audit --once --dir audit --ledger {}", promises::LEDGER))?;
    match report["ledgers"][0]["signatures"].as_str() {
        None | Some("0") => Err(format!("the auditor verified no signature: {report}")),
        Some(_) => Ok(()),
    }
}

/// The kinds of faults that are asked for and can be made here. Upgrades come before them, if there is a previous release.
fn kinds(machines: &Machines, arguments: &Arguments) -> Vec<Kind> {
    let asked = if arguments.faults.is_empty() { Kind::value_variants() } else { &arguments.faults };
    let (has_machines, has_strace) = (machines.network.is_some(), strace::available());
    let is_possible = |kind: &Kind| match kind {
        Kind::Lie => liar::program().is_file(),
        Kind::Upgrade => machines.previous.is_some(),
        _ => kind.is_possible(arguments.nodes, has_machines) && (has_strace || !kind.needs_strace()),
    };
    let (possible, left_out): (Vec<Kind>, Vec<Kind>) = asked.iter().copied().partition(is_possible);
    if !left_out.is_empty() {
        let names: Vec<String> = left_out.iter().map(ToString::to_string).collect();
        println!("cannot be made here (docs/reliability.md says what they need): {}", names.join(", "));
    }
    possible.into_iter().filter(|kind| *kind != Kind::Upgrade).collect()
}

/// For how long clients were told to be silent.
fn idle_seconds(steps: &[Step], timeline: &[Fired]) -> u64 {
    let idle = steps.iter().zip(timeline).filter(|(step, _)| step.kinds == [Kind::Idle]);
    idle.map(|(_, fired)| (fired.healed - fired.begun) / 1_000_000).sum()
}

/// Waits until every client was served again.
async fn wait_served(recorder: &Recorder, clients: usize, since: u64) {
    let served = async {
        while recorder.served_since(since).len() < clients {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    // The judge names those that were not.
    tokio::time::timeout(PATIENCE, served).await.ok();
}

/// Keeps the files of all nodes, without the images of their disks.
fn keep_files(nodes: &mut Nodes, out: &Path) {
    nodes.cluster.kill_all();
    for id in nodes.ids() {
        fs::copy(nodes.cluster.log_file(id), out.join(format!("node-{id}.log"))).expect("a log can be kept");
        if let Err(error) = folder::copy(&nodes.folder(id), &out.join(format!("node-{id}"))) {
            eprintln!("warning: the files of machine {id} cannot be kept: {error}");
        }
    }
}

fn as_json(timeline: &[Fired]) -> Vec<Value> {
    timeline
        .iter()
        .map(|one| json!({ "faults": one.what, "begun_us": one.begun, "healed_us": one.healed }))
        .collect()
}

/// Some clients know all nodes. The others begin with one each, and learn of the rest.
fn connections(nodes: &Nodes, all: &Client, count: usize) -> Vec<Client> {
    let own = nodes.ids().into_iter().map(|id| nodes.cluster.client_of(id));
    let each: Vec<Client> = std::iter::once(all.clone()).chain(own).collect();
    each.iter().cycle().take(count).cloned().collect()
}

/// The commit of this source tree.
fn commit() -> String {
    let git = Command::new("git").args(["rev-parse", "--short", "HEAD"]).current_dir(house::root()).output();
    git.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).unwrap_or_default()
}
