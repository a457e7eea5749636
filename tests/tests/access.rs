//! Who may do what, in whole clusters: a build machine from its key to its revocation, a cluster that is closed while programs
//! write to it, and keys that are worth nothing in a restored one.

use std::{collections::BTreeSet, process::Command, time::Duration};

use futures::StreamExt as _;
use quorate_client::{ApiKey, Client, Error, LogIndex, Policy, Transaction};
use quorate_tests::{
    clock::now,
    cluster::{Cluster, binary},
    drill::code_lines,
    house,
    shell::{Ran, Shell},
    writer::Writers,
};

/// How soon an open stream ends once its caller may no longer have it: a second or two, and time for a loaded machine.
const ENDS_WITHIN: Duration = Duration::from_secs(30);

/// A running cluster that serves only those whom it knows.
pub(crate) fn closed() -> Cluster {
    let mut cluster = prepare_closed();
    cluster.start_all();
    cluster
}

/// The files of such a cluster.
pub(crate) fn prepare_closed() -> Cluster {
    Cluster::made_by(3, |out| {
        let mut init = Command::new(binary());
        init.args(["init", "--name", "test.example/closed", "--out"]).arg(out);
        init
    })
}

/// A running cluster that was restored from a backup of this one.
pub(crate) fn restored(cluster: &Cluster) -> Cluster {
    done(Shell::of(cluster).run(["backup", "create", "--out", "backup"]));
    let backup = cluster.path().join("backup");
    let mut restored = Cluster::made_by(3, |out| {
        let mut restore = Command::new(binary());
        restore
            .args(["backup", "restore", "--policy", &cluster.policies()])
            .arg(&backup)
            .arg("--out")
            .arg(out);
        restore
    });
    restored.start_all();
    restored
}

#[track_caller]
pub(crate) fn done(ran: Ran) -> Ran {
    assert_eq!(ran.code, 0, "{}{}", ran.stdout, ran.stderr);
    ran
}

#[track_caller]
pub(crate) fn refused(ran: &Ran, reason: &str) {
    assert_eq!(ran.code, 1, "{}{}", ran.stdout, ran.stderr);
    let last = ran.stderr.lines().last().unwrap_or_default();
    assert!(last.contains(&format!("\"reason\":\"{reason}\"")), "not {reason}: {last}");
}

/// A client that says who it is by this key.
pub(crate) fn client(cluster: &Cluster, key: &str) -> Client {
    let policy = std::fs::read(cluster.path().join("client/_system.policy")).unwrap();
    let client = Client::builder().endpoints(cluster.endpoints()).ca_pem(cluster.authority_pem());
    let key: ApiKey = key.parse().unwrap();
    client.policy(Policy::parse(policy).unwrap()).api_key(key).timeout(ENDS_WITHIN).build().unwrap()
}

/// Adds a principal, and gives its API key.
pub(crate) fn add(operator: &Shell, name: &str, role: &str, ledger: &str) -> String {
    let ran = done(operator.run(["access", "add", name, "--role", role, "--ledger", ledger, "-o", "json"]));
    ran.document()["api_key"].as_str().unwrap().to_owned()
}

#[test]
fn a_build_machine_notarizes_where_it_may_and_nowhere_else() {
    let cluster = closed();
    // The first client is known by the certificate beside the policies.
    let first = Shell::of(&cluster);
    let operator = first.clone().operator();
    done(first.run(["ledger", "create", "builds"]));
    let added = "access add ci --role notary --ledger builds --expires-in 90d --out ci.key";
    done(operator.run(added.split(' ')));

    // The build machine has the policies and the key, but not the first client's certificate.
    let machine = cluster.path().join("machine");
    std::fs::create_dir(&machine).unwrap();
    for file in ["default.policy", "_system.policy"] {
        std::fs::copy(cluster.path().join("client").join(file), machine.join(file)).unwrap();
    }
    let policies = "machine/default.policy,machine/_system.policy";
    let nobody =
        first.clone().with("QUORATE_POLICY", policies).with("QUORATE_CONFIG", "machine/contexts.toml");
    refused(&nobody.run(["get", "a", "-o", "json"]), "unauthenticated");
    refused(&nobody.run(["status", "-o", "json"]), "unauthenticated");
    let login = done(nobody.run(["login", "--api-key-file", "ci.key", "-o", "json"])).document();
    assert_eq!((&login["principal"], &login["context"]), (&"ci".into(), &"closed".into()));

    // From here on the context knows who it is.
    let ci = nobody;
    std::fs::write(cluster.path().join("artifact"), "1").unwrap();
    done(ci.run(["notarize", "artifact", "-l", "builds"]));
    done(ci.run(["authenticate", "artifact", "-l", "builds", "--author", "ci"]));
    assert_eq!(ci.run(["authenticate", "artifact", "-l", "builds", "--author", "other"]).code, 4);
    refused(&ci.run(["notarize", "artifact", "-l", "default", "-o", "json"]), "not_permitted");
    refused(&ci.run(["access", "list", "-o", "json"]), "operator_only");

    done(ci.run(["logout"]));
    refused(&ci.run(["get", "a", "-l", "builds", "-o", "json"]), "unauthenticated");
    let key = std::fs::read_to_string(cluster.path().join("ci.key")).unwrap();
    let by_variable = ci.with("QUORATE_API_KEY", key);
    done(by_variable.run(["authenticate", "artifact", "-l", "builds"]));
    done(operator.run(["access", "revoke", "ci", "--all"]));
    refused(&by_variable.run(["authenticate", "artifact", "-l", "builds", "-o", "json"]), "unauthenticated");
}

