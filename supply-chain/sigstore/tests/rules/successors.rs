//! Closing a log's key, by choice or after a restore.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use quorate_client::{Hash, LogIndex, Micros, PutOptions, ReadOptions, Transaction};
use quorate_core::hash::sha256;
use quorate_core::note::{NoteSignature, SignedNote};
use quorate_core::system::access::Role;
use quorate_sigstore::{
    Attestations, Document, Error, Log, Rotated, Rotation, Rule, SecretKey, Sequencer, Setup,
};
use serde_json::{Value, json};

use crate::support::{ALL_TIMES, Fixture, Key, by_digest, parse_bundle, replay, statement};

const SUCCESSORS: &str = "_privileged/sigstore/successors";

fn rotation(directory: &Path) -> Rotation {
    Rotation { directory: directory.to_owned(), ..Rotation::default() }
}

fn setup(url: &str, directory: &Path) -> Setup {
    Setup { url: url.to_owned(), directory: directory.to_owned(), ..Setup::default() }
}

fn read_key(path: &Path) -> SecretKey {
    SecretKey::from_pem(&fs::read(path).unwrap()).unwrap()
}

fn read_json(directory: &Path, name: &str) -> Value {
    serde_json::from_slice(&fs::read(directory.join(name)).unwrap()).unwrap()
}

fn file_names(directory: &Path) -> BTreeSet<String> {
    fs::read_dir(directory).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
}

impl Fixture {
    /// Rotates in the log's directory, and starts a sequencer with the key that is then there.
    async fn rotate(&self) -> (Rotated, Sequencer) {
        let rotated =
            rotation(self.directory.path()).run(&self.cluster.client(), Log::DEFAULT_LEDGER).await.unwrap();
        let key = read_key(&self.directory.path().join(Setup::KEY));
        let sequencer = Sequencer::start(rotated.log.clone(), key).unwrap();
        (rotated, sequencer)
    }

    /// The sequencer's checkpoint after a change, signed with the log's first key.
    async fn forge(&self, sequencer: &Sequencer, change: impl FnOnce(&mut Hash)) -> String {
        let mut checkpoint = sequencer.checkpoint().await.unwrap().checkpoint().clone();
        change(&mut checkpoint.root);
        let signature = self.log_key.sign(checkpoint.body().as_bytes());
        let mut note = SignedNote::new(checkpoint);
        note.add(NoteSignature::by(&self.log.descriptor().key, signature));
        note.to_string()
    }

    async fn verify(&self, bundle: &Value) -> Result<u64, Error> {
        self.log.verify_bundle(&parse_bundle(bundle)).await.map(|verified| verified.entry.index)
    }

    /// Why a sequencer signs neither an entry nor a checkpoint.
    async fn refusal(&self, sequencer: &Sequencer) -> Error {
        let size = self.log.size().await.unwrap();
        let submitted = sequencer.submit(self.release.submission("refused")).await.unwrap_err();
        let error = sequencer.checkpoint().await.unwrap_err();
        assert_eq!((submitted.to_string(), self.log.size().await.unwrap()), (error.to_string(), size));
        error
    }
}

#[tokio::test]
async fn a_successor_continues_the_tree_with_the_same_signers() {
    let (fixture, leaked) = (Fixture::new().await, Key::generate());
    fixture
        .log
        .change_signers(|signers| signers.allow("leaked", &Rule::key(&leaked.public())))
        .await
        .unwrap();
    fixture.log.change_signers(|signers| signers.untrust(&leaked.id(), Micros::new(0))).await.unwrap();
    let mut bundles = vec![fixture.release.sign_blob(&fixture.sequencer(), "app").await];
    for _ in 0..2 {
        let (_, sequencer) = fixture.rotate().await;
        bundles.push(fixture.release.sign_blob(&sequencer, "app").await);
        assert!(matches!(
            *sequencer.submit(leaked.submission("app")).await.unwrap_err(),
            Error::SignerRefused(_)
        ));
    }
    // The fixture's handle is older than both successors.
    let root = read_json(fixture.directory.path(), Setup::TRUSTED_ROOT);
    for (index, bundle) in bundles.iter().enumerate() {
        assert_eq!(fixture.verify(bundle).await.unwrap(), index as u64);
        assert_eq!(root["tlogs"][index]["logId"], bundle["verificationMaterial"]["tlogEntries"][0]["logId"]);
    }
    let entries = fixture.log.search(&by_digest("app"), ALL_TIMES).await.unwrap();
    assert_eq!(entries.len(), 3);
    for from in [LogIndex::new(0), entries[1].transaction] {
        replay(&fixture.ledger, from).await.unwrap();
    }
    assert_eq!(file_names(fixture.directory.path()).len(), 3);
}

