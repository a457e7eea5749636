//! The incidents of docs/incidents.md, and what `untrust` says if it stops nothing. `records/sql/tests/rules` tests the search itself.

use std::fs;

use quorate_tests::{cluster::Cluster, drill::code_lines, house, shell::Shell};

use crate::artifacts::run;
use crate::documents::parse;

#[test]
fn the_commands_of_the_page_work() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator().with("EXAMPLE", house::root().join("examples/incident"));
    run(&shell, 0, r#"cp "$EXAMPLE"/* ."#);
    let page = fs::read_to_string(house::root().join("docs/incidents.md")).unwrap();
    let lines = code_lines(&page);
    let commands = lines.iter().filter(|(kind, _)| *kind == "sh").filter_map(|(_, line)| parse(line));
    let printed: String = commands.map(|line| run(&shell, line.code, &line.command).stdout).collect();
    // The other lines have times, sizes or commands that need Kubernetes.
    let shown = lines.iter().filter(|(kind, line)| {
        *kind == "text"
            && ["base.", "in the ledger", "not imported", "this import"].iter().any(|it| line.starts_with(it))
    });
    for expected in shown.map(|(_, line)| *line).chain([
        "this would stop 1 artifact",
        "this import would stop 1 artifact",
        "stops   MAL-0000-417  malware   site.tar",
        "checkout@3.1 > pkg:maven/org.example/tracelog@2.14.1",
        "pkg:npm/example-carousel@4.0.0 > pkg:npm/example-widget-417@1.0.3",
        "DEMO-1 (exempt until ",
        "\"lookups are disabled\"",
        "2 artifacts affected, 1 stopped",
        "1 artifact has no SBOM",
    ]) {
        assert!(printed.contains(expected), "{expected} is not in {printed}");
    }
    let vex = run(&shell, 0, "cat vex.json").document();
    assert_eq!([&vex["author"], &vex["statements"][0]["status"]], ["Example Ltd", "not_affected"]);
    run(&shell, 4, "quorate impact pkg:npm/example-carousel --vex none.json");
    run(&shell, 0, "test ! -e none.json");
    let dry_run = "quorate advisory import vulnerability.json --id DEMO-4 --dry-run -o json";
    let previewed = run(&shell, 0, dry_run).document()["preview"]["matches"][0].take();
    assert_eq!(
        [&previewed["name"], &previewed["effect"], &previewed["severity"]],
        ["shop.tar", "stops", "high"]
    );
    run(&shell, 4, "quorate impact DEMO-4");
    let range = "'pkg:maven/org.example/tracelog@<3'";
    assert!(run(&shell, 0, &format!("quorate where-used {range}")).stdout.contains("shop.tar"));
    assert!(run(&shell, 0, "quorate impact --name tracelog").stdout.contains("shop.tar"));
    let explained = run(&shell, 0, &format!("quorate explain {range} -o json")).document();
    assert_eq!(explained["artifacts"][0]["advisories"][0]["id"], "DEMO-1");
    let checked = run(&shell, 4, "quorate authenticate sbom://base.cdx.json -o json").document();
    assert_eq!(checked["artifacts"][0]["advisory"], "DEMO-2");

    // A dry run writes nothing, and a name cannot become a formula.
    run(
        &shell,
        0,
        "echo x > =x && quorate notarize ./=x =x && quorate untrust =x --dry-run && quorate authenticate =x",
    );
    let written = run(&shell, 0, "quorate untrust =x 'pkg:npm/example-carousel@4.x' -o json").document();
    assert_eq!(written["impact"]["artifacts"].as_array().unwrap().len(), 2, "{written}");
    assert!(!run(&shell, 0, "quorate impact -o csv").stdout.contains("\"=x"));
    run(&shell, 0, written["ranges"][0]["lift"].as_str().unwrap());
    run(&shell, 0, "quorate authenticate site.tar --gate gate.toml");

    run(&shell, 0, "quorate ledger create other");
    for (arguments, warning) in [
        (
            "pkg:deb/debian/libsquash5@5.6.0",
            "a packager's revision of that version is recorded: pkg:deb/debian/libsquash5@5.6.0-1",
        ),
        ("pkg:npm/example-carousel@5.0.0", "the recorded versions are 4.0.0"),
        ("pkg:pypi/example_carousel@4.0.0", "a similar name is recorded: pkg:npm/example-carousel@4.0.0"),
        ("pkg:npm/example-carousel@4.0.0 --ledger other", "repeat the command with --ledger default"),
        ("tool.tar --database tool.tar/copy.db", "what it stops is not listed"),
    ] {
        let ran = run(&shell, 0, &format!("quorate untrust {arguments}"));
        assert!(ran.stderr.contains(warning), "{arguments}: {}", ran.stderr);
    }
}

