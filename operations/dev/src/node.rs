//! A node of the development cluster: its files, and the process that runs it.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_client::files::FileError;
use tokio::process::{Child, ChildStdin, Command};

/// How long a node may take to stop cleanly.
const STOP_WITHIN: Duration = Duration::from_secs(20);

/// How much of a log is read to show its last lines, bytes.
const LOG_END: u64 = 4096;
const LOG_LINES: usize = 5;

#[derive(Debug, Clone)]
pub struct DevNode {
    pub id: u64,
    /// Address for clients, `host:port`.
    pub client: String,
    /// Address of its HTTP port, `host:port`.
    pub http: String,
    pub config: PathBuf,
    pub data_dir: PathBuf,
    pub log: PathBuf,
}

pub(crate) struct NodeProcess {
    pub(crate) node: DevNode,
    pub(crate) pid: u32,
    process: Child,
    since: Stopwatch,
    /// How often in a row it ended soon after its start, before this process.
    pub(crate) early_ends: u32,
    /// The node ends when this pipe does. Kept apart from `process`, which drops its own in `wait`.
    stdin: Option<ChildStdin>,
}

/// How a process ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct End {
    /// `with exit code 1`, `by signal 9`.
    pub(crate) how: String,
    /// Whether it was asked to stop and did.
    pub(crate) clean: bool,
}

impl NodeProcess {
    /// Starts `program server --config …`, in a process group of its own, so that Ctrl-C reaches only the parent.
    pub(crate) fn start(program: &Path, node: DevNode, early_ends: u32) -> Result<Self, FileError> {
        let log =
            quorate_base::files::options(quorate_base::files::Readers::Owner).append(true).open(&node.log);
        let log = log.map_err(FileError::io("open", &node.log))?;
        let mut process = Command::new(program)
            .args(["server", "--until-stdin-closes", "--config"])
            .arg(&node.config)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(FileError::io("start", program))?;
        let pid = process.id().unwrap_or_default();
        let stdin = process.stdin.take();
        Ok(Self { node, pid, process, since: Stopwatch::start(), early_ends, stdin })
    }

    /// Waits until it has ended. Can be cancelled.
    pub(crate) async fn ended(&mut self) -> End {
        match self.process.wait().await {
            Ok(status) => End::of(status),
            Err(error) => End { how: format!("and cannot be waited for: {error}"), clean: false },
        }
    }

    pub(crate) fn age(&self) -> Duration {
        self.since.elapsed()
    }

    /// How it ended, if it has.
    pub(crate) fn has_ended(&mut self) -> Option<End> {
        self.process.try_wait().ok().flatten().map(End::of)
    }

    /// Asks it to stop, and kills it if it does not. Gives what went wrong, unless it had ended before.
    pub(crate) async fn stop(mut self) -> Option<String> {
        if self.has_ended().is_some() {
            return None;
        }
        drop(self.stdin.take());
        let (id, log) = (self.node.id, self.node.log.display());
        match tokio::time::timeout(STOP_WITHIN, self.process.wait()).await {
            Ok(Ok(status)) if status.success() => None,
            Ok(Ok(status)) => Some(format!("node {id} ended {}; its log is {log}", End::of(status).how)),
            Ok(Err(error)) => Some(format!("cannot wait for node {id}: {error}")),
            Err(_) => {
                self.process.start_kill().ok();
                self.process.wait().await.ok();
                let secs = STOP_WITHIN.as_secs();
                Some(format!("node {id} did not stop in {secs} s and was killed; its log is {log}"))
            }
        }
    }

    /// The last lines of its log.
    pub(crate) fn log_end(&self) -> String {
        let read = || -> std::io::Result<String> {
            let mut log = File::open(&self.node.log)?;
            let length = log.metadata()?.len();
            log.seek(SeekFrom::Start(length.saturating_sub(LOG_END)))?;
            let mut end = Vec::new();
            log.read_to_end(&mut end)?;
            Ok(String::from_utf8_lossy(&end).into_owned())
        };
        let end = read().unwrap_or_default();
        let lines: Vec<&str> = end.lines().collect();
        lines.get(lines.len().saturating_sub(LOG_LINES)..).unwrap_or_default().join("\n")
    }
}

impl End {
    fn of(status: ExitStatus) -> Self {
        use std::os::unix::process::ExitStatusExt as _;
        let how = match (status.code(), status.signal()) {
            (Some(code), _) => format!("with exit code {code}"),
            (None, Some(signal)) => format!("by signal {signal}"),
            (None, None) => status.to_string(),
        };
        Self { how, clean: status.success() }
    }
}
