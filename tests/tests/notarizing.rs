//! Folders, SBOMs, exit codes and lists, as docs/notarizing.md describes them. `supply-chain/notary/tests/rules` tests the rules themselves.

use std::fs;

use quorate_tests::{
    cluster::{Cluster, binary},
    drill::code_lines,
    house,
    shell::Shell,
};
use serde_json::json;

use crate::artifacts::run;

const CHECK: &str = "quorate authenticate --detailed-exit-codes";

#[test]
fn the_commands_of_the_page_work() {
    let cluster = Cluster::start(1);
    let shell =
        Shell::of(&cluster).operator().with("SBOMS", house::root().join("supply-chain/verdict/tests/sboms"));
    run(&shell, 0, r#"mkdir dist && echo app > dist/app && cp "$SBOMS"/app.* ."#);
    let page = fs::read_to_string(house::root().join("docs/notarizing.md")).unwrap();
    for (_, line) in code_lines(&page).into_iter().filter(|(kind, _)| *kind == "sh") {
        run(&shell, line.split_once("exit code ").map_or(0, |(_, code)| code.parse().unwrap()), line);
    }
    run(&shell, 0, "cmp copy.json app.cdx.json");
    let ran = run(&shell, 0, "quorate notarize sbom://app.spdx");
    assert!(ran.stderr.contains("six@1.16.0 stays untrusted"), "{}", ran.stderr);
    let document = run(&shell, 20, &format!("{CHECK} dist/app --components -o json")).document();
    assert_eq!([&document["verdict"], &document["not_trusted"]], ["untrusted", "2"]);
    assert_eq!(document["artifacts"][3]["component_of"], "dist/app");
    run(&shell, 0, "quorate put pkg:npm/key@1 mine && quorate inspect pkg:npm/key@1 | grep 'value: mine'");
}

#[test]
fn the_rust_example_notarizes_and_authenticates_a_file() {
    let example = binary().with_file_name("examples").join("notarize");
    assert!(example.exists(), "{} is missing: cargo build --workspace --examples", example.display());
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).with("EXAMPLE", example);
    run(&shell, 21, &format!("echo app > app && {CHECK} app"));
    assert_eq!(run(&shell, 0, r#""$EXAMPLE" app"#).stdout, "app: trusted\n");
    run(&shell, 0, &format!("{CHECK} app"));

    let source = include_str!("../../examples/notarize.rs");
    assert!(source.lines().count() <= 30);
    let manual = fs::read_to_string(house::root().join("docs/programs.md")).unwrap();
    assert!(manual.contains(source), "docs/programs.md differs from examples/notarize.rs");
}

#[test]
fn each_result_has_its_exit_code() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    results_for_directories(&shell);
    results_for_components(&shell);
}

fn results_for_directories(shell: &Shell) {
    run(shell, 0, "mkdir -p d/a && printf 1 > d/a/b && printf 2 > d/a.sh && chmod +x d/a.sh && ln -s a d/l");
    run(shell, 0, "quorate notarize dir://d d");
    let by_the_manual = r"h() { printf $1 | sha256sum | cut -c-64; }
        printf 'quorate folder v1\nx %s a.sh\0f %s a/b\0l %s l\0' $(h 2) $(h 1) $(h a) | sha256sum";
    run(shell, 0, &format!("{by_the_manual} | {CHECK} --hashes -"));
    run(shell, 0, &format!("cp -a d e && cd e && touch x.log && {CHECK} dir://./ --exclude '*.log'"));
    for (code, change) in [(0, "true"), (21, "mkfifo d/pipe")] {
        let document = run(shell, code, &format!("{change} && {CHECK} d -o json")).document();
        assert_eq!((&document["trusted"], document["unchecked"].is_null()), (&json!(code == 0), code == 0));
    }
    run(shell, 2, &format!("{CHECK} dir://d"));
}

fn results_for_components(shell: &Shell) {
    run(shell, 0, "echo app > app && echo pkg:npm/lib@1 > bom");
    run(shell, 2, "quorate notarize app --sbom app");
    for (change, allowed, code) in [
        ("notarize app --sbom bom", "unknown", 0),
        ("unsupport pkg:npm/lib@1", "unknown", 22),
        ("notarize app --sbom bom", "unsupported", 0),
        ("untrust pkg:npm/lib@1", "unknown,unsupported", 20),
        ("put sbom/$(sha256sum bom | cut -c-64)/0 changed", "unknown", 20),
    ] {
        run(shell, code, &format!("quorate {change} && {CHECK} app --components --allow {allowed}"));
    }
}

#[test]
fn lists_hold_exactly_what_was_written_between_two_times() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    let list = |options: &str, field: &str| -> Vec<String> {
        let document = run(&shell, 0, &format!("quorate list -o json {options}")).document();
        document["artifacts"]
            .as_array()
            .unwrap()
            .iter()
            .map(|row| row[field].as_str().unwrap().to_owned())
            .collect()
    };
    assert!(list("--since 1h", "name").is_empty());
    // More leaves than the first window has.
    run(&shell, 0, "for n in {a..j}; do echo $n > $n && quorate notarize $n --attr n=$n || exit; done");
    run(&shell, 0, "quorate put other value && quorate untrust b --signer security");
    let times = list("--oldest-first", "time");
    for (options, names) in [
        ("", "bjihgfedcba"),
        ("--oldest-first --since 1h", "abcdefghijb"),
        ("--until 1h", ""),
        ("--since 2999-01-01", ""),
        (&format!("--since {} --until {}", times[2], times[5]), "edc"),
        (&format!("--until {} --latest", times[3]), "ca"),
        ("--status trusted --oldest-first --limit 2", "ac"),
        ("--attr n=b", "bb"),
        ("--signer security", "b"),
        ("--name e", "e"),
        ("--author somebody", ""),
    ] {
        assert_eq!(list(options, "name").concat(), names, "{options}");
    }
    let ran = run(&shell, 0, &format!("quorate inspect b --until {}", times[10]));
    assert!(
        ran.stdout.contains("status now: untrusted") && !ran.stdout.contains("security"),
        "{}",
        ran.stdout
    );
    run(&shell, 2, "quorate list --since 1h --until 2h");
}
