//! `backup create --follow` on real clusters: merging, erasure, outages, crashes and shutdown, in a directory and in an object store.

use std::{
    fs,
    net::SocketAddr,
    path::Path,
    process::{Child, Command},
    thread,
    time::Duration,
};

use quorate_s3_server::{ACCESS_KEY, SECRET_KEY, Store};
use quorate_tests::{
    clock::now,
    cluster::free_ports,
    http, process,
    shell::Shell,
    skip::{NO_SKIP, skip},
};

use crate::access::done;
use crate::credentials::support::{node, ok, operator, restore, says};

const LIMIT: Duration = Duration::from_secs(60);

fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let begin = now();
    while !holds() {
        assert!(now() - begin < LIMIT, "{what}");
        thread::sleep(Duration::from_millis(50));
    }
}

/// A running `backup create --follow`, which is killed when it is dropped.
struct Follower {
    child: Child,
    http: SocketAddr,
}

impl Follower {
    fn start(shell: &Shell, options: &str) -> Self {
        let [port] = free_ports();
        let http = SocketAddr::from(([127, 0, 0, 1], port));
        let line = format!("backup create --follow --listen {http} {options}");
        let follower = Self { child: shell.command(line.split(' ')).spawn().unwrap(), http };
        follower.catch_up();
        follower
    }

    fn lag(&self) -> Option<Duration> {
        let text = String::from_utf8(http::get(self.http, "/metrics").ok()?.body).ok()?;
        let seconds = text.lines().find_map(|line| line.strip_prefix("quorate_backup_lag_seconds "))?;
        Duration::try_from_secs_f64(seconds.parse().ok()?).ok()
    }

    /// Waits until the lag says that the backup holds every write so far.
    fn catch_up(&self) {
        let begin = now();
        until("the backup does not catch up", || {
            let waited = now() - begin;
            self.lag().is_some_and(|lag| lag < waited)
        });
    }

    fn stop(mut self) {
        assert_eq!(process::signal(&mut self.child, "TERM", LIMIT).code(), Some(0));
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

fn segments(backup: &Path, ledger: &str) -> usize {
    fs::read_dir(backup.join("ledgers").join(ledger)).unwrap().count()
}

/// Writes so much that all segments of `default` are merged.
fn put_large(shell: &Shell) {
    ok(shell, &format!("put large {}", "x".repeat(30_000)));
}

#[test]
fn an_encrypted_backup_follows_through_an_outage_and_a_crash_and_restores() {
    if Command::new("age").arg("--version").output().is_err() {
        return skip("age is not installed", &[NO_SKIP]);
    }
    let mut cluster = node();
    let shell = operator(&cluster).with("QUORATE_TIMEOUT", "5s");
    let backup = cluster.path().join("backup");
    let sh = |code: &str| done(shell.script(&format!("set -o pipefail; cd cluster; {code}"))).stdout;
    sh("age-keygen -o backup.key; age-keygen -y backup.key > recipients.txt");
    let values =
        "for file in backup/ledgers/default/*; do age -d -i backup.key $file; done | grep -ao 'secret-.'";
    let options = "--out backup --recipients-file recipients.txt";

    ok(&shell, "put one secret-1");
    let follower = Follower::start(&shell, options);
    says(&shell, &format!("backup create --follow {options}"), 1, "another process is writing");
    ok(&shell, "put two secret-2");
    ok(&shell, "ledger create builds");
    follower.catch_up();
    assert_eq!(sh(values), "secret-1\nsecret-2\n");
    assert_eq!((segments(&backup, "default"), segments(&backup, "builds")), (2, 1));

    cluster.kill(1);
    until("the outage is not counted", || {
        http::metric(follower.http, "quorate_backup_failures_total") > Some(0)
    });
    cluster.start_all();
    ok(&shell, "erase one --revision 1 --i-understand one");
    put_large(&shell);
    follower.catch_up();
    assert_eq!(sh(values), "secret-2\n");
    assert_eq!(segments(&backup, "default"), 1);

    drop(follower);
    ok(&shell, "backup verify backup --identity backup.key");
    let follower = Follower::start(&shell, options);
    ok(&shell, "put three secret-3");
    follower.stop();
    assert_eq!(
        ok(&shell, "backup verify backup --identity backup.key -o json").document()["unfinished"],
        false
    );
    let restored = restore(&cluster, &["--identity", "backup.key"]);
    assert_eq!(ok(&operator(&restored), "get three --raw").stdout, "secret-3");

    let mut follower = Follower::start(&shell, options);
    cluster.kill(1);
    assert_eq!(process::signal(&mut follower.child, "TERM", LIMIT).code(), Some(3));
}

#[test]
fn a_backup_in_an_object_store_merges_keeps_dropped_ledgers_and_rests_with_the_cluster() {
    let store = Store::start();
    let cluster = node();
    let shell = operator(&cluster)
        .with("AWS_ENDPOINT_URL", &store.endpoint)
        .with("AWS_ALLOW_HTTP", "true")
        .with("AWS_ACCESS_KEY_ID", ACCESS_KEY)
        .with("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
        .with("AWS_DEFAULT_REGION", "us-east-1");
    let backup = store.file("prod");
    ok(&shell, "ledger create old");
    ok(&shell, "put one secret-1");
    let follower = Follower::start(&shell, "--out s3://backups/prod");
    assert_eq!(segments(&backup, "old"), 1);

    ok(&shell, "ledger freeze old");
    ok(&shell, "ledger archive old --out archived");
    ok(&shell, "ledger drop old --archive archived --i-understand old");
    put_large(&shell);
    follower.catch_up();
    assert_eq!(segments(&backup, "default"), 1);
    assert_eq!(segments(&backup, "old"), 1);

    // The audit trail may record the last commands after they return.
    follower.catch_up();
    let written = || fs::metadata(backup.join("manifest.json")).unwrap().modified().unwrap();
    let before = written();
    follower.catch_up();
    assert_eq!(written(), before);
    assert_eq!(http::get(follower.http, "/readyz").unwrap().status, 200);

    drop(follower);
    ok(&shell, "backup verify s3://backups/prod");
    Follower::start(&shell, "--out s3://backups/prod").stop();
    assert!(!backup.join("lock").exists() && !backup.join("UNFINISHED").exists());
    ok(&shell, "backup restore s3://backups/prod --out restored --node 1=127.0.0.1");
}
