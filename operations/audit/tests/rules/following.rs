//! An audit passes an honest ledger, resumes where it stopped, and reports what does not follow.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use quorate_audit::{
    AuditError, AuditedLedger, Bounds, Event, Finding, FollowError, Service, ServiceConfig, ServiceError,
    SigstoreConfig, all_ledgers, ensure_witness_key,
};
use quorate_client::{Checkpoint, Client, Policy, Revision, SignedNote, Transaction};
use quorate_core::name::LedgerName;
use quorate_core::system::access::Role;
use quorate_memory::MemoryCluster;
use quorate_sigstore::Setup;

/// Ends a test whose condition never holds.
const LIMIT: Duration = Duration::from_secs(30);

fn config(directory: &Path) -> ServiceConfig {
    ServiceConfig {
        directory: directory.to_owned(),
        ledgers: vec![LedgerName::new("default").unwrap()],
        new_ledgers: false,
        trail: None,
        signatures: true,
        allow_dropped: false,
        once: true,
        values: true,
        compare_every: Duration::from_millis(20),
        bounds: Bounds::default(),
        witness: None,
        sigstore: None,
    }
}

/// Returns the log index at which the audit of the last ledger began, and the audited ledgers.
async fn audit(client: &Client, config: ServiceConfig) -> Result<(u64, Vec<AuditedLedger>), ServiceError> {
    let start = Cell::new(u64::MAX);
    let note_start = |event: Event<'_>| {
        if let Event::Opened { next, .. } = event {
            start.set(next.get());
        }
    };
    let audited = Service::open(client, config, note_start).await?.run(|_| ()).await?;
    Ok((start.get(), audited))
}

async fn commit(client: &Client, transaction: Transaction) -> Checkpoint {
    let committed = client.ledger("default").commit(transaction).await.unwrap();
    committed.checkpoint.unwrap().checkpoint().clone()
}

fn finding(error: ServiceError) -> Finding {
    if let ServiceError::Ledger { source, .. } = &error
        && let FollowError::Audit { source, .. } = &**source
        && let AuditError::Finding(finding) = &**source
    {
        return finding.clone();
    }
    panic!("not a finding: {error}");
}

#[tokio::test]
async fn an_audit_recomputes_the_root_and_resumes_where_it_stopped() {
    let client = MemoryCluster::new().client();
    let directory = tempfile::tempdir().unwrap();
    let mut previous_size = 0;
    for transaction in [
        Transaction::new().put("a", "1").put("b", "1"),
        Transaction::new().put("a", "2").delete("b"),
        Transaction::new().erase("a", Revision::FIRST).put("b", "2"),
    ] {
        let checkpoint = commit(&client, transaction).await;
        let (start, audited) = audit(&client, config(directory.path())).await.unwrap();
        assert_eq!(start, previous_size);
        assert_eq!((audited[0].followed.size, audited[0].followed.root), (checkpoint.size, checkpoint.root));
        previous_size = checkpoint.size.get();
    }

    // A new audit finds a value missing, and must accept the proof of its erasure.
    let ledgers = all_ledgers(&client).await.unwrap();
    let everything = ServiceConfig { ledgers, ..config(&directory.path().join("new")) };
    let (_, audited) = audit(&client, everything).await.unwrap();
    let names: Vec<_> = audited.iter().map(|ledger| ledger.name.as_str()).collect();
    assert_eq!(names, ["_system", "default"]);
}

#[tokio::test]
async fn a_history_that_was_replaced_between_two_audits_is_a_finding() {
    // These clusters have the same keys, and a new client has not seen the other's checkpoints.
    for writes_in_fork in [1, 2] {
        let [original, fork] = [(); 2].map(|()| MemoryCluster::new().client());
        let directory = tempfile::tempdir().unwrap();
        commit(&original, Transaction::new().put("a", "original")).await;
        audit(&original, config(directory.path())).await.unwrap();
        for _ in 0..writes_in_fork {
            commit(&fork, Transaction::new().put("a", "forged")).await;
        }
        let error = audit(&fork, config(directory.path())).await.unwrap_err();
        assert!(finding(error).ledger.ends_with("/default"));
    }
}