#[tokio::test]
async fn a_closed_key_signs_nothing_and_counts_only_up_to_its_size() {
    let fixture = Fixture::new().await;
    let old = fixture.sequencer();
    fixture.release.sign_blob(&old, "before").await;
    // The old sequencer's head is still current, so only the record of the successor can stop it.
    let (_, new) = fixture.rotate().await;
    assert!(matches!(fixture.refusal(&old).await, Error::KeyMissing(_)));
    fixture.log.verify_checkpoint(&fixture.forge(&new, |_| ()).await).await.unwrap();

    let mut bundle = fixture.release.sign_blob(&new, "after").await;
    let late = fixture.forge(&new, |_| ()).await;
    assert!(fixture.log.verify_checkpoint(&late).await.unwrap_err().to_string().contains("closed key"));
    let root = read_json(fixture.directory.path(), Setup::TRUSTED_ROOT);
    for (log, words) in [(0, "closed key"), (1, "not signed with")] {
        let entry = &mut bundle["verificationMaterial"]["tlogEntries"][0];
        entry["inclusionProof"]["checkpoint"]["envelope"] = late.clone().into();
        entry["logId"] = root["tlogs"][log]["logId"].clone();
        assert!(fixture.verify(&bundle).await.unwrap_err().to_string().contains(words));
    }
    let forked = fixture.forge(&new, |root| *root = Hash::ZERO).await;
    assert!(matches!(fixture.log.verify_checkpoint(&forked).await, Err(Error::ForeignCheckpoint(_))));
}

#[tokio::test]
async fn a_rotation_under_load_invalidates_no_bundle() {
    let fixture = Fixture::new().await;
    let old = fixture.sequencer();
    let append = async || {
        let mut notes = Vec::new();
        while let Ok(inclusion) = old.submit(fixture.release.submission("app")).await {
            notes.push(inclusion.to_json()["inclusionProof"]["checkpoint"]["envelope"].clone());
        }
        notes
    };
    let (first, second, (rotated, _)) = tokio::join!(append(), append(), fixture.rotate());
    assert_eq!(rotated.log.closed()[0].size.get(), (first.len() + second.len()) as u64);
    fixture.log.verify_checkpoint(first.last().unwrap().as_str().unwrap()).await.unwrap();
    replay(&fixture.ledger, LogIndex::new(0)).await.unwrap();
}

#[tokio::test]
async fn a_restored_log_signs_again_only_under_a_successor() {
    let original = Fixture::new().await;
    let restored = original.twin().await;
    let mut lost = vec![original.release.sign_blob(&original.sequencer(), "lost").await];
    lost.push(original.release.sign_blob(&original.rotate().await.1, "lost with its key").await);
    assert!(matches!(restored.verify(&lost[0]).await, Err(Error::ForeignCheckpoint(_))));
    assert!(matches!(restored.verify(&lost[1]).await, Err(Error::NotLogged(_))));

    let restored = restored.restore().await;
    assert!(matches!(restored.refusal(&restored.sequencer()).await, Error::Inherited(_)));
    let are_lost = async || {
        for bundle in &lost {
            assert!(matches!(restored.verify(bundle).await, Err(Error::Lost(_))));
        }
    };
    are_lost().await;

    // The directory holds a key that the restored cluster has never heard of.
    let directory = original.directory.path();
    let lost_key = read_key(&directory.join(Setup::KEY));
    let rotated = rotation(directory).run(&restored.cluster.client(), Log::DEFAULT_LEDGER).await.unwrap();
    assert_eq!(read_key(&rotated.kept_key.unwrap()).public_key(), lost_key.public_key());
    assert_eq!(read_json(directory, Setup::TRUSTED_ROOT)["tlogs"].as_array().unwrap().len(), 3);
    assert!(!restored.log.is_inherited().await.unwrap());
    let sequencer = Sequencer::start(rotated.log, read_key(&directory.join(Setup::KEY))).unwrap();
    assert_eq!(restored.verify(&restored.release.sign_blob(&sequencer, "new").await).await.unwrap(), 0);
    are_lost().await;
    replay(&restored.ledger, LogIndex::new(0)).await.unwrap();
}

