//! Attestations and approvals by signers of another Sigstore instance, in a cluster that has no log.

use std::time::Duration;

use quorate_client::Micros;
use quorate_gate::Rule;
use quorate_sigstore::{Attestations, Log, SignerId, SignerRegistry};
use serde_json::Value;

use crate::support::{Fixture, broken_rules};
use crate::vendor::{DAY, Signature, Vendor, WORKFLOW, document, now_secs};

const IMAGE_SIGNATURE: &str = "https://sigstore.dev/cosign/sign/v1";
const PROVENANCE: &str = "https://slsa.dev/provenance/v1";
const APPROVALS: &str = "[approvals]\nsigstore = ['vendor']";

async fn register(fixture: &Fixture, vendor: &Vendor) -> SignerRegistry {
    let registry = SignerRegistry::create(&fixture.client, Log::DEFAULT_LEDGER).await.unwrap();
    let allow = |signers: &mut quorate_sigstore::Signers| {
        let rule = vendor.rule(signers, WORKFLOW);
        signers.allow("vendor", &rule)
    };
    registry.change_signers(allow).await.unwrap();
    registry
}

async fn store(fixture: &Fixture, registry: &SignerRegistry, bundle: &Value) {
    let store =
        Attestations::with_registry(fixture.client.ledger("default"), Some(registry.clone())).await.unwrap();
    store.store(&store.verify(document(bundle), &[]).await.unwrap()).await.unwrap();
}

#[tokio::test]
async fn an_outside_image_signature_approves_and_provenance_only_attests() {
    let fixture = Fixture::new();
    let vendor = Vendor::new();
    let registry = register(&fixture, &vendor).await;
    let gate =
        fixture.gate(&format!("{APPROVALS}\n[[attestations]]\ntype = '{PROVENANCE}'\nsigners = ['vendor']"));
    let last_month = now_secs() - 30 * DAY;
    fixture.notarize("app").await;
    for predicate_type in [PROVENANCE, IMAGE_SIGNATURE] {
        store(&fixture, &registry, &Vendor::new().sign("app", predicate_type, last_month)).await;
    }
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Approvals, Rule::Attestations]);
    store(&fixture, &registry, &vendor.sign("app", PROVENANCE, last_month)).await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Approvals]);
    store(&fixture, &registry, &vendor.sign("app", IMAGE_SIGNATURE, last_month)).await;
    assert_eq!(broken_rules(&gate, "app").await, []);

    let signer = SignerId::identity(WORKFLOW);
    for (since, refusals) in
        [(last_month + DAY, &[][..]), (last_month - DAY, &[Rule::Approvals, Rule::Attestations])]
    {
        registry.change_signers(|it| it.untrust(&signer, Micros::from_secs(since).unwrap())).await.unwrap();
        assert_eq!(broken_rules(&gate, "app").await, refusals);
    }
}

#[tokio::test]
async fn only_a_new_keyless_signature_approves_an_artifact_that_was_untrusted() {
    let fixture = Fixture::new();
    let vendor = Vendor::new();
    let registry = register(&fixture, &vendor).await;
    let gate = fixture.gate(APPROVALS);
    let mut keyless = Signature::new("app", IMAGE_SIGNATURE);
    vendor.certify(&mut keyless, now_secs(), |_| ());
    let by_key = Signature::new("app", IMAGE_SIGNATURE);
    let key_rule = quorate_sigstore::Rule::outside_key(&by_key.public_key(), quorate_sigstore::RootId(1));
    registry.change_signers(|signers| signers.rotate("vendor", &key_rule)).await.unwrap();
    for signature in [&by_key, &keyless] {
        store(&fixture, &registry, &vendor.log(signature, now_secs())).await;
        assert_eq!(broken_rules(&gate, "app").await, []);
    }
    fixture.untrust("app").await;
    fixture.notarize("app").await;

    // This is the latest time that the allowance for clock skew accepts, and is just beyond that allowance after the untrust.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let later = now_secs() + 300;
    for signature in [&by_key, &keyless] {
        store(&fixture, &registry, &vendor.log(signature, later)).await;
    }
    vendor.certify(&mut keyless, later, |_| ());
    store(&fixture, &registry, &vendor.log(&keyless, later)).await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Approvals]);
    store(&fixture, &registry, &vendor.sign("app", IMAGE_SIGNATURE, later)).await;
    assert_eq!(broken_rules(&gate, "app").await, []);
}
