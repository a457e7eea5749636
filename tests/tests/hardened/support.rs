//! Hardened clusters with access control, and their administrators.

use std::process::Command;

use quorate_tests::{
    cluster::{Cluster, binary},
    shell::Shell,
};

use crate::credentials::support::{machine, ok, operator};

pub(super) const NOT_LISTED: &str = "is not an administrator key";

pub(crate) fn hardened(nodes: u64) -> Cluster {
    let mut cluster = Cluster::made_by(nodes, |out| {
        let mut init = Command::new(binary());
        init.args(["init", "--hardened", "--name", "test.example/hardened", "--out"]).arg(out);
        init
    });
    cluster.start_all();
    cluster
}

/// Adds a principal, and returns a machine with its API key, and the ID of that key.
pub(crate) fn principal(cluster: &Cluster, name: &str, options: &str) -> (Shell, String) {
    let key = ok(&operator(cluster), &format!("access add {name} {options} -o json")).document();
    let shell = machine(cluster, name).with("QUORATE_API_KEY", key["api_key"].as_str().unwrap());
    (shell, key["key_id"].as_str().unwrap().to_owned())
}

/// Uses the files `STEM.crt` and `STEM.key`.
pub(super) fn holder(cluster: &Cluster, stem: &str) -> Shell {
    Shell::of(cluster)
        .with("QUORATE_CERT", format!("{stem}.crt"))
        .with("QUORATE_CERT_KEY", format!("{stem}.key"))
}

/// Issues an operator certificate, which is not listed.
pub(super) fn issue_operator(cluster: &Cluster, directory: &str) -> Shell {
    let issue = format!(
        "certificates operator --authority authority --cluster-file node-1/cluster.toml --out {directory}"
    );
    assert!(ok(&Shell::of(cluster), &issue).stderr.contains("hardening add-key"));
    holder(cluster, &format!("{directory}/operator"))
}

/// The principal and state of each key in `hardening show`.
pub(super) fn shown_keys(shell: &Shell) -> Vec<String> {
    let shown = ok(shell, "hardening show -o json").document();
    let keys = shown["keys"].as_array().unwrap().iter();
    keys.map(|key| format!("{} {}", key["principal"].as_str().unwrap(), key["state"].as_str().unwrap()))
        .collect()
}