#[tokio::test]
async fn a_restore_inherits_a_successor_and_excuses_no_fork_of_the_entries_that_it_kept() {
    let fixture = Fixture::new().await;
    let kept = fixture.release.sign_blob(&fixture.sequencer(), "kept").await;
    let forked = fixture.forge(&fixture.sequencer(), |root| *root = Hash::ZERO).await;
    let fixture = fixture.restore().await;
    let (rotated, _) = fixture.rotate().await;
    assert_eq!(read_key(&rotated.kept_key.unwrap()).public_key(), fixture.log_key.public_key());
    assert_eq!(fixture.verify(&kept).await.unwrap(), 0);
    assert!(matches!(fixture.log.verify_checkpoint(&forked).await, Err(Error::ForeignCheckpoint(_))));

    assert!(!fixture.log.is_inherited().await.unwrap());
    assert!(fixture.restore().await.log.is_inherited().await.unwrap());
}

#[tokio::test]
async fn an_attestation_whose_entry_was_lost_counts_as_never_logged() {
    let original = Fixture::new().await;
    let restored = original.twin().await.restore().await;
    let envelope = original.release.envelope(&statement(&[sha256(&[b"app"]).to_string()]));
    let request =
        json!({"dsseRequestV002": {"envelope": envelope, "verifiers": [original.release.verifier()]}});
    let submission = quorate_sigstore::Submission::parse(request.to_string().as_bytes()).unwrap();
    let bundle = json!({
        "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
        "verificationMaterial": {"tlogEntries": [original.sequencer().submit(submission).await.unwrap().to_json()]},
        "dsseEnvelope": envelope,
    });
    for (fixture, is_lost) in [(original, false), (restored, true)] {
        let store =
            Attestations::open(fixture.cluster.ledger().await, Some(fixture.log.into())).await.unwrap();
        let document = Document::parse_all(bundle.to_string().into()).unwrap().remove(0);
        let attestation = store.verify(document, &[]).await.unwrap();
        assert_eq!((attestation.is_entry_lost, attestation.logged_at.is_none()), (is_lost, is_lost));
    }
}

#[tokio::test]
async fn an_interrupted_rotation_is_finished_with_the_key_in_force() {
    let fixture = Fixture::new().await;
    let directory = fixture.directory.path();
    // The signing configuration is written after the commit. A link into a missing directory makes that fail.
    fs::remove_file(directory.join(Setup::SIGNING_CONFIG)).unwrap();
    std::os::unix::fs::symlink("missing/file", directory.join(Setup::SIGNING_CONFIG)).unwrap();
    assert!(matches!(
        rotation(directory).run(&fixture.cluster.client(), Log::DEFAULT_LEDGER).await,
        Err(Error::File(_))
    ));
    fs::remove_file(directory.join(Setup::SIGNING_CONFIG)).unwrap();

    let (rotated, sequencer) = fixture.rotate().await;
    assert_eq!((rotated.was_resumed, rotated.log.closed().len(), file_names(directory).len()), (true, 1, 3));
    fixture.release.sign_blob(&sequencer, "app").await;
    assert!(!fixture.rotate().await.0.was_resumed);
}

#[tokio::test]
async fn a_refused_rotation_leaves_the_directory_as_it_was() {
    let (fixture, other) = (Fixture::new().await, Fixture::new().await);
    let directory = fixture.directory.path();
    let refusal =
        async |client| rotation(directory).run(&client, Log::DEFAULT_LEDGER).await.unwrap_err().to_string();
    assert!(refusal(other.cluster.client()).await.contains("another log"));
    assert!(refusal(other.restore().await.cluster.client()).await.contains("another log"));

    let lock = fs::File::open(directory).unwrap();
    lock.lock().unwrap();
    assert!(refusal(fixture.cluster.client()).await.contains("another rotation"));
    drop(lock);

    fixture.cluster.grant("ci", Role::Builder);
    fixture.cluster.close();
    let builder = fixture.cluster.builder_as("ci").build().unwrap();
    assert!(refusal(builder).await.contains("privileged"));
    assert_eq!(file_names(directory).len(), 3);
    assert_eq!(read_key(&directory.join(Setup::KEY)).public_key(), fixture.log_key.public_key());
}

#[tokio::test]
async fn a_restored_cluster_creates_no_log_with_an_existing_key() {
    let fixture = Fixture::new().await.restore().await;
    fs::remove_file(fixture.directory.path().join(Setup::TRUSTED_ROOT)).unwrap();
    let result =
        setup("https://log.example", fixture.directory.path()).run(&fixture.cluster.client(), "lost").await;
    assert!(result.unwrap_err().to_string().contains("lost in the restore"));
}

