//! What a trusted root proves about a bundle. Each refusal differs from an accepted bundle in one respect, and must give that reason.

use quorate_base::time::rfc3339_secs;
use quorate_sigstore::{Error, Proof, TrustedRoot};
use rcgen::{ExtendedKeyUsagePurpose, KeyPair};
use serde_json::{Value, json};

use crate::instance::{AT, Holder, Instance, Kind, Signature, V0_1, base64, issuer, parse_root};
use crate::support::parse_bundle;

const ENTRY: &str = "/verificationMaterial/tlogEntries/0";
/// Each kind of entry, and whether it records an envelope.
const KINDS: [(Kind, bool); 7] = [
    (Kind::HashedRekord, false),
    (Kind::Dsse, true),
    (Kind::FirstIntoto, true),
    (Kind::Intoto, true),
    (Kind::HashedRekordV2, false),
    (Kind::HashedRekordV2, true),
    (Kind::DsseV2, true),
];

fn verify(root: &Value, bundle: &Value) -> Result<Proof, Error> {
    parse_root(root).verify(&parse_bundle(bundle), &[])
}

#[track_caller]
fn times(root: &Value, bundle: &Value) -> [u64; 2] {
    let proof = verify(root, bundle).unwrap();
    [proof.earliest.as_secs(), proof.latest.as_secs()]
}

#[track_caller]
fn refuses(root: &Value, bundle: &Value, reason: &str) {
    let result = verify(root, bundle);
    assert!(matches!(&result, Err(Error::NotProven(why)) if why.contains(reason)), "{reason}: {result:?}");
}

fn with(document: &Value, pointer: &str, value: impl Into<Value>) -> Value {
    let (mut document, (parent, field)) = (document.clone(), pointer.rsplit_once('/').unwrap());
    document.pointer_mut(parent).unwrap()[field] = value.into();
    document
}

/// A bundle as GitHub writes it for a private repository, and the root that accepts it.
fn stamped(instance: &Instance, signature: &Signature, stamper: &Holder) -> (Value, Value) {
    (
        with(&instance.root(), "/tlogs", Value::Null),
        signature.bundle(&[], &[stamper.timestamp(&signature.bytes, AT)]),
    )
}

#[test]
fn every_kind_of_entry_must_record_the_signature_the_certificate_and_the_content() {
    let instance = Instance::generate();
    let (root, signer) = (instance.root(), instance.signer());
    let same_key = instance.certify(KeyPair::from_pem(&signer.key.serialize_pem()).unwrap(), None, |_| {});
    for (kind, is_envelope) in KINDS {
        let signature = signer.sign("content", is_envelope);
        let stamp = [instance.stamper.timestamp(&signature.bytes, AT + 5)];
        let bundle = |logged: &Signature| signature.bundle(&[instance.entry(logged, kind, AT)], &stamp);
        let earliest = if matches!(kind, Kind::HashedRekordV2 | Kind::DsseV2) { AT + 5 } else { AT };
        assert_eq!(times(&root, &bundle(&signature)), [earliest, AT + 5], "{kind:?}");
        for other in [
            signer.sign("content", is_envelope),
            Signature { pem: same_key.certificate.pem(), ..signature.clone() },
            Signature { payload: "other".to_owned(), ..signature.clone() },
        ] {
            refuses(&root, &bundle(&other), "records another");
        }
    }
}

#[test]
fn the_signature_must_cover_the_content_even_if_the_log_says_so() {
    let instance = Instance::generate();
    let (root, signer) = (instance.root(), instance.signer());
    for (kind, is_envelope) in [(Kind::Dsse, true), (Kind::HashedRekord, false)] {
        let forged = Signature { payload: "other".to_owned(), ..signer.sign("content", is_envelope) };
        refuses(&root, &forged.bundle(&[instance.entry(&forged, kind, AT)], &[]), "signature does not match");
    }
    let bundle = instance.logged(&signer.attest());
    assert_eq!(verify(&root, &bundle).unwrap().credential.identity(), Some("dev@example.org"));
    refuses(&root, &with(&bundle, "/dsseEnvelope/payloadType", "text/plain"), "signature does not match");
    let twice = vec![bundle["dsseEnvelope"]["signatures"][0].clone(); 2];
    refuses(&root, &with(&bundle, "/dsseEnvelope/signatures", twice), "exactly one signature");

    let (root, bundle) = stamped(&instance, &signer.sign("content", false), &instance.stamper);
    assert_eq!(times(&root, &bundle), [AT; 2]);
    let relabelled = with(&bundle, "/messageSignature/messageDigest/algorithm", "SHA2_512");
    refuses(&root, &relabelled, "signature does not match");
}

