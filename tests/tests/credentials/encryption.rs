//! Encrypted backups and exports, with keys from Debian's `age`, which must open their files too.

use std::process::Command;

use quorate_tests::{
    shell::Shell,
    skip::{NO_SKIP, skip},
};
use serde_json::json;

use super::support::{node, ok, operator, restore, says};
use crate::access::done;

/// Runs shell code in the cluster's directory, and returns its output.
fn sh(shell: &Shell, code: &str) -> String {
    done(shell.script(&format!("set -o pipefail; cd cluster; {code}"))).stdout
}

#[test]
fn an_encrypted_backup_hides_keys_and_values_loses_erased_ones_and_restores() {
    if Command::new("age").arg("--version").output().is_err() {
        return skip("age is not installed", &[NO_SKIP]);
    }
    let cluster = node();
    let shell = operator(&cluster);
    sh(
        &shell,
        "for who in one two other; do age-keygen -o $who.key; done; age-keygen -y two.key > recipients.txt",
    );
    let recipients = format!(
        "--recipient {} --recipients-file recipients.txt",
        sh(&shell, "age-keygen -y one.key").trim()
    );
    let create = format!("backup create --out backup {recipients} -o json");
    ok(&shell, "put secret-key-1 secret-value-1");
    ok(&shell, "put secret-key-2 secret-value-2");
    ok(&shell, &create);
    let values =
        "age -d -i two.key backup/ledgers/default/00000000000000000000.segment | grep -ao 'secret-value-.'";
    assert_eq!(sh(&shell, values), "secret-value-1\nsecret-value-2\n");

    ok(&shell, "erase secret-key-1 --revision 1 --i-understand secret-key-1");
    assert_eq!(ok(&shell, &create).document()["erased"], "1");
    assert_eq!(sh(&shell, values), "secret-value-2\n");
    says(&shell, "backup create --out backup", 2, "is encrypted to age1");
    says(&shell, "backup verify backup", 2, "no identity was given");
    says(&shell, "backup verify backup --identity other.key", 2, "none of the given identities");
    ok(&shell, "backup verify backup --identity one.key");
    let changes = ok(&shell, "access changes -o json").document();
    let last = changes["changes"].as_array().unwrap().last().unwrap();
    assert_eq!((&last["action"], &last["details"]["encrypted"]), (&json!("backup"), &json!(true)));

    ok(&shell, &format!("backup export backup --out export --identity one.key {recipients}"));
    // Without recipients, the result is encrypted to the key that opened the source.
    ok(&shell, "backup import export --out imported --identity two.key");
    ok(&shell, "backup export imported --out again --identity two.key");
    says(&shell, "backup verify imported --identity one.key", 2, "none of the given identities");
    ok(&shell, "backup export imported --out plain --identity two.key --unencrypted");
    ok(&shell, "ledger freeze default");
    ok(&shell, &format!("ledger archive default --out archived {recipients}"));
    assert!(
        ok(&shell, "ledger verify archived --identity one.key --key secret-key-2")
            .stdout
            .contains("secret-value-2")
    );
    let offline = "get secret-key-2 --raw --archive archived --offline";
    assert_eq!(ok(&shell, &format!("{offline} --identity two.key")).stdout, "secret-value-2");
    says(&shell, offline, 2, "no identity was given");
    // Exports hold bytes in base64, so the second pattern is the start of a value.
    let in_the_clear = "-e secret- -e c2VjcmV0";
    sh(&shell, &format!("age -d -i one.key export/default/leaves.jsonl.age | grep {in_the_clear}"));
    assert_eq!(sh(&shell, &format!("! grep -rla {in_the_clear} backup export imported again archived")), "");
    sh(&shell, &format!("grep {in_the_clear} plain/default/leaves.jsonl"));

    let without_policy = "unset QUORATE_POLICY; quorate";
    for command in [
        "backup verify backup",
        "backup export backup --out unchecked",
        "backup restore backup --out unchecked --node 1=127.0.0.1",
        "ledger verify archived",
    ] {
        let ran = shell.script(&format!("cd cluster; {without_policy} {command} --identity one.key"));
        assert!(ran.code == 2 && ran.stderr.contains("no trust policy was given"), "{command}: {ran:?}");
    }
    sh(&shell, &format!("{without_policy} backup verify backup --identity one.key --trust-embedded-policy"));

    let restored = restore(&cluster, &["--identity", "two.key"]);
    assert_eq!(ok(&operator(&restored), "get secret-key-2 --raw").stdout, "secret-value-2");
}