#[tokio::test]
async fn the_files_name_every_key_and_only_the_current_url() {
    let fixture = Fixture::new().await;
    let (client, directory, copy) =
        (fixture.cluster.client(), fixture.directory.path(), tempfile::tempdir().unwrap());
    let url = || {
        read_json(directory, Setup::SIGNING_CONFIG)["rekorTlogUrls"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["url"].clone())
            .collect::<Vec<_>>()
    };
    setup("https://log.example:8443", directory).run(&client, Log::DEFAULT_LEDGER).await.unwrap();
    fixture.rotate().await;
    assert_eq!(url(), ["https://log.example:8443"]);

    let moved = Rotation { url: Some("https://next.example".to_owned()), ..rotation(directory) };
    assert_eq!(
        moved.run(&fixture.cluster.client(), Log::DEFAULT_LEDGER).await.unwrap().log.descriptor().key.name(),
        "next.example"
    );
    assert_eq!(url(), ["https://next.example"]);
    setup("https://next.example", copy.path()).run(&client, Log::DEFAULT_LEDGER).await.unwrap();
    for name in [Setup::TRUSTED_ROOT, Setup::SIGNING_CONFIG] {
        assert_eq!(read_json(copy.path(), name), read_json(directory, name));
    }
}

#[tokio::test]
async fn a_false_list_of_successors_is_damage() {
    // Each change starts from a true list with a second element that would be valid. The flag says whether readers notice it too.
    type Change = fn(&mut Vec<Value>, Value);
    let changes: [(Change, bool); 5] = [
        (|list, _| list.truncate(1), true),
        (|list, first_key| list[1]["log"]["key"] = first_key, true),
        (|list, _| list[1]["size"] = 1.into(), false),
        (|list, _| list[1]["root"] = Hash::ZERO.to_base64().into(), false),
        (|list, _| list[0]["size"] = 1.into(), false),
    ];
    let unused = Fixture::new().await.log.descriptor().key.to_string();
    for change in changes.map(Some).into_iter().chain([None]) {
        let fixture = Fixture::new().await;
        fixture.rotate().await;
        let stored = fixture.ledger.get(SUCCESSORS, ReadOptions::new()).await.unwrap().value.unwrap();
        let mut list: Vec<Value> = serde_json::from_slice(&stored.value).unwrap();
        list.push(list[0].clone());
        list[1]["log"]["key"] = unused.clone().into();
        if let Some((change, _)) = change {
            change(&mut list, fixture.log.descriptor().key.to_string().into());
        }
        let written =
            fixture.ledger.commit(Transaction::new().put(SUCCESSORS, json!(list).to_string())).await;
        for from in [LogIndex::new(0), written.unwrap().index] {
            assert_eq!(
                matches!(replay(&fixture.ledger, from).await, Err(Error::Damaged(_))),
                change.is_some()
            );
        }
        let is_noticed = change.is_some_and(|(_, is_noticed)| is_noticed);
        assert_eq!(matches!(Log::open(fixture.ledger.clone()).await, Err(Error::Damaged(_))), is_noticed);
    }
}

#[tokio::test]
async fn a_key_is_not_closed_at_an_old_head_and_its_record_is_never_an_amendment() {
    let fixture = Fixture::new().await;
    let stored =
        async |key: &str| fixture.ledger.get(key, ReadOptions::new()).await.unwrap().value.unwrap().value;
    let empty_head = stored("sigstore/head").await;
    fixture.release.sign_blob(&fixture.rotate().await.1, "app").await;
    fixture.ledger.commit(Transaction::new().put("sigstore/head", empty_head)).await.unwrap();
    let result = rotation(fixture.directory.path()).run(&fixture.cluster.client(), Log::DEFAULT_LEDGER).await;
    assert!(result.unwrap_err().to_string().contains("behind its entries"));

    let other = Fixture::new().await;
    let amendment =
        Transaction::new().put_with(SUCCESSORS, stored(SUCCESSORS).await, PutOptions::new().amendment());
    other.ledger.commit(amendment).await.unwrap();
    assert!(matches!(Log::open(other.ledger).await, Err(Error::Damaged(_))));
}

#[tokio::test]
async fn of_two_simultaneous_rotations_only_one_takes_effect() {
    let (fixture, directories) = (Fixture::new().await, [(); 2].map(|()| tempfile::tempdir().unwrap()));
    let client = fixture.cluster.client();
    let rotate =
        async |index: usize| rotation(directories[index].path()).run(&client, Log::DEFAULT_LEDGER).await;
    let results: [_; 2] = tokio::join!(rotate(0), rotate(1)).into();
    let loser = results.iter().position(|result| matches!(result, Err(Error::RotatedMeanwhile))).unwrap();
    assert!(file_names(directories[loser].path()).is_empty());
    let log = Log::open(fixture.ledger).await.unwrap();
    Sequencer::start(log, read_key(&directories[1 - loser].path().join(Setup::KEY))).unwrap();
}
