//! Runs the commands on a page of the manual, and looks for the output that the page shows.
//!
//! Blocks that begin with ` ```sh ` hold commands, and those with ` ```text ` output. A word after `sh` says who runs the commands,
//! or when.

use std::{fs, path::PathBuf, process::Command, time::Duration};

use crate::{
    cluster::{Cluster, binary},
    manual, process,
    shell::{Ran, Shell},
};

/// How long a command may take.
const LIMIT: Duration = Duration::from_secs(60);

/// The lines of all code blocks of a document. Each comes with the words after the opening fence of its block.
pub fn code_lines(document: &str) -> Vec<(&str, &str)> {
    let mut block = None;
    let mut lines = Vec::new();
    for line in document.lines().map(str::trim) {
        match (line.strip_prefix("```"), block) {
            (Some(kind), None) => block = Some(kind),
            (Some(_), Some(_)) => block = None,
            (None, Some(kind)) => lines.push((kind, line)),
            (None, None) => {}
        }
    }
    lines
}

/// A page of the manual.
#[derive(Debug)]
pub struct ManualPage {
    name: String,
    text: String,
}

impl ManualPage {
    /// Reads a page or one of its sections, as [`manual::read`] does.
    ///
    /// # Panics
    /// If there is none.
    pub fn read(name: &str) -> Self {
        Self { name: name.to_owned(), text: manual::read(name) }
    }

    /// The lines of all blocks with these words after the fence, without comments.
    pub fn blocks(&self, kind: &str) -> Vec<String> {
        let lines = code_lines(&self.text).into_iter().filter(|(of, _)| *of == kind);
        lines.map(|(_, line)| line.split(" # ").next().unwrap_or(line).trim().to_owned()).collect()
    }

    /// Checks that `seen` contains all the output that the page shows.
    ///
    /// # Panics
    /// If it is not.
    pub fn shown_in(&self, seen: &str) {
        for words in self.blocks("text") {
            assert!(seen.contains(&words), "{}: {words:?} is not seen in:\n{seen}", self.name);
        }
    }
}

/// A shell in which the commands of the pages work unchanged.
#[derive(Debug)]
pub struct Drill {
    bin: PathBuf,
    shell: Shell,
    dir: PathBuf,
    /// The HTTP address of node 1; the pages use the default port.
    http: String,
}

impl Drill {
    /// In the folder of a cluster.
    ///
    /// # Panics
    /// If the folder cannot be written to.
    pub fn on(cluster: &Cluster) -> Self {
        let (dir, http) = (cluster.path(), cluster.nodes[&1].http.to_string());
        let drill = Self { bin: dir.join("bin"), shell: Shell::of(cluster), dir, http };
        fs::create_dir_all(&drill.bin).expect("a folder");
        drill.program("exec \"$QUORATE\" \"$@\"");
        drill
    }

    /// The same, as an operator of the cluster.
    #[must_use]
    pub fn operator(mut self) -> Self {
        self.shell = self.shell.operator();
        self
    }

    /// Replaces the command `quorate` by a line of shell code, in which `$QUORATE` is the program.
    ///
    /// # Panics
    /// If the folder cannot be written to.
    pub fn program(&self, line: &str) {
        // If this process opened the file, a child that another test forks could still have it open when it is run (ETXTBSY).
        let write = "printf '#!/bin/sh\\n%s\\n' \"$0\" >quorate && chmod 755 quorate";
        let written =
            process::output(Command::new("/bin/sh").args(["-c", write, line]).current_dir(&self.bin), LIMIT);
        assert!(written.status.success(), "{written:?}");
    }

    /// Runs a line.
    ///
    /// # Panics
    /// If it takes too long.
    pub fn run(&self, line: &str) -> Ran {
        let line = line.replace("127.0.0.1:7402", &self.http);
        let program = fs::canonicalize(binary()).expect("the quorate binary (set QUORATE_BIN)");
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &line]).current_dir(&self.dir).env_clear().env("QUORATE", program);
        command.env("PATH", format!("{}:/usr/bin:/bin", self.bin.display())).env("HOME", &self.dir);
        process::output(command.envs(self.shell.variables()), LIMIT).into()
    }

    /// Runs every command of a section of the runbook, and checks that they print what it shows. Gives all their output.
    ///
    /// # Panics
    /// As [`Drill::commands`], or if something is not seen.
    pub fn page(&self, name: &str) -> String {
        let seen = self.commands(name);
        ManualPage::read(&format!("docs/operations/runbook/{name}")).shown_in(&seen);
        seen
    }

    /// Runs every command of a section of the runbook, and checks that each of them exists. Gives all their output.
    ///
    /// # Panics
    /// If one does not exist.
    pub fn commands(&self, name: &str) -> String {
        let page = ManualPage::read(&format!("docs/operations/runbook/{name}"));
        let commands = page.blocks("sh");
        assert!(!commands.is_empty(), "{name} has no commands");
        let mut seen = String::new();
        for line in &commands {
            let ran = self.run(line);
            assert!(![2, 126, 127, -1].contains(&ran.code), "{name}: `{line}`: {} {}", ran.code, ran.stderr);
            seen.push_str(&ran.stdout);
            seen.push_str(&ran.stderr);
        }
        seen
    }
}
