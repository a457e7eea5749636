//! A saved verdict says what a gate said, to a verifier that expects the same things.
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

use std::io::{self, Read as _};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_client::{Policy, ReadOptions, Revision, Signers, Transaction, Transcript};
use quorate_core::failure::{Diagnose as _, Kind};
use quorate_gate::Rule;
use quorate_gate::offline::{self, Expectation, OfflineError, WrittenPolicy};
use quorate_notary::{Artifacts, NotarizeOptions};
use quorate_sigstore::Log;
use serde_json::json;

use super::parts::{FIRST_LINE, KEY, Parts, expand};
use super::support::{assert_unproven, rules, save, written};
use crate::support::{COMPONENT, DEFAULTS, Fixture, artifact, decide, statement};

const PROVENANCE: &str = "https://slsa.dev/provenance/v1";
const STRICT: &str = "[approvals]\ncount = 2\nauthors = ['ci']\nsigstore = ['release']\n\
                      [[attestations]]\ntype = 'https://slsa.dev/provenance'";

#[tokio::test]
async fn a_file_gives_the_refusals_of_a_gate_whether_the_ledger_is_idle_or_busy() {
    let fixture = Fixture::new();
    let signer = fixture.signer(Log::DEFAULT_LEDGER).await;
    let busy = fixture.busy_client();
    let expect = async |by_default: &[Rule], by_strict: &[Rule]| {
        for (client, policy, expected) in
            [(&busy, DEFAULTS, by_default), (&fixture.client, STRICT, by_strict)]
        {
            let verdict = fixture.verify(&save(client, policy).await, policy, "app").await.unwrap();
            assert_eq!(rules(&verdict), expected, "{policy}");
            assert_eq!(verdict.summary.allowed, expected.is_empty());
            assert_eq!(
                verdict.summary.artifacts[0].refusals,
                decide(&fixture.gate(policy), "app").await.refusals
            );
        }
    };
    fixture.notarize_with_sbom("app").await;
    expect(&[], &[Rule::Approvals, Rule::Attestations]).await;
    fixture.notarize_as("ci", "app").await;
    signer.sign("app").await;
    fixture.store_signed(&signer.key, &statement("app", PROVENANCE, &json!({}))).await;
    expect(&[], &[]).await;
    fixture.import_advisory().await;
    expect(&[Rule::Components], &[Rule::Components]).await;
    fixture.exempt_for(3_600).await;
    signer.log().change_signers(|signers| signers.remove("release")).await.unwrap();
    expect(&[], &[Rule::Approvals, Rule::Attestations]).await;
    fixture.untrust("app").await;
    expect(&[Rule::Untrusted], &[Rule::Untrusted]).await;
}

#[tokio::test]
async fn nothing_after_the_point_shows_in_a_transcript() {
    let fixture = Fixture::new();
    let ledger = fixture.client.ledger("default");
    let first =
        ledger.commit(Transaction::new().put("changed", "old").put("erased", "secret")).await.unwrap();
    let transcript = Transcript::record(&fixture.client, &["default"]).await.unwrap();
    let later = Transaction::new().put("changed", "new").put("added", "new").erase("erased", Revision::FIRST);
    let later = ledger.commit(later).await.unwrap();

    let (pinned, options) = (transcript.client().ledger("default"), ReadOptions::new());
    let reads = pinned.get_many(&["changed", "added"], options).await.unwrap();
    assert_eq!(reads[0].value.as_ref().unwrap().value, "old");
    assert!(reads[1].written.is_none());
    assert_eq!(pinned.history("changed").all().await.unwrap().len(), 1);
    assert!(pinned.get("erased", options).await.unwrap_err().is_untrusted());
    assert!(pinned.history("erased").all().await.unwrap_err().is_untrusted());
    pinned.attributed_transaction(first.index, false, options).await.unwrap();
    pinned.attributed_transaction(later.index, false, options).await.unwrap_err();
    pinned.commit(Transaction::new().put("changed", "again")).await.unwrap_err();
}

#[tokio::test]
async fn each_artifact_of_a_file_can_be_verified_alone_and_no_other() {
    let fixture = Fixture::new();
    // Keys that were written together twice are read through their transaction, if they are read together.
    let all =
        Artifacts::from((0..20).map(|it| artifact(&it.to_string()).all()[0].clone()).collect::<Vec<_>>());
    for principal in ["ci", "qa"] {
        fixture.notary_as(principal).await.notarize(&all, &NotarizeOptions::default()).await.unwrap();
    }
    fixture.notarize("other").await;
    fixture.untrust("7").await;
    let (file, saved) =
        offline::save(&fixture.client, &WrittenPolicy::default(), "default", &all).await.unwrap();
    assert_eq!((saved.summary.artifacts.len(), rules(&saved)), (20, vec![Rule::Untrusted]));
    assert!(fixture.verify(&file, DEFAULTS, "3").await.unwrap().summary.allowed);
    assert!(!fixture.verify(&file, DEFAULTS, "7").await.unwrap().summary.allowed);
    assert_unproven(fixture.verify(&file, DEFAULTS, "other").await, "no proof of the key");
}

