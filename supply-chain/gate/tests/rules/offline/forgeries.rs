//! A prover who alters a file, or combines genuine responses of different times, gains nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_client::{ReadOptions, Transcript};
use quorate_core::hash::sha256;
use quorate_gate::Rule;
use quorate_sigstore::Log;
use serde_json::json;

use super::parts::{CHECKPOINT, POINT, Part, Parts, TRANSACTION, of_transcript};
use super::support::{assert_unproven, rules, save};
use crate::support::{COMPONENT, DEFAULTS, Fixture, statement};

const SEED: u64 = 101;
const EVERYTHING: &str = "components = 'require'\n[approvals]\ncount = 2\nauthors = ['ci']\nsigstore = ['release']\n\
                          [[attestations]]\ntype = 'https://slsa.dev/provenance'";

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        let hash = sha256(&[&self.0.to_be_bytes()]);
        self.0 = u64::from_be_bytes(*hash.as_bytes().first_chunk().unwrap());
        usize::try_from(self.0 % limit as u64).unwrap()
    }
}

/// A passing file that has every type of part: the artifact has two SBOMs, an exception, approvals and an attestation.
async fn rich_file(fixture: &Fixture) -> Parts {
    let signer = fixture.signer(Log::DEFAULT_LEDGER).await;
    for serial in 0..2 {
        fixture.attach("app", serial, vec![json!({"purl": COMPONENT})]).await;
    }
    fixture.notarize_as("ci", "app").await;
    signer.sign("app").await;
    fixture.store_signed(&signer.key, &statement("app", "https://slsa.dev/provenance/v1", &json!({}))).await;
    fixture.import_advisory().await;
    fixture.exempt_for(3_600).await;
    let parts = Parts::of(&save(&fixture.busy_client(), EVERYTHING).await);
    assert_eq!(BTreeSet::from_iter(parts.all.iter().map(|it| it.kind)), (POINT..=TRANSACTION).collect());
    parts
}

#[tokio::test]
async fn no_file_passes_from_which_a_part_is_removed_or_in_which_one_is_altered() {
    let fixture = Fixture::new();
    let parts = rich_file(&fixture).await;
    let verify = async |parts: &Parts| fixture.verify(&parts.file(), EVERYTHING, "app").await;
    let genuine = verify(&parts).await.unwrap();
    assert!(genuine.summary.allowed);
    let mut random = Random(SEED);
    for (place, part) in parts.all.iter().enumerate() {
        let what = format!("part {place} of type {} in {}", part.kind, part.ledger);
        let mut removed = parts.clone();
        removed.all.remove(place);
        assert!(verify(&removed).await.is_err(), "without {what}");

        let flipped = |offset: usize, random: &mut Random| {
            let mut altered = parts.clone();
            altered.all[place].response[offset] ^= 1 << random.below(8);
            altered
        };
        let evidence = part.evidence();
        let field = &evidence[random.below(evidence.len())];
        let start = part.response.windows(field.len()).position(|it| it == field).unwrap();
        let offset = start + random.below(field.len());
        assert!(verify(&flipped(offset, &mut random)).await.is_err(), "byte {offset} of {what}");

        // Some bytes prove nothing, such as a spare cosignature, so a change to any byte need only leave the verdict as it is.
        let offset = random.below(part.response.len());
        if let Ok(verdict) = verify(&flipped(offset, &mut random)).await {
            assert!(verdict.summary.allowed && verdict.held_at <= genuine.held_at, "byte {offset} of {what}");
        }
    }
}

#[tokio::test]
async fn a_later_checkpoint_must_extend_the_point() {
    let (fixture, fork) = (Fixture::new(), Fixture::new());
    let mut files = Vec::new();
    for cluster in [&fixture, &fork] {
        cluster.notarize("app").await;
        files.push(Parts::of(&save(&cluster.busy_client(), DEFAULTS).await));
    }
    let is_point = |part: &Part| part.kind == POINT && part.ledger == "default";
    let mut forged = files[1].clone().spliced(&files[0].all, is_point);
    // The reads are as of the point, whichever size it has in the other cluster.
    let size = forged.all.iter().find(|it| is_point(it)).unwrap().size;
    let reads = forged.all.iter_mut().filter(|it| it.ledger == "default" && it.kind > CHECKPOINT);
    reads.for_each(|it| it.at = size - 1);
    assert_unproven(fixture.verify(&forged.file(), DEFAULTS, "app").await, "the proof ");
}

