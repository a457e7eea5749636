//! Faults in system calls of nodes, made by strace: calls fail, take long, or stop the node.

use std::{
    ffi::OsStr,
    fs,
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};

use crate::{
    clock,
    cluster::{Cluster, binary},
    process,
    skip::{NO_SKIP, skip},
};

/// Whether strace can be run. If not, this test is skipped, and says so.
///
/// # Panics
/// If it cannot, and skipping is not allowed.
pub fn available() -> bool {
    let found = Command::new("strace").arg("-V").output().is_ok_and(|output| output.status.success());
    if !found {
        skip("strace cannot be run (apt-get install strace)", &[NO_SKIP]);
    }
    found
}

/// The program, to be killed when one of its threads begins the system call `call` for the `number`th time.
#[must_use]
pub fn killed_at(call: &str, number: u32) -> Command {
    let mut strace = Command::new("strace");
    // With -D the program is the child that is started, and can be waited for and killed.
    strace.args(["-D", "-f", "-o", "/dev/null", "-e", &format!("trace={call}")]);
    strace.args(["-e", &format!("inject={call}:signal=KILL:when={number}")]).arg(binary());
    strace
}

/// Changes system calls of a running node until it is dropped.
#[derive(Debug)]
pub struct Faulty(Child);

impl Faulty {
    /// Injects `fault` into the system call `call` of a node. strace defines faults: `error=EIO:when=3+`, `delay_exit=50000`.
    ///
    /// # Panics
    /// If strace cannot be attached.
    pub fn attach(cluster: &Cluster, id: u64, call: &str, fault: &str) -> Self {
        Self::attach_to(cluster, id, call, fault, &[])
    }

    /// The same, only for the files that the node's Raft log has now.
    ///
    /// # Panics
    /// If strace cannot be attached.
    pub fn attach_to_log(cluster: &Cluster, id: u64, call: &str, fault: &str) -> Self {
        let log = cluster.path().join(format!("node-{id}/data/log"));
        let files = [log.join("segments"), log].map(|folder| fs::read_dir(folder).expect("a log"));
        let files: Vec<PathBuf> =
            files.into_iter().flatten().map(|file| file.expect("a file").path()).collect();
        let only: Vec<&OsStr> = files.iter().flat_map(|file| ["-P".as_ref(), file.as_os_str()]).collect();
        Self::attach_to(cluster, id, call, fault, &only)
    }

    fn attach_to(cluster: &Cluster, id: u64, call: &str, fault: &str, more: &[&OsStr]) -> Self {
        let log = cluster.path().join(format!("strace-{id}.log"));
        let said = cluster.path().join(format!("strace-{id}.err"));
        let mut strace = Command::new("strace");
        strace.args(["-f", "-p", &cluster.pid(id).to_string(), "-e", &format!("trace={call}")]);
        strace.args(["-e", &format!("inject={call}:{fault}")]).args(more).arg("-o").arg(log);
        strace.stdin(Stdio::null()).stdout(Stdio::null());
        strace.stderr(fs::File::create(&said).expect("a file"));
        let faulty = Self(strace.spawn().expect("strace can be run"));
        let start = clock::now();
        while !fs::read_to_string(&said).expect("a file").contains(" attached") {
            assert!(clock::now() - start < Duration::from_secs(10), "strace is not attached");
            std::thread::sleep(Duration::from_millis(5));
        }
        faulty
    }
}

impl Drop for Faulty {
    fn drop(&mut self) {
        // It ends with the node. One whose node goes on is ended, and lets go of it.
        if !process::wait(&mut self.0, Duration::from_secs(2)) {
            self.0.kill().ok();
            self.0.wait().ok();
        }
    }
}

/// Stops a running node after each line of its log, until this is dropped or the node is killed. The thread that wrote the line
/// has not gone on, so a test can read it before the node acts on it.
#[derive(Debug)]
pub struct Stepped {
    pid: u32,
    log: PathBuf,
    /// How much of the log was read.
    read: usize,
    // Dropped last: the node is let go of.
    _faulty: Faulty,
}

impl Stepped {
    /// Begins with the next line.
    ///
    /// # Panics
    /// If strace cannot be attached.
    pub fn attach(cluster: &Cluster, id: u64) -> Self {
        let log = cluster.log_file(id);
        let only = ["-P".as_ref(), log.as_os_str()];
        let faulty = Faulty::attach_to(cluster, id, "write", "signal=STOP", &only);
        let read = fs::read(&log).expect("a log").len();
        Self { pid: cluster.pid(id), log, read, _faulty: faulty }
    }

    /// Lets the node go on, line by line, to the first line that `is_wanted`, and gives it. The node is stopped there.
    ///
    /// # Panics
    /// If there is none within `limit`, or the node does not stop.
    pub fn until(&mut self, limit: Duration, is_wanted: impl Fn(&str) -> bool) -> String {
        let start = clock::now();
        let first = self.read;
        loop {
            let log = fs::read(&self.log).expect("a log");
            let new = log.get(self.read..).unwrap_or_default();
            let lines = new.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
            let text = String::from_utf8_lossy(&new[..lines]).into_owned();
            if let Some(line) = text.lines().find(|line| is_wanted(line)) {
                self.wait_stopped();
                return line.to_owned();
            }
            if lines > 0 {
                // Each line has its stop, so this ends that of the lines read here and of no later one.
                self.read += lines;
                process::send(self.pid, "CONT");
            }
            let seen = || String::from_utf8_lossy(log.get(first..).unwrap_or_default()).into_owned();
            assert!(clock::now() - start < limit, "no such line:\n{}", seen());
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// The node should stop at once. If it does not, strace has no effect, and the test would prove nothing.
    fn wait_stopped(&self) {
        let start = clock::now();
        loop {
            let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid)).expect("a node that runs");
            // `pid (name) state …`; stopped, by itself or as somebody traces it.
            let state = stat.rsplit(") ").next().and_then(|rest| rest.chars().next());
            if matches!(state, Some('T' | 't')) {
                return;
            }
            assert!(clock::now() - start < Duration::from_secs(1), "the node is not stopped: {stat}");
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}
