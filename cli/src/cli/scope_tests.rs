//! Every command refuses the options that it would ignore, and the tables that say which are complete.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use clap::{Arg, Command, CommandFactory as _};

use super::scope::{self, Condition, DEPENDENCIES, USES, name_of};
use super::{Cli, help_view};

fn parse(line: &str) -> Result<Cli, clap::Error> {
    let words: Vec<OsString> = format!("quorate {line}").split_whitespace().map(OsString::from).collect();
    Cli::from_words(&mut Cli::command(), &words).map(|(cli, _)| cli)
}

/// The commands that can be run, by the words that run them.
fn runnable(mut root: Command) -> BTreeMap<String, Command> {
    root.build();
    let (mut pending, mut found) = (vec![(String::new(), root)], BTreeMap::new());
    while let Some((path, command)) = pending.pop() {
        let inner = command.get_subcommands().filter(|it| it.get_name() != "help");
        pending.extend(inner.map(|it| (format!("{path} {}", it.get_name()).trim().to_owned(), it.clone())));
        if !command.is_subcommand_required_set() {
            found.insert(path, command);
        }
    }
    found
}

fn globals(root: &Command) -> Vec<&str> {
    root.get_arguments().filter(|it| it.is_global_set()).map(name_of).collect()
}

/// How the tables differ from a command line.
fn gaps(root: &Command) -> Vec<String> {
    let (commands, globals) = (runnable(root.clone()), globals(root));
    let listed: Vec<&str> = USES.iter().flat_map(|uses| uses.commands).copied().collect();
    let mut gaps = Vec::new();
    for path in commands.keys().filter(|path| listed.iter().filter(|it| it == path).count() != 1) {
        gaps.push(format!("USES must list the command {path} once"));
    }
    for path in listed.iter().filter(|path| !commands.contains_key(**path)) {
        gaps.push(format!("there is no command {path}"));
    }
    for option in globals.iter().filter(|option| !USES.iter().any(|uses| uses.has(option))) {
        gaps.push(format!("no command uses --{option}"));
    }
    let used = USES.iter().flat_map(|uses| uses.options).flat_map(|group| group.iter());
    for option in used.chain(scope::EVERYWHERE).filter(|option| !globals.contains(option)) {
        gaps.push(format!("there is no global option --{option}"));
    }
    for dependency in DEPENDENCIES {
        let others = match &dependency.condition {
            Condition::With(others) => others,
            Condition::Without(other) => std::slice::from_ref(other),
        };
        for name in dependency.options.iter().flat_map(|group| group.iter()).chain(others) {
            let has_it = |command: &Command| command.get_arguments().any(|it| name_of(it) == *name);
            let is_known = match dependency.commands {
                [] => commands.values().any(has_it),
                paths => paths.iter().all(|path| commands.get(*path).is_some_and(has_it)),
            };
            gaps.extend((!is_known).then(|| format!("{:?} have no argument {name}", dependency.commands)));
        }
    }
    gaps
}

#[test]
fn the_tables_cover_every_command_and_global_option() {
    assert_eq!(gaps(&Cli::command()), [""; 0]);
}

#[test]
fn a_forgotten_command_or_option_is_found() {
    let root = Cli::command()
        .mut_subcommand("ledger", |ledger| ledger.subcommand(Command::new("rename")))
        .mut_subcommand("watch", |watch| watch.mut_arg("prefix", |prefix| prefix.long("under")))
        .arg(Arg::new("region").long("region").global(true));
    let expected = [
        "USES must list the command ledger rename once",
        "no command uses --region",
        "[\"watch\"] have no argument prefix",
    ];
    assert_eq!(gaps(&root), expected);
    let typed = BTreeSet::from(["ledger".to_owned()]);
    assert!(scope::ignored(&root, &root, "ledger rename", &typed).is_some());
}

#[test]
fn no_help_offers_an_option_that_its_command_refuses() {
    let root = Cli::command();
    for (path, command) in runnable(help_view()).iter().filter(|(path, _)| *path != "options") {
        let shown = command.get_arguments().filter(|it| !it.is_hide_set()).map(name_of);
        for option in shown.filter(|option| globals(&root).contains(option)) {
            let message = scope::ignored(&root, command, path, &BTreeSet::from([option.to_owned()]));
            assert!(!message.is_some_and(|it| it.contains("no effect on")), "{path} --{option}");
        }
    }
}

#[test]
fn an_option_without_effect_is_refused_wherever_it_stands() {
    for (line, option, words) in [
        ("get k", "--max-age 1m", "--max-staleness"),
        ("get k", "--as ci", "on `quorate get`"),
        ("put k v", "--no-verify", "on `quorate put`"),
        ("authenticate f", "--no-verify", "unverified"),
        ("untrust f", "--no-verify", "unverified"),
        ("bench verified-get", "--no-verify", "bench get"),
        ("authenticate f --gate g", "--max-age 1m", "max_age in the gate policy"),
        ("sigstore signers", "--ledger logs", "--log"),
        ("ledger freeze a", "--ledger b", "as an argument"),
        ("backup create --out d", "--ledger b", "on `quorate backup create`"),
        ("audit --dir d --all-ledgers", "--ledger b", "with --all-ledgers"),
        ("access revoke ci --all", "--ledger b", "without --role"),
        ("verify --receipt r", "--known-only", "without --old-policy"),
        ("verify --range r", "--max-age 1m", "without --receipt"),
        ("get k --archive a --offline", "--endpoints https://a:1", "with --offline"),
        ("context add a", "--timeout 1m", "on `quorate context add`"),
        ("context show a", "--policy p", "with NAME"),
        ("init --name a.example/b --node 1=a --out d", "--plaintext", "on `quorate init`"),
    ] {
        parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        let start = format!("{} would have no effect", option.split(' ').next().unwrap());
        for line in [format!("{line} {option}"), format!("{option} {line}")] {
            let error = parse(&line).unwrap_err();
            let message = error.to_string();
            assert!(
                error.exit_code() == 2 && message.contains(&start) && message.contains(words),
                "{line}: {message}"
            );
        }
    }
}

#[test]
fn an_option_is_accepted_only_with_the_one_that_it_depends_on() {
    for (refused, accepted) in [
        ("notarize f --repo r", "notarize --git HEAD --repo r"),
        ("get k --max-staleness 1s --at 3", "get k --max-staleness 1s"),
        ("tx 17 --author ci", "tx --idempotency-key k --author ci"),
        ("console --port 1 --relay https://a", "console --out f --relay https://a"),
        ("member add 4 --if-epoch 2", "member add 4 --if-epoch 2 --promote"),
        ("import --name n csv f", "import --name n csv f --history"),
        ("scan --key-as hex", "scan --key-as hex --end ff"),
        ("verify --receipt r --archive a", "verify --receipt r --archive a --old-policy p"),
    ] {
        assert!(parse(refused).unwrap_err().to_string().contains("would have no effect"), "{refused}");
        parse(accepted).unwrap_or_else(|error| panic!("{accepted}: {error}"));
    }
}

#[test]
fn one_set_of_connection_options_serves_all_commands_of_a_script() {
    for line in [
        "put k v",
        "ledger list",
        "access list",
        "trail verify t",
        "backup create --out d",
        "backup verify d",
    ] {
        let line = format!("--context c --cert c --cert-key k --timeout 1m -q {line}");
        parse(&line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
}
