//! The help, its examples, suggestions, and the spellings of options. These tests also run in the client-only build.

use std::ffi::OsString;

use clap::{Command, CommandFactory as _};

use super::help::{self, WIDTH};
#[cfg(feature = "server")]
use super::suggestions;
use super::{Cli, complete_view, examples, help_view, selected};

fn parse(line: &str) -> Result<Cli, clap::Error> {
    let words: Vec<OsString> = format!("quorate {line}").split_whitespace().map(OsString::from).collect();
    Cli::from_words(&mut Cli::command(), &words).map(|(cli, _)| cli)
}

/// The help or the error that a command line prints.
fn printed(line: &str) -> String {
    parse(line).unwrap_err().to_string()
}

/// Calls `check` with each subcommand at any depth, and the words that run it.
fn each_command(parent: &Command, path: &str, check: &mut impl FnMut(&mut Command, &str)) {
    for command in parent.get_subcommands().filter(|command| command.get_name() != "help") {
        let path = format!("{path} {}", command.get_name());
        check(&mut command.clone(), path.trim());
        each_command(command, &path, check);
    }
}

fn built_help() -> Command {
    let mut root = help_view();
    root.build();
    root
}

fn lists_option(help: &str, option: &str) -> bool {
    help.lines().any(|line| {
        line.get(6..).is_some_and(|rest| rest.split(' ').next() == Some(option))
            && !line.starts_with("       ")
    })
}

#[test]
fn the_short_help_fits_a_screen_and_both_name_every_command() {
    let short = printed("-h");
    let long = printed("--help");
    assert!(short.lines().count() <= 50, "{short}");
    assert!(!short.contains("where-used") && !long.contains("where-used"));
    for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
        let name = command.get_name();
        let names_it =
            |line: &str| line.split("  ").nth(1).is_some_and(|it| it.split(',').any(|it| it.trim() == name));
        assert!(short.lines().any(names_it), "{name} is not in:\n{short}");
        let summary = command.get_about().unwrap().to_string();
        assert!(
            long.lines().any(|line| names_it(line) && line.ends_with(&summary)),
            "{name} is not in:\n{long}"
        );
    }
}

