//! Access, freezes, drops, erasures and signed ledgers.

use std::{fs, thread};

use quorate_tests::{cluster::Cluster, shell::Shell};

use super::support::{NOT_LISTED, hardened, holder, issue_operator, principal, shown_keys, unsigned_notary};
use crate::credentials::support::{ISSUER_URL, TokenSigner, machine, ok, operator, run, says};

/// Makes every change that does not concern members. `name` is used for a ledger, a principal and an issuer.
fn administer(cluster: &Cluster, shell: &Shell, name: &str) {
    TokenSigner::new().write_keys(cluster, "keys.json");
    let step = |command: &str| ok(shell, &command.replace("NAME", name).replace("URL", ISSUER_URL));
    step("access add NAME --role reader --ledger NAME --expires-in 1d");
    step("access key NAME");
    step("access grant NAME --role writer --ledger NAME");
    step("access issuer add NAME --url URL --client-id NAME --keys-file keys.json --name NAME --claim sub=a");
    step("access issuer add NAME-ca --ca-file client/authority.crt --name NAME --claim uri=spiffe://corp/a");
    step("access issuer remove NAME");
    step("access revoke NAME --all");
    step("ledger create NAME");
    step("put -l NAME one secret");
    step("put -l NAME two secret");
    step("erase -l NAME one --revision 1 --i-understand one");
    step("erase -l NAME --prefix two --i-understand NAME --max 1");
    says(shell, &format!("get -l {name} two"), 4, "erased");
    step("ledger freeze NAME --reason full --if-revision 0");
    step("ledger thaw NAME");
    says(shell, &format!("ledger freeze {name} --if-revision 0 -o json"), 1, "freeze_changed");
    // A drop waits for a minute after the last write, so it gets a ledger without writes.
    step("ledger create NAME-old");
    step("ledger freeze NAME-old");
    step("ledger freeze NAME-old");
    step("ledger archive NAME-old --out NAME-archive");
    step("ledger drop NAME-old --archive NAME-archive --i-understand NAME-old");
    step("ledger drop NAME-old --archive NAME-archive --i-understand NAME-old");
    assert_eq!(run(shell, &format!("put -l {name}-old k v")).code, 5);
}

#[test]
fn an_operator_certificate_administers_with_access_control_disabled() {
    let cluster = Cluster::start(1);
    let operator = operator(&cluster);
    administer(&cluster, &operator, "first");
    ok(&operator, "access close --yes");
    ok(&operator, "access open");
}

#[test]
fn an_api_key_administers_after_a_restart_and_can_revoke_itself() {
    let mut cluster = hardened(3);
    let (alice, _) = principal(&cluster, "alice", "--role administrator");
    cluster.terminate(1);
    cluster.kill_all();
    cluster.start_all();
    administer(&cluster, &alice, "first");
    ok(&alice, "backup create --out backup");
    // As in any cluster, the command cannot list the result once its key is revoked.
    says(&alice, "access revoke alice --all", 1, "not allowed");
    assert_eq!(shown_keys(&operator(&cluster)), ["operator valid", "alice revoked"]);
}

#[test]
fn an_unlisted_certificate_and_a_login_have_no_administrative_power() {
    let cluster = hardened(1);
    let operator = operator(&cluster);
    let signer = TokenSigner::new();
    signer.write_keys(&cluster, "keys.json");
    ok(
        &operator,
        &format!(
            "access issuer add sso --url {ISSUER_URL} --audience q --keys-file keys.json --name admins --claim sub=a"
        ),
    );
    says(&operator, "access grant admins --role administrator", 0, "cannot make administrative changes");
    let login = machine(&cluster, "person").with("QUORATE_ID_TOKEN", signer.token("a", "q", 600));
    let login_key = ok(&login, "login -o json").document()["key_id"].as_str().unwrap().to_owned();
    for command in ["ledger create old", "ledger freeze old", "ledger archive old --out old"] {
        ok(&operator, command);
    }
    let second = issue_operator(&cluster, "second");
    says(&second, "put k v", 1, NOT_LISTED);
    ok(&login, "put k v");
    for shell in [&second, &login] {
        for command in [
            "access add spare --role administrator",
            "access open",
            "ledger thaw old",
            "ledger drop old --archive old --i-understand old",
            "erase k --revision 1 --i-understand k",
            "member invite --authority authority --host 127.0.0.1:1:2:3 --out invitation",
            "hardening add-key second/operator.crt",
        ] {
            says(shell, command, 1, NOT_LISTED);
        }
    }
    // A leader can forge a login, which must not let it keep or regain leadership.
    for command in ["member depose 1 --undo", "member drain 1", "member transfer 1"] {
        says(&login, command, 1, NOT_LISTED);
    }
    ok(&holder(&cluster, "second/operator"), "member drain 1 --undo");
    says(&operator, &format!("hardening add-key {login_key}"), 4, "no registered or listed key");
    ok(&operator, &format!("access revoke admins --key {login_key}"));
    assert_eq!(run(&login, "get k").code, 1);
    ok(&operator, "access logins --subject a --erase --i-understand a");
}

#[test]
fn a_signed_ledger_refuses_unsigned_credentials() {
    let cluster = hardened(1);
    let operator = operator(&cluster);
    let (signing, _) = principal(&cluster, "release", "--role notary --ledger * --sign");
    let ordinary = unsigned_notary(&cluster, "ci");
    let (eraser, _) = principal(&cluster, "privacy", "--role eraser --ledger default --sign");
    fs::write(cluster.path().join("app.bin"), "build").unwrap();
    ok(&operator, "hardening require-signatures def*");
    says(&operator, "hardening require-signatures def*", 0, "nothing was changed");
    says(&operator, "hardening require-signatures _audit", 2, "is internal");
    ok(&signing, "notarize app.bin");
    ok(&operator, "untrust app.bin");
    says(&ordinary, "put k w", 1, "accepts only signed writes");
    assert_eq!(run(&ordinary, "notarize app.bin --retrust").code, 1);
    assert_eq!(run(&ordinary, "authenticate app.bin").code, 4);
    for _ in 0..2 {
        ok(&operator, "put k v --if-absent --idempotency-key once --receipt k.proof");
        ok(&operator, "verify --receipt k.proof");
    }
    ok(&eraser, "erase k --revision 1 --i-understand k");
    says(&operator, "hardening require-signatures default --undo", 2, "because of the pattern def*");
    ok(&operator, "hardening require-signatures def* --undo");
    ok(&ordinary, "put k w");
}

#[test]
fn concurrent_administrators_lose_no_change() {
    let cluster = hardened(1);
    let (alice, _) = principal(&cluster, "alice", "--role administrator");
    let administrators = [operator(&cluster), alice, holder(&cluster, "recovery/recovery")];
    thread::scope(|scope| {
        for (number, shell) in administrators.iter().enumerate() {
            scope.spawn(move || {
                ok(shell, &format!("access add admin-{number} --role operator"));
                ok(shell, &format!("hardening require-signatures ledger-{number}"));
                ok(shell, &format!("access grant shared --role reader --ledger ledger-{number}"));
            });
        }
    });
    let operator = operator(&cluster);
    assert_eq!(shown_keys(&operator).iter().filter(|key| key.ends_with(" valid")).count(), 5);
    for command in ["hardening show", "access list"] {
        let shown = ok(&operator, command).stdout;
        assert_eq!(shown.matches("ledger-").count(), 3, "{shown}");
    }
}
