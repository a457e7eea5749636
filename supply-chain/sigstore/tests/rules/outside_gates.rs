//! What a gate makes of the attestations and approvals of outside signers, in a cluster that has no log.

use std::time::Duration;

use quorate_client::Micros;
use quorate_core::hash::sha256;
use quorate_gate::{Gate, Rule};
use quorate_notary::{Artifact, Artifacts, Claim, NotarizeOptions, Notary};
use quorate_sigstore::SignerId;

use crate::outside_signers::{Consumer, PROVENANCE};
use crate::vendor::{DAY, Signature, Vendor, WORKFLOW, now_secs};

const IMAGE_SIGNATURE: &str = "https://sigstore.dev/cosign/sign/v1";
const APPROVALS: &str = "[approvals]\nsigstore = ['vendor']";

fn app() -> Artifacts {
    vec![Artifact::from_hash(sha256(&[b"app"]))].into()
}

fn gate(consumer: &Consumer, policy: &str) -> Gate {
    Gate::new(&consumer.cluster.client(), quorate_gate::parse_policy(policy).unwrap(), "default", None)
}

async fn notarize(consumer: &Consumer) {
    let options = NotarizeOptions { retrust: true, ..NotarizeOptions::default() };
    Notary::new(consumer.cluster.ledger().await).notarize(&app(), &options).await.unwrap();
}

async fn broken_rules(gate: &Gate) -> Vec<Rule> {
    let report = gate.check(&app()).await;
    assert!(report.failure.is_none(), "{report:?}");
    report.decisions[0].refusals.iter().map(|refusal| refusal.rule).collect()
}

#[tokio::test]
async fn an_outside_image_signature_approves_and_provenance_only_attests() {
    let consumer = Consumer::new().await;
    let Consumer { registry, vendor, .. } = &consumer;
    let gate = gate(
        &consumer,
        &format!("{APPROVALS}\n[[attestations]]\ntype = '{PROVENANCE}'\nsigners = ['vendor']"),
    );
    let last_month = now_secs() - 30 * DAY;
    notarize(&consumer).await;
    for predicate_type in [PROVENANCE, IMAGE_SIGNATURE] {
        consumer.store(&Vendor::new().sign("app", predicate_type, last_month)).await;
    }
    assert_eq!(broken_rules(&gate).await, [Rule::Approvals, Rule::Attestations]);
    consumer.store(&vendor.sign("app", PROVENANCE, last_month)).await;
    assert_eq!(broken_rules(&gate).await, [Rule::Approvals]);
    consumer.store(&vendor.sign("app", IMAGE_SIGNATURE, last_month)).await;
    assert_eq!(broken_rules(&gate).await, []);

    let signer = SignerId::identity(WORKFLOW);
    for (since, refusals) in
        [(last_month + DAY, &[][..]), (last_month - DAY, &[Rule::Approvals, Rule::Attestations])]
    {
        registry.change_signers(|it| it.untrust(&signer, Micros::from_secs(since).unwrap())).await.unwrap();
        assert_eq!(broken_rules(&gate).await, refusals);
    }
}

#[tokio::test]
async fn only_a_new_keyless_signature_approves_an_artifact_that_was_untrusted() {
    let consumer = Consumer::new().await;
    let Consumer { registry, vendor, .. } = &consumer;
    let gate = gate(&consumer, APPROVALS);
    let mut keyless = Signature::new("app", IMAGE_SIGNATURE);
    vendor.certify(&mut keyless, now_secs(), |_| ());
    let by_key = Signature::new("app", IMAGE_SIGNATURE);
    let key_rule = quorate_sigstore::Rule::outside_key(&by_key.public_key(), quorate_sigstore::RootId(1));
    registry.change_signers(|signers| signers.rotate("vendor", &key_rule)).await.unwrap();
    for signature in [&by_key, &keyless] {
        consumer.store(&vendor.log(signature, now_secs())).await;
        assert_eq!(broken_rules(&gate).await, []);
    }
    Notary::new(consumer.cluster.ledger().await).untrust(&app(), &Claim::default()).await.unwrap();
    notarize(&consumer).await;

    // This is the latest time that the allowance for clock skew accepts, and is just beyond that allowance after the untrust.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let later = now_secs() + 300;
    for signature in [&by_key, &keyless] {
        consumer.store(&vendor.log(signature, later)).await;
    }
    vendor.certify(&mut keyless, later, |_| ());
    consumer.store(&vendor.log(&keyless, later)).await;
    assert_eq!(broken_rules(&gate).await, [Rule::Approvals]);
    consumer.store(&vendor.sign("app", IMAGE_SIGNATURE, later)).await;
    assert_eq!(broken_rules(&gate).await, []);
}