#[test]
fn a_withdrawal_that_would_stop_nothing_fails_before_it_writes() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    run(
        &shell,
        0,
        r#"echo 1 >app; echo 2 >tool; echo 3 >later; echo 4 >own
        echo '{"bomFormat":"CycloneDX","specVersion":"1.6","components":[{"name":"a","purl":"pkg:npm/part@1.0.0"}]}' >app.json
        sed s/@1.0.0// app.json >unversioned.json
        echo '{"id":"MAL-0000-1","modified":"2026-01-05T00:00:00Z","affected":[{"package":{"ecosystem":"npm","name":"x"},"versions":["1"]}]}' >feed.json
        quorate ledger create builds && quorate notarize app --sbom app.json -l builds && quorate notarize tool -l builds &&
        for i in $(seq 20); do quorate put 00/$i v -l builds && quorate put app/$i v || exit; done"#,
    );
    let refused = |command: &str, words: &str| {
        let size = || run(&shell, 0, "quorate checkpoint -o json").document()["size"].clone();
        let (before, ran) = (size(), run(&shell, 2, &format!("quorate {command}")));
        assert!(ran.stderr.contains(words), "{command}: {}", ran.stderr);
        assert!(before.is_string() && size() == before, "{command}");
    };
    refused("untrust pkg:npm/part -l default", "'pkg:npm/part@*'");
    refused("unsupport pkg:npm/part -l default --dry-run", "'pkg:npm/part@*'");
    refused("untrust 'pkg:npm/part@*' -l default --attr ticket=7", "would have no effect");
    // All records are elsewhere.
    refused("untrust later", "--ledger builds");
    refused("advisory import feed.json", "--ledger builds");

    // With records in both ledgers, only a match elsewhere counts.
    run(&shell, 0, "quorate notarize own && quorate untrust later && quorate advisory import feed.json");
    for arguments in ["tool", "own tool", "tool --dry-run", "'pkg:npm/part@*'"] {
        refused(&format!("untrust {arguments}"), "--ledger builds");
    }
    // A search that cannot finish does not keep the refusal from being written.
    let undecided = run(&shell, 1, "quorate untrust pkg:npm/part@1.0.0 --database app/copy.db");
    assert!(undecided.stderr.contains("did not finish"), "{}", undecided.stderr);
    run(&shell, 20, "quorate authenticate pkg:npm/part@1.0.0 --detailed-exit-codes");
    run(
        &shell,
        0,
        "quorate access add limited --role notary --ledger default --out limited.key && quorate access close --yes",
    );
    run(&shell, 0, "quorate untrust app --api-key-file limited.key");
    run(&shell, 0, "QUORATE_LEDGER=default quorate untrust tool && quorate authenticate tool -l builds");

    run(&shell, 0, "quorate context add builds -l builds && quorate untrust tool sbom://unversioned.json");
    run(&shell, 20, "quorate authenticate tool -l builds --detailed-exit-codes");
    run(&shell, 20, "quorate authenticate pkg:npm/part -l builds --detailed-exit-codes");
    run(&shell, 0, "quorate notarize pkg:npm/bare && quorate untrust 'pkg:npm/bare@*'");
    run(&shell, 20, "quorate authenticate pkg:npm/bare --detailed-exit-codes");

    let erase = "k=sbom/$(sha256sum app.json | cut -c-64)/; quorate erase --prefix $k --include-protected";
    run(&shell, 0, &format!("{erase} --i-understand builds --max 1 && quorate impact"));
    assert!(run(&shell, 1, "quorate impact pkg:npm/part").stderr.contains("may be incomplete"));
}
