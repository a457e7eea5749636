//! What a restore loses is announced, and its refusals can be reapplied.

use std::fs;

use quorate_tests::{cluster::Cluster, shell::Shell};

use crate::credentials::support::{ISSUER_URL, machine, node, ok, operator, restore, run, says};

const GATE: &str = "authenticate --gate gate.toml";

/// Works on the files of the old cluster's directory.
fn within(old: &Cluster, shell: &Shell, command: &str) -> (i32, String) {
    let output = shell.command(command.split(' ')).current_dir(old.path()).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn expect(old: &Cluster, shell: &Shell, command: &str, code: i32, words: &str) {
    let (got, output) = within(old, shell, command);
    assert!(
        got == code && output.contains(words),
        "{command}: expected {code} and {words:?}, got {got}: {output}"
    );
}

/// A cluster whose backup lacks untrusts, erasures, revocations, a freeze and a whole ledger. Its export `later` has them.
fn cluster_with_lost_refusals() -> Cluster {
    let mut old = node();
    let admin = operator(&old);
    for name in ["good", "bad", "known-bad", "late"] {
        fs::write(old.path().join(name), name).unwrap();
    }
    fs::write(old.path().join("gate.toml"), "mode = 'enforce'").unwrap();
    for command in [
        "access grant anonymous --role reader --ledger default",
        "access add former --role reader --ledger default --out former.key",
        "access add thief --role eraser --ledger default --out thief.key",
        &format!("access issuer add ci --url {ISSUER_URL} --name former --claim repository=team/app"),
        "sigstore create --url http://127.0.0.1:1 --out log",
        "ledger create closed",
        "notarize good bad",
        "untrust known-bad",
        "put person address",
        "put invoice amount",
        "backup create --out backup",
        "untrust bad --reason private-detail",
        "erase person --revision 1 --i-understand person",
        "access revoke former --all",
        "ledger freeze closed",
        "ledger create new",
        "untrust late --ledger new",
    ] {
        ok(&admin, command);
    }
    // The untrust of an identity that has not signed yet is recorded, but could be a typo.
    says(
        &admin,
        "sigstore untrust --identity thief@example.org",
        4,
        "no rule names identity:thief@example.org",
    );
    ok(
        &machine(&old, "thief").with("QUORATE_API_KEY_FILE", "thief.key"),
        "erase invoice --revision 1 --i-understand invoice",
    );
    // This gate has no key, and no policy for `_system`.
    assert_eq!(run(&machine(&old, "gate"), &format!("{GATE} bad")).code, 4);
    ok(&admin, "backup create --out later-backup");
    ok(&admin, "backup export later-backup --out later");
    says(&admin, "backup accept --reason none", 2, "has no restore to accept");
    old.kill_all();
    old
}

#[test]
fn lost_refusals_are_announced_until_they_are_reapplied_and_accepted() {
    let old = cluster_with_lost_refusals();
    let new = restore(&old, &[]);
    let admin = operator(&new);
    let expect = |shell: &Shell, command: &str, code, words| expect(&old, shell, command, code, words);
    let gate = machine(&new, "gate").with("QUORATE_TRUST_DIR", old.path().join("gate/trust"));
    let unaware = machine(&new, "unaware");

    expect(&gate, &format!("{GATE} good"), 4, "fails the rule \"restore\"");
    expect(&gate, &format!("{GATE} good --break-glass outage"), 0, "");
    expect(&gate, &format!("{GATE} known-bad --break-glass outage"), 4, "untrusted");
    expect(&unaware, &format!("{GATE} bad"), 4, "fails the rule \"restore\"");
    expect(&unaware, "authenticate bad", 4, "may have lost untrusts");
    expect(&admin, "doctor", 0, "not accepted: untrusts, erasures and revocations");

    let reconcile = "backup reconcile later --old-policy client/default.policy --except-author thief";
    let wrong_policy =
        format!("backup reconcile later --old-policy {}", new.path().join("client/default.policy").display());
    assert_ne!(within(&old, &admin, &format!("{wrong_policy} --yes")).0, 0);
    expect(
        &admin,
        "backup reconcile later --old-policy client/default.policy --dry-run",
        1,
        "erase 1 value that thief had erased",
    );
    expect(&admin, reconcile, 2, "nothing was changed");
    expect(&admin, "get person", 0, "address");
    let (code, changes) = within(&old, &admin, &format!("{reconcile} --yes"));
    for words in [
        "the role reader on default of former",
        "revoke the key",
        "rule of the issuer ci",
        "run `quorate ledger freeze closed`",
    ] {
        assert!(code == 1 && changes.contains(words), "{words}: {changes}");
    }
    ok(&admin, "ledger freeze closed");
    expect(&admin, &format!("{reconcile} --yes"), 0, "nothing to change");

    expect(&admin, "sigstore signers", 0, "thief@example.org");
    expect(&unaware, &format!("{GATE} bad --break-glass outage"), 4, "untrusted");
    expect(&admin, "authenticate late --ledger new --detailed-exit-codes", 20, "");
    expect(&admin, "get invoice", 0, "amount");
    for (command, gone) in [("get person", "address"), ("inspect bad -o json", "private-detail")] {
        assert!(!within(&old, &admin, command).1.contains(gone), "{command}");
    }
    let access = ok(&admin, "access list -o json").document();
    let former = access["principals"].as_array().unwrap().iter().find(|it| it["name"] == "former");
    assert!(former.is_none_or(|former| former["grants"].as_array().unwrap().is_empty()), "{access}");

    expect(&gate, &format!("{GATE} good"), 4, "fails the rule \"restore\"");
    expect(&unaware, "backup accept --reason forged", 1, "is for administrators");
    expect(&admin, "backup accept --reason reconciled", 0, "accepted the restore");
    expect(&admin, "backup accept --reason again", 0, "nothing changed");
    expect(&gate, &format!("{GATE} good"), 0, "");
    expect(&gate, &format!("{GATE} bad"), 4, "fails the rule \"untrusted\"");
    expect(&admin, "doctor", 0, "an administrator has accepted it");
}
