//! The forms in which signatures and attestations are published become bundles that still verify.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::hash::sha256;
use quorate_sigstore::{Bundle, Document, Format};
use serde_json::{Value, json};

use crate::instance::{AT, Instance, Kind, Signature, base64, parse_root};

const SIMPLE_SIGNING: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
const ENVELOPE: &str = "application/vnd.dsse.envelope.v1+json";

fn parse(file: &Value) -> Result<Vec<Document>, String> {
    Document::parse_all(file.to_string().into()).map_err(|error| error.to_string())
}

/// The bundle as it is read back from the ledger.
fn stored(document: &Document) -> Bundle {
    assert_eq!(Document::parse_all(document.bytes().into()).unwrap()[0].bytes(), document.bytes());
    assert_eq!(document.format(), Format::Bundle);
    Bundle::parse_all(document.bytes()).unwrap().remove(0)
}

fn pep_740(bundle: &Value) -> Value {
    let (material, envelope) = (&bundle["verificationMaterial"], &bundle["dsseEnvelope"]);
    json!({
        "version": 1,
        "verification_material": {"certificate": material["certificate"]["rawBytes"], "transparency_entries": material["tlogEntries"]},
        "envelope": {"statement": envelope["payload"], "signature": envelope["signatures"][0]["sig"]},
    })
}

fn annotations(signature: &Signature, entry: &Value) -> BTreeMap<String, String> {
    let id = hex::encode(STANDARD.decode(entry["logId"]["keyId"].as_str().unwrap()).unwrap());
    let promise = json!({
        "SignedEntryTimestamp": entry["inclusionPromise"]["signedEntryTimestamp"],
        "Payload": {"body": entry["canonicalizedBody"], "integratedTime": AT, "logIndex": 71, "logID": id},
    });
    let detached = if signature.is_envelope { String::new() } else { base64(&signature.bytes) };
    BTreeMap::from([
        ("dev.cosignproject.cosign/signature".to_owned(), detached),
        ("dev.sigstore.cosign/certificate".to_owned(), signature.pem.clone()),
        ("dev.sigstore.cosign/bundle".to_owned(), promise.to_string()),
    ])
}

#[test]
fn the_responses_of_github_npm_and_pypi_become_bundles() {
    let instance = Instance::generate();
    let (root, signer) = (parse_root(&instance.root()), instance.signer());
    let [first, second] = [(); 2].map(|()| instance.logged(&signer.attest()));
    let receipt = json!({"predicateType": "https://github.com/npm/attestation/tree/main/specs/publish/v0.1", "bundle": second});
    let publisher = |bundle| json!({"publisher": {"kind": "GitHub"}, "attestations": [pep_740(bundle)]});
    for (file, count) in [
        (json!({"attestations": [{"repository_id": 17, "bundle": first}, {"bundle": second}]}), 2),
        (
            json!({"attestations": [receipt, {"predicateType": "https://slsa.dev/provenance/v1", "bundle": first}]}),
            1,
        ),
        (pep_740(&first), 1),
        (json!({"version": 1, "attestation_bundles": [publisher(&first), publisher(&second)]}), 2),
    ] {
        let documents = parse(&file).unwrap();
        let bundles = Bundle::parse_all(file.to_string().as_bytes()).unwrap();
        assert_eq!([documents.len(), bundles.len()], [count; 2], "{file}");
        let converted: Value = serde_json::from_slice(documents[0].bytes()).unwrap();
        assert_eq!(converted["dsseEnvelope"], first["dsseEnvelope"]);
        for bundle in documents.iter().map(stored).chain(bundles) {
            assert_eq!(root.verify(&bundle, &[]).unwrap().latest.as_secs(), AT);
        }
    }
}