#[tokio::test]
async fn a_write_that_damages_the_sigstore_log_is_a_finding_in_every_later_audit() {
    let client = MemoryCluster::new().client();
    let directory = tempfile::tempdir().unwrap();
    let url = "https://log.example".to_owned();
    let setup = Setup { url, directory: directory.path().join("log"), ..Setup::default() };
    setup.run(&client, "default").await.unwrap();
    let mut config = config(directory.path());
    config.sigstore = Some(SigstoreConfig { ledger: config.ledgers[0].clone(), gateways: Vec::new() });
    audit(&client, config.clone()).await.unwrap();

    let damage = client.ledger("default").commit(Transaction::new().put("sigstore/head", "x")).await.unwrap();
    for _ in 0..2 {
        let finding = finding(audit(&client, config.clone()).await.unwrap_err());
        assert_eq!(finding.index, damage.index);
        assert!(finding.what.contains("sigstore/head"), "{finding}");
    }
}

#[tokio::test]
async fn a_running_auditor_follows_new_writes_and_cosigns_for_a_policy_that_requires_it() {
    let cluster = MemoryCluster::new();
    let client = cluster.client();
    let directory = tempfile::tempdir().unwrap();
    let key = ensure_witness_key(directory.path(), "auditor.example/one").unwrap();
    let log = cluster.policy().logs().iter().find(|log| log.key().name().ends_with("/default")).cloned();
    let policy = format!("log {}\nwitness auditor {}\nquorum auditor\n", log.unwrap().key(), key.verifier());
    let policy = Policy::parse(policy).unwrap();
    let first = commit(&client, Transaction::new().put("a", "1")).await;

    let config = ServiceConfig { once: false, ..config(directory.path()) };
    let service = Service::open(&client, config, |_| ()).await.unwrap();
    let progress = service.overview().audits().remove(0).progress;
    assert!(progress.unready().is_some());
    let reach = async |checkpoint: &Checkpoint| {
        while progress.snapshot().size < checkpoint.size.get() || progress.snapshot().comparisons == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        progress.snapshot()
    };
    let observe = async {
        let note = SignedNote::parse(&reach(&first).await.note.unwrap()).unwrap();
        assert_eq!(policy.certify(note.clone()).unwrap().checkpoint(), &first);
        cluster.policy().certify(note).unwrap();

        let second = commit(&client, Transaction::new().put("b", "1")).await;
        assert_eq!(reach(&second).await.keys, 2);
        assert_eq!(progress.unready(), None);
    };
    tokio::select! {
        ended = service.run(|_| ()) => panic!("the audit ended: {ended:?}"),
        observed = tokio::time::timeout(LIMIT, observe) => observed.unwrap(),
    }
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn a_running_auditor_finds_new_ledgers_and_learns_which_are_public() {
    let cluster = MemoryCluster::new();
    let client = cluster.client();
    let directory = tempfile::tempdir().unwrap();
    let ledgers = all_ledgers(&client).await.unwrap();
    let config = ServiceConfig { ledgers, new_ledgers: true, once: false, ..config(directory.path()) };
    let service = Service::open(&client, config, |_| ()).await.unwrap();
    let overview = service.overview();
    let audit_of = |name: &str| overview.audits().into_iter().find(|audit| audit.name.as_str() == name);
    assert!(!audit_of("default").unwrap().is_public);
    let observe = async {
        until(|| audit_of("default").unwrap().is_public).await;
        cluster.create_ledger("later");
        client.ledger("later").commit(Transaction::new().put("a", "1")).await.unwrap();
        until(|| audit_of("later").is_some_and(|audit| audit.progress.snapshot().keys == 1)).await;

        cluster.close();
        until(|| !audit_of("later").unwrap().is_public).await;
        cluster.grant("anonymous", Role::Verifier);
        until(|| audit_of("default").unwrap().is_public).await;
    };
    tokio::select! {
        ended = service.run(|_| ()) => panic!("the audit ended: {ended:?}"),
        observed = tokio::time::timeout(LIMIT, observe) => observed.unwrap(),
    }
}
