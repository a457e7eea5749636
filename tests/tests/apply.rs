//! `quorate apply` against real clusters, in sequence with the commands that change the same things.

use std::{collections::BTreeSet, fs, process::Stdio};

use quorate_admin::apply::Declaration;
use quorate_tests::{
    clock::wait_until,
    cluster::Cluster,
    drill::code_lines,
    house,
    shell::{Ran, Shell},
};
use rcgen::KeyPair;

use crate::{
    credentials::support::{ISSUER_URL, TokenSigner, machine, node, ok, operator, restore, run, says},
    hardened::support::{hardened, principal},
};

const IN_SYNC: &str = "nothing to change: the cluster matches the file\n";
const DRIFT: i32 = 6;

/// A file for the cluster `test.example/NAME`, with the files that it names.
fn file(cluster: &Cluster, name: &str, tokens: &TokenSigner) -> String {
    tokens.write_keys(cluster, "keys.json");
    fs::write(
        cluster.path().join("release.pub"),
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().public_key_pem(),
    )
    .unwrap();
    format!(
        r#"cluster = "test.example/{name}"
ledgers = [{{ name = "builds", retrust = "explicit" }}]
trails = [{{ name = "audit" }}]
signers = [{{ name = "release", key_file = "release.pub" }}]

[[principals]]
name = "ci"
roles = [{{ role = "notary", ledger = "builds" }}, {{ role = "writer", ledger = "audit" }}]

[[issuers]]
name = "jobs"
url = "{ISSUER_URL}"
audience = "q"
keys_file = "keys.json"
rules = [{{ principal = "ci", claims = ["sub=app/*"] }}]
"#
    )
}

fn save(cluster: &Cluster, text: &str) {
    fs::write(cluster.path().join("deployment.toml"), text).unwrap();
}

#[track_caller]
fn prints(ran: &Ran, code: i32, lines: &[&str]) {
    assert!(ran.code == code && lines.iter().all(|line| ran.stdout.contains(line)), "{lines:?}: {ran:?}");
}

fn size(cluster: &Cluster, ledger: &str) -> u64 {
    let note = ok(&operator(cluster), &format!("checkpoint -l {ledger} -o json")).document();
    note["size"].as_str().unwrap().parse().unwrap()
}

/// The sizes of the ledgers that `apply` writes to.
fn sizes(cluster: &Cluster) -> [u64; 3] {
    ["_system", "builds", "sigstore"].map(|ledger| size(cluster, ledger))
}

fn log_in(cluster: &Cluster, tokens: &TokenSigner, name: &str, subject: &str) -> (Shell, Ran) {
    let job = machine(cluster, name);
    let login = run(&job.clone().with("QUORATE_ID_TOKEN", tokens.token(subject, "q", 600)), "login");
    (job, login)
}

