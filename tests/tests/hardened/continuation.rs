//! A hardened history stays hardened when it is restored or recovered.

use std::fs;

use quorate_tests::{cluster::Cluster, shell::Shell};

use super::support::{NOT_LISTED, hardened, holder, issue_operator, principal, shown_keys, unsigned_notary};
use crate::credentials::support::{ok, operator, run, says};

const ARTIFACT: &str = "pkg:npm/example@1.0.0";

fn recovery_key(cluster: &Cluster) -> Vec<u8> {
    fs::read(cluster.path().join("recovery/recovery.key")).unwrap()
}

/// The gate has never seen the old cluster.
fn gates_refuse_until_a_listed_key_accepts(new: &Cluster) {
    fs::write(new.path().join("gate.toml"), "mode = 'enforce'").unwrap();
    let gate = format!("authenticate {ARTIFACT} --gate gate.toml");
    let refused = run(&Shell::of(new), &gate);
    assert!(refused.code == 4 && refused.stdout.contains("fails the rule \"restore\""), "{refused:?}");
    says(&issue_operator(new, "unlisted"), "backup accept --reason forged", 1, NOT_LISTED);
    ok(&operator(new), "backup accept --reason complete");
    ok(&Shell::of(new), &gate);
}

#[test]
fn a_successor_has_new_administrator_keys_and_the_same_signed_ledgers() {
    let mut old = hardened(1);
    principal(&old, "alice", "--role administrator");
    ok(&operator(&old), "hardening require-signatures default");
    ok(&operator(&old), "put k v");
    ok(&operator(&old), &format!("notarize {ARTIFACT}"));
    ok(&operator(&old), "backup create --out backup");
    old.kill_all();
    for line in
        ["backup restore backup", "recover --config node-1/quorate.toml --i-understand test.example/hardened"]
    {
        let mut new = Cluster::made_by(2, |out| {
            let mut command = Shell::of(&old).command(line.split(' '));
            command.arg("--out").arg(out);
            command
        });
        new.start_all();
        assert_ne!(recovery_key(&new), recovery_key(&old));
        let keys = shown_keys(&operator(&new));
        assert!(matches!(keys.as_slice(), [key] if key.starts_with("operator ")), "{keys:?}");
        says(&unsigned_notary(&new, "plain"), "put k w", 1, "accepts only signed writes");
        gates_refuse_until_a_listed_key_accepts(&new);
        ok(&holder(&new, "recovery/recovery"), "ledger freeze default");
        assert_eq!(new.new_node(), 3);
    }
    let restored = ok(&Shell::of(&old), "backup restore backup --out again --node 1=127.0.0.1").stdout;
    assert!(
        restored.contains("its only administrator keys") && restored.contains("again/recovery"),
        "{restored}"
    );
}
