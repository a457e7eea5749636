//! Verdicts, gates and signing times on real nodes with wrong clocks and old states.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::process::Command;
use std::time::Duration;

use futures::future::join_all;
use quorate_client::{CheckpointOptions, ReadOptions};
use quorate_tests::clock::{micros_from_now, wait_until};
use quorate_tests::cluster::{Cluster, binary};
use quorate_tests::shell::Shell;
use quorate_tests::skew;

const DAY_S: i64 = 86_400;

/// Runs a script, checks its exit code, and returns its output.
#[track_caller]
fn expect(shell: &Shell, code: i32, script: &str) -> String {
    let ran = shell.script(script);
    let output = ran.stdout + &ran.stderr;
    assert_eq!(ran.code, code, "{script}: {output}");
    output
}

fn set_clock(cluster: &Cluster, node: u64, ahead_s: i64) {
    let path = cluster.path().join(format!("clock-{node}"));
    let file = fs::OpenOptions::new().create(true).write(true).truncate(false).open(path).unwrap();
    file.write_all_at([ahead_s * 1_000_000, 0, 0].map(i64::to_ne_bytes).as_flattened(), 0).unwrap();
}

/// Starts a node for each offset, with a clock that [`set_clock`] moves.
fn start_with_clocks(ahead_s: &[i64]) -> Cluster {
    let mut cluster = Cluster::prepare(ahead_s.len() as u64);
    let library = skew::library(&cluster.path());
    for (node, ahead_s) in (1..).zip(ahead_s) {
        set_clock(&cluster, node, *ahead_s);
        let file = cluster.path().join(format!("clock-{node}"));
        cluster.start_node_by(
            node,
            Command::new(binary()).env("LD_PRELOAD", &library).env("QUORATE_SKEW_FILE", file),
        );
    }
    cluster.wait_ready();
    cluster
}

#[test]
fn a_receipt_must_meet_the_options_and_have_an_entitled_author() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    expect(&shell, 0, "echo 1 >app && quorate notarize app --receipt-dir r && cp r/*.tlog-proof app.proof");
    let verify = "quorate verify app --receipt app.proof";
    let skewed = |seconds| {
        shell.clone().with("LD_PRELOAD", skew::library(&cluster.path())).with("QUORATE_SKEW_S", seconds)
    };
    let later = skewed("3600");
    expect(&later, 0, &format!("{verify} && {verify} --max-age 2h --ledger default"));
    assert!(expect(&later, 10, &format!("{verify} --max-age 50m")).contains("s ago"));
    expect(&later, 10, &format!("QUORATE_MAX_AGE=50m {verify}"));
    expect(&later, 0, "QUORATE_MAX_AGE=50m quorate verify --receipt app.proof");
    expect(&later, 10, "quorate verify --receipt app.proof --max-age 50m");
    assert!(expect(&skewed("-3600"), 10, &format!("{verify} --max-age 1m")).contains("in the future"));
    assert!(expect(&shell, 10, &format!("{verify} --ledger builds")).contains("of the ledger default"));

    let key = "$(sha256sum <app | cut -c-64)";
    expect(&shell, 0, &format!("quorate get {key} --raw --receipt app.proof >record && {verify}"));
    expect(
        &shell,
        0,
        "quorate access add logs --role writer --ledger default --out logs.key && quorate access close --yes",
    );
    let put = format!("quorate put {key} --file record --receipt app.proof");
    expect(&shell, 0, &format!("{put} && {verify}"));
    assert!(
        expect(&shell, 4, &format!("{put} --api-key-file logs.key && {verify}"))
            .contains("no role that may approve")
    );
    assert!(
        expect(&shell, 4, &format!("quorate get {key} --receipt app.proof && {verify}"))
            .contains("does not show")
    );
}

#[test]
fn authenticate_refuses_an_old_proof_by_default() {
    let cluster = Cluster::start(1);
    let later =
        Shell::of(&cluster).with("LD_PRELOAD", skew::library(&cluster.path())).with("QUORATE_SKEW_S", "3600");
    expect(&Shell::of(&cluster), 0, "echo 1 >app && quorate notarize app && quorate put k v");
    assert!(expect(&later, 10, "quorate authenticate app").contains("s ago"));
    expect(&later, 0, "quorate authenticate app --max-age 2h && QUORATE_MAX_AGE=2h quorate authenticate app");
    expect(&later, 0, "quorate get k && quorate checkpoint && quorate checkpoint --single-node");
    let gate =
        |limit| format!("echo 'max_age = \"{limit}\"' >gate.toml; quorate authenticate app --gate gate.toml");
    expect(&later, 0, &gate("2h"));
    assert!(expect(&later, 10, &gate("50m")).contains("\"max_age\""));
}

