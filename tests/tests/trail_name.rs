//! After a rotation, the name of a trail does not silently stand for its first ledger. `quorate-gateway` tests its routes likewise.

use std::collections::BTreeSet;

use quorate_tests::{cluster::Cluster, shell::Shell};

use crate::artifacts::run;

/// The first ledger has the event `early` and a trusted artifact. The second has the event `late`.
const SETUP: &str = r#"
    echo app > app && quorate trail create default && quorate notarize app && quorate put k first && echo early | quorate append
    quorate trail rotate default --ignore-notary-records
    echo late | quorate append && quorate put k second -l default.trail.000002
    printf 'k,v\n1,2\n' > rows.csv && echo '{"k": 1}' > rows.jsonl && echo 'mode = "enforce"' > gate.toml
    printf -- '-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAYzAv51BngEt6SRoKSKkl/o1nKEXrru0trC0IBUoFARQ=\n-----END PUBLIC KEY-----\n' > a.pub
    printf '[[repository]]\nmatch = "*"\ngate = "gate.toml"\n' > repositories.toml
    echo '[{"path": "app", "type": "deb", "name": "app", "version": "1", "repositories": []}]' > packages.json
    printf 'VERSION 3\n\napp - - none < 1 all none %s/app\n' "$PWD" > apt.txt
    echo '{"id":"MAL-1","modified":"2026-01-05T00:00:00Z","affected":[{"package":{"ecosystem":"npm","name":"x"},"versions":["1"]}]}' > osv.json
    echo '{"_type":"https://in-toto.io/Statement/v1","predicateType":"https://example.org/a","predicate":{},
        "subject":[{"digest":{"sha256":"'$(sha256sum app | cut -c-64)'"}}]}' | tr -d '\n' > statement.json
"#;

const SECOND: &str = "default.trail.000002";

/// Commands that cover the trail: the command, its arguments, and words that its output has only if it reached the second ledger.
#[rustfmt::skip]
const COVERING: &[(&str, &str, &str)] = &[
    ("append", "-o json <<< another", SECOND),
    ("events", "", "late"),
    ("sql", "'SELECT DISTINCT ledger FROM operations'", SECOND),
    ("mirror", "sqlite:copy.db --once && quorate mirror sqlite:copy.db --verify -o json", SECOND),
    ("policy export", "--out auditor.policy && cat auditor.policy", "default.trail+"),
    ("export", "--out all.csv && cat all.csv", "late"),
    ("verify", "--policy auditor.policy --range all.csv -o json", SECOND),
    ("audit", "--once -o json --dir audit", SECOND),
    ("access add", "ci --role reader --ledger default --out ci.key && quorate access list", "default.trail.*"),
    ("access grant", "ci --role writer --ledger default -o json", "default.trail.*"),
    ("access revoke", "ci --role writer --ledger default && quorate access list -o json | grep -c writer; true", "0"),
    ("erase", "--prefix k --dry-run -o json", SECOND),
    ("trail create", "default && quorate trail show default", SECOND),
    ("trail show", "default", SECOND),
    ("trail verify", "default -o json", SECOND),
    ("trail maintain", "default --every month -o json", SECOND),
    ("trail rotate", "default -o json", SECOND),
    ("apply", "--export", "trails"),
    ("hardening enable", "--recovery-dir recovery --yes --revoke-others && quorate trail show default", SECOND),
    ("hardening require-signatures", "default && quorate hardening show", "default.trail.*"),
];

/// Commands that cover the trail, and need PostgreSQL. `tests/scenarios/test_tables_life.py` runs them across rotations.
const COVERING_TABLES: &[&str] =
    &["table accept", "table capture", "table erase", "table export", "table history", "table verify"];

