//! The role `builder` and sealed keys, through the client library and real nodes.

use quorate_client::{Ledger, PutOptions, ReadOptions, Transaction};
use quorate_tests::cluster::Cluster;

use super::support::hardened;
use crate::access::client;
use crate::credentials::support::{ISSUER_URL, TokenSigner, machine, ok, operator, says};

/// Adds a principal with an API key that is neither listed nor a signing key.
fn ledger_of(cluster: &Cluster, name: &str, role: &str) -> Ledger {
    let add = format!("access add {name} --role {role} --ledger default -o json");
    let added = ok(&operator(cluster), &add).document();
    client(cluster, added["api_key"].as_str().unwrap()).ledger("default")
}

fn replacement(value: &'static str) -> Transaction {
    Transaction::new().put("k", value)
}

fn amendment(value: &'static str) -> Transaction {
    Transaction::new().put_with("k", value, PutOptions::new().amendment())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_signature_with_the_right_to_replace_lifts_a_seal() {
    let cluster = hardened(3);
    let operator = operator(&cluster);
    let builder = ledger_of(&cluster, "ci", "builder");
    let notary = ledger_of(&cluster, "security", "notary");

    builder.commit(replacement("built")).await.unwrap();
    assert!(builder.commit(replacement("rebuilt")).await.unwrap_err().needs_amendment());
    builder.commit(amendment("rebuilt")).await.unwrap();
    notary.commit(replacement("withdrawn").seal("k")).await.unwrap();
    for refused in [amendment("lifted"), replacement("lifted").unseal("k"), Transaction::new().delete("k")] {
        assert!(builder.commit(refused).await.unwrap_err().is_sealed());
    }

    // This person has both roles, so the write is made as the notary.
    let signer = TokenSigner::new();
    signer.write_keys(&cluster, "keys.json");
    let issuer = format!("access issuer add sso --url {ISSUER_URL} --client-id q --keys-file keys.json");
    for name in ["ci", "security"] {
        ok(&operator, &format!("{issuer} --name {name} --claim sub=a"));
    }
    let login = machine(&cluster, "person").with("QUORATE_ID_TOKEN", signer.token("a", "q", 600));
    ok(&login, "login");
    ok(&login, "put other v");
    ok(&login, "put other w");
    assert_eq!(builder.get("k", ReadOptions::new()).await.unwrap().value.unwrap().value, "withdrawn");

    notary.commit(replacement("lifted").unseal("k")).await.unwrap();
    notary.commit(Transaction::new().put("_privileged/decision", "v")).await.unwrap();
    builder.commit(amendment("rebuilt")).await.unwrap();
    let audited = ok(&operator, "audit --dir audit --once --ledger default -o json").document();
    assert_eq!(audited["ledgers"][0]["signatures"], "8", "{audited}");

    says(&operator, "access grant anonymous --role notary --ledger default", 0, "does not restrict ci");
    builder.commit(Transaction::new().delete("k")).await.unwrap();
}
