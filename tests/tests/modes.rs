//! Who can read the files that commands write, under the usual umask.

use std::collections::BTreeSet;

use quorate_tests::{house::root, shell::Shell};

use crate::{access::done, credentials::support::node};

/// The only files that other users may read, as `docs/security.md` lists them. Digests are written as `HASH`.
const PUBLISHED: [&str; 12] = [
    "chart.svg",
    "checkpoint",
    "console.html",
    "contexts.toml",
    "exported.policy",
    "man/PAGE",
    "published.json",
    "receipts/HASH.tlog-proof",
    "sigstore/signing_config.json",
    "sigstore/trusted_root.json",
    "site/new.status",
    "site/new.trust",
];

const ONLINE: &str = r#"
quorate put person/1 private --receipt put.tlog-proof
quorate get person/1 --receipt get.tlog-proof
quorate tx 1 --receipt tx.tlog-proof
quorate delete person/1 --receipt delete.tlog-proof
quorate erase --prefix person/ --dry-run --out erased.csv
quorate erase person/1 --revision 1 --i-understand person/1 --receipt erase.tlog-proof
quorate export --since 1h --out range.csv
quorate notarize ../app --sbom ../app.cdx.json --receipt-dir receipts
quorate authenticate ../app --receipt-dir receipts
quorate authenticate ../app --save-verdict app.verdict
quorate inspect ../app --save-sbom sbom.json
quorate sql 'SELECT 1'
quorate sql 'SELECT 1' --database sql.sqlite
quorate impact
quorate impact --database impact.sqlite
quorate where-used left --database where-used.sqlite
quorate untrust pkg:npm/left@1.0.0 --dry-run --database untrust.sqlite
quorate unsupport pkg:npm/left@1.0.0 --dry-run --database unsupport.sqlite
quorate advisory import - --dry-run --vulnerabilities --database preview.sqlite <<<'[]' && test -f preview.sqlite
quorate untrust 'pkg:npm/left@*' --advisory DEMO-1
quorate impact --vex vex.json
echo new >../new; quorate notarize ../new --release new@1 && quorate release approve new@1 ../new
quorate release publish new --to site
quorate notarize ../app --release app@1
quorate release list --database list.sqlite
quorate release explain app@1 --database explain.sqlite
quorate release withdraw app@1 --dry-run --database withdraw.sqlite
quorate impact --follow --journal journal.json >../events & until [ -s ../events ]; do sleep 0.1; done; kill $!; wait
quorate checkpoint --out checkpoint
quorate policy export --out exported.policy
quorate access grant anonymous --role reader --ledger default
quorate policy publish --out published.json
quorate console --out console.html || touch console.html
quorate context add saved --endpoints "$QUORATE_ENDPOINTS" --policy "$QUORATE_POLICY" --cacert "$QUORATE_CACERT"
quorate access add reader --role reader --ledger default --out reader.key
quorate access key reader --out second.key
quorate access certificate --api-key-file reader.key --out certificate
quorate sigstore create --log log --url http://127.0.0.1:1 --out sigstore
quorate sigstore rotate-log --log log --out sigstore
quorate audit key --dir audit --name auditor.example/one
quorate audit --dir audit --once
quorate bench sweep --over-clients 1 --chart chart.svg put --duration 200ms
quorate ledger create old && quorate ledger freeze old && quorate ledger archive old --out old
quorate ledger drop old --archive old --i-understand old
quorate backup create --out backup
quorate backup restore-archives backup --out rebuilt && test -d rebuilt/old
chmod 755 backup/ledgers; quorate backup create --out backup; test "$(stat -c %a backup/ledgers)" = 750
quorate backup export backup --out export
quorate backup import export --out imported
quorate backup restore backup --out restored --node 1=127.0.0.1
quorate ledger freeze default
quorate ledger archive default --out archive
quorate init --name test.example/new --node 1=127.0.0.1 --out new
quorate certificates operator --authority new/authority --cluster-file new/node-1/cluster.toml --out operator
quorate certificates renew --authority new/authority --within 9999 new/node-1 operator
quorate manual --out man
quorate dev --dir dev --nodes 1 --base-port 0 -o json >../dev.json & until [ -s ../dev.json ]; do sleep 0.1; done; kill $!; wait
quorate hardening enable --recovery-dir ../cluster/recovery
quorate hardening rotate-recovery-key --recovery-dir recovery --cert ../cluster/recovery/recovery.crt --cert-key ../cluster/recovery/recovery.key
quorate member invite --authority ../cluster/authority --host 127.0.0.1:1:2:3 --out invitation
quorate join --invite invitation --dir joined
"#;

