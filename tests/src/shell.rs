//! The command line as a person uses it, with the settings of a cluster.

use std::{
    ffi::{OsStr, OsString},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use serde_json::Value;

use crate::{
    cluster::{Cluster, binary},
    process,
};

/// How long a command may take.
const LIMIT: Duration = Duration::from_secs(40);

/// An environment for commands, without any settings of the caller.
#[derive(Debug, Clone)]
pub struct Shell {
    dir: PathBuf,
    variables: Vec<(&'static str, OsString)>,
    limit: Duration,
}

/// The result of a command.
#[derive(Debug)]
pub struct Ran {
    /// Its exit code; -1 if a signal ended it.
    pub code: i32,
    /// What it wrote to standard output.
    pub stdout: String,
    /// What it wrote to standard error.
    pub stderr: String,
}

impl Shell {
    /// For all replicas of a cluster, with its policies and a trust store.
    pub fn of(cluster: &Cluster) -> Self {
        let dir = cluster.path();
        let variables = vec![
            ("QUORATE_ENDPOINTS", cluster.endpoints().join(",").into()),
            ("QUORATE_POLICY", cluster.policies().into()),
            ("QUORATE_CACERT", dir.join("client/authority.crt").into()),
            ("QUORATE_TRUST_DIR", dir.join("shell-trust").into()),
            ("QUORATE_CONFIG", dir.join("no-contexts.toml").into()),
        ];
        Self { dir, variables, limit: LIMIT }
    }

    /// The same, as an operator of the cluster.
    #[must_use]
    pub fn operator(self) -> Self {
        let file = |name: &str| self.dir.join("operator").join(name);
        let (cert, key) = (file("operator.crt"), file("operator.key"));
        self.with("QUORATE_CERT", cert).with("QUORATE_CERT_KEY", key)
    }

    /// The same with another time limit for each command.
    #[must_use]
    pub fn within(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// The folder that commands are run in.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The same with another value of a variable.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<OsString>) -> Self {
        self.variables.retain(|(known, _)| *known != name);
        self.variables.push((name, value.into()));
        self
    }

    /// The settings of the cluster, as variables.
    pub fn variables(&self) -> Vec<(&'static str, OsString)> {
        self.variables.clone()
    }

    /// Runs a line of shell code, with `quorate` on the path, in the parent of the cluster's folder.
    pub fn script(&self, line: &str) -> Ran {
        let program = binary();
        let path = format!("{}:/usr/bin:/bin", program.parent().unwrap_or(&program).display());
        let mut command = Command::new("bash");
        command.args(["-c", line]).current_dir(self.dir.parent().unwrap_or(&self.dir));
        command.env_clear().env("HOME", &self.dir).env("PATH", path).envs(self.variables.clone());
        Ran::from(process::output(&mut command, self.limit))
    }

    /// Runs `quorate` with these arguments.
    pub fn run<S: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = S>) -> Ran {
        Ran::from(process::output(&mut self.command(arguments), self.limit))
    }

    /// The command that [`Shell::run`] would run.
    pub fn command<S: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = S>) -> Command {
        let mut command = Command::new(binary());
        command.args(arguments).current_dir(&self.dir);
        command.env_clear().env("HOME", &self.dir).envs(self.variables.clone());
        command
    }
}

impl Ran {
    /// What it wrote to standard output, as JSON.
    ///
    /// # Panics
    /// If it is none.
    #[track_caller]
    pub fn document(&self) -> Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("{error}: {}{}", self.stdout, self.stderr))
    }
}

/// Runs a command of an operator that has to succeed.
///
/// # Panics
/// If it does not.
#[track_caller]
pub fn operate(cluster: &Cluster, arguments: &[&str]) -> Ran {
    let ran = Shell::of(cluster).operator().run(arguments);
    assert_eq!(ran.code, 0, "{arguments:?}: {}", ran.stderr);
    ran
}

impl From<std::process::Output> for Ran {
    fn from(output: std::process::Output) -> Self {
        Self {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}
