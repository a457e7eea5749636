//! A job of a build server logs in with a token of a real identity provider, and nobody else can use that token.

use std::{fs, process::Command};

use quorate_client::{ApiKey, Client, Error, Transaction};
use quorate_core::system::login::audience_for;
use quorate_tests::{
    cluster::{Cluster, binary},
    provider::Provider,
    shell::{Ran, Shell, operate},
};

/// A closed cluster in which the jobs of `team/app` may notarize.
fn closed(provider: &Provider, options: &[&str]) -> Cluster {
    let mut cluster = Cluster::made_by(3, |out| {
        let mut init = Command::new(binary());
        init.args(["init", "--name", "test.example/closed", "--out"]).arg(out);
        init
    });
    cluster.start_all();
    let add = ["access", "issuer", "add", "ci", "--url", &provider.url, "--name", "ci:app"];
    operate(&cluster, &[&add[..], &["--claim", "repository=team/app"], options].concat());
    operate(&cluster, &["access", "grant", "ci:app", "--role", "notary", "--ledger", "default"]);
    cluster
}

/// Somebody with a new key.
fn caller(cluster: &Cluster) -> (ApiKey, Client) {
    let key = ApiKey::generate().unwrap();
    let client = Client::builder().endpoints(cluster.endpoints()).policy(cluster.policy());
    let client = client.ca_pem(cluster.authority_pem()).api_key(key.clone()).author("ci:app");
    (key, client.build().unwrap())
}

async fn write(client: &Client) -> Result<(), Error> {
    client.ledger("default").commit(Transaction::new().put("build/1", "1")).await.map(drop)
}

#[track_caller]
fn denied<T: std::fmt::Debug>(result: Result<T, Error>, words: &str) {
    let Err(denial @ Error::Denied { .. }) = &result else { panic!("{words}: {result:?}") };
    let message = denial.to_string();
    assert!(message.contains(words), "{words} is not in: {message}");
}

/// The machine of a job, with its token in a file. It has the policies, and not the certificate that `init` put beside them.
fn machine(cluster: &Cluster, name: &str, token: &str) -> Shell {
    let home = cluster.path().join(name);
    fs::create_dir(&home).unwrap();
    fs::write(home.join("token"), format!("{token}\n")).unwrap();
    fs::write(home.join("policy"), cluster.policy().to_string()).unwrap();
    let shell = Shell::of(cluster).with("QUORATE_CONFIG", home.join("contexts.toml"));
    shell.with("QUORATE_TRUST_DIR", home.join("trust")).with("QUORATE_POLICY", home.join("policy"))
}

#[track_caller]
fn ended(ran: Ran, code: i32, words: &str) {
    assert!(
        ran.code == code && (ran.stdout + &ran.stderr).contains(words),
        "{code}, {words}: {}",
        ran.stderr
    );
}

#[test]
fn a_job_logs_in_notarizes_and_is_refused_elsewhere() {
    let Some(mut provider) = Provider::start() else { return };
    let cluster = closed(&provider, &[]);
    let issuers = operate(&cluster, &["access", "issuer", "list", "-o", "json"]).document();
    let audience = issuers["issuers"][0]["audience"].as_str().unwrap();
    let token = provider.token("team/app", audience);
    fs::write(cluster.path().join("app"), "a build").unwrap();

    let job = machine(&cluster, "job", &token);
    ended(job.run(["notarize", "app"]), 1, "does not know the caller");
    let logged_in = job.run(["login", "--token-file", "job/token", "-o", "json"]);
    assert_eq!(logged_in.code, 0, "{}", logged_in.stderr);
    assert_eq!(logged_in.document()["principal"], "ci:app");
    ended(job.run(["notarize", "app"]), 0, "app");
    ended(job.run(["authenticate", "app"]), 0, "app");
    ended(job.run(["ledger", "create", "other"]), 1, "ci:app may not");
    // The same job may log in again; another machine may not, with the same token.
    ended(job.run(["login", "--token-file", "job/token"]), 0, "ci:app");
    let thief = machine(&cluster, "thief", &token);
    ended(thief.run(["login", "--token-file", "thief/token"]), 2, "tied to another key");
    let other = machine(&cluster, "other", &provider.token("team/other", audience));
    ended(other.run(["login", "--token-file", "other/token"]), 1, "no rule");
    let elsewhere = machine(&cluster, "elsewhere", &provider.token("team/app", "somebody"));
    ended(elsewhere.run(["login", "--token-file", "elsewhere/token"]), 1, "must be for");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn where_tokens_name_their_key_nobody_else_comes_near() {
    let Some(mut provider) = Provider::start() else { return };
    let mut cluster = closed(&provider, &["--key-in-audience"]);
    let (key, job) = caller(&cluster);
    let audience = job.cluster().to_string();
    denied(write(&job).await, "does not know the caller");
    let token = provider.token("team/app", &audience_for(&audience, &key.id().unwrap()));
    assert_eq!(job.login(&key, &token).await.unwrap().principal, "ci:app");
    write(&job).await.unwrap();
    // Nobody can tie a token to a key afterwards.
    let (other, liar) = caller(&cluster);
    for token in [token, provider.token("team/app", &audience)] {
        denied(liar.login(&other, &token).await, "does not know the caller");
    }
    denied(write(&liar).await, "does not know the caller");
    // GitHub Actions gives a job its token in this way.
    let github = machine(&cluster, "github", "");
    let github =
        github.with("ACTIONS_ID_TOKEN_REQUEST_URL", format!("{}/actions?version=2&flaky", provider.url));
    ended(
        github.clone().with("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "other").run(["login"]),
        2,
        "id-token: write",
    );
    ended(github.with("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "job").run(["login"]), 0, "as ci:app");
    // Who is logged in follows from the ledger.
    cluster.kill_all();
    cluster.start_all();
    write(&job).await.unwrap();
}
