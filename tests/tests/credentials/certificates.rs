//! Client certificates of a company's CA, registered ones, and those of operators.

use std::{fs, process::Stdio, time::Duration};

use quorate_tests::{clock::wait_until, cluster::Cluster, process, shell::Shell};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType, date_time_ymd,
};
use serde_json::json;

use super::support::{machine, node, now_s, ok, operator, run, says};
use crate::access::done;

type Ca = CertifiedIssuer<'static, KeyPair>;

fn ca(name: &str, parent: Option<&Ca>) -> Ca {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    match parent {
        Some(parent) => CertifiedIssuer::signed_by(params, key, parent),
        None => CertifiedIssuer::self_signed(params, key),
    }
    .unwrap()
}

/// Writes `app.crt` and `app.key` with a new key, valid until this time.
fn issue(cluster: &Cluster, ca: &Ca, uri: &str, until_s: u64) {
    let mut params = CertificateParams::default();
    params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap()));
    params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(until_s);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    fs::write(cluster.path().join("app.crt"), params.signed_by(&key, ca).unwrap().pem() + &ca.pem()).unwrap();
    fs::write(cluster.path().join("app.key"), key.serialize_pem()).unwrap();
}

fn application(cluster: &Cluster) -> Shell {
    machine(cluster, "app").with("QUORATE_CERT", "app.crt").with("QUORATE_CERT_KEY", "app.key")
}

#[test]
fn a_ca_vouches_for_matching_names_while_their_certificates_are_valid() {
    const APP: &str = "spiffe://corp/ns/ci/sa/app";
    let (cluster, root) = (node(), ca("root", None));
    let (operator, app, issuing) = (operator(&cluster), application(&cluster), ca("issuing", Some(&root)));
    issue(&cluster, &issuing, APP, now_s() + 600);
    let rule = "--name app --claim uri=spiffe://corp/ns/ci/*";
    says(
        &operator,
        &format!("access issuer add corp --ca-file app.crt {rule}"),
        2,
        "is not a CA certificate",
    );
    fs::write(cluster.path().join("ca.crt"), root.pem()).unwrap();
    ok(&operator, &format!("access issuer add corp --ca-file ca.crt {rule}"));
    ok(&operator, "access grant app --role notary --ledger default");
    ok(&app, "put k v");
    // Only an operator certificate must come from the cluster's CA.
    let is_checked = |shell| {
        let report = ok(shell, "doctor -o json").document();
        report["findings"].as_array().unwrap().iter().any(|it| it["check"] == "operator certificate")
    };
    assert_eq!([is_checked(&app), is_checked(&operator)], [false, true]);
    ok(&operator, "access revoke app --certificate app.crt");
    says(&app, "get k", 1, "the key was revoked");
    for (ca, uri, until_s, why) in [
        (&issuing, "spiffe://corp/ns/other/sa/app", now_s() + 600, "does not know the key"),
        (&ca("root", None), APP, now_s() + 600, "that CA did not issue it"),
        (&issuing, APP, now_s() - 60, "it has expired"),
    ] {
        issue(&cluster, ca, uri, until_s);
        says(&app, "get k", 1, why);
    }

    // A command that outlives its certificate reconnects with the renewed one.
    let until_s = now_s() + 8;
    issue(&cluster, &issuing, APP, until_s);
    let seen = fs::File::create(cluster.path().join("seen")).unwrap();
    let mut watch = app
        .command("watch --since 0 --limit 2".split(' '))
        .stdout(seen)
        .stderr(Stdio::inherit())
        .spawn()
        .unwrap();
    wait_until("the watch runs", || fs::metadata(cluster.path().join("seen")).unwrap().len() > 0);
    issue(&cluster, &issuing, APP, now_s() + 600);
    wait_until("the first certificate has expired", || now_s() > until_s + 1);
    ok(&app, "put k w");
    assert!(process::wait(&mut watch, Duration::from_secs(40)) && watch.wait().unwrap().success());

    ok(&operator, "access issuer remove corp");
    says(&app, "get k", 1, "does not know the key");
}

#[test]
fn a_certificate_is_registered_only_if_it_can_connect_and_only_until_it_expires() {
    let cluster = node();
    let operator = operator(&cluster);
    let add = "access add app --role notary --ledger default --certificate app.crt";
    for (key, extension, why) in [
        ("ec -pkeyopt ec_paramgen_curve:P-521", "", "does not support its key"),
        ("rsa:1024", "", "does not support its key"),
        ("ed25519", "-addext certificatePolicies=critical,2.999.1", "critical extension"),
        ("ed25519", "-addext subjectAltName=URI:quorate:operator:0", "names a node or an operator"),
    ] {
        done(operator.script(&format!("cd cluster; openssl req -x509 -newkey {key} {extension} -nodes -subj /CN=app -keyout app.key -out app.crt")));
        says(&operator, add, 2, why);
    }
    issue(&cluster, &ca("root", None), "spiffe://corp/app", now_s() - 60);
    says(&operator, add, 2, "the certificate expired on");
    issue(&cluster, &ca("root", None), "spiffe://corp/app", 4_000_000_000);
    for options in ["", " --if-not-exists"] {
        let key = ok(&operator, &format!("{add} -o json{options}")).document();
        assert!(key["expires_at"].as_str().unwrap().starts_with("2096-10-02T07:06:40"), "{key}");
    }
}

#[test]
fn a_stolen_operator_certificate_is_revoked_and_what_it_created_is_listed() {
    let cluster = node();
    let thief = operator(&cluster);
    let spare = ok(&thief, "access add spare --role administrator").stdout;
    let spare = machine(&cluster, "thief").with("QUORATE_API_KEY", spare);
    // Neither another key nor a time without access control hides an action.
    ok(&spare, "access open");
    ok(&spare, "access add hidden --role reader --ledger *");
    ok(&spare, "access close --yes");
    says(&thief, "access revoke operator --certificate operator/operator.crt", 2, "the caller's own key");

    ok(&thief, "certificates operator --authority authority --cluster-file node-1/cluster.toml --out second");
    ok(
        &thief,
        "hardening add-key second/operator.crt --cert recovery/recovery.crt --cert-key recovery/recovery.key",
    );
    let owner = thief
        .clone()
        .with("QUORATE_CERT", "second/operator.crt")
        .with("QUORATE_CERT_KEY", "second/operator.key");
    ok(&owner, "access add unrelated --role reader --ledger default");
    says(&owner, "access revoke operator --all", 2, "only a single certificate");
    ok(&owner, "access revoke operator --certificate operator/operator.crt");
    says(&thief, "member list", 1, "operator certificate was revoked");

    let changes = "access changes --certificate operator/operator.crt";
    let listed = ok(&owner, changes).stdout;
    let undo: Vec<_> = listed.lines().filter_map(|line| line.strip_prefix("  quorate ")).collect();
    assert!(undo.len() == 2 && !listed.contains("unrelated"), "{listed}");
    undo.into_iter().for_each(|command| drop(ok(&owner, command)));
    assert_eq!(ok(&owner, &format!("{changes} -o json")).document()["valid_keys"], json!([]));
    assert_eq!(run(&spare, "access list").code, 1);
}
