//! A hardened history stays hardened when it is restored or recovered.

use std::fs;

use quorate_tests::{cluster::Cluster, shell::Shell};

use super::support::{hardened, holder, principal, shown_keys};
use crate::credentials::support::{ok, operator, says};

fn recovery_key(cluster: &Cluster) -> Vec<u8> {
    fs::read(cluster.path().join("recovery/recovery.key")).unwrap()
}

#[test]
fn a_successor_has_new_administrator_keys_and_the_same_signed_ledgers() {
    let mut old = hardened(1);
    principal(&old, "alice", "--role administrator");
    ok(&operator(&old), "hardening require-signatures default");
    ok(&operator(&old), "put k v");
    ok(&operator(&old), "backup create --to backup");
    old.kill_all();
    for line in
        ["backup restore backup", "recover --from node-1/quorate.toml --i-understand test.example/hardened"]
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
        says(&Shell::of(&new), "put k w", 1, "accepts only signed writes");
        ok(&holder(&new, "recovery/recovery"), "ledger freeze default");
        assert_eq!(new.new_node(), 3);
    }
    let restored = ok(&Shell::of(&old), "backup restore backup --out again --node 1=127.0.0.1").stdout;
    assert!(
        restored.contains("replace all earlier administrator keys") && restored.contains("again/recovery"),
        "{restored}"
    );
}
