//! Warnings before a credential expires: in the client, in `doctor` and in the metrics.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command, time::Duration};

use quorate_tests::{
    clock::wait_until,
    cluster::{Cluster, binary},
    shell::Shell,
    skew,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType, date_time_ymd,
};
use serde_json::Value;

use super::support::{machine, node, now_s, ok, operator, run, says};

const DAY_S: u64 = 24 * 60 * 60;

fn expiring(cluster: &Cluster, kind: &str) -> u64 {
    cluster.metric(1, &["quorate_credentials_expiring", &format!("kind=\"{kind}\"")])
}

/// The check and subject of each warning of `doctor` about expiry.
fn warnings(shell: &Shell) -> Vec<String> {
    let report: Value = serde_json::from_str(&run(shell, "doctor -o json").stdout).unwrap();
    let mut warnings = Vec::new();
    for finding in report["findings"].as_array().unwrap() {
        let text = |field: &str| finding[field].as_str().unwrap();
        if text("verdict") == "warn" && ["key expiry", "CA expiry", "own credential"].contains(&text("check"))
        {
            warnings.push(format!("{}: {}", text("check"), text("subject")));
        }
    }
    warnings
}

/// A certificate that was issued a year ago and has this many days left.
fn ending_in(days: u64, name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = date_time_ymd(1970, 1, 1) + Duration::from_secs(now_s() - 365 * DAY_S);
    params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(now_s() + days * DAY_S);
    params
}

fn ca_ending_in(days: u64) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = ending_in(days, "root");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap()
}

/// Restarts the node with a clock that is ahead. Returns a function that gives a client the same clock.
fn advance_clock(cluster: &mut Cluster, seconds: u64) -> impl Fn(Shell) -> Shell + use<> {
    let library = skew::library(&cluster.path());
    cluster.terminate(1);
    let mut program = Command::new(binary());
    program.env("LD_PRELOAD", &library).env("QUORATE_SKEW_S", seconds.to_string());
    cluster.start_node_by(1, &mut program);
    cluster.wait_ready();
    move |shell| shell.with("LD_PRELOAD", &library).with("QUORATE_SKEW_S", seconds.to_string())
}

#[test]
fn a_key_is_announced_in_the_last_quarter_of_its_life() {
    let mut cluster = node();
    let operator = operator(&cluster);
    let app = machine(&cluster, "app").with("QUORATE_API_KEY_FILE", "app.key");
    let weekly = machine(&cluster, "weekly").with("QUORATE_API_KEY_FILE", "weekly.key");
    ok(&operator, "access add app --role notary --ledger default --expires-in 1h --out app.key");
    ok(&operator, "access add rotated --role reader --ledger default --expires-in 1h --out old.key");
    ok(&operator, "access key rotated --out new.key");
    ok(&operator, "access add weekly --role notary --ledger default --expires-in 7d --out weekly.key");
    assert!(!ok(&weekly, "put k v").stderr.contains("expires"));
    assert_eq!(warnings(&operator), [""; 0]);

    let later = advance_clock(&mut cluster, 50 * 60);
    assert_eq!(expiring(&cluster, "short_lived_key"), 1, "the replaced key does not count");
    assert_eq!(expiring(&cluster, "key"), 0);
    let read = ok(&later(app), "get k");
    assert_eq!(read.stderr.matches("the client's key expires at").count(), 1, "{read:?}");
    assert!(!read.stdout.contains("expires"), "{read:?}");
    assert_eq!(warnings(&later(operator)), ["key expiry: app"]);
}

#[test]
fn a_replaced_or_expired_key_counts_only_while_it_is_in_use() {
    let mut cluster = node();
    let operator = operator(&cluster);
    for (name, lifetime) in [("due", "8d"), ("replaced", "8d"), ("expired", "2d"), ("later", "20d")] {
        ok(
            &operator,
            &format!(
                "access add {name} --role reader --ledger default --expires-in {lifetime} --out {name}.key"
            ),
        );
    }
    ok(&operator, "access key replaced --expires-in 90d --out next.key");
    assert_eq!(expiring(&cluster, "key"), 0);

    let later = advance_clock(&mut cluster, 7 * DAY_S);
    assert_eq!(expiring(&cluster, "key"), 1);
    for (name, count) in [("later", 1), ("replaced", 2), ("expired", 3)] {
        let client = machine(&cluster, name).with("QUORATE_API_KEY_FILE", format!("{name}.key"));
        run(&later(client), "ledger list");
        assert_eq!(expiring(&cluster, "key"), count, "{name}");
    }
}

