//! The incidents of docs/incidents.md, and what `untrust` says if it stops nothing. `apps/mirror/tests/rules` tests the search itself.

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
    let shown = lines
        .iter()
        .filter(|(kind, line)| *kind == "text" && (line.starts_with("base.") || line.contains("this stops")));
    for expected in shown.map(|(_, line)| *line).chain([
        "this would stop 1 artifact",
        "checkout@3.1 > pkg:maven/org.example/tracelog@2.14.1",
        "pkg:npm/example-carousel@4.0.0 > pkg:npm/example-widget-417@1.0.3",
        "DEMO-1 (exempt until ",
        "\"lookups are disabled\"",
        "2 artifacts affected, 1 stopped",
        "1 artifact has no SBOM",
    ]) {
        assert!(printed.contains(expected), "{expected} is not in {printed}");
    }
    run(&shell, 4, "quorate impact DEMO-3");
    let range = "'pkg:maven/org.example/tracelog@<3'";
    assert!(run(&shell, 0, &format!("quorate where-used {range}")).stdout.contains("shop.tar"));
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
    assert!(!run(&shell, 0, "quorate impact --format csv").stdout.contains("\"=x"));
    run(&shell, 0, written["ranges"][0]["lift"].as_str().unwrap());
    run(&shell, 0, "quorate authenticate site.tar --gate gate.toml");

    run(&shell, 0, "quorate ledger create other");
    for (arguments, warning) in [
        (
            "pkg:deb/debian/libsquash5@5.6.0",
            "a packager's revision of that version is recorded: pkg:deb/debian/libsquash5@5.6.0-1",
        ),
        (
            "pkg:npm/example-carousel",
            "the recorded versions are 4.0.0; to cover all versions, write 'pkg:npm/example-carousel@*'",
        ),
        ("pkg:pypi/example_carousel@4.0.0", "a similar name is recorded: pkg:npm/example-carousel@4.0.0"),
        ("pkg:npm/example-carousel@4.0.0 --ledger other", "repeat the command with --ledger default"),
        ("tool.tar --database tool.tar/copy.db", "what it stops is not listed"),
    ] {
        let ran = run(&shell, 0, &format!("quorate untrust {arguments}"));
        assert!(ran.stderr.contains(warning), "{arguments}: {}", ran.stderr);
    }
}
