//! Nothing is dropped unless its archive is complete, current and its own.

use std::{fs, path::Path, sync::Arc};

use quorate_admin::backup::plan_drop;
use quorate_archive::{Export, Removal};
use quorate_archive_s3::Bucket;
use quorate_client::{Error, LogIndex, ReadOptions, Revision, Transaction};
use quorate_core::name::LedgerName;
use quorate_s3_server::{ACCESS_KEY, BUCKET, SECRET_KEY, Store};
use quorate_tests::{cluster::Cluster, shell::Shell};
use rand::{Rng as _, SeedableRng as _};

use super::support::{OLD, commit, done, drop_line, ends, operator};

/// Changes a file while `check` runs.
fn changed(path: &Path, change: impl FnOnce(Vec<u8>) -> Vec<u8>, check: impl FnOnce()) {
    let good = fs::read(path).unwrap();
    fs::write(path, change(good.clone())).unwrap();
    check();
    fs::write(path, good).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ledger_stays_unless_its_archive_is_right() {
    // A new cluster cannot be downgraded in any case.
    let cluster = Cluster::start_as_of_release_0_3(1, false);
    let (client, shell) = (operator(&cluster), Shell::of(&cluster).operator());
    client.create_ledger(OLD).await.unwrap();
    commit(&client, Transaction::new().put("secret", "to be erased")).await;
    done(&shell, "ledger freeze old");
    done(&shell, "ledger archive old --out stale");
    ends(&Shell::of(&cluster), &drop_line("stale"), 1, "is for administrators");
    ends(&shell, "ledger drop old --archive stale", 2, "--i-understand old");
    ends(&shell, "ledger drop _system --archive stale --dry-run", 2, "internal");

    // The ledger changes between the verification and the drop.
    let stale = cluster.path().join("stale").to_str().unwrap().parse().unwrap();
    let plan = plan_drop(&client, OLD, (&stale, Default::default()), |_| {}).await.unwrap();
    done(&shell, "ledger thaw old");
    assert!(plan.execute(&client).await.unwrap_err().to_string().contains("not_frozen"));
    commit(&client, Transaction::new().erase("secret", Revision::FIRST)).await;
    done(&shell, "ledger freeze old");
    assert!(plan.execute(&client).await.unwrap_err().to_string().contains("archive_mismatch"));
    let checkpoint = plan.archive().ledger().certified().checkpoint();
    let refused = client.admin().drop_ledger(OLD, checkpoint, "s3://key:password@bucket/old").await;
    assert!(matches!(refused, Err(Error::InvalidArgument { .. })), "{refused:?}");
    assert!(!done(&shell, "scan -l _audit -o json").stdout.contains("password"));
    ends(&shell, &drop_line("stale"), 10, "is not the log of ledger old");

    done(&shell, "ledger archive old --out archive");
    let leaves = cluster.path().join("archive/old/leaves.jsonl");
    let refused = |words| drop(ends(&shell, &drop_line("archive"), 10, words));
    let before_erasure = fs::read_to_string(cluster.path().join("stale/old/leaves.jsonl")).unwrap();
    let lines = |bytes: Vec<u8>| {
        String::from_utf8(bytes).unwrap().lines().map(|line| format!("{line}\n")).collect::<Vec<_>>()
    };
    changed(
        &leaves,
        |bytes| (before_erasure + &lines(bytes)[3..].concat()).into(),
        || refused("still holds a value"),
    );
    changed(&leaves, |bytes| lines(bytes)[..3].concat().into(), || refused("nothing was dropped"));
    changed(
        &cluster.path().join("archive/old/tile/0/000.p/5"),
        |bytes| vec![0; bytes.len()],
        || refused("tile"),
    );
    ends(&shell, &drop_line("missing"), 1, "does not exist");
    ends(&shell, "ledger drop old --archive archive --dry-run", 0, "can be dropped");
    assert!(client.ledger(OLD).dropped().await.unwrap().is_none());
    let features = client.ledger("_system").get("features", ReadOptions::new()).await.unwrap();
    assert!(features.value.is_none_or(|record| record.value[1] < 6), "a refused drop prevents a downgrade");

    done(&shell, "untrust operator/operator.crt");
    done(&shell, "ledger freeze default");
    done(&shell, "ledger archive default --out foreign");
    ends(&shell, &drop_line("foreign"), 10, "holds ledger default");
    ends(&shell, "ledger drop default --archive foreign --dry-run", 2, "holds untrusts");
    done(&shell, "ledger thaw default");
    done(&shell, "notarize operator/operator.crt --retrust");
    done(&shell, "ledger freeze default");
    done(&shell, "ledger archive default --out lifted");
    done(&shell, "ledger drop default --archive lifted --dry-run");

    done(&shell, "ledger thaw default");
    done(&shell, "untrust pkg:npm/made-up@*");
    done(&shell, "ledger freeze default");
    done(&shell, "ledger archive default --out ranges");
    ends(&shell, "ledger drop default --archive ranges --dry-run", 2, "notary/range/");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ledger_is_archived_in_an_object_store_and_read_from_there() {
    let (cluster, store) = (Cluster::start(1), Store::start());
    let shell = Shell::of(&cluster)
        .operator()
        .with("AWS_ENDPOINT_URL", &store.endpoint)
        .with("AWS_ALLOW_HTTP", "true")
        .with("AWS_ACCESS_KEY_ID", ACCESS_KEY)
        .with("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
        .with("AWS_DEFAULT_REGION", "us-east-1");
    let client = cluster.client("trust");
    client.create_ledger(OLD).await.unwrap();
    // The file of the leaves needs two parts and two ranges.
    let mut large = vec![0; 3_200_000];
    rand_chacha::ChaCha8Rng::seed_from_u64(1).fill_bytes(&mut large);
    for key in ["one", "two"] {
        commit(&client, Transaction::new().put(key, large.clone())).await;
    }
    commit(&client, Transaction::new().put("last", "value")).await;
    done(&shell, "ledger freeze old");
    // What an interrupted upload of an earlier state has left.
    fs::create_dir_all(store.file("archive/old")).unwrap();
    fs::write(store.file("archive/old/checkpoint"), "an earlier one").unwrap();
    ends(&shell, "ledger archive old --out s3://backups/archive", 2, "not empty");
    fs::write(store.file("archive/UPLOADING"), "").unwrap();
    done(&shell, "ledger archive old --out s3://backups/archive");
    assert!(!cluster.path().join("old.unfinished").exists() && !store.file("archive/UPLOADING").exists());
    fs::write(store.file("archive/UPLOADING"), "").unwrap();
    ends(&shell, "ledger archive old --out s3://backups/archive", 2, "holds an archived ledger");
    let leaves = store.file("archive/old/leaves.jsonl");
    let truncate = |bytes: Vec<u8>| bytes[..1_000].to_vec();
    changed(&leaves, truncate, || drop(ends(&shell, &drop_line("s3://backups/archive"), 10, "leaves.jsonl")));
    done(&shell, &drop_line("s3://backups/archive"));
    ends(&shell, "get -l old last --raw", 0, "value");
    changed(&leaves, truncate, || drop(ends(&shell, "get -l old never", 1, "cannot be read")));

    let bucket = Bucket::from_variables(
        quorate_s3_server::variables(&store.endpoint, ACCESS_KEY, SECRET_KEY),
        BUCKET,
        "archive",
    )
    .unwrap();
    let export = Export::open_in(Arc::new(bucket)).unwrap();
    let last = [(LogIndex::new(5), 0)].into();
    let removal = export.remove_values(&LedgerName::new(OLD).unwrap(), &last, b"", None).unwrap();
    assert!(matches!(removal, Removal::Done { removed: 1 }), "{removal:?}");
    ends(&shell, "get -l old last", 1, "may have been erased through the trail");
    ends(&shell, "history -l old last", 1, "the archive at s3://backups/archive lacks the value");
    ends(&shell, "tx -l old 5", 0, "last");
    ends(&shell, &drop_line("s3://backups/archive"), 10, "is missing, and no operation erased it");
}