#[test]
fn a_gateway_announces_its_tls_certificate() {
    let cluster = node();
    let path = |name: &str| cluster.path().join(name);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    fs::write(path("tls.crt"), ending_in(10, "gateway").self_signed(&key).unwrap().pem()).unwrap();
    fs::write(path("tls.key"), key.serialize_pem()).unwrap();
    fs::set_permissions(path("tls.key"), fs::Permissions::from_mode(0o600)).unwrap();
    let arguments = "gateway --api --listen 127.0.0.1:0 --tls-cert tls.crt --tls-key tls.key".split(' ');
    let log = fs::File::create(path("gateway.log")).unwrap();
    let mut gateway = operator(&cluster).command(arguments).stderr(log).spawn().unwrap();
    let warned = std::panic::catch_unwind({
        let log = path("gateway.log");
        move || {
            wait_until("the gateway warns", || {
                fs::read_to_string(&log).unwrap().contains("TLS certificate chain expires at")
            })
        }
    });
    gateway.kill().unwrap();
    gateway.wait().unwrap();
    assert!(warned.is_ok());
}

#[test]
fn a_company_ca_and_its_certificates_are_announced_until_they_are_replaced() {
    let cluster = node();
    let operator = operator(&cluster);
    let write = |name: &str, pem: String| fs::write(cluster.path().join(name), pem).unwrap();
    let root = ca_ending_in(20);
    write("ca.crt", root.pem());
    ok(&operator, "access issuer add corp --ca-file ca.crt --name app --claim uri=spiffe://corp/app");
    ok(&operator, "access grant app --role notary --ledger default");
    assert_eq!(expiring(&cluster, "issuer_authority"), 1);
    assert_eq!(warnings(&operator), ["CA expiry: issuer corp"]);
    write("ca.crt", root.pem() + &ca_ending_in(400).pem());
    ok(&operator, "access issuer add corp --ca-file ca.crt");
    assert_eq!(expiring(&cluster, "issuer_authority"), 0);

    let app = machine(&cluster, "app").with("QUORATE_CERT", "app.crt").with("QUORATE_CERT_KEY", "app.key");
    let issue = |days| {
        let mut params = ending_in(days, "app");
        params.subject_alt_names.push(SanType::URI("spiffe://corp/app".try_into().unwrap()));
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        write("app.crt", params.signed_by(&key, &root).unwrap().pem());
        write("app.key", key.serialize_pem());
    };
    issue(40);
    assert!(!ok(&app, "put k v").stderr.contains("expires"));
    assert_eq!(expiring(&cluster, "client_certificate"), 0);
    issue(10);
    says(&app, "get k", 0, "the client's certificate chain expires at");
    assert_eq!(warnings(&app), ["own credential: this client"]);
    assert_eq!(expiring(&cluster, "client_certificate"), 1);
    assert_eq!(cluster.log(1).matches("due for replacement is in use").count(), 1);
    ok(&operator, "access revoke app --certificate app.crt");
    assert_eq!(expiring(&cluster, "client_certificate"), 0);
}

#[test]
fn the_ca_of_the_nodes_is_announced() {
    let mut cluster = node();
    let operator = operator(&cluster);
    assert_eq!(expiring(&cluster, "authority"), 0);

    // The same name and key with an earlier end, so that the certificates that it issued stay valid.
    let key = fs::read_to_string(cluster.path().join("authority/authority.key")).unwrap();
    let original = cluster.path().join("authority/authority.crt");
    let subject = Command::new("openssl")
        .args(["x509", "-noout", "-subject", "-nameopt", "RFC2253", "-in"])
        .arg(original)
        .output()
        .unwrap();
    let subject = String::from_utf8(subject.stdout).unwrap();
    let mut params = ending_in(20, subject.trim().strip_prefix("subject=CN=").unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let shortened = params.self_signed(&KeyPair::from_pem(&key).unwrap()).unwrap();
    cluster.terminate(1);
    fs::write(cluster.path().join("node-1/tls/authority.crt"), shortened.pem()).unwrap();
    cluster.start_all();

    assert_eq!(expiring(&cluster, "authority"), 1);
    says(&operator, "put k v", 0, "a CA certificate of the cluster expires at");
    assert_eq!(warnings(&operator), ["CA expiry: the cluster"]);
}

#[test]
fn the_ca_of_a_sigstore_signer_is_announced_until_it_is_rotated() {
    let cluster = node();
    let operator = operator(&cluster);
    let rule = "ci --identity ci@example.org --issuer https://example.org --ca-file ca.crt";
    ok(&operator, "sigstore create --url http://127.0.0.1:1 --out log");
    fs::write(cluster.path().join("ca.crt"), ca_ending_in(20).pem()).unwrap();
    ok(&operator, &format!("sigstore allow {rule}"));
    assert_eq!(warnings(&operator), ["CA expiry: signer ci of sigstore"]);
    fs::write(cluster.path().join("ca.crt"), ca_ending_in(400).pem()).unwrap();
    ok(&operator, &format!("sigstore rotate {rule}"));
    assert_eq!(warnings(&operator), [""; 0]);
}
