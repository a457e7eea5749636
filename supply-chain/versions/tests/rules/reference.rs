//! Compares with the test data of other projects, which is not in this repository. docs/reference/tests.md has the command.
//!
//! Each prints its counts and every difference, and fails on a difference that has no explanation here.

use std::cmp::Ordering;
use std::path::PathBuf;
use std::{env, fs};

use quorate_versions::{Coverage, Range, compare};
use serde_json::Value;

fn directory(variable: &str, path: &str) -> PathBuf {
    let root = env::var_os(variable).filter(|root| !root.is_empty());
    PathBuf::from(root.unwrap_or_else(|| panic!("set {variable} to the directory of a checkout"))).join(path)
}

/// Why the order of `a` and `b` differs from the reference, if that is intended.
fn explanation(ecosystem: &str, a: &str, b: &str) -> Option<&'static str> {
    let has_dotted_qualifier =
        |version: &str| version.split('.').skip(1).any(|it| it.starts_with(char::is_alphabetic));
    match (ecosystem, a, b) {
        ("rpm", "1", "1-") => Some("an empty release, which rpmbuild rejects, equals a missing one"),
        ("maven", "1-1", "1-ga-1") => Some("Maven itself keeps the empty list that remains of -ga"),
        ("maven", ..) if has_dotted_qualifier(a) || has_dotted_qualifier(b) => {
            Some("since 3.8.7, Maven reads .RC1 as -RC1")
        }
        ("composer", ..)
            if (a, b) == ("1.0.0", "1.0") || [a, b].iter().any(|it| it.contains(['-', 'A', 'R'])) =>
        {
            Some("Composer adds missing zeros and folds the case of a stability before it compares")
        }
        _ => None,
    }
}

/// Returns the number of unexplained differences.
fn check_orders(name: &str, ecosystem: &str, cases: &[(&str, Ordering, &str)]) -> usize {
    let (mut equal, mut invalid, mut explained, mut unexplained) = (0, 0, 0, 0);
    for &(a, expected, b) in cases {
        match compare(ecosystem, a, b) {
            Some(order) if order == expected => equal += 1,
            None => {
                println!("  incomparable: {a} {b}");
                invalid += 1;
            }
            Some(order) => {
                let why = explanation(ecosystem, a, b);
                println!("  differs: {a} {b}: {order:?}, not {expected:?}: {}", why.unwrap_or("UNEXPLAINED"));
                *(if why.is_some() { &mut explained } else { &mut unexplained }) += 1;
            }
        }
    }
    println!(
        "{name}: {equal} agree, {invalid} incomparable, {explained} explained, {unexplained} unexplained"
    );
    // A parser that rejected everything would have no differences.
    assert!(equal > invalid, "{name}");
    unexplained
}

#[test]
#[ignore = "needs a checkout of google/osv-scalibr in OSV_SCALIBR"]
fn osv_scalibr_agrees() {
    let mut unexplained = 0;
    for (name, ecosystem) in [
        ("semver", "npm"),
        ("pypi", "pypi"),
        ("maven", "maven"),
        ("debian", "deb"),
        ("redhat", "rpm"),
        ("alpine", "apk"),
        ("nuget", "nuget"),
        ("rubygems", "gem"),
        ("packagist", "composer"),
        ("cran", "cran"),
        ("hackage", "hackage"),
        ("pub", "pub"),
    ] {
        let read = |kind| {
            fs::read_to_string(directory("OSV_SCALIBR", &format!("semantic/testdata/{name}-{kind}.txt")))
        };
        let text = [read("versions").unwrap(), read("versions-generated").unwrap_or_default()].join("\n");
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with(['#', '/']));
        let relations = [(" < ", Ordering::Less), (" = ", Ordering::Equal), (" > ", Ordering::Greater)];
        let case = |line| {
            relations
                .iter()
                .find_map(|(sign, order)| str::split_once(line, sign).map(|(a, b)| (a, *order, b)))
        };
        unexplained +=
            check_orders(name, ecosystem, &lines.map(|line| case(line).unwrap()).collect::<Vec<_>>());
    }
    assert_eq!(unexplained, 0);
}

fn vers_tests(name: &str) -> Vec<Value> {
    let file = fs::read(directory("VERS_SPEC", &format!("tests/{name}_test.json"))).unwrap();
    serde_json::from_slice::<Value>(&file).unwrap()["tests"].as_array().unwrap().clone()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

#[test]
#[ignore = "needs a checkout of package-url/vers-spec in VERS_SPEC"]
fn the_vers_specification_agrees_on_orders() {
    let mut unexplained = 0;
    for (name, ecosystem) in [("alpine_version_cmp", "apk"), ("maven_version_cmp", "maven")] {
        let tests = vers_tests(name);
        let case = |test| {
            let (input, output): (&Value, &Value) =
                (&Value::get(test, "input").unwrap()["versions"], &test["expected_output"]);
            match output.as_bool() {
                Some(is_equal) => is_equal.then(|| (text(&input[0]), Ordering::Equal, text(&input[1]))),
                None => Some((text(&output[0]), Ordering::Less, text(&output[1]))),
            }
        };
        unexplained += check_orders(name, ecosystem, &tests.iter().filter_map(case).collect::<Vec<_>>());
    }
    assert_eq!(unexplained, 0);
}

#[test]
#[ignore = "needs a checkout of package-url/vers-spec in VERS_SPEC"]
fn the_vers_specification_agrees_on_ranges() {
    let mut count = 0;
    for (name, ecosystem) in [("npm_range_containment", "npm"), ("pypi_range_containment", "pypi")] {
        for test in vers_tests(name) {
            let range = Range::parse(ecosystem, text(&test["input"]["vers"])).unwrap();
            let expected = if test["expected_output"] == true { Coverage::Inside } else { Coverage::Outside };
            assert_eq!(range.coverage(text(&test["input"]["version"])), expected, "{test}");
            count += 1;
        }
    }
    for test in
        vers_tests("vers_canonical_parse").iter().filter(|test| text(&test["input"]).starts_with("vers:npm/"))
    {
        assert_eq!(
            Range::parse("npm", text(&test["input"])).is_err(),
            test["expected_failure"] == true,
            "{test}"
        );
        count += 1;
    }
    println!("containment and syntax: {count} agree");
    assert!(count > 0);
}
