//! The list of administrator keys, and the recovery key.

use quorate_tests::drill::{Drill, ManualPage};

use super::support::{NOT_LISTED, hardened, holder, issue_operator, principal, shown_keys};
use crate::{
    access::done,
    credentials::support::{ok, operator, says},
};

/// The first `quorate hardening` command that a message suggests.
fn suggested(message: &str) -> String {
    let (_, rest) = message.split_once("`quorate hardening ").unwrap();
    format!("hardening {}", rest.split_once('`').unwrap().0)
}

#[test]
fn a_role_lists_no_existing_key_and_a_renewal_needs_no_recovery_key() {
    let cluster = hardened(1);
    let operator = operator(&cluster);
    let (bob, key) = principal(&cluster, "bob", "--role reader --ledger default");
    says(&operator, &format!("hardening add-key {key}"), 2, "no administrative role");
    let add = suggested(&ok(&operator, "access grant bob --role operator").stderr);
    assert_eq!(shown_keys(&bob), ["operator valid", "bob unlisted"]);
    says(&bob, "ledger freeze default", 1, NOT_LISTED);
    ok(&operator, &add);
    says(&operator, &add, 0, "nothing was changed");
    ok(&bob, "ledger freeze default");
    says(&bob, "hardening require-signatures default -o json", 1, "operator_only");
    says(&operator, "hardening remove-key operator/operator.crt", 2, "the last key");
    ok(&operator, &format!("hardening remove-key {key}"));
    says(&bob, "ledger thaw default", 1, NOT_LISTED);

    let add =
        suggested(&ok(&operator, "certificates renew --authority authority --within 1000 operator").stderr);
    says(&operator, "ledger thaw default", 1, NOT_LISTED);
    ok(&operator, &add);
    ok(&operator, "access revoke operator --certificate operator/previous.crt");
    says(&operator, "hardening add-key operator/previous.crt", 2, "it was revoked");
    // Renewing twice must not destroy the only listed key.
    for _ in 0..2 {
        ok(&operator, "certificates renew --authority authority --within 1000 operator");
    }
    ok(&holder(&cluster, "operator/previous-2"), "hardening add-key operator/operator.crt");
}

#[test]
fn the_recovery_key_takes_the_cluster_back_from_a_thief() {
    let cluster = hardened(1);
    let (thief, _) = principal(&cluster, "thief", "--role administrator");
    let accomplice = issue_operator(&cluster, "accomplice");
    ok(&thief, "hardening add-key accomplice/operator.crt --revoke-others");
    says(&operator(&cluster), "access list", 1, "revoked");
    says(&thief, "hardening rotate-recovery-key --recovery-dir stolen", 2, "only the recovery key");
    says(&thief, "access revoke operator --certificate recovery/recovery.crt", 2, "cannot be revoked");
    // Registering the recovery key to a principal is no way to revoke it either.
    ok(&thief, "access add decoy --role reader --ledger default --certificate recovery/recovery.crt");
    ok(&thief, "access revoke decoy --all");

    let recovery = holder(&cluster, "recovery/recovery");
    let owner = issue_operator(&cluster, "owner");
    ok(&recovery, "hardening add-key owner/operator.crt --revoke-others");
    assert_eq!(shown_keys(&owner), ["operator valid"]);
    for shell in [&thief, &accomplice] {
        says(shell, "get k", 1, "revoked");
    }
    ok(&owner, "ledger freeze default");

    says(&recovery, "hardening rotate-recovery-key --recovery-dir recovery", 2, "the key to be replaced");
    for changed in [true, false] {
        let rotated = ok(&recovery, "hardening rotate-recovery-key --recovery-dir next -o json");
        assert_eq!(rotated.document()["changed"], changed);
    }
    says(&recovery, "hardening show -o json", 1, "unauthenticated");
    ok(&holder(&cluster, "next/recovery"), "ledger thaw default");
}

#[test]
fn the_commands_of_the_section_on_hardening_work() {
    let cluster = hardened(1);
    issue_operator(&cluster, "operator-2");
    let successor = issue_operator(&cluster, "operator-3");
    let drill = Drill::on(&cluster).operator();
    for command in ManualPage::read("docs/permissions.md#hardening").blocks("sh @operator") {
        done(drill.run(&command));
    }
    assert_eq!(shown_keys(&successor), ["operator valid"]);
    says(&operator(&cluster), "access list", 1, "revoked");
}

/// The steps of docs/operations/keys.md, with restarts in the place of waiting for the nodes to reload their files.
#[test]
fn administrators_and_the_recovery_key_outlive_a_change_of_the_authority() {
    let mut cluster = hardened(3);
    let operator = operator(&cluster);
    let home = cluster.path();
    let script = |text: &str| {
        let ran = operator.script(&format!("cd {} && {text}", home.display()));
        assert_eq!(ran.code, 0, "{text}: {}", ran.stderr);
    };
    let mut trust = |file: &str| {
        script(&format!("for to in node-*/tls client; do cp {file} $to/authority.crt; done"));
        for node in 1..=3 {
            cluster.terminate(node);
            cluster.start_node(node);
            cluster.wait_ready();
        }
    };
    script("quorate init --name ledger.example/authority-2 --node 1=localhost --out new");
    script("cat authority/authority.crt new/authority/authority.crt >both.crt");
    trust("both.crt");
    let renew = "certificates renew --authority new/authority --within 1000";
    ok(&operator, &format!("{renew} node-1 node-2 node-3"));
    ok(&operator, &suggested(&ok(&operator, &format!("{renew} operator")).stderr));
    trust("both.crt");
    trust("new/authority/authority.crt");
    script("rm -r authority && mv new/authority authority");

    says(
        &holder(&cluster, "operator/previous"),
        "ledger freeze default --timeout 2s",
        3,
        "refuse the client certificate",
    );
    ok(&operator, "ledger freeze default");
    ok(&holder(&cluster, "recovery/recovery"), "ledger thaw default");
    assert_eq!(cluster.new_node(), 4);
    ok(&operator, "member promote 4");
}