#[test]
fn a_gate_finds_an_untrust_that_only_one_reachable_node_has() {
    let mut cluster = Cluster::start(3);
    let shell = Shell::of(&cluster);
    expect(
        &shell,
        0,
        "echo 1 >app; echo 2 >other; echo 'max_age = \"5m\"' >gate.toml; quorate notarize app other",
    );
    expect(&shell, 0, "quorate authenticate app other --gate gate.toml --trust-dir gate");
    expect(&shell, 0, "quorate untrust app");
    let last = &cluster.endpoints()[2];
    wait_until("node 3 has certified the untrust", || {
        shell.script(&format!("quorate authenticate app --endpoints {last}")).code == 4
    });
    cluster.kill(1);
    cluster.kill(2);
    let gate = "quorate authenticate --gate gate.toml --trust-dir gate --timeout 1s";
    // A gate waits only a second for the node, which a busy machine may miss.
    wait_until("the gate finds the untrust", || {
        let refused = shell.script(&format!("{gate} app 2>&1"));
        refused.code != 0 && refused.stdout.contains("\"untrusted\"")
    });
    expect(&shell, 0, &format!("{gate} other"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_jumps_ahead_does_not_date_signatures_in_the_future() {
    let cluster = start_with_clocks(&[0; 3]);
    let client = cluster.client("trust");
    let follower = cluster.leader(&client).await % 3 + 1;
    set_clock(&cluster, follower, 30 * DAY_S);
    let ledger = client.ledger("default");
    ledger.commit(quorate_client::Transaction::new().put("k", "v")).await.unwrap();
    let all = CheckpointOptions::latest().min_cosigners(3).wait(Duration::from_secs(20));
    let certified = ledger.checkpoint(all).await.unwrap();
    let latest = micros_from_now(Duration::from_secs(75)) / 1_000_000;
    assert!(certified.cosigners().all(|(_, time)| time < latest), "{certified:?}");
}

#[test]
fn doctor_says_to_replace_a_node_whose_signatures_are_future_dated() {
    let cluster = start_with_clocks(&[0]);
    let shell = Shell::of(&cluster).operator();
    expect(&shell, 0, "quorate ledger create other && quorate -l other put licence valid --expires-in 7d");
    assert!(!shell.run(["doctor"]).stdout.contains("replace the node"));
    // A single node has no peers that could outvote its clock.
    set_clock(&cluster, 1, 30 * DAY_S);
    let unknown = format!("quorate -l other authenticate hash:{}", "0".repeat(64));
    wait_until("the node signs with its clock", || {
        shell.script(&unknown).stderr.contains("dated in the future")
    });
    set_clock(&cluster, 1, 0);
    expect(&shell, 0, "quorate -l other get licence");
    let doctor = shell.run(["doctor"]);
    assert!(doctor.code != 0 && doctor.stdout.contains("replace the node"), "{}", doctor.stdout);
}

#[tokio::test(flavor = "multi_thread")]
async fn simultaneous_reads_of_an_idle_ledger_all_get_renewed_signatures() {
    let cluster = Cluster::start(3);
    cluster
        .client("trust")
        .ledger("default")
        .commit(quorate_client::Transaction::new().put("k", "v"))
        .await
        .unwrap();
    let ledger = cluster.client_of(1).ledger("default");
    let signed_at = async || {
        let reads = ledger.get_many(&["k"], ReadOptions::new()).await.unwrap();
        reads[0].checkpoint.as_ref().unwrap().kth_newest_time().unwrap()
    };
    // A renewal waits only half a second for the other nodes, which a busy machine may miss.
    let mut attempts = Vec::new();
    for _ in 0..3 {
        let before = signed_at().await;
        tokio::time::sleep(Duration::from_secs(13)).await;
        let times = join_all((0..12).map(|_| signed_at())).await;
        if times.iter().all(|time| *time > before + 10) {
            return;
        }
        attempts.push((before, times));
    }
    panic!("some reads got the old signatures: {attempts:?}");
}
