//! The commands of docs/tutorial.md and of the README print what the pages show.
//!
//! In a `console` block, a line that begins with `$ ` is a command, and the lines after it are its stdout and stderr. The
//! comparison ignores spacing and what [`placeholder`] lists. Log indexes, sizes, revisions and artifact hashes must match.
//! The README shows excerpts, in which `…` stands for any lines, or for the rest of a line.

use std::{fs, thread, time::Duration};

use quorate_tests::{drill::code_lines, house, manual, process};

use crate::documents::{LIMIT, Line, Machine, parse};

/// A command and its output.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    line: Line,
    output: String,
}

fn read(page: &str) -> String {
    fs::read_to_string(house::root().join(page)).unwrap()
}

fn steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for (_, line) in code_lines(page).into_iter().filter(|(kind, _)| *kind == "console") {
        if line.starts_with("$ ") {
            steps.push(Step { line: parse(line).unwrap(), output: String::new() });
        } else {
            let output = &mut steps.last_mut().expect("a block begins with a command").output;
            output.push_str(line);
            output.push('\n');
        }
    }
    steps
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_digit() || c == '.')
}

fn is_hex(word: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_hexdigit())
}

/// The replacement for a word that varies between runs. `before` and `after` are its neighbours.
fn placeholder(before: &str, word: &str, after: &str) -> Option<String> {
    if let Some(rest) = word.strip_prefix("localhost/dev/") {
        return Some(format!("<origin>{}", rest.trim_start_matches(|c: char| c.is_ascii_hexdigit())));
    }
    if let Some((_, rest)) = word.split_once("/.local/") {
        return Some(format!("~/.local/{rest}"));
    }
    let is_unit = |text: &str| matches!(text, "ms" | "s");
    let is_role = |text: &str| matches!(text, "leader" | "follower");
    let kinds = [
        ("<address>", word.contains("://127.0.0.1:")),
        ("<signers>", word.strip_prefix("node/").is_some_and(is_number)),
        ("<time>", word.starts_with("20") && word.contains('T') && word.ends_with('Z')),
        ("<duration>", (is_number(word) && is_unit(after)) || (is_number(before) && is_unit(word))),
        ("<role>", is_role(word) && is_number(after)),
        ("<term>", is_role(before) && is_number(word)),
        ("<leader>", is_number(word) && after == "leads"),
        ("<key>", word.len() == 16 && is_hex(word)),
        ("<pid>", before == "pid" && is_number(word)),
        ("<version>", is_number(word) && word.matches('.').count() == 2),
        // A build from a copy of the source without Git does not know its commit.
        ("<commit>", before.ends_with('…') && after.is_empty() && (is_hex(word) || word == "-")),
        ("<root>", word.strip_suffix('…').is_some_and(is_hex) || (before == "root" && is_hex(word))),
    ];
    kinds.into_iter().find(|(_, applies)| *applies).map(|(kind, _)| kind.to_owned())
}

fn normalise_line(line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    // A build without Node.js has no console, and says so in place of the address.
    if words.first() == Some(&"console") {
        return "console".to_owned();
    }
    if words.len() == 8 && words.iter().all(|word| word.len() == 4 && is_hex(word)) {
        return "<fingerprint>".to_owned();
    }
    let mut bare = vec![""];
    bare.extend(words.iter().map(|word| word.trim_end_matches([',', ';', ':', ')'])));
    bare.push("");
    let mut normalised: Vec<String> = Vec::new();
    for (word, near) in words.iter().copied().zip(bare.windows(3)) {
        normalised.push(placeholder(near[0], near[1], near[2]).unwrap_or_else(|| word.to_owned()));
    }
    // Either two or three nodes have signed by the time of a response.
    normalised.dedup_by(|next, previous| next.as_str() == "<signers>" && previous.as_str() == "<signers>");
    normalised.join(" ")
}

fn normalise(output: &str) -> Vec<String> {
    output.lines().map(normalise_line).filter(|line| !line.is_empty()).collect()
}

/// A report with both outputs, if the command did not do what the page shows.
fn mismatch(step: &Step, code: Option<i32>, actual: &str) -> Option<String> {
    if code == Some(step.line.code) && normalise(actual) == normalise(&step.output) {
        return None;
    }
    Some(format!(
        "$ {}\n--- the page shows, with exit code {}:\n{}--- the command printed, with exit code {code:?}:\n{actual}",
        step.line.command, step.line.code, step.output
    ))
}

/// Runs `command` for a step, with stdout and stderr interleaved as in a terminal.
fn check(machine: &Machine, command: &str, step: &Step) -> Option<String> {
    let output = process::output(&mut machine.shell(&format!("exec 2>&1; {command}")), LIMIT);
    mismatch(step, output.status.code(), &String::from_utf8_lossy(&output.stdout))
}

/// The process IDs in the output of `quorate dev`.
fn pids(output: &str) -> Vec<&str> {
    output.lines().filter_map(|line| line.split_once(" pid ")).map(|(_, pid)| pid.trim()).collect()
}

