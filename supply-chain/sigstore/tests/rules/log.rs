//! Appending to the log, and reading, verifying and recomputing it.

use std::time::Duration;

use futures::future::join_all;
use quorate_client::{Hash, LogIndex, Micros, ReadOptions, Transaction};
use quorate_core::hash::{leaf_hash, sha256};
use quorate_core::note::{NoteSignature, SignedNote};
use quorate_core::tree::Frontier;
use quorate_notary::{Artifact, Artifacts, Claim, Notary, Requirements, Verdict};
use quorate_sigstore::{Error, Rule, Search, Sequencer, SignerRegistry, Submission, authenticate};

use crate::support::{ALL_TIMES, Fixture, Key, by_digest, parse_bundle, replay};

/// Returns the index of the new entry.
async fn append(sequencer: &Sequencer, submission: Submission) -> u64 {
    sequencer.submit(submission).await.unwrap().to_json()["logIndex"].as_str().unwrap().parse().unwrap()
}

#[tokio::test]
async fn competing_sequencers_build_one_tree_whose_tiles_hold_every_entry() {
    let fixture = Fixture::new().await;
    let sequencers = [fixture.sequencer(), fixture.sequencer()];
    // One more than a tile holds.
    let submissions: Vec<_> =
        (0..257).map(|number| fixture.release.submission(&number.to_string())).collect();
    let appends = submissions.iter().zip(sequencers.iter().cycle()).map(async |(submission, sequencer)| {
        (append(sequencer, submission.clone()).await, submission.entry().body())
    });
    let mut entries = join_all(appends).await;
    entries.sort_unstable();
    assert!(entries.iter().map(|(index, _)| *index).eq(0..257));

    let hashes: Vec<Hash> = entries.iter().map(|(_, body)| leaf_hash(body)).collect();
    let root = |hashes: &[Hash]| hashes.iter().copied().collect::<Frontier>().root();
    let note = sequencers[0].checkpoint().await.unwrap().to_string();
    assert_eq!(fixture.log.verify_checkpoint(&note).await.unwrap().root, root(&hashes));

    let tile = async |path: &str| fixture.log.tile(path.parse().unwrap()).await.unwrap();
    let first_tile = hashes[..256].iter().flat_map(|hash| *hash.as_bytes()).collect();
    assert_eq!(tile("tile/0/000").await, Some(first_tile));
    assert_eq!(tile("tile/1/000.p/1").await.unwrap(), root(&hashes[..256]).as_bytes());
    let last = entries[256].1;
    let length = u16::try_from(last.len()).unwrap().to_be_bytes();
    assert_eq!(tile("tile/entries/001.p/1").await.unwrap(), [&length, last].concat());
    assert_eq!(tile("tile/0/001.p/2").await, None);
}

#[tokio::test]
async fn an_entry_is_appended_only_once() {
    let fixture = Fixture::new().await;
    let sequencer = fixture.sequencer();
    fixture.cluster.lose_next_response();
    assert_eq!(append(&sequencer, fixture.release.submission("a")).await, 0);

    let repeated = fixture.release.submission("b");
    let (first, copy) =
        tokio::join!(append(&sequencer, repeated.clone()), sequencer.submit(repeated.clone()));
    assert_eq!(first, 1);
    for result in [copy, fixture.sequencer().submit(repeated).await] {
        assert!(matches!(*result.unwrap_err(), Error::Duplicate(1)));
    }
    assert_eq!(append(&sequencer, fixture.release.submission("b")).await, 2);
}

#[tokio::test]
async fn a_running_sequencer_obeys_each_change_of_the_signers() {
    let fixture = Fixture::new().await;
    let sequencer = fixture.sequencer();
    let key = Key::generate();
    let is_admitted = async || match sequencer.submit(key.submission("a")).await {
        Ok(_) => true,
        Err(error) if matches!(*error, Error::SignerRefused(_)) => false,
        Err(error) => panic!("{error}"),
    };
    assert!(!is_admitted().await);
    fixture.log.change_signers(|signers| signers.allow("new", &Rule::key(&key.public()))).await.unwrap();
    assert!(is_admitted().await);
    fixture.log.change_signers(|signers| signers.untrust(&key.id(), Micros::new(0))).await.unwrap();
    assert!(!is_admitted().await);
    fixture.log.change_signers(|signers| signers.retrust(&key.id())).await.unwrap();
    assert!(is_admitted().await);
    fixture.log.change_signers(|signers| signers.remove("new")).await.unwrap();
    assert!(!is_admitted().await);
    // Each entry is checked against the signers of its own time.
    replay(&fixture.ledger, LogIndex::new(0)).await.unwrap();
}

