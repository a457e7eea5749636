//! Tokens as providers issue them: their algorithms, lifetimes and audiences, and what happens when they expire.

use std::fs;

use quorate_tests::{clock::wait_until, provider::Provider, shell::Shell};
use serde_json::json;

use super::support::{ISSUER_URL, TokenSigner, machine, node, ok, operator, restore, run, says};
use crate::access::{closed, done};

fn with_token(shell: &Shell, token: String) -> Shell {
    shell.clone().with("QUORATE_ID_TOKEN", token)
}

#[test]
fn every_algorithm_and_every_choice_of_audience_logs_in_without_a_denial() {
    let Some(mut provider) = Provider::start() else { return };
    let mut cluster = closed();
    let (operator, job) = (operator(&cluster), machine(&cluster, "job"));
    ok(
        &operator,
        &format!(
            "access issuer add ci --url {}/ --audience own --name job --claim repository=team/app",
            provider.url
        ),
    );
    ok(&operator, "access grant job --role notary --ledger default");
    for algorithm in ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"] {
        ok(&with_token(&job, provider.ask(&format!("team/app own {algorithm}"))), "login");
    }
    let url = format!("{}/actions?version=2", provider.url);
    let github =
        job.clone().with("ACTIONS_ID_TOKEN_REQUEST_URL", &url).with("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "job");
    let command = format!(
        r#"curl -sfG -H 'Authorization: Bearer job' --data-urlencode "audience=$AUDIENCE" '{url}' | cut -d'"' -f4"#
    );
    for option in ["--key-in-audience", "--no-key-in-audience"] {
        ok(&operator, &format!("access issuer add ci {option}"));
        ok(&github, "login");
        done(job.clone().with("PATH", "/usr/bin:/bin").run(["login", "--token-command", &command]));
        ok(&job, "put k v");
    }
    // A node writes its denials when it stops.
    for id in 1..=3 {
        cluster.terminate(id);
        cluster.start_node(id);
        cluster.wait_ready();
    }
    assert_eq!(ok(&operator, "scan -l _audit --prefix denials/ -o json").document()["items"], json!([]));
}

#[test]
fn two_clusters_with_one_url_have_year_long_tokens_that_outlast_a_restart_but_not_a_restore() {
    let mut cluster = node();
    let (operator, signers) = (operator(&cluster), [TokenSigner::new(), TokenSigner::new()]);
    let jobs = [("prod", &signers[0]), ("dev", &signers[1])].map(|(name, signer)| {
        signer.write_keys(&cluster, "keys.json");
        ok(&operator, &format!("access issuer add {name} --url {ISSUER_URL} --audience q --keys-file keys.json --name {name} --claim sub=sa"));
        ok(&operator, &format!("access grant {name} --role notary --ledger default"));
        let job = with_token(&machine(&cluster, name), signer.token("sa", "q", 365 * 86_400));
        assert_eq!(ok(&job, "login -o json").document()["principal"], name);
        job
    });
    cluster.kill_all();
    cluster.start_all();
    ok(&jobs[0], "put k v");
    let token = jobs[0].variables().pop().unwrap().1.into_string().unwrap();
    says(&with_token(&machine(&cluster, "thief"), token), "login", 2, "tied to another key");
    ok(&operator, "access issuer remove dev");
    says(&jobs[1], "put k v", 1, "no longer accepts this login");

    ok(&operator, "backup create --out backup");
    let restored = restore(&cluster, &[]);
    let (operator, job) = (super::support::operator(&restored), machine(&restored, "job"));
    assert!(ok(&operator, "access issuer list").stdout.contains("quorate access issuer enable prod"));
    assert_ne!(run(&with_token(&job, signers[0].token("sa", "q", 600)), "login").code, 0);
    ok(&operator, "access issuer enable prod");
    ok(&with_token(&job, signers[0].token("sa", "q", 600)), "login");
}

#[test]
fn a_login_is_renewed_from_its_file_and_otherwise_says_what_to_do() {
    let (cluster, signer) = (node(), TokenSigner::new());
    let (operator, job) = (operator(&cluster), machine(&cluster, "job"));
    signer.write_keys(&cluster, "keys.json");
    ok(
        &operator,
        &format!(
            "access issuer add ci --url {ISSUER_URL} --audience q --keys-file keys.json --name job --claim sub=sa"
        ),
    );
    ok(&operator, "access grant job --role notary --ledger default");
    fs::write(cluster.path().join("token"), signer.token("sa", "q", 6)).unwrap();
    ok(&job, "login --token-file token");
    wait_until("the login expires", || run(&job, "get k").stderr.contains("the login expired"));
    says(&job, "put k v", 1, "no newer token is available");
    says(&job, "put k v -o json", 1, r#""reason":"unauthenticated""#);
    fs::write(cluster.path().join("token"), signer.token("sa", "q", 600)).unwrap();
    ok(&job, "put k v");
    ok(&job, "login --token-file token");

    fs::write(
        cluster.path().join("keys.json"),
        r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"AA","d":"AA"}]}"#,
    )
    .unwrap();
    says(&operator, "access issuer add ci --keys-file keys.json", 2, "contains a private key");
    says(&operator, "access issuer remove ci --name other", 4, "has no rule for other");
}
