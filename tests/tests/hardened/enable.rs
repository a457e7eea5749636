//! Hardening a running cluster.

use std::fs;

use quorate_tests::{
    cluster::Cluster,
    drill::{Drill, ManualPage},
    shell::Shell,
};

use super::support::{
    holder, holder_that_cannot_sign, issue_operator, of_release_0_3, principal, shown_keys,
};
use crate::{
    access::done,
    credentials::support::{ok, operator, run, says},
};

const ENABLE: &str = "hardening enable --recovery-dir recovery";

fn is_recommended(shell: &Shell) -> bool {
    ok(shell, "doctor").stdout.contains("quorate hardening enable")
}

#[test]
fn a_planted_administrator_key_does_not_survive_hardening() {
    let cluster = of_release_0_3(false);
    let operator = operator(&cluster);
    let (alice, _) = principal(&cluster, "alice", "--role administrator");
    let (bob, bob_key) = principal(&cluster, "bob", "--role operator");
    let planted = ok(&operator, "access key alice --sign -o json").document();
    let planted_key = planted["key_id"].as_str().unwrap();
    ok(
        &operator,
        "access issuer add corp --ca-file client/authority.crt --name app --claim uri=spiffe://corp/app",
    );
    assert!(is_recommended(&operator));
    says(&operator, "hardening require-signatures default", 1, "is not hardened");
    says(&operator, "hardening enable --yes", 2, "--recovery-dir");

    let enable = format!("{ENABLE} --key {} --key operator/operator.crt", &bob_key[..16]);
    says(&alice, &format!("{enable} --yes"), 2, planted_key);
    let enable = format!("{enable} --revoke-others");
    for shown in [planted_key, "node 1 at 127.0.0.1", "app if uri=spiffe://corp/app", "client: builder *"] {
        says(&alice, &enable, 2, shown);
    }
    assert!(!cluster.path().join("recovery").exists());
    for changed in [true, false] {
        assert_eq!(ok(&alice, &format!("{enable} --yes -o json")).document()["changed"], changed);
    }
    assert_eq!(shown_keys(&bob), ["alice valid", "bob valid", "operator valid"]);
    says(&alice.clone().with("QUORATE_API_KEY", planted["api_key"].as_str().unwrap()), "get k", 1, "revoked");
    assert_eq!(ok(&bob, "hardening show -o json").document()["signed_writes"], true);
    ok(&alice, "put k v");
    ok(&bob, "ledger freeze default");
    assert!(!is_recommended(&operator));
    // This is what an administrator sees if a leader has hardened the cluster first.
    says(&alice, &format!("{ENABLE} --yes"), 1, "with other keys");
    says(&alice, &enable.replace("-dir recovery", "-dir other"), 1, "with other keys");
}

#[test]
fn the_step_lists_who_loses_the_power_to_trust() {
    for was_hardened in [false, true] {
        let cluster = of_release_0_3(was_hardened);
        let operator = operator(&cluster);
        let (ci, ci_key) = principal(&cluster, "ci", "--role builder --ledger default");
        let (plain, plain_key) = principal(&cluster, "plain", "--role builder --ledger default");
        let legacy = holder_that_cannot_sign(&cluster, "legacy");
        let add = "access add legacy --role builder --ledger default --certificate legacy.crt";
        says(&operator, add, 0, "will declare it unsigned");
        ok(&operator, "access grant anonymous --role builder --ledger public");
        ok(&legacy, "notarize pkg:npm/before@1.0.0");
        says(
            &operator,
            &format!("hardening allow-unsigned {plain_key}"),
            1,
            "does not require signed writes",
        );
        assert!(is_recommended(&operator));

        let enable =
            format!("{} --unsigned {plain_key}", if was_hardened { "hardening enable" } else { ENABLE });
        let review = run(&operator, &enable).stderr;
        let (_, effects) = review.split_once("lose the power to trust").expect(&review);
        let (unsigned, signing) = effects.split_once("must sign every write").unwrap();
        for entry in [&plain_key, "legacy: its key type cannot sign", "anonymous"] {
            assert!(unsigned.contains(entry) && !signing.contains(entry), "{entry}: {review}");
        }
        assert!(signing.contains(&ci_key) && signing.contains("log in again"), "{review}");
        for changed in [true, false] {
            let shown = ok(&operator, &format!("{enable} --yes -o json")).document();
            assert_eq!((&shown["changed"], &shown["signed_writes"]), (&changed.into(), &true.into()));
            assert_eq!(shown["unsigned_keys"].as_array().unwrap().len(), 2);
        }
        assert!(!is_recommended(&operator));
        ok(&ci, "notarize pkg:npm/after@1.0.0");
        for (shell, key) in [(&plain, "a"), (&legacy, "b")] {
            ok(shell, &format!("put {key} v"));
            says(shell, "notarize pkg:npm/other@1.0.0", 1, "cannot confer trust");
        }
    }
}

#[test]
fn a_refused_attempt_keeps_its_recovery_key_and_earlier_invitations_are_void() {
    let mut cluster = Cluster::start_as_of_release_0_3(1, false);
    let operator = operator(&cluster);
    let enable = format!("{ENABLE} --yes");
    says(&Shell::of(&cluster), &enable, 2, "an operator certificate");
    says(
        &operator,
        "hardening enable --yes --recovery-dir client/authority.crt/recovery",
        1,
        "cannot create directory",
    );
    let joining = cluster.new_node();
    let (invited, invitation) = cluster.invite();
    says(&operator, &enable, 1, "is joining or leaving");
    let key_file = cluster.path().join("recovery/recovery.key");
    let key = fs::read(&key_file).unwrap();
    ok(&operator, &format!("member remove {joining}"));
    ok(&operator, &enable);
    assert_eq!(fs::read(&key_file).unwrap(), key);
    ok(&holder(&cluster, "recovery/recovery"), "ledger freeze default");
    let refused = cluster.join(invited, &invitation);
    assert!(refused.code != 0 && refused.stderr.contains("cluster's hardening"), "{refused:?}");
}

#[test]
fn the_commands_of_the_page_work() {
    let cluster = of_release_0_3(false);
    issue_operator(&cluster, "operator-2");
    let successor = issue_operator(&cluster, "operator-3");
    let drill = Drill::on(&cluster).operator();
    let upgrade = ManualPage::read("docs/operations/upgrade.md#requiring-signed-writes");
    // The command for a hardened cluster changes nothing once the step is taken.
    for kind in ["sh @unhardened", "sh @hardened"] {
        done(drill.run(&format!("{} --yes", upgrade.blocks(kind)[0])));
    }
    for command in ManualPage::read("docs/permissions.md#hardening").blocks("sh @operator") {
        done(drill.run(&command));
    }
    assert_eq!(shown_keys(&successor), ["operator valid"]);
    says(&operator(&cluster), "access list", 1, "revoked");
}
