//! What a gateway reads from unauthenticated signers, and the files that `attest` and `authenticate --bundle` read.

use std::collections::BTreeMap;

use quorate_sigstore::{Bundle, Document, Entry, Format, Submission, TrustedRoot};

use crate::target::Target;

const VERIFIER: &str = r#"{"keyDetails": "PKIX_ECDSA_P256_SHA_256",
    "publicKey": {"rawBytes": "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEfeeyYSfuBDB++Tu8xoBsHO63p6IdHNLwuBgoLw5saFPktaUrIG2vhz2gvwf+fdOKjw+PYCMiooyGVGHcSswXmQ=="}}"#;
const ENVELOPE: &str = r#"{"payloadType": "application/vnd.in-toto+json",
    "payload": "eyJfdHlwZSI6ICJodHRwczovL2luLXRvdG8uaW8vU3RhdGVtZW50L3YxIiwgInByZWRpY2F0ZVR5cGUiOiAiaHR0cHM6Ly9zbHNhLmRldi9wcm92ZW5hbmNlL3YxIiwgInN1YmplY3QiOiBbeyJuYW1lIjogImFydGlmYWN0IiwgImRpZ2VzdCI6IHsic2hhMjU2IjogImExNzJjZWRjYWU0NzQ3NGI2MTVjNTRkNTEwYTVkODRhOGRlYTMwMzJlOTU4NTg3NDMwYjQxMzUzOGJlM2YzMzMifX1dLCAicHJlZGljYXRlIjoge319",
    "signatures": [{"sig": "MEUCIF1hfsco9i07Sg2PQbJST93j8dPXs4i0J/CLgH3UC8x+AiEAsYhWFA/AhyPjBCiAYlqgtnQQJLoZzDVYzfs60+rT9Gs="}]}"#;
const HASHED: &str = r#"{"hashedRekordRequestV002": {"digest": "oXLO3K5HR0thXFTVEKXYSo3qMDLpWFh0MLQTU4vj8zM=",
    "signature": {"content": "MEUCIQCGSKG1WcSvL5bkZvhBtcHE7kre3ahb5FAwcc7AA5dnjAIgY/8+jep4bYPY6996FliewMsWhhA3ePxG3R+tPcYdy/k=", "verifier": VERIFIER}}}"#;
/// Both come from the instance in the rules of `quorate-sigstore`. The bundle has entries of Rekor v1 and v2, an SCT and a timestamp.
pub(crate) const ROOT: &str = include_str!("sigstore-trusted-root.json");
const BUNDLE: &str = include_str!("sigstore-bundle.json");

pub(crate) fn targets() -> [Target; 5] {
    [submissions(), attestations(), outside_bundles(), trusted_roots(), layers()]
}

/// No mutation proves another time or another signer.
fn is_proven(root: &TrustedRoot, bundle: &Bundle) -> bool {
    let Ok(proof) = root.verify(bundle, &[]) else { return false };
    for time in [proof.earliest, proof.latest] {
        assert!(matches!(time.as_secs(), 1_700_000_000 | 1_700_000_005));
    }
    assert_eq!(proof.credential.identity(), Some("dev@example.org"));
    true
}

