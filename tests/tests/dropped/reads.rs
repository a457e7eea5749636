//! Every read gives the same from the archive as it gave from the nodes, and fails clearly without the archive.

use std::{fmt::Write as _, fs, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{
    CheckpointOptions, Client, Delivery, Ledger, LogIndex, Micros, PutOptions, Query, ReadOptions, Revision,
    Transaction, TransactionId, TreeSize,
};
use quorate_tests::{clock, cluster::Cluster, http, shell::Shell, witness::NaiveWitness};

use super::support::{OLD, commit, done, drop_line, ends, operator, reader, wait_until_freed};

const KEYS: [&str; 7] = ["a", "b", "deleted", "erased", "expired", "late", "never"];

/// Writes every kind of history, and returns a receipt of the first write.
async fn fill(client: &Client, operator: &Client) -> String {
    let put =
        |value: &'static str| KEYS[..4].iter().fold(Transaction::new(), |all, key| all.put(*key, value));
    let first = commit(client, put("one").idempotency_key("first")).await;
    commit(client, put("two")).await;
    let soon = PutOptions::new().expires_at(Micros::new(clock::micros_from_now(Duration::from_secs(2))));
    commit(client, Transaction::new().put_with("expired", "soon", soon).delete("deleted")).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    commit(operator, Transaction::new().erase("erased", Revision::new(2)).erase("a", Revision::FIRST)).await;
    commit(client, Transaction::new().put("late", "three").put("a", "three")).await;
    first.receipt().unwrap().to_string()
}

/// The results of all reads, as text.
async fn everything(ledger: &Ledger) -> String {
    let size = ledger.checkpoint(CheckpointOptions::latest()).await.unwrap().checkpoint().size;
    let mut all = String::new();
    let mut note = |what: &dyn std::fmt::Debug| writeln!(all, "{what:?}").unwrap();
    let now = [ReadOptions::new(), ReadOptions::new().unverified()];
    for options in
        [0, 1, 4, size.get() - 1].map(|at| ReadOptions::new().at(LogIndex::new(at))).into_iter().chain(now)
    {
        let mut reads = ledger.get_many(&KEYS, options).await.unwrap();
        for key in KEYS {
            reads.push(ledger.get(key, options).await.unwrap());
        }
        reads.into_iter().for_each(|read| note(&(read.value, read.state, read.written, read.size)));
        for key in ["a", "deleted", "late", "never"] {
            let history = ledger.history(key).options(options).page_size(2);
            note(&(history.clone().all().await.unwrap(), history.oldest_first().all().await.unwrap()));
        }
        let scan = ledger.scan(Query::Prefix(Vec::new()), options).with_absent().page_size(4);
        note(&(scan.clone().all().await.unwrap(), scan.reverse().all().await.unwrap()));
    }
    for from in [0, 3].map(LogIndex::new) {
        note(&ledger.transactions(from, None, true).try_collect::<Vec<_>>().await.unwrap());
        let mut deliveries = ledger.subscribe(from).prefix("e").stream();
        loop {
            match deliveries.next().await.unwrap().unwrap() {
                Delivery::Transaction(transaction) => note(&transaction),
                Delivery::UpTo { next, .. } if next == size.next_index() => break,
                Delivery::UpTo { .. } => {}
            }
        }
    }
    let request = TransactionId::Request { author: None, idempotency_key: b"first".to_vec() };
    note(&ledger.transaction(request).await.unwrap());
    note(&ledger.inclusion_proof(LogIndex::new(3), None).await.unwrap().proof);
    let policy = ledger.policy().await.unwrap();
    for receipt in [ledger.receipt_for(LogIndex::new(1)).await, ledger.state_receipt("b").await] {
        note(&receipt.unwrap().verify(&policy).unwrap().checkpoint().checkpoint());
    }
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_gives_what_the_nodes_gave() {
    let witness = NaiveWitness::start("witness.example/naive");
    let mut cluster = Cluster::start_with(1, |config| config + &witness.settings());
    let rule = format!("witness outside {}\ngroup all 2 node-1 outside\nquorum all\n", witness.vkey);
    let (policy, shell) = (cluster.policy_with(&rule), Shell::of(&cluster).operator());
    let client = cluster.client_by(policy.clone(), "trust");
    client.create_ledger(OLD).await.unwrap();
    // This trust store stays at the ledger's first checkpoint.
    reader(&cluster, policy.clone(), "early")
        .ledger(OLD)
        .checkpoint(CheckpointOptions::latest())
        .await
        .unwrap();
    done(&shell, "checkpoint -l old --trust-dir early-shell");
    fs::write(cluster.path().join("receipt"), fill(&client, &operator(&cluster)).await).unwrap();
    done(&shell, "policy export -l old --out old.policy");
    done(&shell, "audit --once --dir complete -l old");
    done(&shell, "ledger freeze old");
    let before = everything(&client.ledger(OLD)).await;
    let mut subscription = client.ledger(OLD).subscribe(LogIndex::new(0)).stream();
    subscription.next().await.unwrap().unwrap();
    done(&shell, "ledger archive old --out archive");
    ends(&shell, &drop_line("archive"), 0, "is dropped at size 11");
    wait_until_freed(&cluster);

    let after = everything(&reader(&cluster, policy, "early").ledger(OLD)).await;
    before.lines().zip(after.lines()).for_each(|(before, after)| assert_eq!(before, after));
    assert_eq!(before.len(), after.len());
    let ledger = client.ledger(OLD);
    for error in [
        subscription.try_for_each(|_| async { Ok(()) }).await.unwrap_err(),
        ledger.get("never", ReadOptions::new().unverified()).await.unwrap_err(),
        ledger.scan(Query::Prefix(Vec::new()), ReadOptions::new()).all().await.unwrap_err(),
        ledger.checkpoint(CheckpointOptions::at_size(TreeSize::new(3))).await.unwrap_err(),
        ledger.commit(Transaction::new().put("a", "four")).await.unwrap_err(),
    ] {
        assert!(error.is_dropped() && error.to_string().ends_with("/archive"), "{error}");
    }
    assert_eq!(http::get(cluster.nodes[&1].http, "/old/tile/0/000.p/11").unwrap().status, 410);
    assert_eq!(cluster.size(OLD), 11);
    commands(&cluster, &shell);
    cluster.kill_all();
    offline(&cluster, &shell);
}

fn offline(cluster: &Cluster, shell: &Shell) {
    let read =
        |line: &str, code, words| ends(shell, &format!("{line} --archive moved --offline"), code, words);
    read("get -l old a --raw", 0, "three");
    read("get -l old never", 4, "later erasures and writes are not seen");
    read("history -l old b", 0, "two");
    read("events -l old", 0, "0 events");
    read("get a", 2, "an archive of old");
    ends(shell, "get -l old a --offline", 2, "--archive");
    fs::write(cluster.path().join("moved/old/index"), "damaged").unwrap();
    read("get -l old a", 0, "so the whole archive is read");
    ends(shell, "ledger verify moved", 0, "reads will be slow");
    // An archive of an earlier release.
    for file in ["index", "offsets"] {
        fs::remove_file(cluster.path().join("moved/old").join(file)).unwrap();
    }
    read("scan -l old", 0, "late");
    let checkpoint = cluster.path().join("moved/old/checkpoint");
    let signed = fs::read_to_string(&checkpoint).unwrap();
    let unsigned: String = signed.split_inclusive('\n').filter(|line| !line.contains("node/1 ")).collect();
    assert_ne!(signed, unsigned);
    fs::write(checkpoint, unsigned).unwrap();
    read("get -l old a", 10, "");
}

fn commands(cluster: &Cluster, shell: &Shell) {
    for (line, code, words) in [
        ("status -l old --trust-dir early-shell", 0, "was dropped"),
        ("get -l old a --raw --trust-dir early-shell", 0, "three"),
        ("get -l old never", 4, ""),
        ("history -l old b", 0, "two"),
        ("scan -l old", 0, "late"),
        ("tx -l old 9", 0, "three"),
        ("verify --receipt receipt --policy old.policy", 0, "verified"),
        ("ledger list", 0, "old: dropped; its archive is at /"),
        ("ledger archive old --out again", 2, "was dropped"),
        ("ledger thaw old", 5, "final"),
        ("ledger create old", 1, "never used twice"),
        ("put -l old a b", 5, "was dropped"),
        ("erase -l old b --revision 1 --i-understand b", 5, "was dropped"),
        ("authenticate -l old receipt", 5, "was dropped"),
        ("scan -l _audit", 0, "drop"),
        ("audit --once --dir complete -l old", 0, "with the root that was recomputed"),
        ("audit --once --dir complete -l old --values", 1, "not audited beyond size 0"),
        ("audit --once --dir new --all-ledgers", 1, "--read-archives audits the rest"),
        ("audit --once --dir new --all-ledgers --allow-dropped", 0, "not audited beyond size 0"),
        ("audit --once --dir new -l old --read-archives --values -o json", 0, "\"size\": \"11\""),
    ] {
        ends(shell, line, code, words);
    }
    fs::rename(cluster.path().join("archive"), cluster.path().join("moved")).unwrap();
    ends(shell, "get -l old never", 1, "--archive LOCATION");
    ends(shell, "get -l old a --archive moved", 0, "three");
}
