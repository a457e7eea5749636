//! Real nodes accept marks only from entitled roles, and stamp every transaction, however it is sent.

use futures::future::try_join_all;
use quorate_client::{Authority, Ledger, Mark, PutOptions, ReadOptions, Transaction};
use quorate_tests::cluster::Cluster;
use quorate_tests::shell::Shell;

use crate::access::{client, closed, done, restored};
use crate::credentials::support::{ISSUER_URL, TokenSigner, machine, ok, operator};
use crate::hardened::support::hardened;

fn marked(key: String, mark: Mark) -> Transaction {
    Transaction::new().put_with(key, "v", PutOptions::new().mark(mark))
}

/// Adds a principal that has `roles` and can read.
fn ledger_of(cluster: &Cluster, name: &str, roles: &[&str], options: &str) -> Ledger {
    let add = format!("access add {name} --role reader --ledger default {options}-o json");
    let added = ok(&operator(cluster), &add).document();
    for role in roles {
        ok(&operator(cluster), &format!("access grant {name} --role {role} --ledger default"));
    }
    client(cluster, added["api_key"].as_str().unwrap()).ledger("default")
}

async fn check_roles(cluster: &Cluster, options: &str) {
    for (name, roles, held) in [
        ("app", &["writer"][..], Authority::None),
        ("ci", &["builder", "writer"], Authority::Approve),
        ("security", &["notary"], Authority::Lift),
    ] {
        let ledger = ledger_of(cluster, name, roles, options);
        // Many at once share a stream.
        let puts =
            (0..20).map(|number| ledger.commit(Transaction::new().put(format!("{name}{number}"), "v")));
        for committed in try_join_all(puts).await.unwrap() {
            let (record, attribution) =
                ledger.attributed_transaction(committed.index, false, Default::default()).await.unwrap();
            assert_eq!(
                (record.author.as_deref(), attribution.unmarked_authority()),
                (Some(name), held.min(Authority::Approve))
            );
        }
        ledger.commit(Transaction::new().seal(format!("{name}0"))).await.unwrap();
        let writes = [
            (marked(format!("{name}/approved"), Mark::Approval), Authority::Approve),
            (marked(format!("{name}/lifted"), Mark::Lift), Authority::Lift),
            (Transaction::new().put("_privileged/k", "v"), Authority::Lift),
            (Transaction::new().unseal(format!("{name}0")), Authority::Lift),
        ];
        for (number, (transaction, needed)) in writes.into_iter().enumerate() {
            match ledger.commit(transaction).await {
                Ok(_) => assert!(needed <= held, "{name} made write {number}"),
                Err(error) => assert!(needed > held && error.is_sealed(), "{name}, write {number}: {error}"),
            }
        }
        let lifted = ledger.get(format!("{name}/lifted"), ReadOptions::new()).await.unwrap().value;
        assert_eq!(lifted.and_then(|value| value.mark()), (held == Authority::Lift).then_some(Mark::Lift));
    }
    ok(&operator(cluster), "audit --dir audit --once --ledger default");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signed_requests_are_checked_and_stamped() {
    check_roles(&closed(), "--sign ").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hardened_cluster_checks_and_stamps_too() {
    check_roles(&hardened(3), "").await;
}

#[test]
fn a_person_with_several_groups_writes_as_one_that_may() {
    let cluster = closed();
    let operator = operator(&cluster);
    let tokens = TokenSigner::new();
    tokens.write_keys(&cluster, "keys.json");
    let issuer = format!("access issuer add sso --url {ISSUER_URL} --client-id q --keys-file keys.json");
    for (name, role) in [("staff", "writer"), ("security", "notary")] {
        ok(&operator, &format!("access add {name} --role {role} --ledger default"));
        ok(&operator, &format!("{issuer} --name {name} --claim sub=a"));
    }
    let person = machine(&cluster, "person").with("QUORATE_ID_TOKEN", tokens.token("a", "q", 600));
    ok(&person, "login");
    for (key, author) in [("k", "staff"), ("_privileged/k", "security")] {
        let put = ok(&person, &format!("put {key} v -o json")).document();
        let transaction = ok(&operator, &format!("tx {} -o json", put["index"].as_str().unwrap())).document();
        assert_eq!(transaction["author"], author);
    }
}

#[test]
fn the_first_client_of_a_new_or_restored_cluster_cannot_lift() {
    let check = |cluster: &Cluster, ledger: &str| {
        let client = Shell::of(cluster);
        done(client.run(["ledger", "create", ledger]));
        for command in [&["put", "k", "v"][..], &["put", "k", "w"], &["get", "k"], &["delete", "k"]] {
            done(client.run(command.iter().chain(&["--ledger", ledger])));
        }
        let denied = client.run(["put", "_privileged/k", "v", "--ledger", ledger]);
        assert!(denied.code == 1 && denied.stderr.contains("requires the role notary"), "{}", denied.stderr);
    };
    let cluster = closed();
    check(&cluster, "first");
    // As in a cluster of an earlier release.
    ok(&operator(&cluster), "access grant client --role notary --ledger *");
    done(Shell::of(&cluster).run(["put", "_privileged/k", "v"]));
    check(&restored(&cluster), "second");
}
