//! The commands of the person who runs a cluster.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use quorate_tests::{
    clock::now,
    cluster::Cluster,
    process,
    shell::{Ran, Shell},
};
use serde_json::Value;

/// How long a change may take in a new cluster, once nothing is wrong any more.
const PATIENCE: Duration = Duration::from_secs(90);

/// The command line with the certificate of an operator.
#[derive(Debug, Clone)]
pub struct Operator {
    quorate: PathBuf,
    folder: PathBuf,
    variables: Vec<(&'static str, OsString)>,
    founded: Instant,
}

impl Operator {
    pub fn of(cluster: &Cluster, quorate: &Path) -> Self {
        let variables = Shell::of(cluster).operator().variables();
        Self { quorate: quorate.to_owned(), folder: cluster.path(), variables, founded: now() }
    }

    /// How much longer than in a new cluster it may take a node to catch up: it checks the whole history in a snapshot.
    pub fn time_for_history(&self) -> Duration {
        self.founded.elapsed() / 4
    }

    /// `quorate` with these words, in the folder of the cluster.
    pub fn command(&self, words: &str) -> Command {
        let mut command = Command::new(&self.quorate);
        command.args(words.split(' ')).args(["-o", "json"]).current_dir(&self.folder);
        command.env_clear().env("HOME", &self.folder).envs(self.variables.clone());
        command
    }

    /// Runs a command once, and gives what it prints.
    ///
    /// # Errors
    /// The command and its message.
    pub fn run(&self, words: &str) -> Result<Value, String> {
        let ran = Ran::from(process::output(&mut self.command(words), PATIENCE * 2));
        match ran.code {
            0 => Ok(ran.document()),
            code => Err(format!("`quorate {words}` ended with {code}: {}", ran.stderr.trim())),
        }
    }

    /// Runs a command again until it succeeds, as the manual says to.
    ///
    /// # Errors
    /// That of the last attempt.
    pub fn insist(&self, words: &str) -> Result<Value, String> {
        let (begun, patience) = (now(), PATIENCE + self.time_for_history());
        loop {
            match self.run(words) {
                Err(_) if begun.elapsed() < patience => std::thread::sleep(Duration::from_millis(500)),
                ended => return ended,
            }
        }
    }
}