/// Commands that refuse, with their arguments. Those that write may be refused by the nodes, because the first ledger is frozen.
#[rustfmt::skip]
const REFUSING: &[(&str, &str)] = &[
    ("get", "k"), ("get", "k --max-staleness 1m"), ("get", "k --no-verify"), ("get", "k --at 1d"), ("history", "k"), ("scan", ""),
    ("watch", "--since 0 --limit 1"), ("tx", "1"), ("checkpoint", ""), ("policy publish", "--out public.json"),
    ("put", "k v"), ("delete", "k"),
    ("import csv", "rows.csv --key k"), ("import jsonl", "rows.jsonl --key k"), ("import qldb", "."), ("import immudb", "${QUORATE_ENDPOINTS#https://}"),
    ("notarize", "app"), ("untrust", "app"), ("unsupport", "app"), ("retract", "--transaction 1 --reason r"), ("attest", "statement.json"),
    ("authenticate", "app"), ("authenticate", "app --gate gate.toml"), ("explain", "app"), ("explain", "'pkg:npm/x@<2'"), ("inspect", "app"),
    ("list", ""), ("impact", ""), ("where-used", "openssl"), ("notary migrate", ""), ("notary settings", ""),
    ("gate apt", "--repositories repositories.toml < apt.txt"), ("gate packages", "--repositories repositories.toml < packages.json"),
    ("advisory import", "osv.json"), ("advisory list", ""), ("advisory show", "MAL-1"), ("advisory withdraw", "MAL-1"),
    ("advisory exempt", "MAL-1 app --reason r --expires-in 1d"),
    ("release list", ""), ("release explain", "app@1"), ("release approve", "app@1 app"), ("release withdraw", "app@1"),
    ("release publish", "app --to site --signing-key status.key"),
    ("sigstore create", "--log default --url https://log.example --out log"), ("sigstore rotate-log", "--log default --out log"),
    ("sigstore allow", "--log default a --key a.pub"), ("sigstore rotate", "--log default a --key a.pub"),
    ("sigstore remove", "--log default a"), ("sigstore update-root", "--log default rows.jsonl"), ("sigstore signers", "--log default"),
    ("sigstore untrust", "--log default --identity a"), ("sigstore retrust", "--log default --identity a"),
    ("sigstore search", "--log default app"), ("sigstore check", "--log default rows.csv"),
];

/// Commands that mean one ledger, or each ledger by itself. They must still work on the first.
#[rustfmt::skip]
const OF_ONE_LEDGER: &[(&str, &str)] = &[
    ("ledger list", ""), ("ledger show", "default"), ("status", ""), ("doctor", ""), ("backup create", "--out backup"),
    ("backup restore-archives", "backup --out rebuilt"),
    ("ledger archive", "default --out archive"), ("ledger verify", "archive"), ("ledger drop", "default --archive archive --dry-run"),
];

/// Commands that say nothing about the contents of a ledger that they are given by name. `console` and `gateway` serve routes.
#[rustfmt::skip]
const WITHOUT_LEDGER: &[&str] = &[
    "access certificate", "access changes", "access close", "access issuer add", "access issuer enable", "access issuer list",
    "access issuer remove", "access key", "access list", "access logins", "access open", "audit key", "backup accept", "backup export",
    "backup import", "backup reconcile", "backup restore", "backup verify", "bench get", "bench mixed", "bench put", "bench scan",
    "bench verified-get", "bench sweep get", "bench sweep mixed", "bench sweep put", "bench sweep scan", "bench sweep verified-get",
    "certificates operator", "certificates renew", "completions", "console", "context add", "context list", "context remove",
    "context show", "context use", "dev", "evidence submit", "evidence verify", "gateway", "hardening add-key",
    "hardening allow-unsigned", "hardening remove-key", "hardening rotate-recovery-key", "hardening show", "health", "init", "join",
    "ledger create", "ledger expire", "ledger freeze", "ledger thaw", "login", "logout", "manual", "member add", "member depose", "member drain",
    "member invite", "member list", "member move", "member promote", "member remove", "member replace", "member transfer", "metrics",
    "options", "plan", "policy membership", "policy show", "recover", "server", "signer generate", "signer import",
    "signer public-key", "signer serve", "top",
];

/// The names of the manual pages that are in no class and have no subcommands, and of the classified commands that do not exist.
fn unclassified(shell: &Shell) -> Vec<String> {
    let tested = COVERING.iter().map(|it| it.0).chain(REFUSING.iter().chain(OF_ONE_LEDGER).map(|it| it.0));
    let mut classified: BTreeSet<_> = tested
        .chain(WITHOUT_LEDGER.iter().chain(COVERING_TABLES).copied())
        // A hidden command has no page.
        .filter(|path| *path != "where-used")
        .map(|path| format!("quorate-{}.1", path.replace(' ', "-")))
        .collect();
    let mut pages = Vec::new();
    for entry in std::fs::read_dir(shell.dir().join("manual")).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if !classified.remove(&name)
            && !std::fs::read_to_string(entry.path()).unwrap().contains(".SH SUBCOMMANDS")
        {
            pages.push(name);
        }
    }
    pages.into_iter().chain(classified).collect()
}