#[test]
fn a_file_sets_up_a_hardened_cluster_narrows_it_and_prunes_it() {
    let cluster = hardened(1);
    let admin = operator(&cluster);
    let tokens = TokenSigner::new();
    let text = file(&cluster, "hardened", &tokens);
    save(&cluster, &format!("\u{feff}{}", text.trim_end().replace('\n', " \r\n")));
    let before = size(&cluster, "_system");
    let preview = run(&admin, "apply deployment.toml --dry-run");
    prints(
        &preview,
        DRIFT,
        &["+ ledger builds\n", "+ trail audit\n", "? principal client: role builder on *"],
    );
    assert_eq!(size(&cluster, "_system"), before);
    assert_eq!(ok(&admin, "apply deployment.toml").stdout, preview.stdout.replace("would make", "made"));
    let applied = sizes(&cluster);
    prints(&run(&admin, "apply deployment.toml"), 0, &["(not declared)\nnothing to change\n"]);
    assert_eq!(sizes(&cluster), applied);
    assert_eq!(ok(&admin, "notary settings -l builds").stdout, "retrust: explicit\n");

    // The role on the trail follows a rotation.
    let (branch, _) = log_in(&cluster, &tokens, "branch", "app/experiment");
    ok(&admin, "trail rotate audit");
    ok(&branch, "put -l audit.trail.000002 k v");

    // Neither a command nor a file adds a rule that a stranger would match.
    says(&admin, "access issuer add jobs --name other --claim ref=main", 2, "ref=main names no owner");
    save(&cluster, &text.replace("app/*", "app*").replace("ledgers = [", "ledgers = [{ name = 'early' }, "));
    says(&admin, "apply deployment.toml", 2, "sub=app* names no owner");
    assert!(!ok(&admin, "ledger list").stdout.contains("early"));

    // A command cannot narrow a rule, but the file replaces it, even though undeclared access makes the run fail.
    says(&admin, "access issuer add jobs --name ci --claim sub=app/main", 2, "would restrict nothing");
    ok(&admin, "access grant ci --role reader --ledger default");
    save(&cluster, &text.replace("app/*", "app/main").replace("notary", "builder"));
    let narrowed = ["- issuer jobs: rule for ci if sub=app/*\n", "- principal ci: role notary on builds\n"];
    let applied = run(&admin, "apply deployment.toml");
    prints(&applied, DRIFT, &narrowed);
    assert!(applied.stderr.contains("principal ci: role reader on default"), "{applied:?}");
    assert!(!applied.stderr.contains("principal client"), "{applied:?}");
    ok(&admin, "access key client");
    says(&admin, "apply deployment.toml", DRIFT, "principal client: role builder on *");
    assert_ne!(run(&branch, "put -l builds k v").code, 0, "the login under the wider rule has ended");
    assert_ne!(log_in(&cluster, &tokens, "branch-2", "app/experiment").1.code, 0);
    let (main, _) = log_in(&cluster, &tokens, "main", "app/main");
    ok(&main, "put -l builds k v");

    let exported = ok(&admin, "apply --export").stdout;
    fs::write(cluster.path().join("exported.toml"), &exported).unwrap();
    assert_eq!(ok(&admin, "apply exported.toml --dry-run --prune").stdout, IN_SYNC, "{exported}");
    assert!(!exported.contains("audit.trail"), "{exported}");

    // An administrator cannot prune itself. Pruning removes no data.
    let (root, _) = principal(&cluster, "root", "--role administrator");
    save(&cluster, "cluster = 'test.example/hardened'\nledgers = [{ name = 'default' }]");
    says(&root, "apply deployment.toml --prune", 2, "your own access as the administrator root");
    ok(&main, "get -l builds k");
    let pruned =
        ["- principal root: role administrator\n", "- signer release: key:", "- issuer jobs: rule for ci"];
    prints(&run(&admin, "apply deployment.toml --prune"), 0, &pruned);
    assert_ne!(run(&root, "access list").code, 0);
    assert_eq!(ok(&admin, "get -l builds k").stdout.trim(), "v");
    assert_eq!(ok(&admin, "apply deployment.toml --dry-run").stdout, IN_SYNC);

    save(&cluster, "cluster = 'test.example/staging'\nledgers = [{ name = 'default' }]");
    says(&admin, "apply deployment.toml", 2, "this cluster is test.example/hardened");
    save(&cluster, "ledgers = [{ name = 'default' }]");
    says(&admin, "apply deployment.toml --prune", 2, "names its cluster");
    save(&cluster, "\u{feff}[[ledgers]]\r\nname = 'a'\r\nretrsut = 'warn'\r\n");
    says(
        &admin,
        "apply deployment.toml",
        2,
        r#"deployment.toml, line 3: unknown key "retrsut"; did you mean "retrust"?"#,
    );
}

