//! Cosigner keys outside the nodes, as docs/operations/keys.md has it: in SoftHSM, and in the agent of OpenSSH.

use std::{
    fs,
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use quorate_client::{Error, Micros, Transaction};
use quorate_net::agent::protocol::{self, Answer};
use quorate_tests::{
    clock::{micros_from_now, now},
    cluster::{Cluster, binary},
    http, process,
    shell::{Shell, operate},
    skip::{NO_SKIP, skip},
};

const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";

/// A signer that this test started. Killed when it is dropped.
struct Signer(Child);

impl Signer {
    fn start(command: &mut Command, socket: &Path) -> Self {
        let signer = Self(command.arg(socket).stdout(Stdio::null()).spawn().unwrap());
        until("the signer listens", || UnixStream::connect(socket).is_ok());
        signer
    }

    fn of_token(shell: &Shell) -> Self {
        let mut command = Command::new(binary());
        Self::start(command.envs(shell.variables()).args(["signer", "serve", "--socket"]), &socket(shell))
    }
}

impl Drop for Signer {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn socket(shell: &Shell) -> PathBuf {
    shell.dir().join("signer")
}

#[track_caller]
fn until(what: &str, is_so: impl Fn() -> bool) {
    let begun = now();
    while !is_so() {
        assert!(begun.elapsed() < Duration::from_secs(30), "in vain: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Runs a line in the cluster's folder, which has to end with this code; gives all that it printed.
#[track_caller]
fn sh(shell: &Shell, line: &str, code: i32) -> String {
    let ran = shell.script(&format!("cd cluster && {line}"));
    assert_eq!(ran.code, code, "{line}: {}{}", ran.stdout, ran.stderr);
    ran.stdout + &ran.stderr
}

/// A shell with an empty token of its own.
fn with_token(cluster: &Cluster) -> Option<Shell> {
    if ![MODULE, "/usr/bin/ssh-agent"].iter().all(|file| Path::new(file).exists()) {
        skip("softhsm2 or openssh-client is not installed", &[NO_SKIP]);
        return None;
    }
    let shell = Shell::of(cluster)
        .with("SOFTHSM2_CONF", cluster.path().join("softhsm.conf"))
        .with("QUORATE_PKCS11_MODULE", MODULE)
        .with("QUORATE_PKCS11_TOKEN", "quorate")
        .with("QUORATE_PKCS11_PIN_FILE", cluster.path().join("pin"));
    sh(&shell, "mkdir tokens && echo directories.tokendir = $PWD/tokens > softhsm.conf", 0);
    sh(&shell, "softhsm2-util --init-token --free --label quorate --pin 4711-pin --so-pin 12345678", 0);
    sh(&shell, r"umask 077 && printf '4711-pin\r\n' > pin", 0);
    Some(shell)
}

fn move_key_of_node_1(cluster: &Cluster, shell: &Shell) {
    sh(shell, "quorate signer import node-1/keys/cosigner.key > node-1/keys/cosigner.pub", 0);
    cluster.configure(1, |text| {
        text.replace("cosigner.key\"", "cosigner.pub\"\ncosigner_agent = \"../signer\"")
    });
    sh(shell, "rm node-1/keys/cosigner.key", 0);
}

/// Waits until node 1 is ready, and says this.
#[track_caller]
fn says(cluster: &Cluster, words: &str) {
    until(words, || {
        let answer = http::get(cluster.nodes[&1].http, "/readyz");
        answer
            .is_ok_and(|answer| answer.status == 200 && String::from_utf8_lossy(&answer.body).contains(words))
    });
}

/// A write that is believed only with the cosignatures of so many nodes.
async fn write(cluster: &Cluster, cosigners: usize) {
    let client = cluster.client_by(cluster.policy_of_all(cosigners), &format!("trust-{cosigners}"));
    client.ledger("default").commit(Transaction::new().put("key", "value")).await.unwrap();
}

async fn sign_wrongly(listener: tokio::net::UnixListener) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        while protocol::receive(&mut stream).await.is_ok() {
            protocol::send(&mut stream, &Answer::Signature([7; 64]).encode()).await.ok();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_moves_into_a_token_and_the_cluster_outlasts_its_signer() {
    let mut cluster = Cluster::start(3);
    let Some(shell) = with_token(&cluster) else { return };
    move_key_of_node_1(&cluster, &shell);
    cluster.terminate(1);
    cluster.start_node(1);
    says(&cluster, "cannot be reached");
    operate(&cluster, &["member", "transfer", "1"]);
    write(&cluster, 2).await;
    assert!(sh(&shell, "quorate status", 0).contains("it does not cosign: the signer at"));
    let found = sh(&shell, "quorate doctor --config node-1/quorate.toml", 1);
    assert!(
        found.contains("fail signer: ") && found.contains("limitation: docs/operations/keys.md"),
        "{found}"
    );
    assert_eq!(cluster.metric(1, &["quorate_signer_failing"]), 1);

    let liar = tokio::spawn(sign_wrongly(tokio::net::UnixListener::bind(socket(&shell)).unwrap()));
    says(&cluster, "made a wrong signature");
    write(&cluster, 2).await;
    liar.abort();
    liar.await.unwrap_err();

    let signer = Signer::of_token(&shell);
    write(&cluster, 3).await;
    says(&cluster, "ok\n");

    process::send(signer.0.id(), "STOP");
    write(&cluster, 2).await;
    says(&cluster, "gave no answer");
    process::send(signer.0.id(), "CONT");
    write(&cluster, 3).await;

    sh(&shell, "mv tokens unplugged && mkdir tokens", 0);
    says(&cluster, "refused; its log");
    sh(&shell, "mv unplugged/* tokens", 0);
    write(&cluster, 3).await;

    for reason in ["away", "wrong", "timeout", "refused"] {
        assert!(cluster.metric(1, &["quorate_signer_failures_total", reason]) > 0, "{reason}");
    }
    let logs = sh(&shell, "cat node-?.log", 0);
    assert!(logs.contains("this node does not cosign") && logs.contains("this node cosigns again"));
    assert!(!logs.contains("refused a cosignature"), "{logs}");
    assert_eq!(cluster.metric_of_all(&["quorate_evidence_files"]), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_join_with_keys_that_they_never_see() {
    let mut cluster = Cluster::start(1);
    let Some(shell) = with_token(&cluster) else { return };
    sh(&shell, "quorate signer generate > signer.pub", 0);
    let _token = Signer::of_token(&shell);
    let _agent = Signer::start(Command::new("ssh-agent").args(["-D", "-a"]), &cluster.path().join("agent"));
    sh(
        &shell,
        "ssh-keygen -t ed25519 -N '' -f key && SSH_AUTH_SOCK=agent ssh-add key && mv key.pub agent.pub",
        0,
    );
    // OpenSSH as the client of our signer.
    sh(&shell, "export SSH_AUTH_SOCK=signer && ssh-add -T signer.pub && ssh-add -L | grep -Ff signer.pub", 0);
    for (own, other) in [("signer", "agent"), ("agent", "signer")] {
        let (id, invited) = cluster.invite();
        let join = format!(
            "quorate join --invite {} --dir node-{id} --cosigner-agent {own}",
            invited.file.display()
        );
        assert!(
            sh(&shell, &format!("{join} --cosigner-key {other}.pub"), 2).contains("does not have the key")
        );
        sh(&shell, &format!("{join} --cosigner-key {own}.pub && ! test -e node-{id}/keys/cosigner.key"), 0);
        cluster.joined(id, &invited);
        cluster.start_node(id);
        operate(&cluster, &["member", "add", &id.to_string(), "--promote", "--wait", "30s"]);
    }
    write(&cluster, 3).await;
}

/// Without that signature, the change of members would never end.
#[test]
fn an_epoch_that_began_without_the_signer_is_signed_after_a_restart() {
    let mut cluster = Cluster::prepare(1);
    let Some(shell) = with_token(&cluster) else { return };
    move_key_of_node_1(&cluster, &shell);
    let signer = Signer::of_token(&shell);
    cluster.start_all();
    cluster.new_node();
    drop(signer);
    for line in ["member promote 2 --wait 1s", "ledger create later"] {
        let size = || cluster.metric(1, &["quorate_ledger_size", "_system"]);
        let before = size();
        let ran = shell.clone().operator().script(&format!("quorate {line} --timeout 2s"));
        until(&ran.stderr, || size() > before);
    }
    // Until the newest checkpoint has had its turn.
    let failures = || cluster.metric(1, &["quorate_signer_failures_total"]);
    let before = failures();
    until("more tries", || failures() > before + 1);
    cluster.terminate(1);
    let _signer = Signer::of_token(&shell);
    cluster.start_node(1);
    cluster.wait_ready();
    operate(&cluster, &["member", "promote", "2", "--wait", "20s"]);
}

#[test]
fn a_removal_that_could_not_be_certified_is_refused() {
    let mut cluster = Cluster::prepare(3);
    let Some(shell) = with_token(&cluster) else { return };
    move_key_of_node_1(&cluster, &shell);
    let signer = Signer::of_token(&shell);
    cluster.start_all();
    drop(signer);
    // Until the last signature of node 1 is too old to show that it can sign.
    std::thread::sleep(Duration::from_secs(3));
    let ran = shell.operator().script("quorate member remove 3 --timeout 30s");
    assert!(ran.code != 0 && ran.stderr.contains("node 1 is not signing"), "{}", ran.stderr);
}

/// Without its signer, a leader stays as it is just after any start: nothing is certified in its memory, and its store has what the
/// founders signed.
#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_is_not_proven_by_members_that_were_replaced() {
    let mut cluster = Cluster::start(3);
    let Some(shell) = with_token(&cluster) else { return };
    let ledger = cluster.client("trust").ledger("default");
    let not_after = Micros::new(micros_from_now(Duration::from_secs(600)));
    let request = Transaction::new().put("key", "value").idempotency_key("once").not_after(not_after);
    let first = ledger.commit(request.clone()).await.unwrap();
    for old in [3, 2] {
        let new = cluster.new_node();
        operate(&cluster, &["member", "replace", &old.to_string(), "--by", &new.to_string()]);
        cluster.kill(old);
        ledger.commit(Transaction::new().put("key", "later")).await.unwrap();
    }
    move_key_of_node_1(&cluster, &shell);
    cluster.terminate(1);
    cluster.kill(5);
    cluster.start_node(1);
    says(&cluster, "cannot be reached");
    operate(&cluster, &["member", "transfer", "1"]);

    let error = ledger.commit(request.clone().timeout(Duration::from_secs(3))).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { .. }), "{error}");
    let _signer = Signer::of_token(&shell);
    let again = ledger.commit(request.timeout(Duration::from_secs(30))).await.unwrap();
    assert_eq!((again.known, again.index), (true, first.index));
}

#[test]
fn mistakes_are_named_and_change_nothing() {
    let cluster = Cluster::prepare(2);
    let Some(shell) = with_token(&cluster) else { return };
    let key = sh(&shell, "quorate -q signer import node-1/keys/cosigner.key", 0);
    let _signer = Signer::of_token(&shell);
    sh(&shell, "umask 077 && echo 4711-other > other", 0);
    for (line, code, words) in [
        ("generate", 1, "already"),
        ("import node-2/keys/cosigner.key", 1, "already"),
        ("import pin", 2, "cosigner.key"),
        ("public-key --pin-file other", 2, "refused the PIN"),
        ("public-key --token other", 1, "there are [\"quorate\"]"),
        ("public-key --key other", 1, "no Ed25519 key"),
        ("public-key --module ./pin", 1, "PKCS#11 library"),
        ("serve --socket pin", 1, "a file is there"),
        ("serve --socket signer", 1, "another signer"),
        ("import node-1/keys/cosigner.key", 0, &key),
    ] {
        let said = sh(&shell, &format!("quorate signer {line}"), code);
        assert!(said.contains(words) && !said.contains("4711-"), "{line}: {said}");
    }
    assert_eq!(sh(&shell, "stat -c %a signer", 0), "660\n");
    let refusal = || String::from_utf8(cluster.run_node(2).stderr).unwrap();
    cluster.configure(2, |text| text.replace("[keys]", "[keys]\ncosigner_agent = \"../signer\""));
    assert!(refusal().contains("keys.cosigner names a public key"));
    fs::write(cluster.path().join("node-2/keys/cosigner.key"), key).unwrap();
    assert!(refusal().contains("not the cosigner key of node 2"));
}