/// What is wrong with the result of a command that should refuse.
fn fails_to_refuse(shell: &Shell, line: &str) -> Option<String> {
    let ran = shell.script(&format!("cd && quorate {line}"));
    let said = ran.stdout + &ran.stderr;
    let is_refused =
        said.contains("default is a trail of several ledgers") || (ran.code == 5 && said.contains(SECOND));
    (ran.code == 0 || !is_refused).then(|| format!("{line}: exit code {}: {said}", ran.code))
}

#[test]
fn every_command_covers_the_whole_trail_or_refuses() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator().with("QUORATE_LEDGER", "default");
    let quorate = |code, line: &str| run(&shell, code, &format!("cd && quorate {line}"));
    quorate(0, "manual --out manual");
    assert_eq!(
        unclassified(&shell),
        [""; 0],
        "say in this file what these commands do with the name of a rotated trail"
    );
    std::fs::write(shell.dir().join("manual/quorate-count.1"), "").unwrap();
    assert_eq!(unclassified(&shell), ["quorate-count.1"]);

    run(&shell, 0, &format!("set -e; cd\n{SETUP}"));
    let refusals = REFUSING
        .iter()
        .filter_map(|(command, arguments)| fails_to_refuse(&shell, &format!("{command} {arguments}")));
    let mut problems: Vec<_> = refusals.collect();
    assert!(fails_to_refuse(&shell, "get k --single-ledger").is_some());

    let reads = [
        "history k",
        "scan",
        "watch --since 0 --limit 1",
        "tx 1",
        "checkpoint",
        "authenticate app",
        "inspect app",
        "list",
    ];
    let singles = reads
        .into_iter()
        .chain(["impact", "advisory list"])
        .map(|line| (format!("{line} --single-ledger"), ""));
    let of_one = OF_ONE_LEDGER.iter().map(|(command, arguments)| (format!("{command} {arguments}"), ""));
    let covering =
        COVERING.iter().map(|(command, arguments, words)| (format!("{command} {arguments}"), *words));
    for (line, words) in singles.chain(of_one).chain(covering) {
        let ran = shell.script(&format!("cd && quorate {line}"));
        if ran.code != 0 || !ran.stdout.contains(words) {
            problems.push(format!(
                "{line}: exit code {}, expected {words:?}: {}{}",
                ran.code, ran.stdout, ran.stderr
            ));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));

    assert_eq!(quorate(0, "get k --single-ledger").stdout.trim(), "first");
    assert_eq!(quorate(0, &format!("get k -l {SECOND}")).stdout.trim(), "second");
    assert!(!quorate(0, "audit --once -o json --dir one --single-ledger").stdout.contains("default.trail"));
    assert!(!quorate(0, "policy export --single-ledger").stdout.contains("default.trail"));
    quorate(0, "export --out part.csv --single-ledger");
    let refusal = quorate(10, "verify --policy auditor.policy --range part.csv").stderr;
    assert!(refusal.contains("the later ledgers of the trail default are missing"), "{refusal}");
}

#[test]
fn a_running_watch_ends_at_a_rotation() {
    let cluster = Cluster::start(1);
    let script =
        "cd && quorate trail create default && quorate put k early && { quorate watch --since 0 > log & }
        until grep -q early log; do kill -0 $! || exit 1; sleep 0.2; done
        quorate put k last && quorate trail rotate default && { wait $!; [ $? = 2 ]; } && grep -q last log";
    let ran = run(&Shell::of(&cluster).operator(), 0, script);
    assert!(ran.stderr.contains("default is a trail of several ledgers"), "{}", ran.stderr);
}

#[test]
fn a_running_auditor_follows_a_rotation() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    let script = "cd && quorate trail create default && { quorate audit --dir audit > log 2>&1 & } && trap \"kill $!\" EXIT
        audited() { until [ -e audit/$1.audit ]; do kill -0 $! || exit 1; sleep 0.2; done; }
        audited default && quorate trail rotate default && audited default.trail.000002 && audited default.trail";
    run(&shell, 0, script);
}
