//! An identity provider (OpenID Connect) that others wrote, on this machine: the npm package oidc-provider.
//!
//! Without Node.js these tests are skipped, and say so, or fail if `QUORATE_NEED_NODE` is set. They are also skipped if npm
//! cannot download the package, or fail if `QUORATE_NO_SKIP` is set.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
    time::Duration,
};

use crate::{
    house::root,
    process,
    skip::{NO_SKIP, skip},
    turn,
};

/// Set where Node.js must be there.
const NEED_NODE: &str = "QUORATE_NEED_NODE";

/// How long the installation may take; the first one downloads the package.
const LIMIT: Duration = Duration::from_secs(300);

/// A provider that runs until this is dropped.
#[derive(Debug)]
pub struct Provider {
    /// Its URL: the claim `iss` of its tokens.
    pub url: String,
    process: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    _folder: tempfile::TempDir,
}

impl Provider {
    /// Installs and starts it. `None` if this test is skipped.
    ///
    /// # Panics
    /// If the test would be skipped, and a variable forbids that.
    pub fn start() -> Option<Self> {
        turn::wait();
        if Command::new("npm").arg("--version").output().is_err() {
            skip("Node.js is not installed: no token of a real provider is tried", &[NEED_NODE]);
            return None;
        }
        let folder = tempfile::tempdir().expect("a temporary folder");
        for name in ["package.json", "package-lock.json", "provider.js"] {
            fs::copy(root().join("tests/oidc").join(name), folder.path().join(name)).expect("a file to copy");
        }
        let mut install = Command::new("npm");
        install.args(["ci", "--no-audit", "--no-fund", "--prefer-offline"]).current_dir(folder.path());
        let installed = process::output(&mut install, LIMIT);
        if !installed.status.success() {
            let said = String::from_utf8_lossy(&installed.stderr);
            skip(&format!("npm cannot install oidc-provider: {said}"), &[NO_SKIP, NEED_NODE]);
            return None;
        }
        let mut process = Command::new("node")
            .arg("provider.js")
            .current_dir(folder.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("Node.js can be run");
        let input = process.stdin.take();
        let output = BufReader::new(process.stdout.take().expect("its output"));
        let mut provider = Self { url: String::new(), process, input, output, _folder: folder };
        provider.url = provider.line();
        Some(provider)
    }

    /// A token for a job, `team/app` or `team/other`, with this audience. Good for five minutes.
    pub fn token(&mut self, job: &str, audience: &str) -> String {
        self.ask(&format!("{job} {audience}"))
    }

    /// Sends one of the commands that `tests/oidc/provider.js` describes, and returns the response.
    pub fn ask(&mut self, command: &str) -> String {
        let input = self.input.as_mut().expect("it runs");
        writeln!(input, "{command}").expect("it reads");
        self.line()
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.output.read_line(&mut line).expect("it writes");
        assert!(!line.is_empty(), "the provider has ended");
        line.trim_end().to_owned()
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        // It ends with its input.
        drop(self.input.take());
        if !process::wait(&mut self.process, Duration::from_secs(5)) {
            self.process.kill().ok();
            self.process.wait().ok();
        }
    }
}