#[tokio::test]
async fn a_search_is_complete_or_fails() {
    let fixture = Fixture::new().await;
    let sequencer = fixture.sequencer();
    for message in ["a", "b", "a"] {
        append(&sequencer, fixture.release.submission(message)).await;
        fixture.cluster.advance(Duration::from_secs(1));
    }
    let indexes = async |search: &Search, times| {
        let found = fixture.log.search(search, times).await;
        found.map(|entries| entries.iter().map(|entry| entry.index).collect::<Vec<_>>())
    };
    let by_signer = Search::Signer(fixture.release.id());
    assert_eq!(indexes(&by_digest("a"), ALL_TIMES).await.unwrap(), [2, 0]);
    assert!(indexes(&Search::Signer(Key::generate().id()), ALL_TIMES).await.unwrap().is_empty());
    let all = fixture.log.search(&by_signer, ALL_TIMES).await.unwrap();
    assert_eq!(indexes(&by_signer, all[2].time..all[0].time).await.unwrap(), [1, 0]);
    let page = fixture.log.search_page(&by_signer, 2, 1).await.unwrap();
    assert_eq!((page.len(), page[0].index), (1, 1));

    let middle = all[1].transaction;
    replay(&fixture.ledger, middle).await.unwrap();
    let key = format!("sigstore/digest/{}/{}", sha256(&[b"a"]), leaf_hash(all[0].entry.body()));
    fixture.ledger.commit(Transaction::new().delete(key)).await.unwrap();
    assert!(matches!(indexes(&by_digest("a"), ALL_TIMES).await, Err(Error::Damaged(_))));
    assert!(matches!(replay(&fixture.ledger, middle).await, Err(Error::Damaged(_))));
}

#[tokio::test]
async fn the_log_cannot_be_forked_by_an_old_head_or_with_its_key_alone() {
    let fixture = Fixture::new().await;
    let sequencer = fixture.sequencer();
    let empty_head = fixture.ledger.get("sigstore/head", ReadOptions::new()).await.unwrap().value.unwrap();
    append(&sequencer, fixture.release.submission("a")).await;

    let mut checkpoint = sequencer.checkpoint().await.unwrap().checkpoint().clone();
    checkpoint.root = Hash::ZERO;
    let signature = fixture.log_key.sign(checkpoint.body().as_bytes());
    let mut note = SignedNote::new(checkpoint);
    note.add(NoteSignature::by(&fixture.log.descriptor().key, signature));
    let result = fixture.log.verify_checkpoint(&note.to_string()).await;
    assert!(matches!(result, Err(Error::ForeignCheckpoint(_))), "{result:?}");

    fixture.ledger.commit(Transaction::new().put("sigstore/head", empty_head.value)).await.unwrap();
    let error = sequencer.submit(fixture.release.submission("b")).await.unwrap_err();
    assert!(matches!(*error, Error::Damaged(_)), "{error}");
}

#[tokio::test]
async fn a_bundle_authenticates_its_artifact_until_that_or_its_signer_is_untrusted() {
    let fixture = Fixture::new().await;
    let sequencer = fixture.sequencer();
    let notary = Notary::new(fixture.cluster.ledger().await);
    let artifacts = |message: &str| Artifacts::from(vec![Artifact::from_hash(sha256(&[message.as_bytes()]))]);
    let bundle = fixture.release.sign_blob(&sequencer, "app").await;
    let registry = SignerRegistry::from(fixture.log.clone());
    let verdict = async |message, signer: &str| {
        let bundles = [registry.verify_bundle(&parse_bundle(&bundle)).await.unwrap()];
        let (artifacts, requirements) = (artifacts(message), Requirements::default());
        let result = authenticate(&notary, &artifacts, &requirements, &bundles, &[signer.to_owned()]).await;
        result.unwrap().findings[0].assessment.verdict
    };
    assert_eq!(verdict("app", "release").await, Verdict::Trusted);
    assert_eq!(verdict("app", "security").await, Verdict::OtherAuthor);
    assert_eq!(verdict("other", "release").await, Verdict::Unknown);

    let mut mixed = fixture.release.sign_blob(&sequencer, "other").await;
    mixed["verificationMaterial"] = bundle["verificationMaterial"].clone();
    assert!(matches!(fixture.log.verify_bundle(&parse_bundle(&mixed)).await, Err(Error::Unverified(_))));

    let signer = fixture.release.id();
    fixture.log.change_signers(|signers| signers.untrust(&signer, Micros::new(0))).await.unwrap();
    assert_eq!(verdict("app", "release").await, Verdict::Untrusted);
    fixture.log.change_signers(|signers| signers.retrust(&signer)).await.unwrap();
    assert_eq!(verdict("app", "release").await, Verdict::Trusted);
    notary.untrust(&artifacts("app"), &Claim::default()).await.unwrap();
    assert_eq!(verdict("app", "release").await, Verdict::Untrusted);
}
