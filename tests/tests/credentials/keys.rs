//! Options and commands that would otherwise do less, or more, than their user expects.

use quorate_tests::shell::Shell;
use serde_json::json;

use super::support::{ISSUER_URL, TokenSigner, machine, node, ok, operator, restore, says};

#[test]
fn no_option_is_ignored_and_no_public_risk_goes_unmentioned() {
    let cluster = node();
    let operator = operator(&cluster);
    ok(&operator, "access add guest --role reader --ledger default --out guest.key");
    says(&operator, "put k v --api-key-file guest.key", 1, "guest may not");
    says(
        &operator,
        "put k v --api-key-file guest.key --cert operator/operator.crt",
        2,
        "give only one of them",
    );
    says(
        &operator.clone().with("QUORATE_API_KEY_FILE", "guest.key"),
        "put k v -q",
        2,
        "each says who is calling",
    );
    says(&operator, "access revoke guest --all --ledger other", 2, "--ledger would have no effect");
    says(&operator, "access revoke guest --all --prefix a/", 2, "cannot be used with");
    says(
        &operator,
        "context add a --from a.json --fingerprint 00000000000000000000000000000000000000000000000000000000000000ff --cacert a",
        2,
        "--from",
    );
    ok(&operator.clone().with("QUORATE_LEDGER", "other"), "access list");
    for (grant, risk) in [
        ("eraser --ledger default", "permanently destroy"),
        ("writer --ledger a", "write to"),
        ("reader --ledger *", "future ledger"),
    ] {
        says(&operator, &format!("access grant anonymous -q --role {grant}"), 0, risk);
        says(&operator, "access list -q", 0, risk);
    }
}

#[test]
fn an_auditor_sees_a_transaction_without_its_values() {
    let cluster = node();
    let operator = operator(&cluster);
    let index = ok(&operator, "put k secret -o json").document()["index"].as_str().unwrap().to_owned();
    let auditor = machine(&cluster, "auditor")
        .with("QUORATE_API_KEY", ok(&operator, "access add a --role auditor --ledger *").stdout);
    let shown = ok(&auditor, &format!("tx {index} --receipt tx.tlog-proof -o json")).document();
    assert_eq!(
        (&shown["author"], &shown["operations"][0]["key"]),
        (&json!("operator"), &json!({"utf8": "k"}))
    );
    assert!(shown["operations"][0]["value"].is_null());
    ok(&auditor, "verify --receipt tx.tlog-proof");
}

#[test]
fn the_duty_to_sign_survives_a_rotation_a_theft_and_a_restore() {
    let (cluster, signer) = (node(), TokenSigner::new());
    let operator = operator(&cluster);
    let first = ok(&operator, "access add release --role notary --ledger default --sign -o json").document();
    says(
        &operator,
        &format!("access revoke release -q --key {}", first["key_id"].as_str().unwrap()),
        0,
        "last signing key",
    );
    assert!(ok(&operator, "access key release").stdout.contains("_signs_as_release"));
    signer.write_keys(&cluster, "keys.json");
    ok(
        &operator,
        &format!(
            "access issuer add ci --url {ISSUER_URL} --audience q --keys-file keys.json --name release --claim sub=sa"
        ),
    );
    ok(&operator, "access revoke client --all");
    ok(&operator, "backup create --out backup");

    let restored = restore(&cluster, &[]);
    says(&Shell::of(&restored), "put k v", 1, "client may not");
    let operator = super::support::operator(&restored);
    ok(&operator, "access issuer enable ci");
    let job = machine(&restored, "job").with("QUORATE_ID_TOKEN", signer.token("sa", "q", 600));
    ok(&job, "login");
    says(&job, "put k v", 1, "must still sign");
    let next = ok(&operator, "access key release").stdout;
    assert!(next.contains("_signs_as_release"));
    ok(&job.clone().with("QUORATE_API_KEY", next), "put k v");
    says(&job, "put k v", 1, "writes only what is signed");
}