#[test]
fn an_envelope_with_a_certificate_becomes_a_bundle_that_proves_no_time() {
    let instance = Instance::generate();
    let signature = instance.signer().attest();
    let mut envelope = signature.envelope();
    envelope["signatures"][0]["cert"] = "".into();
    assert_eq!(parse(&envelope).unwrap()[0].bytes(), envelope.to_string().as_bytes());
    envelope["signatures"][0]["cert"] = signature.pem.into();
    let error = parse_root(&instance.root()).verify(&stored(&parse(&envelope).unwrap()[0]), &[]).unwrap_err();
    assert!(error.to_string().contains("no entry in a log"), "{error}");
}

#[test]
fn a_form_that_is_empty_unknown_or_ambiguous_is_rejected() {
    let instance = Instance::generate();
    let bundle = instance.logged(&instance.signer().attest());
    let with = |field: &str, value: Value| {
        let mut attestation = pep_740(&bundle);
        attestation[field] = value;
        attestation
    };
    for (file, reason) in [
        (json!({"attestations": []}), "nothing has been published"),
        (
            json!({"attestations": [{"bundle": null, "bundle_url": "https://blob.example"}]}),
            "gh attestation download",
        ),
        (json!({"version": 2, "attestation_bundles": []}), "its version is 2"),
        (with("version", json!(2)), "its version is 2"),
        (with("attestations", json!([{"bundle": bundle}])), "expected an in-toto statement"),
    ] {
        let error = parse(&file).unwrap_err();
        assert!(error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn a_signature_in_a_registry_names_the_image_in_its_payload() {
    let instance = Instance::generate();
    let (root, image) = (parse_root(&instance.root()), sha256(&[b"manifest"]));
    let critical = json!({"type": "cosign container image signature", "image": {"docker-manifest-digest": format!("sha256:{image}")}});
    let payload = json!({"critical": critical, "optional": null}).to_string();
    let signature = instance.signer().sign(&payload, false);
    let annotations = annotations(&signature, &instance.entry(&signature, Kind::HashedRekord, AT));
    let bundle = |payload: &str| Bundle::from_layer(SIMPLE_SIGNING, payload.as_bytes(), &annotations);

    assert_eq!(bundle(&payload).unwrap().signed_image(), Some(image));
    assert_eq!(root.verify(&bundle(&payload).unwrap(), &[]).unwrap().latest.as_secs(), AT);
    assert!(Document::from_layer(SIMPLE_SIGNING, payload.as_bytes(), &annotations).unwrap().is_none());
    let other_image = payload.replace(&image.to_string(), &"0".repeat(64));
    assert!(root.verify(&bundle(&other_image).unwrap(), &[]).is_err());
    assert!(bundle(&payload.replace("cosign container", "other")).is_err());
    assert!(Bundle::from_layer("text/plain", payload.as_bytes(), &annotations).is_err());
}

#[test]
fn an_attestation_in_a_registry_keeps_the_bytes_that_were_logged_and_timestamped() {
    let instance = Instance::generate();
    let (root, signature) = (parse_root(&instance.root()), instance.signer().attest());
    let layer = signature.envelope().to_string();
    let mut annotations = annotations(&signature, &instance.entry(&signature, Kind::FirstIntoto, AT));
    let stamp =
        json!({"SignedRFC3161Timestamp": base64(instance.stamper.timestamp(layer.as_bytes(), AT + 5))});
    annotations.insert("dev.sigstore.cosign/rfc3161timestamp".to_owned(), stamp.to_string());
    let document = Document::from_layer(ENVELOPE, layer.as_bytes(), &annotations).unwrap().unwrap();
    let proof = root.verify(&stored(&document), &[]).unwrap();
    assert_eq!([proof.earliest.as_secs(), proof.latest.as_secs()], [AT, AT + 5]);

    let bundle = instance.logged(&signature);
    let (media_type, layer) = (bundle["mediaType"].as_str().unwrap(), bundle.to_string());
    let document = Document::from_layer(media_type, layer.as_bytes(), &BTreeMap::new()).unwrap().unwrap();
    assert_eq!(document.bytes(), layer.as_bytes());
}