#[test]
fn a_bundle_without_a_certificate_needs_the_key_that_was_logged() {
    let instance = Instance::generate();
    let (root, signer, other) = (parse_root(&instance.root()), instance.signer(), instance.signer());
    let signature = Signature { pem: signer.key.public_key_pem(), ..signer.attest() };
    let misattributed = Signature { pem: other.key.public_key_pem(), ..signature.clone() };
    for kind in [Kind::Dsse, Kind::DsseV2] {
        let stamp = [instance.stamper.timestamp(&signature.bytes, AT)];
        let bundle = |logged| parse_bundle(&signature.bundle(&[instance.entry(logged, kind, AT)], &stamp));
        let keys = [other.public_key(), signer.public_key()];
        assert_eq!(root.verify(&bundle(&signature), &keys).unwrap().credential.key().id(), keys[1].id());
        assert!(
            root.verify(&bundle(&signature), &keys[..1]).unwrap_err().to_string().contains("no known key")
        );
        assert!(
            root.verify(&bundle(&misattributed), &keys).unwrap_err().to_string().contains("records another")
        );
    }
}

#[test]
fn the_evidence_of_a_log_is_verified() {
    let (instance, stranger) = (Instance::generate(), Instance::generate());
    let (root, signature) = (instance.root(), instance.signer().attest());
    let bundle = instance.logged(&signature);
    let entry = instance.entry(&signature, Kind::Dsse, AT);
    let checkpoint = |it: Value| it["inclusionProof"]["checkpoint"].clone();
    let note = checkpoint(entry.clone())["envelope"].as_str().unwrap().to_owned();
    let other_tree = checkpoint(instance.entry(&signature, Kind::Intoto, AT));
    for (field, value, reason) in [
        ("integratedTime", json!(AT + 1), "signed entry timestamp of its log entry is wrong"),
        ("logIndex", json!(72), "signed entry timestamp of its log entry is wrong"),
        ("inclusionPromise", Value::Null, "neither a signed entry timestamp"),
        ("inclusionProof", Value::Null, "no inclusion proof"),
        ("inclusionProof/checkpoint/envelope", json!(""), "no inclusion proof"),
        ("inclusionProof/logIndex", json!(0), "inclusion proof of its log entry is wrong"),
        ("inclusionProof/hashes", json!([base64([0; 32])]), "inclusion proof of its log entry is wrong"),
        ("inclusionProof/checkpoint", other_tree, "inclusion proof of its log entry is wrong"),
        (
            "inclusionProof/checkpoint/envelope",
            json!(note.replace(" - 17", " - 18")),
            "not signed by that log",
        ),
        ("canonicalizedBody", json!(base64(r#"{"kind":"rpm","apiVersion":"0.0.1"}"#)), "unsupported kind"),
    ] {
        refuses(&root, &with(&bundle, &format!("{ENTRY}/{field}"), value), reason);
    }
    let foreign = stranger.entry(&signature, Kind::Dsse, AT - 30);
    let stamp = [instance.stamper.timestamp(&signature.bytes, AT)];
    refuses(&root, &signature.bundle(std::slice::from_ref(&foreign), &stamp), "no entry in a log");
    assert_eq!(times(&root, &signature.bundle(&[foreign, entry.clone()], &[])), [AT; 2]);
    refuses(&root, &signature.bundle(&vec![entry; 11], &[]), "more than 10");
    refuses(&root, &with(&bundle, "/mediaType", V0_1.replace("0.1", "0.9")), "mediaType");

    // Version 0.1 needs no proof, but claiming that version does not hide a wrong one.
    let old = with(&bundle, "/mediaType", V0_1);
    assert_eq!(times(&root, &with(&old, &format!("{ENTRY}/inclusionProof"), Value::Null)), [AT; 2]);
    refuses(&root, &with(&old, &format!("{ENTRY}/inclusionProof/logIndex"), 0), "inclusion proof");
}

#[test]
fn rekor_v2_proves_no_time_and_must_have_the_origin_of_its_url() {
    let instance = Instance::generate();
    let (root, signature) = (instance.root(), instance.signer().attest());
    let entry = [instance.entry(&signature, Kind::DsseV2, AT)];
    refuses(&root, &signature.bundle(&entry, &[]), "nor an RFC 3161 timestamp");
    let bundle = signature.bundle(&entry, &[instance.stamper.timestamp(&signature.bytes, AT)]);
    assert_eq!(times(&with(&root, "/tlogs/0/baseUrl", "https://rekor.example:8443"), &bundle), [AT; 2]);
    refuses(&with(&root, "/tlogs/0/baseUrl", "https://other.example"), &bundle, "not signed by that log");
    let ended = with(&root, "/tlogs/0/publicKey/validFor/end", rfc3339_secs(AT - 1));
    refuses(&ended, &bundle, "key of its log was not valid");
    let old = with(&bundle, "/mediaType", V0_1);
    refuses(&root, &with(&old, &format!("{ENTRY}/inclusionProof"), Value::Null), "no inclusion proof");
}

#[test]
fn the_certificate_must_be_valid_at_every_proven_time() {
    let instance = Instance::generate();
    let (root, signature) = (instance.root(), instance.signer().attest());
    let bundle = |logged, stamped| {
        let stamp = instance.stamper.timestamp(&signature.bytes, stamped);
        signature.bundle(&[instance.entry(&signature, Kind::Dsse, logged)], &[stamp])
    };
    assert_eq!(times(&root, &bundle(AT + 540, AT - 60)), [AT - 60, AT + 540]);
    for (logged, stamped) in [(AT + 541, AT), (AT - 61, AT), (AT, AT + 541), (AT, AT - 61)] {
        refuses(&root, &bundle(logged, stamped), "its certificate was not valid at");
    }
}

#[test]
fn the_certificate_needs_an_authority_of_the_root_its_usage_and_an_sct() {
    let (instance, stranger) = (Instance::generate(), Instance::generate());
    let (root, key) = (instance.root(), || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());

    let foreign = instance.logged(&stranger.signer().attest());
    let chain = json!({"certificates": [foreign["verificationMaterial"]["certificate"], {"rawBytes": base64(stranger.fulcio.der())}]});
    let foreign = with(&foreign, "/verificationMaterial/certificate", Value::Null);
    refuses(&root, &with(&foreign, "/verificationMaterial/x509CertificateChain", chain), "does not chain");

    let unusable = instance.certify(key(), Some(&instance.ct), |it| it.extended_key_usages.clear());
    refuses(&root, &instance.logged(&unusable.attest()), "not issued for code signing");

    for ct in [None, Some(&stranger.ct)] {
        let bundle = instance.logged(&instance.certify(key(), ct, |_| {}).attest());
        refuses(&root, &bundle, "no valid SCT");
        assert_eq!(times(&with(&root, "/ctlogs", json!([])), &bundle), [AT; 2]);
    }
    let bundle = instance.logged(&instance.signer().attest());
    refuses(&with(&root, "/ctlogs/0/publicKey/rawBytes", base64("unsupported")), &bundle, "no valid SCT");

    let expired = Instance { fulcio: issuer("fulcio", AT - 1), ..stranger };
    refuses(&expired.root(), &expired.logged(&expired.signer().attest()), "authority that was not valid");
}

#[test]
fn keys_and_authorities_count_only_within_their_periods() {
    let instance = Instance::generate();
    let (root, signature) = (instance.root(), instance.signer().attest());
    let logged = (root, instance.logged(&signature));
    for ((root, bundle), period, reason) in [
        (&logged, "/tlogs/0/publicKey/validFor", "key of its log was not valid"),
        (&logged, "/ctlogs/0/publicKey/validFor", "no valid SCT"),
        (&logged, "/certificateAuthorities/0/validFor", "its certificate comes from an authority"),
        (
            &stamped(&instance, &signature, &instance.stamper),
            "/timestampAuthorities/0/validFor",
            "timestamp comes from",
        ),
    ] {
        let limited =
            |start, end| with(root, period, json!({"start": rfc3339_secs(start), "end": rfc3339_secs(end)}));
        assert_eq!(times(&limited(AT, AT), bundle), [AT; 2]);
        refuses(&limited(AT - 9, AT - 1), bundle, reason);
        refuses(&limited(AT + 1, AT + 9), bundle, reason);
    }
}

#[test]
fn a_timestamp_must_be_of_this_signature_and_by_an_authority_of_the_root() {
    let (instance, stranger) = (Instance::generate(), Instance::generate());
    let signature = instance.signer().attest();
    let (root, _) = stamped(&instance, &signature, &instance.stamper);
    let (own, foreign) = [&instance, &stranger].map(|it| it.stamper.timestamp(&signature.bytes, AT)).into();
    assert_eq!(times(&root, &signature.bundle(&[], &[foreign.clone(), own.clone()])), [AT; 2]);
    refuses(&root, &signature.bundle(&[], &[foreign]), "not signed by a timestamp authority");
    refuses(
        &root,
        &signature.bundle(&[], &[instance.stamper.timestamp(b"other", AT)]),
        "for another signature",
    );

    let position = |part: &[u8]| own.windows(part.len()).position(|it| it == part).unwrap() + part.len() - 1;
    for (position, reason) in [
        (position(&[0x30, 3, 2, 1, 0]), "not a well-formed"), // The status becomes a rejection.
        (position(b"20231114221320"), "not a well-formed"),
        (own.len() - 1, "not signed by a timestamp authority"),
    ] {
        let mut changed = own.clone();
        changed[position] ^= 2;
        refuses(&root, &signature.bundle(&[], &[changed]), reason);
    }
}

#[test]
fn an_embedded_timestamp_certificate_counts_only_if_the_root_names_none() {
    let instance = Instance::generate();
    let signature = instance.signer().attest();
    let bundle =
        |issuer, usage, until| stamped(&instance, &signature, &Holder::stamper(issuer, usage, until));
    let (root, sibling) = bundle(&instance.tsa, ExtendedKeyUsagePurpose::TimeStamping, AT);
    refuses(&root, &sibling, "not signed by a timestamp authority");

    let anchor = json!([{"rawBytes": base64(instance.tsa.der())}]);
    let root = with(&root, "/timestampAuthorities/0/certChain/certificates", anchor);
    assert_eq!(times(&root, &sibling), [AT; 2]);
    for (issuer, usage, until, reason) in [
        (&instance.fulcio, ExtendedKeyUsagePurpose::TimeStamping, AT, "does not chain"),
        (&instance.tsa, ExtendedKeyUsagePurpose::CodeSigning, AT, "not issued for time stamping"),
        (&instance.tsa, ExtendedKeyUsagePurpose::TimeStamping, AT - 1, "was not valid at"),
    ] {
        refuses(&root, &bundle(issuer, usage, until).1, reason);
    }
}

#[test]
fn a_file_holds_separate_roots_and_a_malformed_one_is_rejected() {
    let (root, other) = (Instance::generate().root(), Instance::generate().root());
    let roots = TrustedRoot::parse_all(format!("\u{feff}{root:#}\r\n{other}\r\n").as_bytes()).unwrap();
    let ids: Vec<_> = roots.iter().map(|it| TrustedRoot::parse(it.json().as_bytes()).unwrap().id()).collect();
    assert_eq!(ids, [parse_root(&root).id(), parse_root(&other).id()]);
    assert_ne!(ids[0], ids[1]);
    for (root, reason) in [
        (with(&root, "/mediaType", V0_1), "expected a trusted_root.json"),
        (with(&root, "/ctLogs", json!([])), "unknown field `ctLogs`"),
        (with(&root, "/tlogs/0/publicKey/validFor", json!({})), "missing field `start`"),
        (with(&root, "/tlogs/0/publicKey/validFor/end", "2024-05-13"), "validFor: expected a time"),
        (with(&root, "/certificateAuthorities/0/certChain/certificates", json!([])), "certChain"),
        (with(&root, "/timestampAuthorities/0/certChain/certificates/0/rawBytes", "AAAA"), "certChain"),
        (json!({"mediaType": root["mediaType"]}), "cannot prove a time"),
    ] {
        let error = TrustedRoot::parse_all(root.to_string().as_bytes()).unwrap_err().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
    }
}
