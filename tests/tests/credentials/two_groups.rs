//! A person in two groups chooses which one to act for, and counts as one approver.

use std::fs;

use quorate_tests::{cluster::Cluster, shell::Shell};
use serde_json::json;

use super::support::{ISSUER_URL, TokenSigner, machine, node, now_s, ok, operator, run, says};

/// Logs a person in on a new machine, and so with a new key.
fn log_in(cluster: &Cluster, signer: &TokenSigner, on: &str, name: &str, groups: &[&str]) -> Shell {
    let email = format!("{name}@corp.example");
    let claims =
        json!({"sub": name, "email": email, "groups": groups, "aud": "quorate", "exp": now_s() + 600});
    let shell = machine(cluster, on).with("QUORATE_ID_TOKEN", signer.sign(claims));
    ok(&shell, "login");
    shell
}

fn company(signer: &TokenSigner) -> Cluster {
    let cluster = node();
    let operator = operator(&cluster);
    signer.write_keys(&cluster, "keys.json");
    let provider =
        format!("access issuer add sso --url {ISSUER_URL} --client-id quorate --keys-file keys.json");
    for (name, role) in [("dev", "notary"), ("sec", "notary"), ("staff", "reader")] {
        ok(&operator, &format!("{provider} --name {name} --claim groups={name}"));
        ok(&operator, &format!("access grant {name} --role {role} --ledger default"));
    }
    let gate = "[approvals]\nauthors = [\"dev\", \"sec\"]\ncount = 2\n";
    fs::write(cluster.path().join("gate.toml"), gate).unwrap();
    fs::write(cluster.path().join("strict.toml"), format!("{gate}distinct_people = true\n")).unwrap();
    for artifact in ["one", "two", "three"] {
        fs::write(cluster.path().join(artifact), artifact).unwrap();
    }
    cluster
}

#[track_caller]
fn is_refused(shell: &Shell, artifact: &str, gate: &str, words: &str) {
    let ran = run(shell, &format!("authenticate {artifact} --gate {gate}"));
    let said = format!("{}{}", ran.stdout, ran.stderr);
    assert!(ran.code != 0 && said.contains("1 of 2 required approvals") && said.contains(words), "{ran:?}");
}

#[test]
fn a_person_chooses_a_group_and_counts_as_one_approver() {
    let signer = TokenSigner::new();
    let cluster = company(&signer);
    let operator = operator(&cluster);
    let ada = log_in(&cluster, &signer, "laptop", "ada", &["dev", "sec", "staff"]);
    let ada_again = log_in(&cluster, &signer, "desktop", "ada", &["dev", "sec"]).with("QUORATE_AS", "sec");
    let bob = log_in(&cluster, &signer, "bob", "bob", &["dev"]);
    says(&bob, "put k v --as sec", 1, "cannot act as sec, but only as dev");
    says(&bob, "put k v --as anonymous", 1, "cannot act as anonymous");
    says(&ada, "put k v --as staff", 1, "staff may not do this");

    // The operator may read the audit trail, and Bob may not.
    for (second, artifact) in [(&ada, "one"), (&ada_again, "two")] {
        ok(&ada, &format!("notarize {artifact} --as dev"));
        ok(second, &format!("notarize {artifact} --as sec"));
        is_refused(&operator, artifact, "gate.toml", "they are by the same person");
        is_refused(&bob, artifact, "gate.toml", "the same person");
    }
    ok(&bob, "notarize one");
    is_refused(&bob, "one", "gate.toml", "reader on _audit");
    ok(&bob, "notarize two");
    ok(&operator, "authenticate two --gate gate.toml");

    // Tokens without a common approver group look like two people, unless the policy demands proof.
    let bob_moved = log_in(&cluster, &signer, "moved", "bob", &["sec"]);
    ok(&bob, "notarize three");
    ok(&bob_moved, "notarize three");
    ok(&bob, "authenticate three --gate gate.toml");
    is_refused(&operator, "three", "strict.toml", "they are by the same person");
    ok(&operator, "authenticate two --gate strict.toml");

    ok(&operator, "access logins --subject bob --erase --i-understand bob");
    is_refused(&operator, "two", "gate.toml", "some count as one");

    ok(&operator, "access issuer add sso --no-allow-choice");
    says(&ada_again, "put k v", 1, "--allow-choice");
    ok(&ada, "put k v --as dev");

    // Without a choice, two authors are two people, as in earlier releases.
    fs::write(cluster.path().join("four"), "four").unwrap();
    ok(&ada, "notarize four");
    ok(&bob_moved, "notarize four");
    ok(&bob, "authenticate four --gate gate.toml");
}
