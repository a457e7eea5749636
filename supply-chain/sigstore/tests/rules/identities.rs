//! Which certificates the pattern and the source of a rule admit.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::time::clock::now;
use quorate_client::{LogIndex, Micros};
use quorate_sigstore::{Credential, Rule, SignerId, Signers};
use rcgen::{CertificateParams, CustomExtension, SanType, SigningKey as _};
use serde_json::json;

use crate::support::{ALL_TIMES, Fixture, by_digest, hashed_rekord, replay};
use crate::vendor::{ISSUER, Signature, Vendor, WORKFLOW, claim, now_secs};

const GITHUB: &str = "https://token.actions.githubusercontent.com";

fn submission(vendor: &Vendor, change: impl FnOnce(&mut CertificateParams)) -> quorate_sigstore::Submission {
    let mut signature = Signature::new("app", "unused");
    vendor.certify(&mut signature, now_secs(), change);
    let certificate = json!({"rawBytes": STANDARD.encode(signature.certificate.unwrap().der())});
    let verifier = json!({"keyDetails": "PKIX_ECDSA_P256_SHA_256", "x509Certificate": certificate});
    hashed_rekord("app", &STANDARD.encode(signature.key.sign(b"app").unwrap()), &verifier)
}

fn credential(vendor: &Vendor, change: impl FnOnce(&mut CertificateParams)) -> Credential {
    submission(vendor, change).entry().credentials()[0].clone()
}

fn name(identity: &str) -> SanType {
    if identity.contains("://") {
        SanType::URI(identity.try_into().unwrap())
    } else if identity.contains('!') {
        SanType::OtherName((vec![1, 3, 6, 1, 4, 1, 57264, 1, 7], identity.into()))
    } else {
        SanType::Rfc822Name(identity.try_into().unwrap())
    }
}

fn rule(vendor: &Vendor, pattern: &str, issuer: &str) -> Rule {
    Rule::identity(pattern, issuer, vendor.authority_pem().as_bytes()).unwrap()
}

fn admits(rule: &Rule, credential: &Credential) -> bool {
    let mut signers = Signers::default();
    signers.allow("ci", rule).unwrap();
    !signers.standing(credential, now()).names().is_empty()
}

#[test]
fn a_pattern_matches_an_identity_part_by_part() {
    let vendor = Vendor::new();
    for (pattern, identity, is_admitted) in [
        ("https://git/org/*@refs/heads/main", "https://git/org/app//ci.yml@refs/heads/main", true),
        (
            "https://git/org/*@refs/heads/main",
            "https://git/org/app/ci.yml@refs/heads/x@refs/heads/main",
            false,
        ),
        ("https://git/org/*@refs/tags/*", "https://git/org/app/ci.yml@refs/tags/v1@refs/heads/x", false),
        ("https://git/org/*/ci.yml@*", "https://git/org/app/ci.yml@refs/tags/v1", true),
        ("https://git/org/*/ci.yml@*", "https://git/org/app/other.yml@refs/heads/x/ci.yml@y", false),
        ("https://git/org/*/ci.yml", "https://git/org/app/other.yml@refs/heads/ci.yml", false),
        ("https://git/org/*", "https://git/org/app/ci.yml@refs/heads/x@refs/heads/y", true),
        ("https://git/ci.yml@refs/heads/x@refs/y", "https://git/ci.yml@refs/heads/x@refs/y", true),
        ("*@refs/heads/main", "https://git/org/app/ci.yml@refs/heads/main", true),
        ("*", "https://git/org/app/ci.yml@refs/heads/main", true),
        ("*@example.org", "dana@example.org", true),
        ("*@example.org", "https://git/org/app/ci.yml@refs/heads/dana@example.org", false),
        ("*@example.org", "spiffe://cluster/dana@example.org", false),
        ("*@example.org", "eli!dana@example.org", false),
        ("spiffe://*.example.org/ns/*", "spiffe://eu.example.org/ns/ci", true),
        ("spiffe://*.example.org/ns/*", "spiffe://other.example/x.example.org/ns/ci", false),
        (
            "https://kubernetes.io/namespaces/ci/*",
            "https://kubernetes.io/namespaces/ci/serviceaccounts/a",
            true,
        ),
        ("*!example.org", "dana!example.org", true),
        ("*!example.org", "https://git/dana!example.org", false),
    ] {
        let credential = credential(&vendor, |it| it.subject_alt_names = vec![name(identity)]);
        assert_eq!(admits(&rule(&vendor, pattern, ISSUER), &credential), is_admitted, "{pattern} {identity}");
    }
}

#[test]
fn a_username_can_be_untrusted() {
    let vendor = Vendor::new();
    let credential = credential(&vendor, |it| it.subject_alt_names = vec![name("dana!example.org")]);
    let mut signers = Signers::default();
    signers.allow("staff", &rule(&vendor, "*!example.org", ISSUER)).unwrap();
    signers.untrust(&SignerId::identity("Dana!example.org"), Micros::new(0)).unwrap();
    assert_eq!(signers.standing(&credential, now()).word(), "untrusted");
}

