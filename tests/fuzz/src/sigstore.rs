//! What a gateway reads from unauthenticated signers, and the files that `attest` and `authenticate --bundle` read.

use quorate_sigstore::{Bundle, Document, Entry, Format, Submission};

use crate::target::Target;

const VERIFIER: &str = r#"{"keyDetails": "PKIX_ECDSA_P256_SHA_256",
    "publicKey": {"rawBytes": "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEfeeyYSfuBDB++Tu8xoBsHO63p6IdHNLwuBgoLw5saFPktaUrIG2vhz2gvwf+fdOKjw+PYCMiooyGVGHcSswXmQ=="}}"#;
const ENVELOPE: &str = r#"{"payloadType": "application/vnd.in-toto+json",
    "payload": "eyJfdHlwZSI6ICJodHRwczovL2luLXRvdG8uaW8vU3RhdGVtZW50L3YxIiwgInByZWRpY2F0ZVR5cGUiOiAiaHR0cHM6Ly9zbHNhLmRldi9wcm92ZW5hbmNlL3YxIiwgInN1YmplY3QiOiBbeyJuYW1lIjogImFydGlmYWN0IiwgImRpZ2VzdCI6IHsic2hhMjU2IjogImExNzJjZWRjYWU0NzQ3NGI2MTVjNTRkNTEwYTVkODRhOGRlYTMwMzJlOTU4NTg3NDMwYjQxMzUzOGJlM2YzMzMifX1dLCAicHJlZGljYXRlIjoge319",
    "signatures": [{"sig": "MEUCIF1hfsco9i07Sg2PQbJST93j8dPXs4i0J/CLgH3UC8x+AiEAsYhWFA/AhyPjBCiAYlqgtnQQJLoZzDVYzfs60+rT9Gs="}]}"#;
const HASHED: &str = r#"{"hashedRekordRequestV002": {"digest": "oXLO3K5HR0thXFTVEKXYSo3qMDLpWFh0MLQTU4vj8zM=",
    "signature": {"content": "MEUCIQCGSKG1WcSvL5bkZvhBtcHE7kre3ahb5FAwcc7AA5dnjAIgY/8+jep4bYPY6996FliewMsWhhA3ePxG3R+tPcYdy/k=", "verifier": VERIFIER}}}"#;

pub(crate) fn targets() -> [Target; 2] {
    [submissions(), attestations()]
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