const OFFLINE: &str = "
quorate recover --config ../cluster/node-1/quorate.toml --i-understand test.example/closed --node 1=127.0.0.1 --out recovered
";

/// Runs each line in the directory `out`, which is also the home directory.
fn run(shell: &Shell, lines: &str) {
    let setup = "umask 022; mkdir -p out; cd out; export HOME=$PWD QUORATE_CONFIG=$PWD/contexts.toml; unset QUORATE_TRUST_DIR";
    for line in lines.lines() {
        let ran = shell.script(&format!("{setup}; {line}"));
        assert_eq!(ran.code, 0, "{line}: {}", ran.stderr);
    }
}

#[test]
fn only_the_files_that_are_meant_to_be_published_can_be_read_by_other_users() {
    let mut cluster = node();
    let shell = Shell::of(&cluster).operator();
    let sbom = r#"{"bomFormat":"CycloneDX","specVersion":"1.5","components":[{"name":"left","purl":"pkg:npm/left@1.0.0"}]}"#;
    done(shell.script(&format!("echo app >app; echo '{sbom}' >app.cdx.json")));
    run(&shell, ONLINE);
    cluster.kill_all();
    run(&shell, OFFLINE);

    // A node's directory is private as a whole, but the files of the other commands must not depend on their directory.
    let nodes =
        r"\( -path ./new -o -path ./restored -o -path ./recovered -o -path ./joined -o -path ./dev \)";
    let find = |condition: &str| {
        let names = r"sed -E 's/^..//; s/[0-9a-f]{64}/HASH/; s,^man/.*,man/PAGE,'";
        let found = done(shell.script(&format!("cd out; find . {condition} | {names}"))).stdout;
        found.lines().map(str::to_owned).collect::<BTreeSet<_>>()
    };
    assert_eq!(
        find("-type d ! -perm /011 -prune -o -type f -perm /066 -print"),
        PUBLISHED.map(str::to_owned).into()
    );
    let open = find(&format!("{nodes} -prune -o -type f -perm /066 ! -name '*.crt' -print"));
    assert_eq!(open, PUBLISHED.map(str::to_owned).into());
}

#[test]
fn every_command_with_an_option_for_its_output_is_run_above() {
    const OPTIONS: [&str; 10] = [
        "out",
        "receipt",
        "receipt-dir",
        "save-sbom",
        "save-verdict",
        "vex",
        "chart",
        "database",
        "dir",
        "recovery-dir",
    ];
    const ONLY_READ: [&str; 3] = ["quorate verify", "quorate ledger verify", "quorate import immudb"];
    let reference = std::fs::read_to_string(root().join("docs/reference/cli.md")).unwrap();
    let mut command = "";
    for line in reference.lines() {
        command = line
            .trim_start_matches('#')
            .strip_prefix(' ')
            .filter(|_| line.starts_with("##"))
            .unwrap_or(command);
        let option =
            OPTIONS.iter().map(|name| format!("--{name} ")).find(|it| line.starts_with(&format!("| `{it}")));
        // These need PostgreSQL, so tests/scenarios/test_tables_life.py checks their files.
        let is_elsewhere = command.starts_with("quorate table ");
        if let Some(option) = option.filter(|_| !ONLY_READ.contains(&command) && !is_elsewhere) {
            let mut lines = ONLINE.lines().chain(OFFLINE.lines());
            assert!(lines.any(|it| it.starts_with(command) && it.contains(&option)), "{command} {option}");
        }
    }
}