#[tokio::test]
async fn the_policies_and_the_ledger_come_from_the_verifier() {
    let fixture = Fixture::new();
    fixture.cluster.create_ledger("builds");
    fixture.notarize("other").await;
    let lenient = save(&fixture.client, "unknown = 'allow'").await;
    assert!(fixture.verify(&lenient, "unknown='allow' # the same", "app").await.unwrap().summary.allowed);
    assert!(matches!(fixture.verify(&lenient, DEFAULTS, "app").await, Err(OfflineError::OtherPolicy)));
    let file = save(&fixture.client, "mode = 'report'").await;
    assert!(!fixture.verify(&file, "mode = 'report'", "app").await.unwrap().summary.allowed);

    let verify = async |trust: &Policy, default_ledger| {
        let (signers, gate) = (&Signers::new(trust), &written(DEFAULTS));
        let expected =
            Expectation { trust, signers, gate, default_ledger, max_age: Some(Duration::from_secs(600)) };
        offline::verify(&file[..], expected, &artifact("app")).await
    };
    let trust = fixture.cluster.policy();
    let only = |ledger: &str| {
        trust
            .with_logs(trust.logs().iter().map(|it| it.key()).filter(|it| it.name().ends_with(ledger)))
            .unwrap()
    };
    assert_eq!(rules(&verify(&only("_system"), "default").await.unwrap()), [Rule::Unknown]);
    assert_eq!(verify(&only("default"), "default").await.unwrap_err().diagnose().kind, Kind::Config);
    assert_unproven(verify(&trust, "builds").await, "no proofs about the ledger builds");
    assert_unproven(verify(Signers::new(&trust).logs_only(), "default").await, "dates its checkpoint");
}

#[tokio::test]
async fn a_file_has_neither_the_values_of_other_artifacts_nor_addresses() {
    let fixture = Fixture::new();
    let (gate, app) = (WrittenPolicy::default(), artifact("app"));
    let empty = offline::save(&fixture.client, &gate, "default", &app).await.err();
    assert!(matches!(empty, Some(OfflineError::NotIndexed(_))), "{empty:?}");

    fixture.untrust("pkg:npm/secret@1.0.0").await;
    fixture.untrust("pkg:npm/secret@<1.0.0").await;
    // With this many, a gate lists all aliases and ranges instead of asking for each.
    let purls = (0..260).map(|it| format!("pkg:npm/p{it}@1.0.0")).chain([COMPONENT.to_owned()]);
    fixture.attach("app", 0, purls.map(|purl| json!({"purl": purl})).collect()).await;
    let body = String::from_utf8_lossy(&expand(&save(&fixture.client, DEFAULTS).await)).into_owned();
    assert!(body.contains(COMPONENT) && !body.contains("secret") && !body.contains("node1.example"));
}

#[tokio::test]
async fn a_damaged_file_or_another_one_is_named_as_such() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    let file = save(&fixture.client, DEFAULTS).await;
    let mut flipped = file.clone();
    flipped[file.len() - 6] ^= 1;
    let mut bomb = GzEncoder::new(FIRST_LINE.to_vec(), Compression::fast());
    io::copy(&mut io::repeat(0).take((256 << 20) + 1), &mut bomb).unwrap();
    for (file, words) in [
        (Vec::new(), "does not begin"),
        (b"c2sp.org/tlog-proof@v1\n".to_vec(), "does not begin"),
        (FIRST_LINE.to_vec(), "cut short"),
        (file[..file.len() - 3].to_vec(), "cut short"),
        (flipped, "damaged"),
        (file.repeat(2), "follows its end"),
        (bomb.finish().unwrap(), "more than 256 MiB"),
    ] {
        let result = fixture.verify(&file, DEFAULTS, "app").await;
        assert!(
            matches!(&result, Err(OfflineError::Malformed(why)) if why.contains(words)),
            "{words}: {result:?}"
        );
    }
}

#[tokio::test]
async fn a_flood_of_empty_fields_is_not_decoded_but_a_value_that_looks_like_one_is() {
    let fixture = Fixture::new();
    let flood = [0x0a, 0].repeat(500_000);
    fixture.notarize("app").await;
    let mut parts = Parts::of(&save(&fixture.client, DEFAULTS).await);
    parts.all.iter_mut().find(|it| it.kind == KEY).unwrap().response.extend(&flood);
    assert_unproven(fixture.verify(&parts.file(), DEFAULTS, "app").await, "larger than any");

    fixture.client.ledger("default").commit(Transaction::new().put("key", flood.clone())).await.unwrap();
    let transcript = Transcript::record(&fixture.client, &["default"]).await.unwrap();
    let read = transcript.client().ledger("default").get("key", ReadOptions::new()).await.unwrap();
    assert!(read.value.unwrap().value == flood);
}