#[test]
fn the_tutorial_shows_what_its_commands_print() {
    let all = steps(&read("docs/tutorial.md"));
    assert!(all.len() >= 20, "{} commands", all.len());
    let (dev, rest) = all.split_first().unwrap();
    assert_eq!(dev.line.command, "quorate dev --hardened");
    let mut machine = Machine::new();
    let started = machine.leave_running(&dev.line.command);
    let mut mismatches: Vec<String> = mismatch(dev, Some(0), &started).into_iter().collect();
    for step in rest {
        let mut command = step.line.command.clone();
        if let Some(shown) = step.line.command.strip_prefix("kill ") {
            // Stop the same node of this cluster, and wait until it has ended, as the page tells the reader to.
            let node = pids(&dev.output).iter().position(|pid| *pid == shown).expect("the PID of a node");
            let pid = pids(&started)[node];
            command = format!("kill {pid}; while kill -0 {pid} 2>/dev/null; do sleep 0.05; done");
        }
        let mut found = check(&machine, &command, step);
        // A follower can lag for a moment, and `status` does not wait for it.
        let mut retries = if command == "quorate status" { 10 } else { 0 };
        while found.is_some() && retries > 0 {
            thread::sleep(Duration::from_millis(300));
            found = check(&machine, &command, step);
            retries -= 1;
        }
        mismatches.extend(found);
    }
    assert!(mismatches.is_empty(), "docs/tutorial.md is out of date:\n\n{}", mismatches.join("\n"));
}

/// Whether the normalised lines `shown` are `actual` with the omissions that `…` marks.
fn is_excerpt(shown: &[String], actual: &[String]) -> bool {
    let Some((line, rest)) = shown.split_first() else { return actual.is_empty() };
    if line == "…" {
        return (0..=actual.len()).any(|skipped| is_excerpt(rest, &actual[skipped..]));
    }
    actual.split_first().is_some_and(|(printed, later)| {
        line.strip_suffix('…').map_or(line == printed, |start| printed.starts_with(start))
            && is_excerpt(rest, later)
    })
}

#[test]
fn the_readme_shows_what_its_commands_print() {
    let all = steps(&read("README.md"));
    assert!(all.len() >= 6 && all.iter().any(|step| step.line.code == 4), "{all:#?}");
    let mut machine = Machine::new();
    machine.leave_running("quorate dev");
    for Step { line, output: shown } in &all {
        let output = process::output(&mut machine.shell(&format!("exec 2>&1; {}", line.command)), LIMIT);
        let actual = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(line.code), "{}: {actual}", line.command);
        assert!(
            is_excerpt(&normalise(shown), &normalise(&actual)),
            "$ {}\n--- the README shows:\n{shown}--- the command printed:\n{actual}",
            line.command
        );
    }
}

/// `tests/scenarios/test_tables.py` runs that page against PostgreSQL.
#[test]
fn the_readme_quotes_the_page_on_tables() {
    let (quoting, page) = (manual::read("README.md#make-a-database-tamper-evident"), read("docs/tables.md"));
    let (quoted, tested) = (code_lines(&quoting), code_lines(&page));
    assert!(quoted.len() >= 4, "{quoted:?}");
    for (_, line) in quoted.into_iter().filter(|(_, line)| *line != "…") {
        let wanted = line.strip_prefix("$ ").map_or(("output", line), |command| ("sh", command));
        assert!(tested.contains(&wanted), "docs/tables.md does not have this line: {line}");
    }
}

#[test]
fn an_excerpt_omits_only_what_it_marks() {
    let accepts = |shown| is_excerpt(&normalise(shown), &normalise("one\ntwo words\nthree"));
    assert!(["…", "…\ntwo …\n…", "one\n…\nthree"].into_iter().all(accepts));
    assert!(!["one\nthree", "one\ntwo words", "…\ntwo\n…", "…\nthree\none"].into_iter().any(accepts));
}

#[test]
fn a_planted_wrong_line_is_found() {
    let shown = "unknown  app.bin  1d26\nNOT trusted, in 41 ms; certified at size 7 by node/1, node/2\n";
    let page = steps(&format!("```console\n$ quorate authenticate app.bin   # exit code 4\n{shown}```\n"));
    let step = &page[0];
    let another_run = shown.replace("41 ms", "1.2 s").replace("node/2", "node/2, node/3");
    assert_eq!(mismatch(step, Some(4), &another_run), None);
    assert!(mismatch(step, Some(0), shown).is_some(), "a wrong exit code was accepted");
    for (right, wrong) in [
        ("unknown", "trusted"),
        ("1d26", "1d27"),
        ("size 7", "size 9"),
        (" node/1, node/2", ""),
        ("unknown  app.bin  1d26\n", ""),
        ("1d26\n", "1d26\nan extra line\n"),
    ] {
        let actual = shown.replace(right, wrong);
        let report = mismatch(step, Some(4), &actual);
        assert!(report.is_some_and(|text| text.ends_with(&actual)), "not reported: {actual}");
    }
}
