//! A person logs in through a real identity provider, and has the roles of their groups for as long as they are a member.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    process::Stdio,
    time::Duration,
};

use quorate_tests::{clock::wait_until, cluster::Cluster, process, provider::Provider, shell::Shell};
use serde_json::json;

use super::support::{machine, node, ok, operator, run, says};
use crate::access::done;

const LIMIT: Duration = Duration::from_secs(40);

fn log_in(shell: &Shell, provider: &mut Provider, person: &str) {
    let mut login = shell
        .command(["login"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(login.stderr.take().unwrap()).lines().map(Result::unwrap);
    let prompt = lines.next().unwrap();
    assert!(prompt.contains(&format!("open {}/device", provider.url)), "{prompt}");
    provider.ask(&format!("confirm {person} {}", prompt.rsplit(' ').next().unwrap()));
    let rest: Vec<_> = lines.collect();
    assert!(login.wait().unwrap().success(), "{rest:?}");
}

/// Developers write to `builds`, and release managers to `releases`. Both read `default`.
fn company(provider: &Provider) -> Cluster {
    let cluster = node();
    let operator = operator(&cluster);
    for (name, group, ledger) in
        [("developers", "eng", "builds"), ("release-managers", "release", "releases")]
    {
        ok(
            &operator,
            &format!(
                "access issuer add sso --url {} --client-id quorate --name {name} --claim groups={group}",
                provider.url
            ),
        );
        ok(&operator, &format!("ledger create {ledger}"));
        ok(&operator, &format!("access grant {name} --role notary --ledger {ledger}"));
    }
    cluster
}

#[test]
fn a_provider_can_require_pkce_and_a_client_secret() {
    let Some(mut provider) = Provider::start() else { return };
    let cluster = node();
    let (operator, person) = (operator(&cluster), machine(&cluster, "laptop"));
    let rule = "--client-id strict --name developers --claim groups=eng";
    ok(&operator, &format!("access issuer add sso --url {} {rule}", provider.url));
    ok(&operator, "access grant developers --role notary --ledger default");
    says(&person, "login", 2, "invalid_client");

    let add = "access issuer add sso --public-client-secret secret";
    fs::write(cluster.path().join("secret"), "\n").unwrap();
    says(&operator, add, 2, "does not contain just a client secret");
    fs::write(cluster.path().join("secret"), "\u{feff}made-up\r\n").unwrap();
    says(&operator, add, 0, "anyone who can reach this cluster can now read the client secret");
    provider.ask("groups ada eng");
    log_in(&person, &mut provider, "ada");
    // Each renewal needs the secret, and the refresh token that the one before has saved.
    wait_until("the login has been renewed twice", || {
        ok(&person, "put k v");
        ok(&operator, "access logins -o json").document()["logins"].as_array().unwrap().len() > 2
    });
}

#[test]
fn a_command_that_ends_during_a_renewal_keeps_the_new_refresh_token() {
    let Some(mut provider) = Provider::start() else { return };
    let cluster = company(&provider);
    let (operator, person) = (operator(&cluster), machine(&cluster, "laptop"));
    provider.ask("groups ada eng");
    log_in(&person, &mut provider, "ada");
    let mut watch = person.command("watch -l builds --since 0 --limit 2".split(' '));
    let mut watch = watch.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    // Once it prints, the command is past the renewal that it awaits at its start.
    ok(&operator, "put first v -l builds");
    lines.next().unwrap().unwrap();

    provider.ask("hold");
    ok(&operator, "put last v -l builds");
    // This is the time in which a command that does not wait would exit.
    std::thread::sleep(Duration::from_secs(1));
    provider.ask("release");
    assert!(process::wait(&mut watch, LIMIT));

    let logins = || ok(&operator, "access logins -o json").document()["logins"].as_array().unwrap().len();
    let before = logins();
    wait_until("the login has been renewed again", || {
        ok(&person, "put k v -l builds");
        logins() > before
    });
}

#[test]
fn a_person_logs_in_writes_is_named_in_the_trail_and_loses_access_with_the_group() {
    let Some(mut provider) = Provider::start() else { return };
    let mut cluster = company(&provider);
    let (operator, person) = (operator(&cluster), machine(&cluster, "laptop"));
    provider.ask("groups person-4711 eng release");
    log_in(&person, &mut provider, "person-4711");
    let mut watch = person
        .command("watch -l builds --since 0 --limit 2".split(' '))
        .stdout(Stdio::null())
        .spawn()
        .unwrap();

    ok(&person, "put k v -l builds");
    let index = ok(&person, "put k v -l releases -o json").document()["index"].as_str().unwrap().to_owned();
    let written = ok(&operator, &format!("tx {index} -l releases -o json")).document();
    assert_eq!(written["author"], "release-managers");
    let logins =
        ok(&operator, &format!("access logins --key {} -o json", written["login"].as_str().unwrap()))
            .document();
    let login = &logins["logins"][0];
    assert_eq!(
        (&login["subject"], &login["email"]),
        (&json!("person-4711"), &json!("person-4711@corp.example"))
    );
    assert_eq!(login["principals"], json!(["developers", "release-managers"]));

    // The login is renewed with the groups of the moment, and a command that is running stays logged in.
    provider.ask("groups person-4711 eng");
    wait_until("the person may no longer write releases", || {
        run(&person, "put k v -l releases").stderr.contains("may not")
    });
    assert!(watch.try_wait().unwrap().is_none());
    ok(&person, "put k w -l builds");
    assert!(process::wait(&mut watch, LIMIT) && watch.wait().unwrap().success());

    provider.ask("groups person-4711");
    wait_until("the login expires", || run(&person, "get k -l builds").stderr.contains("the login expired"));
    says(&person, "put k v -l builds", 1, "no rule of the issuer sso fits");

    // Afterwards nothing on the node says who it was, and the trail still verifies.
    let erase = "access logins --subject Person-4711@corp.example --erase";
    says(&operator, erase, 2, "--i-understand");
    ok(&operator, &format!("{erase} --i-understand Person-4711@corp.example"));
    assert_eq!(ok(&operator, "access logins -o json").document()["logins"], json!([]));
    ok(&operator, "audit --dir audit --once --all-ledgers");
    ok(&operator, "backup create --out backup");
    ok(&operator, "backup verify backup");
    let action = ok(&operator, "access changes -o json").document()["changes"][0]["record"]
        .as_str()
        .unwrap()
        .to_owned();
    says(
        &operator,
        &format!("erase -l _audit {action} --revision 1 --i-understand {action}"),
        1,
        "clients cannot write",
    );
    cluster.terminate(1);
    assert!(!fs::read_to_string(cluster.log_file(1)).unwrap().contains("4711@"));
    assert_eq!(done(operator.script("! grep -rlF person-4711 cluster/backup")).stdout, "");
}
