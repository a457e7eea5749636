//! A signature has the time of its first submission, in whichever form it is submitted again.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::Micros;
use quorate_core::hash::sha256;
use quorate_notary::Artifact;
use quorate_sigstore::{Attestations, Document, Rule, Search, Submission};
use serde_json::{Value, json};

use crate::support::{
    ALL_TIMES, Authority, Fixture, Key, envelope, hashed_rekord, signed_message, statement,
};

const P256_ORDER: &str = "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551";
/// What precedes a compressed P-256 point in a `SubjectPublicKeyInfo`.
const COMPRESSED_HEADER: &str = "3039301306072a8648ce3d020106082a8648ce3d030107032200";

/// Turns the P-256 signature (r, s) into (r, -s).
fn negate(signature: &str) -> String {
    let der = STANDARD.decode(signature).unwrap();
    let (r, s) = der[2..].split_at(2 + usize::from(der[3]));
    let mut subtrahend = s[2..].iter().rev();
    let mut negated = [vec![0], hex::decode(P256_ORDER).unwrap()].concat();
    let mut borrow = false;
    for byte in negated.iter_mut().rev() {
        (*byte, borrow) = byte.borrowing_sub(subtrahend.next().copied().unwrap_or(0), borrow);
    }
    while negated[0] == 0 && negated[1] < 0x80 {
        negated.remove(0);
    }
    let element = |tag: u8, content: &[u8]| [&[tag, u8::try_from(content.len()).unwrap()], content].concat();
    STANDARD.encode(element(0x30, &[r, &element(0x02, &negated)].concat()))
}

fn compressed_verifier(key: &Key) -> Value {
    let public = key.public();
    let (x, y) = public.der()[public.der().len() - 64..].split_at(32);
    let der = [&hex::decode(COMPRESSED_HEADER).unwrap()[..], &[2 + y[31] % 2], x].concat();
    let mut verifier = key.verifier();
    verifier["publicKey"]["rawBytes"] = STANDARD.encode(der).into();
    verifier
}

fn dsse(envelope: &Value, keys: &[&Key]) -> Submission {
    let verifiers: Vec<_> = keys.iter().map(|key| key.verifier()).collect();
    let request = json!({"dsseRequestV002": {"envelope": envelope, "verifiers": verifiers}});
    Submission::parse(request.to_string().as_bytes()).unwrap()
}

/// Logs an entry later than all earlier ones, and returns the log's response.
async fn submit(fixture: &Fixture, submission: Submission) -> Value {
    fixture.cluster.advance(Duration::from_secs(1));
    fixture.sequencer().submit(submission).await.unwrap().to_json()
}

/// The index of each entry that `first_signatures` returns, followed by its signers.
async fn first_signatures(fixture: &Fixture, content: &str) -> Vec<String> {
    let artifact = Artifact::from_hash(sha256(&[content.as_bytes()]));
    let mut found = Vec::new();
    for logged in fixture.log.first_signatures(&artifact).await.unwrap() {
        let signers: Vec<_> = logged.signers.iter().map(ToString::to_string).collect();
        found.push(format!("{} {}", logged.index, signers.join(" ")));
    }
    found
}

async fn logged_at(fixture: &Fixture, envelope: &Value, submission: Submission) -> Micros {
    let bundle = json!({
        "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
        "verificationMaterial": {"tlogEntries": [submit(fixture, submission).await]},
        "dsseEnvelope": envelope,
    });
    let document = Document::parse_all(bundle.to_string().into()).unwrap().remove(0);
    let store =
        Attestations::open(fixture.cluster.ledger().await, Some(fixture.log.clone().into())).await.unwrap();
    store.verify(document, &[]).await.unwrap().logged_at.unwrap()
}

async fn register(fixture: &Fixture, name: &str) -> Key {
    let key = Key::generate();
    fixture.log.change_signers(|it| it.allow(name, &Rule::key(&key.public()))).await.unwrap();
    key
}

#[tokio::test]
async fn only_signing_again_makes_a_new_signature() {
    let fixture = Fixture::new().await;
    let authority = Authority::generate();
    fixture.log.change_signers(|it| it.allow("staff", &authority.rule("*"))).await.unwrap();
    let key = &fixture.release;
    let signature = key.sign("app");
    for verifier in [key.verifier(), compressed_verifier(key), authority.verifier(key, "dana@example.org")] {
        for signature in [signature.clone(), negate(&signature)] {
            submit(&fixture, hashed_rekord("app", &signature, &verifier)).await;
        }
    }
    assert_eq!(first_signatures(&fixture, "app").await, ["0 release"]);
    submit(&fixture, key.submission("app")).await;
    assert_eq!(first_signatures(&fixture, "app").await, ["6 release", "0 release"]);
}

#[tokio::test]
async fn a_new_signature_does_not_renew_the_others_in_its_entry() {
    let fixture = Fixture::new().await;
    let release = &fixture.release;
    let security = register(&fixture, "security").await;
    let message = signed_message("app");
    let [old, new] = [release.sign(&message), security.sign(&message)];
    // This entry is not indexed under the digest of the artifact.
    submit(&fixture, hashed_rekord(&message, &old, &release.verifier())).await;
    submit(&fixture, dsse(&envelope("app", &[&negate(&old), &new]), &[release, &security])).await;
    submit(&fixture, dsse(&envelope("app", &[&new]), &[&security])).await;
    assert_eq!(first_signatures(&fixture, "app").await, ["1 security"]);
}

#[tokio::test]
async fn an_attestation_has_the_time_of_its_first_submission_as_either_kind_of_entry() {
    for kinds in [["dsse", "hashedrekord"], ["hashedrekord", "dsse"]] {
        let fixture = Fixture::new().await;
        let key = &fixture.release;
        let payload = statement(&["a".repeat(64)]);
        let message = signed_message(&payload);
        let log = async |kind: &str, signature: &str| {
            let envelope = envelope(&payload, &[signature]);
            let submission = match kind {
                "dsse" => dsse(&envelope, &[key]),
                _ => hashed_rekord(&message, signature, &key.verifier()),
            };
            logged_at(&fixture, &envelope, submission).await
        };
        let signature = key.sign(&message);
        let first = log(kinds[0], &signature).await;
        let entries = fixture.log.search(&Search::Signer(key.id()), ALL_TIMES).await.unwrap();
        assert_eq!(first, entries[0].time);
        assert_eq!(log(kinds[1], &signature).await, first);
        for kind in kinds {
            assert_eq!(log(kind, &negate(&signature)).await, first);
        }
        assert!(log(kinds[0], &key.sign(&message)).await > first);

        let other = register(&fixture, "other").await;
        let both = envelope(&payload, &[&other.sign(&message), &signature]);
        assert_eq!(logged_at(&fixture, &both, dsse(&both, &[key, &other])).await, first);
    }
}