fn outside_bundles() -> Target {
    let root = TrustedRoot::parse(ROOT.as_bytes()).expect("a valid root");
    let bundle: serde_json::Value = serde_json::from_str(BUNDLE).expect("valid JSON");
    let (material, envelope) = (&bundle["verificationMaterial"], &bundle["dsseEnvelope"]);
    let pypi = serde_json::json!({"version": 1, "attestation_bundles": [{"attestations": [{
        "version": 1,
        "verification_material": {"certificate": material["certificate"]["rawBytes"], "transparency_entries": [material["tlogEntries"][0]]},
        "envelope": {"statement": envelope["payload"], "signature": envelope["signatures"][0]["sig"]},
    }]}]});
    let seeds =
        [BUNDLE.to_owned(), format!(r#"{{"attestations":[{{"bundle":{BUNDLE}}}]}}"#), pypi.to_string()];
    Target::new("outside-bundle", seeds, move |input| {
        Bundle::parse_all(input).is_ok_and(|bundles| bundles.iter().all(|bundle| is_proven(&root, bundle)))
    })
}

fn trusted_roots() -> Target {
    let bundle = Bundle::parse_all(BUNDLE.as_bytes()).expect("a valid bundle").remove(0);
    Target::new("trusted-root", [ROOT], move |input| {
        TrustedRoot::parse_all(input).is_ok_and(|roots| {
            roots.iter().all(|root| {
                let stored = TrustedRoot::parse(root.json().as_bytes()).expect("it was accepted before");
                let is_accepted = is_proven(root, &bundle);
                assert_eq!(is_proven(&stored, &bundle), is_accepted);
                is_accepted
            })
        })
    })
}

/// The input is a media type, a layer and its annotations. Whatever becomes an attestation can be read back from the ledger.
fn layers() -> Target {
    let annotations = serde_json::json!({
        "dev.cosignproject.cosign/signature": "AA==",
        "dev.sigstore.cosign/certificate": "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n",
        "dev.sigstore.cosign/bundle": r#"{"SignedEntryTimestamp":"AA==","Payload":{"body":"e30=","integratedTime":1,"logIndex":1,"logID":"00"}}"#,
        "dev.sigstore.cosign/rfc3161timestamp": r#"{"SignedRFC3161Timestamp":"AA=="}"#,
    });
    let image = serde_json::json!({"docker-manifest-digest": format!("sha256:{:064}", 0)});
    let payload =
        serde_json::json!({"critical": {"type": "cosign container image signature", "image": image}});
    let seeds = [
        ("application/vnd.dsse.envelope.v1+json", ENVELOPE.to_owned()),
        ("application/vnd.dev.cosign.simplesigning.v1+json", payload.to_string()),
    ];
    let seeds = seeds.map(|(kind, layer)| serde_json::json!([kind, layer, annotations]).to_string());
    Target::new("cosign-layer", seeds, |input| {
        let parsed = serde_json::from_slice::<(String, String, BTreeMap<String, String>)>(input);
        let Ok((kind, layer, annotations)) = parsed else { return false };
        if let Ok(Some(document)) = Document::from_layer(&kind, layer.as_bytes(), &annotations) {
            let again = Document::parse_all(document.bytes().to_vec()).expect("it was accepted before");
            assert_eq!(again[0].statement(), document.statement());
        }
        Bundle::from_layer(&kind, layer.as_bytes(), &annotations).is_ok()
    })
}

/// The auditor can read back whatever the log accepts, and no mutation finds a signature of other content.
fn submissions() -> Target {
    let seeds = [
        HASHED.replace("VERIFIER", VERIFIER),
        format!(r#"{{"dsseRequestV002":{{"envelope":{ENVELOPE},"verifiers":[{VERIFIER}]}}}}"#),
    ];
    Target::new("rekor-submission", seeds, |input| {
        let Ok(submission) = Submission::parse(input) else { return false };
        let entry = Entry::parse(submission.entry().body()).expect("a canonical body");
        assert!(matches!(entry.digest(), [0xa1, 0x72, 0xce, 0xdc, ..] | [0x8d, 0x02, 0xe2, 0x85, ..]));
        true
    })
}

/// A stored document yields the same statement when it is read again, and its subjects are safe within a key.
fn attestations() -> Target {
    let bundle = format!(
        r#"{{"mediaType":"application/vnd.dev.sigstore.bundle.v0.3+json","dsseEnvelope":{ENVELOPE},
        "verificationMaterial":{{"tlogEntries":[{{"logIndex":"1","inclusionProof":{{"hashes":["AA=="]}}}}]}}}}"#
    );
    let bare = format!(
        r#"{{"_type":"https://in-toto.io/Statement/v1","predicateType":"x","subject":[{{"digest":{{"sha1":"{:040}"}}}}]}}"#,
        0
    );
    Target::new("attestation", [bundle, format!("{bare}\n{ENVELOPE}")], |input| {
        let Ok(documents) = Document::parse_all(input.to_vec()) else { return false };
        for document in documents {
            let again = Document::parse_all(document.bytes().to_vec()).expect("it was accepted before");
            assert_eq!(again[0].statement(), document.statement());
            assert!(
                document
                    .statement()
                    .subjects
                    .iter()
                    .all(|it| it.bytes().all(|digit| digit.is_ascii_hexdigit()))
            );
            assert!(document.format() != Format::Bundle || Bundle::parse_all(document.bytes()).is_ok());
        }
        true
    })
}
