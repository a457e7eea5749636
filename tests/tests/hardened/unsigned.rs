//! Declarations of credentials that write without a signature.

use serde_json::json;

use super::support::{hardened, holder_that_cannot_sign, principal};
use crate::credentials::support::{ok, operator, says};

#[test]
fn only_a_declared_credential_writes_unsigned_and_its_declaration_ends_with_it() {
    let cluster = hardened(1);
    let operator = operator(&cluster);
    let shown = || ok(&operator, "hardening show -o json").document();
    // A script for release 0.3.0 hardens the cluster after `init`.
    says(&operator, "hardening enable --recovery-dir unused --yes", 0, "was created hardened");

    let legacy = holder_that_cannot_sign(&cluster, "legacy");
    let add = "access add legacy --role notary --ledger default --certificate legacy.crt";
    says(&operator, add, 0, "its writes are refused");
    says(&legacy, "put k v", 1, "allow-unsigned");
    ok(&operator, "hardening allow-unsigned legacy.crt");
    ok(&legacy, "put k v");
    assert!(ok(&operator, "access list").stdout.contains("valid, unsigned"));
    ok(&operator, "hardening allow-unsigned legacy.crt --undo");
    says(&legacy, "put k w", 1, "allow-unsigned");

    let (_, signing) = principal(&cluster, "release", "--role notary --ledger default --sign");
    says(&operator, &format!("hardening allow-unsigned {signing}"), 2, "only with a signing key");
    says(&operator, "access key release --unsigned", 2, "only with a signing key");
    says(&operator, "hardening allow-unsigned operator/operator.crt", 2, "not registered");
    says(&operator, "hardening allow-unsigned --issuer corp", 4, "corp");

    let (_, plain) = principal(&cluster, "plain", "--role writer --ledger default --unsigned");
    ok(
        &operator,
        "access issuer add corp --ca-file client/authority.crt --name app --claim uri=spiffe://corp/a",
    );
    ok(&operator, "hardening allow-unsigned --issuer corp");
    // Listing an administrator's key rewrites the record too.
    principal(&cluster, "alice", "--role administrator");
    let declared = shown();
    assert_eq!(declared["unsigned_keys"], json!([{"key_id": plain, "principal": "plain"}]));
    assert_eq!(declared["unsigned_issuers"], json!(["corp"]));
    ok(&operator, "access issuer remove corp");
    assert_eq!(shown()["unsigned_issuers"], json!([]));
    ok(&operator, "access revoke plain --all");
    says(&operator, &format!("hardening allow-unsigned {plain}"), 2, "it was revoked");
}
