//! Suggests commands and options by their meaning. clap compares only spellings, and would offer `recover` for `revoke`.

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Words that people try, and the commands that they may mean. Subcommands with the word as their name are suggested anyway.
pub(super) const COMMANDS: &[(&[&str], &[&str])] = &[
    (
        &["revoke", "revocation", "block", "ban", "deny", "distrust", "quarantine", "recall", "yank"],
        &["untrust", "access revoke", "sigstore untrust"],
    ),
    (&["trust", "approve", "sign", "notarise", "retrust", "unblock"], &["notarize", "sigstore allow"]),
    (&["deprecate"], &["unsupport"]),
    (
        &["check", "validate"],
        &["authenticate", "verify", "doctor", "backup verify", "ledger verify", "trail verify"],
    ),
    (&["set", "write", "insert", "update"], &["put", "append"]),
    (&["read", "cat", "fetch"], &["get", "events"]),
    (
        &["rm", "del", "delete", "remove", "destroy", "purge", "forget"],
        &[
            "delete",
            "erase",
            "ledger drop",
            "access revoke",
            "member remove",
            "context remove",
            "sigstore remove",
        ],
    ),
    (
        &["ls", "list", "keys"],
        &["scan", "list", "ledger list", "access list", "member list", "context list", "sigstore signers"],
    ),
    (
        &["new", "add", "create"],
        &[
            "init",
            "ledger create",
            "trail create",
            "backup create",
            "access add",
            "context add",
            "sigstore allow",
        ],
    ),
    (
        &["describe", "info", "get", "show"],
        &["inspect", "status", "ledger show", "trail show", "policy show", "context show", "hardening show"],
    ),
    (&["tail", "follow", "subscribe", "log", "logs"], &["watch", "events", "history"]),
    (&["query", "select", "search", "find"], &["sql", "scan", "impact"]),
    (&["start", "run", "serve", "up"], &["dev", "server", "gateway"]),
    (&["setup", "bootstrap", "install"], &["init", "dev"]),
    (&["snapshot", "dump"], &["backup create", "export"]),
    (&["user", "users", "role", "roles", "auth", "acl", "rbac", "token"], &["access", "login"]),
    (&["node", "nodes", "cluster"], &["member", "status"]),
    (&["config", "profile", "switch"], &["context", "context use"]),
    (&["db", "database"], &["ledger"]),
    (&["unfreeze"], &["ledger thaw"]),
    (&["ui", "web", "dashboard"], &["console", "top"]),
];

/// Options that people try, and those that they may mean.
pub(super) const OPTIONS: &[(&[&str], &[&str])] = &[
    (&["--force", "-f", "--yes", "-y", "--confirm"], &["yes", "i-understand", "overwrite"]),
    (&["--format", "--json", "--yaml", "--csv"], &["output"]),
    (&["--to", "--dest", "--destination", "--output-file", "--output-dir", "--save"], &["out"]),
    (&["--from", "--start", "--after"], &["since"]),
    (&["--to", "--end", "--before"], &["until"]),
    (&["--count", "-n", "--max", "--head"], &["limit"]),
    (&["--ttl", "--expires", "--valid", "--lifetime"], &["expires-in"]),
    (&["--if-not-exists", "--if-absent", "--if-missing", "--exist-ok"], &["if-not-exists", "if-absent"]),
    (&["--check", "--preview", "--noop"], &["dry-run"]),
    (&["--debug", "--trace"], &["verbose"]),
    (&["--server", "--url", "--host", "--address"], &["endpoints"]),
];

/// Replaces the suggestion in an error about an unknown word. `command` is the last command that was recognised, and `path` has the
/// names that lead to it from `root`.
pub(super) fn improve(error: &mut clap::Error, root: &Command, command: &Command, path: &[&str]) {
    let unknown = error.get(ContextKind::InvalidSubcommand).or(error.get(ContextKind::InvalidArg));
    let word = unknown.map(ToString::to_string).unwrap_or_default().to_lowercase();
    let (kind, suggestions) = match error.kind() {
        ErrorKind::InvalidSubcommand => (ContextKind::SuggestedSubcommand, commands(&word, command, path)),
        ErrorKind::UnknownArgument => (ContextKind::SuggestedArg, options(&word, root, command)),
        _ => return,
    };
    if !suggestions.is_empty() {
        error.remove(ContextKind::Suggested);
        error.insert(kind, ContextValue::Strings(suggestions));
    }
}

fn meanings(table: &[(&[&str], &'static [&'static str])], word: &str) -> Vec<&'static str> {
    table.iter().filter(|(words, _)| words.contains(&word)).flat_map(|(_, meant)| *meant).copied().collect()
}

fn commands(word: &str, parent: &Command, path: &[&str]) -> Vec<String> {
    let below_parent = |meant: &str| {
        let names: Vec<&str> = meant.split(' ').collect();
        let rest = names.strip_prefix(path).filter(|rest| !rest.is_empty())?;
        // The client-only build lacks some commands.
        rest.iter().try_fold(parent, |command, name| command.find_subcommand(name))?;
        Some(rest.join(" "))
    };
    let mut found: Vec<String> = meanings(COMMANDS, word).into_iter().filter_map(below_parent).collect();
    for command in parent.get_subcommands().filter(|command| command.find_subcommand(word).is_some()) {
        let nested = format!("{} {word}", command.get_name());
        if !found.contains(&nested) {
            found.push(nested);
        }
    }
    found
}

fn options(word: &str, root: &Command, command: &Command) -> Vec<String> {
    let exists = |name: &&str| {
        root.get_arguments().chain(command.get_arguments()).any(|option| option.get_long() == Some(name))
    };
    meanings(OPTIONS, word).into_iter().filter(exists).map(|name| format!("--{name}")).collect()
}
