//! Hardened clusters with access control, and their administrators.

use std::{fs, process::Command};

use quorate_client::files::write_secret;
use quorate_tests::{
    cluster::{Cluster, binary},
    shell::Shell,
};

use crate::credentials::support::{machine, ok, operator};

pub(super) const NOT_LISTED: &str = "is not an administrator key";

pub(crate) fn hardened(nodes: u64) -> Cluster {
    let mut cluster = prepare(nodes);
    cluster.start_all();
    cluster
}

/// A node that release 0.3.0 created, with or without `--hardened`.
pub(super) fn of_release_0_3(hardened: bool) -> Cluster {
    let mut cluster = prepare(1);
    cluster.as_of_release_0_3(hardened);
    cluster.start_all();
    cluster
}

fn prepare(nodes: u64) -> Cluster {
    Cluster::made_by(nodes, |out| {
        let mut init = Command::new(binary());
        init.args(["init", "--name", "test.example/hardened", "--out"]).arg(out);
        init
    })
}

/// Writes `STEM.crt` and `STEM.key` with a P-384 key, which can connect but cannot sign.
pub(super) fn holder_that_cannot_sign(cluster: &Cluster, stem: &str) -> Shell {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
    let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap();
    let path = |extension| cluster.path().join(format!("{stem}.{extension}"));
    fs::write(path("crt"), certificate.pem()).unwrap();
    write_secret(&path("key"), key.serialize_pem().as_bytes()).unwrap();
    holder(cluster, stem)
}

/// Adds a notary whose certificate cannot sign, and is declared unsigned.
pub(super) fn unsigned_notary(cluster: &Cluster, name: &str) -> Shell {
    let shell = holder_that_cannot_sign(cluster, name);
    let options = format!("--role notary --ledger * --certificate {name}.crt --unsigned");
    ok(&operator(cluster), &format!("access add {name} {options}"));
    shell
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