/// What an administrator does by these pages, line by line.
#[test]
fn the_commands_of_the_page_on_permissions_work() {
    let pages = ["permissions.md", "operations/login.md", "ci.md"];
    let page =
        pages.map(|page| std::fs::read_to_string(house::root().join("docs").join(page)).unwrap()).concat();
    let page = page.replace("\\\n", "");
    let cluster = closed();
    std::fs::copy(cluster.path().join("client/authority.crt"), cluster.path().with_file_name("corp-ca.crt"))
        .unwrap();
    let operator = Shell::of(&cluster).operator();
    let mut ran = BTreeSet::new();
    for (_, line) in code_lines(&page).into_iter().filter(|(kind, _)| *kind == "sh @administrator") {
        // The shell has the operator's certificate already.
        if !line.starts_with("export ") && ran.insert(line) {
            done(operator.script(line));
        }
    }
    assert!(ran.len() >= 5, "{ran:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_closed_while_a_program_with_a_key_writes() {
    let cluster = Cluster::start(3);
    let anybody = Shell::of(&cluster);
    let operator = anybody.clone().operator();
    assert_eq!(done(anybody.run(["status", "-o", "json"])).document()["closed"], false);
    let key = add(&operator, "writer", "notary", "default");
    let writers = Writers::start(client(&cluster, &key), 2);
    writers.wait_for_more(20).await;
    done(anybody.run(["put", "before", "1"]));

    let unanswered = operator.run(["access", "close"]);
    assert_eq!(unanswered.code, 2, "nobody said yes: {}", unanswered.stderr);
    assert!(unanswered.stderr.contains("127.0.0.1 would lose access"), "{}", unanswered.stderr);
    let closed = done(operator.run(["access", "close", "--yes", "-o", "json"])).document();
    assert_eq!(closed["closed"], true);
    refused(&anybody.run(["put", "after", "1", "-o", "json"]), "unauthenticated");
    writers.wait_for_more(writers.count() + 50).await;
    let acknowledged = writers.stop().await;
    assert!(acknowledged.len() > 70, "the program was interrupted");

    done(operator.run(["access", "open"]));
    done(anybody.run(["put", "after", "1"]));
}

/// Waits until a subscription ends, and gives the error.
async fn end_of(client: &Client, since: impl FnOnce()) -> Error {
    let ledger = client.ledger("default");
    let mut stream = ledger.subscribe(LogIndex::new(0)).stream();
    stream.next().await.unwrap().unwrap();
    since();
    let (start, mut last) = (now(), None);
    while last.is_none() {
        let next = tokio::time::timeout(ENDS_WITHIN, stream.next()).await;
        last = next.unwrap_or_else(|_| panic!("it still runs after {:?}", now() - start)).unwrap().err();
    }
    last.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_ends_when_its_key_does_and_a_restored_cluster_knows_no_old_key() {
    let mut cluster = closed();
    let operator = Shell::of(&cluster).operator();
    let (auditor, short) =
        (add(&operator, "auditor", "reader", "*"), "access key auditor --expires-in 10s -o json");
    done(operator.run(["put", "k", "v"]));
    let short = done(operator.run(short.split(' '))).document()["api_key"].as_str().unwrap().to_owned();

    let expired = end_of(&client(&cluster, &short), || ()).await;
    assert_eq!(expired.denial(), Some("unauthenticated"), "{expired}");
    let reader = client(&cluster, &auditor);
    let revoke = "access revoke auditor --role reader --ledger *";
    let revoked = end_of(&reader, || drop(done(operator.run(revoke.split(' '))))).await;
    assert_eq!(revoked.denial(), Some("not_permitted"), "{revoked}");

    let notary = add(&operator, "notary", "notary", "*");
    cluster.kill_all();
    cluster.start_all();
    let write = || Transaction::new().put("after", "a restart");
    client(&cluster, &notary).ledger("default").commit(write()).await.unwrap();

    let restored = restored(&cluster);
    let refused = client(&restored, &notary).ledger("default").commit(write()).await.unwrap_err();
    assert_eq!(refused.denial(), Some("unauthenticated"), "{refused}");
    done(Shell::of(&restored).run(["put", "k", "w"]));
    // Names and roles stay; they need new keys.
    let again = done(Shell::of(&restored).operator().run("access key notary -o json".split(' ')));
    let again = again.document()["api_key"].as_str().unwrap().to_owned();
    client(&restored, &again).ledger("default").commit(write()).await.unwrap();
}

/// What each role is for works with it, and with no more.
#[test]
fn every_tool_needs_no_more_than_its_role() {
    let cluster = closed();
    let operator = Shell::of(&cluster).operator();
    done(operator.run(["put", "k", "v"]));
    let machine = cluster.path().join("machine");
    std::fs::create_dir(&machine).unwrap();
    for file in ["default.policy", "_system.policy"] {
        std::fs::copy(cluster.path().join("client").join(file), machine.join(file)).unwrap();
    }
    let policies = "machine/default.policy,machine/_system.policy";
    for (role, commands) in [
        ("verifier", &["checkpoint", "status", "ledger list"][..]),
        ("auditor", &["audit --dir audit --once --all-ledgers", "status"][..]),
        (
            "reader",
            &["get k", "scan", "history k", "watch --since 0 --limit 1", "backup create --out copy"][..],
        ),
        ("writer", &["put mine v", "bench put --clients 2 --duration 1s --warm-up 0s"][..]),
        (
            "notary",
            &[
                "notarize k",
                "authenticate k",
                "bench mixed --keys 1000 --clients 2 --duration 1s --warm-up 0s",
            ][..],
        ),
    ] {
        let key = add(&operator, role, role, "*");
        let shell = Shell::of(&cluster).with("QUORATE_POLICY", policies).with("QUORATE_API_KEY", key);
        std::fs::write(cluster.path().join("k"), role).unwrap();
        for command in commands {
            let ran = shell.run(command.split(' '));
            assert_eq!(ran.code, 0, "{role} {command}: {}{}", ran.stdout, ran.stderr);
        }
        if role != "reader" && role != "notary" {
            refused(&shell.run(["get", "k", "-o", "json"]), "not_permitted");
        }
    }
    // On its own machine, a node examines the cluster as that node.
    let doctor = Shell::of(&cluster).run(["doctor", "--config", "node-1/quorate.toml", "-o", "json"]);
    let findings = doctor.document()["findings"].to_string();
    assert!(findings.contains("access control is enabled: only known principals are served"), "{findings}");
}

/// `QUORATE_PREVIOUS_BIN` names the program of a release without permissions.
#[test]
fn nobody_gets_a_role_while_an_older_node_runs() {
    let Some(old) = std::env::var_os("QUORATE_PREVIOUS_BIN") else {
        return quorate_tests::skip::skip(
            "QUORATE_PREVIOUS_BIN does not name a release without access control",
            &[],
        );
    };
    let mut cluster = Cluster::made_by(3, |out| {
        let mut init = Command::new(&old);
        init.args(["init", "--name", "test.example/mixed", "--out"]).arg(out);
        init
    });
    (1..=2).for_each(|id| cluster.start_node(id));
    cluster.start_node_by(3, &mut Command::new(&old));
    cluster.wait_ready();
    let operator = Shell::of(&cluster).operator();
    // An older leader does not know the call. Where node 1 leads already, this changes nothing.
    operator.run(["member", "transfer", "1"]);
    let add = || operator.run("access add ci --role notary --ledger default -o json".split(' '));
    refused(&add(), "nodes_too_old");
    cluster.kill(3);
    cluster.start_node(3);
    cluster.wait_ready();
    let start = now();
    while add().code != 0 {
        assert!(now() - start < ENDS_WITHIN, "every node is new, and it is still refused");
    }
}