#[test]
fn a_required_source_must_be_claimed_by_the_certificate() {
    const APP: &str = "https://github.com/org/app";
    const MAIN: &str = "refs/heads/main";
    let vendor = Vendor::new();
    let raw = |number, text: &str| {
        CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 57264, 1, number], text.into())
    };
    for (issuer, claims, is_admitted) in [
        (ISSUER, vec![claim(12, APP), claim(14, MAIN)], true),
        (ISSUER, vec![claim(12, "https://github.com/stranger/app"), claim(14, MAIN)], false),
        (ISSUER, vec![claim(12, APP), claim(14, "refs/heads/topic")], false),
        (ISSUER, vec![claim(12, APP)], false),
        (ISSUER, vec![claim(9, APP), claim(14, MAIN)], false),
        (GITHUB, vec![raw(5, "org/app"), raw(6, MAIN)], true),
        (ISSUER, vec![raw(5, "org/app"), raw(6, MAIN)], false),
        (GITHUB, vec![raw(12, APP), raw(5, "org/app"), raw(6, MAIN)], false),
    ] {
        let description = format!("{issuer} {claims:?}");
        let credential =
            credential(&vendor, |it| it.custom_extensions = [vec![claim(8, issuer)], claims].concat());
        let strict = rule(&vendor, WORKFLOW, issuer)
            .with_source(Some("https://github.com/org/*"), Some(MAIN))
            .unwrap();
        assert_eq!(admits(&strict, &credential), is_admitted, "{description}");
    }
    assert!(rule(&vendor, WORKFLOW, ISSUER).with_source(None, Some("main")).is_err());
}

#[test]
fn a_workflow_that_another_repository_calls_counts_only_if_the_rule_covers_the_caller() {
    const STRANGER: &str = "https://git.example/stranger/app";
    let vendor = Vendor::new();
    for (pattern, required, source, is_admitted) in [
        (WORKFLOW, None, "https://git.example/Vendor/tool", true),
        (WORKFLOW, None, "https://git.example/vendor/to", false),
        (WORKFLOW, None, STRANGER, false),
        (WORKFLOW, Some(STRANGER), STRANGER, true),
        (WORKFLOW, Some("*"), STRANGER, true),
        ("https://git.example/vendor/*@refs/heads/main", None, "https://git.example/vendor/app", true),
        ("https://git.example/vendor/*", None, STRANGER, false),
    ] {
        let credential = credential(&vendor, |it| it.custom_extensions.push(claim(12, source)));
        let rule = rule(&vendor, pattern, ISSUER).with_source(required, None).unwrap();
        assert_eq!(admits(&rule, &credential), is_admitted, "{rule} {source}");
    }
}

#[test]
fn a_rule_that_only_narrows_another_must_replace_it() {
    let plain = rule(&Vendor::new(), WORKFLOW, ISSUER);
    let from = |repository, reference| plain.clone().with_source(repository, reference).unwrap();
    let any_caller = from(Some("*"), None);
    for (first, second, is_added) in [
        (&plain, &from(None, Some("refs/heads/main")), false),
        (&plain, &from(Some("https://git.example/vendor/tool"), None), false),
        (&plain, &from(Some("https://git.example/vendor/app"), None), true),
        (&plain, &any_caller, true),
        (&any_caller, &plain, false),
    ] {
        let mut signers = Signers::default();
        signers.allow("ci", first).unwrap();
        assert_eq!(signers.rotate("ci", second).is_ok(), is_added, "{first} {second}");
        signers.replace("ci", second).unwrap();
        assert_eq!(signers.rules_of("ci"), [second]);
    }
}

#[test]
fn a_rule_has_new_fields_only_if_it_has_new_restrictions() {
    let fields = |rule: &Rule| {
        let mut fields = Vec::from_iter(json!(rule)["identity"].as_object().unwrap().keys().cloned());
        fields.sort();
        fields
    };
    let plain = rule(&Vendor::new(), WORKFLOW, ISSUER);
    assert_eq!(fields(&plain), ["authorities", "issuer", "pattern"]);
    let strict = plain.with_source(None, Some("refs/heads/main")).unwrap();
    assert_eq!(fields(&strict), ["authorities", "issuer", "pattern", "source_ref"]);
}

#[tokio::test]
async fn an_ambiguous_identity_that_an_earlier_gateway_admitted_counts_for_nothing_but_is_not_damage() {
    const AMBIGUOUS: &str = "https://git/ci.yml@refs/heads/x@refs/heads/main";
    let vendor = Vendor::new();
    let submission = submission(&vendor, |it| it.subject_alt_names = vec![name(AMBIGUOUS)]);
    let [fixture, source] = [Fixture::new().await, Fixture::new().await];
    let for_main = rule(&vendor, "https://git/*@refs/heads/main", ISSUER);
    fixture.log.change_signers(|it| it.allow("ci", &for_main)).await.unwrap();
    assert!(fixture.sequencer().submit(submission.clone()).await.is_err());

    // The batch that such a gateway would write is copied from a log that admits the identity.
    source.log.change_signers(|it| it.allow("ci", &rule(&vendor, AMBIGUOUS, ISSUER))).await.unwrap();
    source.sequencer().submit(submission).await.unwrap();
    let mut batch = quorate_client::Transaction::new();
    for prefix in ["sigstore/head", "sigstore/entry/", "sigstore/digest/", "sigstore/signer/"] {
        let scan = source
            .ledger
            .scan(quorate_client::Query::Prefix(prefix.into()), quorate_client::ReadOptions::new());
        for entry in scan.all().await.unwrap() {
            batch = batch.put(entry.key, entry.value.unwrap().value);
        }
    }
    fixture.ledger.commit(batch).await.unwrap();
    replay(&fixture.ledger, LogIndex::new(0)).await.unwrap();
    let entries = fixture.log.search(&by_digest("app"), ALL_TIMES).await.unwrap();
    assert_eq!(entries[0].signers[0].standing.word(), "unregistered");
}