#[test]
fn no_line_of_any_help_is_too_wide() {
    let mut texts = vec![printed("-h"), printed("--help")];
    let mut problems = Vec::new();
    each_command(&built_help(), "", &mut |command, _| {
        // clap would wrap these without a backslash, and they could no longer be pasted.
        texts.extend(examples::find(&examples::details(command)));
        texts.extend([command.render_help().to_string(), command.render_long_help().to_string()]);
    });
    problems.extend(texts.iter().flat_map(|text| text.lines()).filter(|line| line.chars().count() > WIDTH));
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// The names of the command that an example runs.
fn command_of(root: &mut Command, example: &str) -> Result<String, String> {
    let words = shlex::split(&example.replace("\\\n", "")).ok_or("a shell cannot read it")?;
    let starts = words.windows(2).position(|pair| pair[0] == "quorate" && pair[1] != "quorate");
    let words = words[starts.ok_or("it does not run quorate")?..].iter();
    let words = words.take_while(|word| !["|", ">", "<", "&&"].contains(&word.as_str()));
    // In the examples, a variable stands for a hash.
    let words = words.map(|word| if word.starts_with('$') { "0".repeat(64) } else { word.clone() });
    let (_, matches) =
        Cli::from_words(root, &words.map(OsString::from).collect::<Vec<_>>()).map_err(|it| it.to_string())?;
    Ok(selected(root, &matches).1.join(" "))
}

#[cfg(feature = "server")]
#[test]
fn every_command_has_an_example_and_every_example_parses() {
    let mut root = Cli::command();
    let mut problems = Vec::new();
    let mut check = |command: &mut Command, path: &str| {
        let mut has_own = false;
        for example in examples::find(&examples::details(command)) {
            match command_of(&mut root, &example) {
                Ok(runs) => has_own |= path.is_empty() || format!("{runs} ").starts_with(&format!("{path} ")),
                Err(error) => problems.push(format!("{example}\n{error}")),
            }
        }
        if !has_own {
            problems.push(format!("`quorate {path}` has no example"));
        }
    };
    check(&mut complete_view(), "");
    each_command(&complete_view(), "", &mut check);
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn a_planted_mistake_in_an_example_is_found() {
    let mut root = Cli::command();
    assert_eq!(
        command_of(&mut root, "  date | quorate put now - \\\n    --if-absent  # once"),
        Ok("put".to_owned())
    );
    for example in ["  quorate put k v --if-absnet", "  quorate get k   reads it", "  quorate get k -o csv"] {
        assert!(command_of(&mut root, example).is_err(), "{example}");
    }
}

#[test]
fn the_connection_options_are_listed_once() {
    let all = printed("help options");
    let put = printed("put --cacert c --help");
    for name in help::SHOWN_ONCE {
        let option = format!("--{name}");
        assert!(lists_option(&all, &option) && !lists_option(&put, &option), "{option}");
    }
    assert!(
        lists_option(&put, "--ledger") && lists_option(&put, "--output") && put.contains("`quorate options`")
    );
    for variable in Cli::command().get_arguments().filter_map(clap::Arg::get_env) {
        assert!(all.contains(&format!("[env: {}]", variable.to_string_lossy())), "{variable:?}");
    }
    assert!(!lists_option(&printed("init -h"), "--ledger"));
    assert!(lists_option(&printed("access grant -h"), "--ledger"));
    assert!(lists_option(&printed("verify -h"), "--policy"));
    assert!(printed("access issuer list --ledger x --cert c --help").contains("Usage:"));
    each_command(&complete_view(), "", &mut |command, path| {
        assert!(command.get_arguments().all(|it| !it.is_global_set() || !it.is_hide_set()), "{path}");
    });
}

#[cfg(feature = "server")]
#[test]
fn the_tables_name_commands_and_options_that_exist() {
    let mut commands = Vec::new();
    let mut options = Vec::new();
    each_command(&built_help(), "", &mut |command, path| {
        commands.push(path.to_owned());
        options.extend(command.get_arguments().filter_map(|it| it.get_long().map(str::to_owned)));
    });
    for name in suggestions::COMMANDS.iter().flat_map(|(_, meant)| *meant) {
        assert!(commands.iter().any(|it| it == name), "{name}");
    }
    for name in suggestions::OPTIONS.iter().flat_map(|(_, meant)| *meant) {
        assert!(options.iter().any(|it| it == name), "{name}");
    }
}

#[test]
fn a_guess_is_answered_by_its_meaning() {
    for (line, suggestion) in [
        ("revoke", "'untrust', 'access revoke'"),
        ("-l builds revoke app.tar.gz", "'untrust', 'access revoke'"),
        ("help revoke", "'untrust', 'access revoke'"),
        ("freeze", "'ledger freeze'"),
        ("ledger delete builds", "'drop'"),
        ("access remove ci", "'revoke'"),
        ("sacn", "'scan'"),
        ("export --out f --force", "'--overwrite'"),
        ("ledger drop a --archive b --yes", "'--i-understand'"),
        ("get k --json", "'--output'"),
    ] {
        let error = printed(line);
        assert!(error.contains(suggestion) && !error.contains("recover"), "{line}: {error}");
    }
}

#[test]
fn rows_are_only_for_the_commands_that_print_them() {
    for line in ["sql q -o csv", "-o jsonl sql q", "impact -o csv", "export --out f -o jsonl"] {
        parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    for line in ["put k v -o csv", "-o csv ledger create a", "impact -o jsonl"] {
        assert!(printed(line).contains("does not support --output"), "{line}");
    }
    assert!(printed("sql -h").contains("csv") && !printed("put -h").contains("csv"));
}

#[test]
fn a_value_that_looks_like_the_short_verbose_option_is_still_written() {
    assert!(!parse("put k -v").unwrap().global.verbose);
    assert!(parse("put k value -v").unwrap().global.verbose);
}
