//! An erased value is on no disk any more, also if nodes were down or killed meanwhile. That it was there, and that it was
//! erased, stays proven.

use std::{
    collections::hash_map::RandomState,
    fs,
    hash::{BuildHasher as _, Hasher as _},
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_client::{Client, KeyState, LogIndex, ReadOptions, Transaction, VerifiedReceipt};
use quorate_core::hash::sha256;
use quorate_tests::{
    clock,
    cluster::Cluster,
    shell::{Shell, operate},
};

/// How long the nodes may take to destroy a value.
const LIMIT: Duration = Duration::from_secs(120);

/// 96 random bytes, which no compression changes.
fn secret() -> Vec<u8> {
    let seed = RandomState::new().build_hasher().finish();
    (0..3_u8).flat_map(|number| *sha256(&[&seed.to_be_bytes(), &[number]]).as_bytes()).collect()
}

/// The files below a directory that hold these bytes.
fn files_with(path: &Path, secret: &[u8]) -> Vec<PathBuf> {
    // Compression may put something between the first or the last bytes and the others.
    let middle = &secret[16..80];
    let Ok(entries) = fs::read_dir(path) else { return Vec::new() };
    let paths = entries.filter_map(|entry| entry.ok().map(|entry| entry.path()));
    let (folders, files): (Vec<_>, Vec<_>) = paths.partition(|path| path.is_dir());
    let holds = |path: &PathBuf| {
        fs::read(path).is_ok_and(|file| file.windows(middle.len()).any(|window| window == middle))
    };
    let below = folders.iter().flat_map(|folder| files_with(folder, secret));
    below.chain(files.iter().filter(|path| holds(path)).cloned()).collect()
}

/// Waits until so many nodes have applied the transaction at `index` and say that they hold no erased value.
async fn destroyed_on(nodes: usize, client: &Client, index: LogIndex) {
    let start = clock::now();
    loop {
        let answers = client.status().await;
        let is_done = |status: &quorate_client::Status| {
            let size =
                status.ledgers.iter().find(|ledger| ledger.name == "default").map_or(0, |ledger| ledger.size);
            let erasure = status.erasure.as_ref();
            size > index.get() && erasure.is_some_and(|left| left.values == 0 && left.waits_for.is_empty())
        };
        let done = answers.iter().filter(|(_, status)| status.as_ref().is_ok_and(is_done)).count();
        if done == nodes {
            return;
        }
        assert!(clock::now() - start < LIMIT, "{answers:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_value_is_on_no_disk_and_all_proofs_stay() {
    let mut cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let ledger = client.ledger("default");
    let (erased, kept) = (secret(), secret());
    let written = ledger.commit(Transaction::new().put("person", erased.clone())).await.unwrap();
    ledger.commit(Transaction::new().put("person", kept.clone())).await.unwrap();
    let old_receipt = written.receipt().unwrap();
    let backup = cluster.path().join("backup");
    operate(&cluster, &["backup", "create", "--out", "backup"]);
    assert!(!files_with(&backup, &erased).is_empty());
    // A planned stop flushes the state: from then on the value is in both databases.
    for id in 1..=3 {
        cluster.terminate(id);
        cluster.start_node(id);
        cluster.wait_ready();
    }
    let folder = |cluster: &Cluster, id: u64| cluster.nodes[&id].config.parent().unwrap().to_owned();
    for id in 1..=3 {
        let found = files_with(&folder(&cluster, id), &erased);
        let is_in =
            |part: &str| found.iter().any(|path| path.components().any(|one| one.as_os_str() == part));
        assert!(is_in("log") && is_in("state"), "node {id} has it in {found:?}");
    }

    let erase = ["erase", "person", "--revision", "1", "--i-understand", "person"];
    let refused = Shell::of(&cluster).run(erase);
    assert!(refused.code == 1 && refused.stderr.contains("is for operators"), "{}", refused.stderr);
    let unsure = Shell::of(&cluster).operator().run(&erase[..4]);
    assert!(unsure.code == 2 && unsure.stderr.contains("--i-understand person"), "{}", unsure.stderr);
    // One node is down for as long as the others take, and one of these is killed meanwhile.
    cluster.kill(3);
    let done = operate(&cluster, &[&erase[..], &["-o", "json"]].concat()).document();
    let by = LogIndex::new(done["index"].as_str().unwrap().parse().unwrap());
    cluster.kill(2);
    cluster.start_node(2);
    destroyed_on(2, &client, by).await;
    cluster.start_node(3);
    destroyed_on(3, &client, by).await;
    for id in 1..=3 {
        assert_eq!(files_with(&folder(&cluster, id), &erased), [] as [PathBuf; 0], "node {id} still has it");
        assert!(!files_with(&folder(&cluster, id), &kept).is_empty(), "node {id} has lost another value");
    }

    let again = operate(&cluster, &["backup", "create", "--out", "backup", "-o", "json"]).document();
    assert_eq!(again["erased"], "1");
    assert!(files_with(&backup, &erased).is_empty() && !files_with(&backup, &kept).is_empty());
    operate(&cluster, &["backup", "verify", "backup"]);

    let now = ledger.get("person", ReadOptions::new()).await.unwrap();
    assert_eq!(now.value.unwrap().value, kept);
    let then = ledger.get("person", ReadOptions::new().at(written.index)).await.unwrap();
    assert_eq!((then.state, then.value), (KeyState::Erased { at: by }, None));
    let history = ledger.history("person").oldest_first().all().await.unwrap();
    assert_eq!((history[0].erased_at, &history[0].value), (Some(by), &None));
    let receipt = old_receipt.verify(&ledger.policy().await.unwrap()).unwrap();
    assert!(matches!(receipt, VerifiedReceipt::Transaction(_)));
    let shown = Shell::of(&cluster).run(["get", "person", "--at", &written.index.to_string()]);
    assert!(shown.code == 4 && shown.stderr.contains("was erased by transaction"), "{}", shown.stderr);
}
