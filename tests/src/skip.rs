//! Tests that cannot run on this machine: they say loudly that they were skipped, or fail where that is not allowed.

use std::{env, fs::OpenOptions, io::Write as _, thread};

/// Set where every test has to run.
pub const NO_SKIP: &str = "QUORATE_NO_SKIP";

/// Says that this test is skipped, and why.
///
/// # Panics
/// If one of these variables is set.
pub fn skip(why: &str, unless: &[&str]) {
    let forbidden = |variable: &&&str| env::var_os(variable).is_some_and(|value| !value.is_empty());
    say(why, unless.iter().find(forbidden).copied());
    // The test runner hides the message, so `tools/list-skipped` prints it at the end.
    if let Some(list) = env::var_os("SKIPPED_CHECKS") {
        let line = format!("{}: {}\n", thread::current().name().unwrap_or("a test"), why.replace('\n', " "));
        let file = OpenOptions::new().append(true).open(list);
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the list of skipped checks");
    }
}

fn say(why: &str, forbidden_by: Option<&str>) {
    let thread = thread::current();
    let test = thread.name().unwrap_or("a test");
    if let Some(variable) = forbidden_by {
        panic!("{test}: {why}, and {variable} is set");
    }
    eprintln!("\n!!! SKIPPED: {test}: {why}\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_test_says_so_and_fails_where_that_is_asked_for() {
        say("no Go", None);
        assert!(std::panic::catch_unwind(|| say("no Go", Some("QUORATE_NEED_GO"))).is_err());
    }
}