#[test]
fn a_stale_file_undoes_no_revocation_untrust_or_restore() {
    let cluster = node();
    let admin = operator(&cluster);
    let text = file(&cluster, "closed", &TokenSigner::new());
    save(&cluster, &text);
    ok(&admin, "apply deployment.toml");
    TokenSigner::new().write_keys(&cluster, "next.json");
    for (revocation, entry) in [
        ("access revoke ci --role notary --ledger builds", "principal ci: role notary on builds"),
        ("access issuer add jobs --keys-file next.json", "issuer jobs: stored key"),
        ("access issuer remove jobs", "issuer jobs: rule for ci"),
        ("sigstore remove release", "signer release: key:"),
    ] {
        ok(&admin, revocation);
        let before = sizes(&cluster);
        says(&admin, "apply deployment.toml", 1, entry);
        prints(&run(&admin, "apply deployment.toml --dry-run"), DRIFT, &["(revoked earlier)"]);
        assert_eq!(sizes(&cluster), before);
        prints(&run(&admin, "apply deployment.toml --restore-revoked"), 0, &[&format!("+ {entry}")]);
    }

    // Neither a wider role nor a reused name is a way around that.
    ok(&admin, "access add old --role reader --ledger builds --out old.key");
    ok(&admin, "access revoke old --role reader --ledger builds");
    ok(&admin, "access revoke ci --role notary --ledger builds");
    save(&cluster, "principals = [{ name = 'ci', roles = [{ role = 'notary', ledger = 'b*' }] }]");
    says(&admin, "apply deployment.toml", 1, "principal ci: role notary on b*");
    save(&cluster, "principals = [{ name = 'old', roles = [{ role = 'writer', ledger = 'default' }] }]");
    says(&admin, "apply deployment.toml", 1, "principal old: role writer on default");
    save(&cluster, "ledgers = [{ name = 'builds', retrust = 'warn' }]");
    says(&admin, "apply deployment.toml", 2, r#"unknown value "warn""#);

    save(&cluster, &text);
    ok(&admin, "sigstore untrust --key release --since 0s");
    says(&admin, "apply deployment.toml --restore-revoked", 0, "stays untrusted");
    says(&admin, "apply --export", 0, "are untrusted");

    ok(&admin, "backup create --out backup");
    let restored = restore(&cluster, &[]);
    let admin = operator(&restored);
    let command = format!("apply {}", cluster.path().join("deployment.toml").display());
    save(&cluster, &text.replace("app/*", "other/*"));
    says(&admin, &command, 1, "not accepted yet");
    says(&admin, &format!("{command} --restore-revoked"), 0, "the issuer jobs stays disabled");
    let issuers = ok(&admin, "access issuer list -o json").document();
    assert_eq!(issuers["issuers"].as_array().unwrap().len(), 0);
    assert_eq!(issuers["disabled"][0]["rules"][0]["claims"][0], "sub=other/*");
}

#[test]
fn unusual_states_survive_an_export_and_a_frozen_ledger_blocks_only_itself() {
    let cluster = node();
    let admin = operator(&cluster);
    save(&cluster, &file(&cluster, "closed", &TokenSigner::new()));
    ok(&admin, "apply deployment.toml");
    ok(&admin, "trail rotate audit");

    // States that the file cannot express: a rule that is stored twice, and a role that is confined to a trail's first ledger.
    ok(&admin, "access issuer add jobs --name ci --claim sub=1 --claim b=2");
    ok(&admin, "access issuer add jobs --name ci --claim b=2 --claim sub=1");
    ok(&admin, "access grant bob --role reader --ledger audit");
    ok(&admin, "access revoke bob --role reader --ledger audit.trail.*");
    let export = ok(&admin, "apply --export");
    assert!(export.stderr.contains("bob is reader only in the first ledger of audit"), "{export:?}");
    save(&cluster, &export.stdout);
    assert_eq!(ok(&admin, "apply deployment.toml --dry-run --prune").stdout, IN_SYNC, "{export:?}");

    // A frozen ledger does not hold up the other changes.
    fs::write(
        cluster.path().join("second.pub"),
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().public_key_pem(),
    )
    .unwrap();
    ok(&admin, "ledger freeze sigstore --reason test");
    save(&cluster, "ledgers = [{ name = 'new' }]\nsigners = [{ name = 'second', key_file = 'second.pub' }]");
    prints(&run(&admin, "apply deployment.toml"), 5, &["+ ledger new\n", "! signer second"]);
}

#[test]
fn an_interrupted_run_is_completed_by_the_next() {
    let cluster = hardened(1);
    let admin = operator(&cluster);
    let ledgers: String = (0..12).map(|number| format!("{{ name = 'l{number}' }}, ")).collect();
    save(
        &cluster,
        &file(&cluster, "hardened", &TokenSigner::new())
            .replace("ledgers = [", &format!("ledgers = [{ledgers}")),
    );
    ok(&admin, "hardening require-signatures audit");
    let planned = |admin: &Shell| {
        run(admin, "apply deployment.toml --prune --dry-run -o json").document()["changes"].clone()
    };
    let all = planned(&admin);

    // Each run is killed after its first write to `_system`.
    let mut interruptions = 0;
    while planned(&admin) != serde_json::json!([]) {
        let before = size(&cluster, "_system");
        let mut command = admin.command(["apply", "deployment.toml", "--prune"]);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        wait_until("the run has written or ended", || {
            size(&cluster, "_system") > before || child.try_wait().unwrap().is_some()
        });
        child.kill().unwrap();
        match child.wait().unwrap().code() {
            Some(code) => assert_eq!(code, 0),
            None => interruptions += 1,
        }
        assert!(
            planned(&admin).as_array().unwrap().iter().all(|left| all.as_array().unwrap().contains(left))
        );
    }
    assert!(interruptions > 0);
    assert_eq!(ok(&admin, "apply deployment.toml --dry-run").stdout, IN_SYNC);
    let signed = ok(&admin, "hardening show").stdout;
    assert!(signed.contains("audit.trail.*"), "{signed}");
}

/// `make long NAME=deployment` executes the page. The rehearsal that follows the steps deploys nothing.
#[test]
fn the_deployment_guide_has_at_most_twelve_commands_and_a_valid_file() {
    let page =
        fs::read_to_string(house::root().join("docs/operations/deployment.md")).unwrap().replace("\\\n", "");
    let lines = code_lines(page.split_once("\n## Rehearse").unwrap().0);
    let mut commands = BTreeSet::new();
    for (_, line) in lines.iter().filter(|(kind, _)| kind.starts_with("sh")) {
        for statement in line.split([';', '&', '|']) {
            let words: Vec<_> = statement.split_whitespace().filter(|word| *word != "do").collect();
            commands.insert(match words[..] {
                [] | ["for" | "done", ..] => continue,
                ["quorate", group @ ("access" | "context" | "sigstore"), command, ..] => [group, command],
                ["quorate", command, ..] | [command, ..] => [command, ""],
            });
        }
    }
    assert!(commands.contains(&["apply", ""]) && commands.len() <= 12, "{commands:?}");

    let directory = tempfile::tempdir().unwrap();
    fs::write(
        directory.path().join("cosign.pub"),
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().public_key_pem(),
    )
    .unwrap();
    let file: Vec<_> =
        lines.iter().filter(|(kind, _)| kind.ends_with("deployment.toml")).map(|(_, line)| *line).collect();
    assert_eq!(Declaration::parse(&file.join("\n"), directory.path()).unwrap().issuers.len(), 2);
}