#[tokio::test]
async fn responses_from_before_an_untrust_do_not_pass_under_a_later_point() {
    let fixture = Fixture::new();
    fixture.notarize_with_sbom("app").await;
    let before = Parts::of(&save(&fixture.client, DEFAULTS).await);
    fixture.untrust(COMPONENT).await;
    let after = Parts::of(&save(&fixture.client, DEFAULTS).await);
    let point =
        |parts: &Parts| parts.all.iter().find(|it| it.kind == POINT && it.ledger == "default").cloned();
    let (old, new) = (point(&before).unwrap(), point(&after).unwrap());

    for (size, words) in [(old.size, "before the point"), (new.size, "state proof")] {
        let mut forged = before.clone().spliced(&after.all, |it| it.kind == POINT);
        for read in forged.all.iter_mut().filter(|it| it.ledger == "default" && it.kind != POINT) {
            (read.at, read.size) = (new.size - 1, size);
        }
        forged.all.push(Part { kind: CHECKPOINT, at: old.size, ..old.clone() });
        assert_unproven(fixture.verify(&forged.file(), DEFAULTS, "app").await, words);
    }
}

#[tokio::test]
async fn an_exception_expires_by_the_time_of_the_cosignatures_although_the_ledger_is_idle() {
    let fixture = Fixture::new();
    fixture.notarize_with_sbom("app").await;
    fixture.import_advisory().await;
    fixture.exempt_for(100).await;
    let before = save(&fixture.client, DEFAULTS).await;
    fixture.cluster.advance(Duration::from_secs(200));
    let after = save(&fixture.client, DEFAULTS).await;
    let verify = async |file: &[u8]| fixture.verify(file, DEFAULTS, "app").await;
    let (old, new) = (verify(&before).await.unwrap(), verify(&after).await.unwrap());
    assert_eq!((rules(&old), rules(&new)), (vec![], vec![Rule::Components]));
    assert!(new.held_at >= old.held_at + 200);

    let (before, after) = (Parts::of(&before), Parts::of(&after));
    let redated = before.clone().spliced(&after.all, |it| it.kind == POINT);
    assert!(!verify(&redated.file()).await.is_ok_and(|it| it.summary.allowed));
    let mixed = before.spliced(&after.all, |it| it.ledger == "_system");
    assert_unproven(verify(&mixed.file()).await, "s apart");
}

#[tokio::test]
async fn the_acceptance_of_a_restore_does_not_cover_an_earlier_point() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    let before = Parts::of(&save(&fixture.client, DEFAULTS).await);
    fixture.cluster.mark_restored();
    fixture.cluster.advance(Duration::from_secs(2));
    let after = save(&fixture.cluster.client(), DEFAULTS).await;
    assert!(fixture.verify(&after, DEFAULTS, "app").await.unwrap().summary.allowed);
    let forged = before.spliced(&Parts::of(&after).all, |it| it.ledger == "_system");
    assert_unproven(fixture.verify(&forged.file(), DEFAULTS, "app").await, "before the restore");
}

#[tokio::test]
async fn the_first_ledger_of_a_rotated_trail_proves_nothing() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    fixture.cluster.freeze("default", "not a rotation");
    let frozen = save(&fixture.client, DEFAULTS).await;
    assert!(fixture.verify(&frozen, DEFAULTS, "app").await.unwrap().summary.allowed);

    fixture.cluster.thaw("default", "to rotate it");
    fixture.cluster.cut_over("default");
    let transcript = Transcript::record(&fixture.client, &[]).await.unwrap();
    let system = transcript.client().ledger("_system");
    let name = quorate_core::name::LedgerName::new("default").unwrap();
    let freezes = quorate_core::system::frozen::frozen_key(&name);
    let keys = [quorate_core::system::ledgers::ledger_key(&name), freezes.clone(), b"acceptance".to_vec()];
    system.get_many(&keys, ReadOptions::new()).await.unwrap();
    system.history(freezes).oldest_first().all().await.unwrap();
    let forged =
        Parts::of(&frozen).spliced(&of_transcript(&transcript.to_bytes()), |it| it.ledger == "_system");
    assert_unproven(fixture.verify(&forged.file(), DEFAULTS, "app").await, "is a trail");
}
