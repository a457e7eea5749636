//! Every command ends on SIGTERM and SIGINT, also as process 1 of a container, and leaves no lock or temporary file.

use std::{
    fs,
    net::TcpListener,
    os::unix::process::ExitStatusExt as _,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::Duration,
};

use quorate_s3_server::{ACCESS_KEY, SECRET_KEY, Store};
use quorate_tests::{
    clock::now,
    cluster::{Cluster, binary},
    process,
    shell::Shell,
    skip::{NO_SKIP, skip},
};

const LIMIT: Duration = Duration::from_secs(30);
const UNSHARE: [&str; 5] = ["--user", "--map-root-user", "--pid", "--fork", "--kill-child"];
const BACKUP: &str = "backup create --out s3://backups/prod";

fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let begin = now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(now() - begin < LIMIT, "{what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// A command whose standard input stays open.
struct Running {
    child: Child,
    pid: u32,
}

impl Running {
    fn start(shell: &Shell, line: &str) -> Self {
        let child = shell.command(line.split(' ')).stderr(Stdio::null()).spawn().unwrap();
        Self { pid: child.id(), child }
    }

    /// Returns once it has a handler for SIGTERM.
    fn as_process_one(shell: &Shell, line: &str) -> Self {
        let mut command = Command::new("unshare");
        command.args(UNSHARE).arg(binary()).args(line.split(' ')).current_dir(shell.dir());
        command.env_clear().env("HOME", shell.dir()).envs(shell.variables());
        let child =
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let mut running = Self { pid: child.id(), child };
        let children = format!("/proc/{0}/task/{0}/children", running.pid);
        running.pid = until(&format!("{line}: it never handles SIGTERM"), || {
            let pid = fs::read_to_string(&children).ok()?.trim().parse().ok()?;
            let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
            (u64::from_str_radix(caught.trim(), 16).ok()? & 1 << 14 != 0).then_some(pid)
        });
        running
    }

    fn end(mut self, signal: &str) -> ExitStatus {
        process::send(self.pid, signal);
        assert!(process::wait(&mut self.child, LIMIT), "SIG{signal} is ignored");
        self.child.wait().unwrap()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

fn has_namespaces() -> bool {
    let works = Command::new("unshare").args(UNSHARE).arg("true").status().is_ok_and(|it| it.success());
    if !works {
        skip("unshare cannot create a PID namespace", &[NO_SKIP]);
    }
    works
}

fn shell(cluster: &Cluster, store: &str) -> Shell {
    Shell::of(cluster)
        .with("AWS_ENDPOINT_URL", store)
        .with("AWS_ALLOW_HTTP", "true")
        .with("AWS_ACCESS_KEY_ID", ACCESS_KEY)
        .with("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
}

#[test]
fn process_one_ends_whatever_it_waits_for() {
    if !has_namespaces() {
        return;
    }
    let cluster = Cluster::prepare(1);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let shell = shell(&cluster, &format!("http://{}", silent.local_addr().unwrap()));
    // The node is not running, so that these wait for it, for the store or for their input.
    let lines = [
        "get key --timeout 5m",
        "join --invite - --dir joined",
        "backup verify s3://backups/prod",
        "backup restore s3://backups/prod --out restored --node 1=127.0.0.1",
    ];
    for (signal, code) in [("TERM", 143), ("INT", 130)] {
        for line in lines {
            assert_eq!(Running::as_process_one(&shell, line).end(signal).code(), Some(code), "{line}");
        }
    }
    let server = Running::as_process_one(&shell, "server --config node-1/quorate.toml");
    let health = ["health", "--http", &cluster.nodes[&1].http.to_string()].map(str::to_owned);
    until("the node is not ready", || (shell.run(&health).code == 0).then_some(()));
    assert_eq!(server.end("TERM").code(), Some(0), "a node still shuts down gracefully");
}

#[test]
fn a_command_that_listens_for_signals_only_after_it_has_started_ends_too() {
    if !has_namespaces() {
        return;
    }
    let (cluster, silent) = (Cluster::prepare(1), TcpListener::bind("127.0.0.1:0").unwrap());
    silent.set_nonblocking(true).unwrap();
    let shell =
        Shell::of(&cluster).with("QUORATE_ENDPOINTS", format!("https://{}", silent.local_addr().unwrap()));
    let watch = Running::as_process_one(&shell, "watch --timeout 5m");
    let _connection = until("it does not connect", || silent.accept().ok());
    assert_eq!(watch.end("TERM").code(), Some(143));
}

#[test]
fn a_terminated_backup_releases_its_lock_and_the_next_one_continues() {
    let (cluster, store) = (Cluster::start(1), Store::start());
    let shell = shell(&cluster, &store.endpoint);
    let done = |line: &str| {
        let ran = shell.run(line.split(' '));
        assert_eq!(ran.code, 0, "{line}: {}", ran.stderr);
    };
    for in_container in [false, true].into_iter().filter(|it| !it || has_namespaces()) {
        done("put key value");
        done(BACKUP);
        process::send(cluster.pid(1), "STOP");
        let start = if in_container { Running::as_process_one } else { Running::start };
        let backup = start(&shell, &format!("{BACKUP} --timeout 5m"));
        until("the backup does not begin", || store.file("prod/UNFINISHED").exists().then_some(()));
        assert!(store.file("prod/lock").exists());
        let ended = backup.end("TERM");
        process::send(cluster.pid(1), "CONT");
        let expected = if in_container { (Some(143), None) } else { (None, Some(15)) };
        assert_eq!((ended.code(), ended.signal()), expected);
        assert!(!store.file("prod/lock").exists());
        done("backup verify s3://backups/prod");
    }
    done(BACKUP);
    assert!(!store.file("prod/UNFINISHED").exists());
}
