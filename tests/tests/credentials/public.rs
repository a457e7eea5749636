//! Public ledgers: who can read them with which settings, and what stays private beside them.

use std::{fs, process::Command};

use quorate_tests::{cluster::binary, http, shell::Ran};

use super::support::{machine, node_with, ok, operator, says};
use crate::access::done;

#[test]
fn anyone_reads_a_public_ledger_and_nobody_learns_the_name_of_a_private_one() {
    let cluster = node_with(|config| config);
    let (operator, public) = (operator(&cluster), machine(&cluster, "public"));
    for command in [
        "ledger create packages",
        "ledger create merger-2027",
        "put k v -l packages",
        "put k v -l merger-2027",
    ] {
        ok(&operator, command);
    }
    let publish = "policy publish -l packages --out packages.json -o json";
    says(&operator, publish, 2, "is not public");
    ok(&operator, "access grant anonymous --role reader --ledger packages");
    let team = public
        .clone()
        .with("QUORATE_API_KEY", ok(&operator, "access add team --role notary --ledger team.*").stdout);
    for reader in [&public, &team] {
        ok(reader, "get k -l packages");
        says(reader, "get k -l merger-2027", 1, "");
        says(reader, "put k v -l packages", 1, "");
    }

    // A reader who has nothing but the file's location and the fingerprint.
    let fingerprint = ok(&operator, publish).document()["fingerprint"].as_str().unwrap().to_owned();
    let (home, file) = (tempfile::tempdir().unwrap(), cluster.path().join("packages.json"));
    let reader = |command: String| {
        Ran::from(
            Command::new(binary())
                .args(command.split(' '))
                .env_clear()
                .env("HOME", home.path())
                .output()
                .unwrap(),
        )
    };
    let add = |fingerprint: &str| {
        reader(format!("context add packages --from {} --fingerprint {fingerprint}", file.display()))
    };
    assert_eq!(add(&"0".repeat(64)).code, 10);
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 0);
    done(add(&fingerprint));
    assert_eq!(done(reader("get k -l packages --raw".to_owned())).stdout, "v");

    let metrics = String::from_utf8(http::get(cluster.nodes[&1].http, "/metrics").unwrap().body).unwrap();
    assert!(
        !metrics.contains("merger") && metrics.contains(r#"quorate_ledger_size{ledger="packages"}"#),
        "{metrics}"
    );
    let private = |series: &str| metrics.matches(&format!("{series}{{ledger=\"_private-")).count();
    assert_eq!(
        [private("_size"), private("_leaves"), private("quorate_certification_lag_seconds")],
        [0, 0, 2]
    );
    ok(&operator, "access revoke anonymous --role reader --ledger packages");
    let metrics = String::from_utf8(http::get(cluster.nodes[&1].http, "/metrics").unwrap().body).unwrap();
    assert!(!metrics.contains("packages"), "{metrics}");
}
