//! Which options have an effect on which command.
//!
//! Contract: an option that is typed and would have no effect is a usage error, before the command does anything. Variables and
//! contexts apply to many commands, so their values are never refused. clap accepts a global option everywhere, so [`USES`] lists
//! what each command does with them, and a command that is not listed takes none. The help shows the same.

use std::collections::BTreeSet;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use self::Condition::{With, Without};

/// Long names of options, or the words that run commands.
type Names = &'static [&'static str];

/// These shape the messages and errors of every command.
pub(super) const EVERYWHERE: Names = &["output", "quiet", "verbose"];

const CONTEXT: Names = &["context"];
const POLICY: Names = &["context", "policy"];
const TRANSPORT: Names = &["endpoints", "cacert", "plaintext", "api-key-file", "cert", "cert-key"];
const TIMEOUT: Names = &["timeout"];
const TRUST_STORE: Names = &["trust-dir", "known-only", "evidence-dir"];
/// What a context holds.
const SAVED: Names = &[
    "endpoints",
    "policy",
    "cacert",
    "plaintext",
    "api-key-file",
    "cert",
    "cert-key",
    "trust-dir",
    "ledger",
];
const LEDGER: Names = &["ledger"];
/// For reads of the first ledger of a rotated trail. That ledger is frozen, and no gate may rely on it.
const SINGLE: Names = &["single-ledger"];
/// For writes to a ledger other than `_system`.
const AUTHOR: Names = &["as"];
/// For the reads behind a verdict, or behind a change to one.
const MAX_AGE: Names = &["max-age"];
const NO_VERIFY: Names = &["no-verify"];

/// Commands, and the global options that they use.
pub(super) struct Uses {
    pub(super) commands: Names,
    pub(super) options: &'static [Names],
    is_client: bool,
}

/// Commands that open a session, and so use all connection options besides these.
const fn client(options: &'static [Names], commands: Names) -> Uses {
    Uses { commands, options, is_client: true }
}

const fn local(options: &'static [Names], commands: Names) -> Uses {
    Uses { commands, options, is_client: false }
}

#[rustfmt::skip]
pub(super) const USES: &[Uses] = &[
    client(&[LEDGER, SINGLE, NO_VERIFY], &["get", "history", "scan"]),
    client(&[LEDGER, NO_VERIFY], &["status", "top"]),
    client(&[LEDGER, SINGLE], &[
        "audit", "checkpoint", "events", "export", "impact", "mirror", "policy export", "policy publish", "release explain",
        "release list", "sql", "watch",
    ]),
    client(&[LEDGER], &["access add", "access grant", "access revoke", "console", "gate apt", "gate packages"]),
    client(&[LEDGER], &["table export", "table history", "table verify"]),
    client(&[LEDGER, AUTHOR], &["table accept", "table capture", "table erase"]),
    client(&[LEDGER, SINGLE, AUTHOR], &["erase", "tx"]),
    client(&[LEDGER, AUTHOR], &[
        "append", "delete", "import csv", "import immudb", "import jsonl", "import qldb", "put",
        "bench get", "bench put", "bench verified-get", "bench sweep get", "bench sweep put", "bench sweep verified-get",
    ]),
    client(&[LEDGER, AUTHOR, NO_VERIFY], &["bench mixed", "bench scan", "bench sweep mixed", "bench sweep scan"]),
    client(&[LEDGER, MAX_AGE], &["doctor", "explain"]),
    client(&[LEDGER, SINGLE, MAX_AGE], &["authenticate", "list", "verify", "where-used"]),
    client(&[LEDGER, SINGLE, MAX_AGE, NO_VERIFY], &["advisory list", "advisory show", "inspect"]),
    client(&[LEDGER, MAX_AGE, AUTHOR], &[
        "advisory exempt", "advisory import", "advisory withdraw", "attest", "gateway", "notarize", "notary migrate",
        "notary settings", "release approve", "release publish", "release withdraw", "retract", "sigstore untrust", "unsupport", "untrust",
    ]),
    client(&[MAX_AGE, AUTHOR], &[
        "apply", "backup reconcile", "sigstore allow", "sigstore create", "sigstore remove", "sigstore retrust",
        "sigstore rotate", "sigstore rotate-log", "sigstore update-root",
    ]),
    client(&[MAX_AGE], &["sigstore search", "sigstore signers"]),
    client(&[AUTHOR], &["trail create", "trail maintain", "trail rotate"]),
    client(&[], &[
        "access changes", "access close", "access issuer add", "access issuer enable", "access issuer list",
        "access issuer remove", "access key", "access list", "access logins", "access open", "backup accept",
        "backup create", "backup restore-archives", "evidence submit", "hardening add-key", "hardening allow-unsigned",
        "hardening enable", "hardening remove-key", "hardening require-signatures", "hardening rotate-recovery-key",
        "hardening show", "ledger archive", "ledger create", "ledger drop", "ledger expire", "ledger freeze", "ledger list",
        "ledger show", "ledger thaw", "login",
        "member add", "member depose", "member drain", "member invite", "member list", "member move", "member promote",
        "member remove", "member replace", "member transfer", "policy membership", "sigstore check", "trail show",
        "trail verify",
    ]),
    // The one exception: backup jobs run this right after `backup create`, with the same connection options.
    local(&[POLICY, TRANSPORT, TIMEOUT], &["backup verify"]),
    local(&[POLICY], &["backup export", "backup restore", "evidence verify", "ledger verify", "policy show"]),
    local(&[CONTEXT, &["api-key-file"]], &["access certificate"]),
    local(&[CONTEXT, SAVED], &["context show"]),
    local(&[SAVED], &["context add"]),
    local(&[CONTEXT], &["logout"]),
    local(&[TIMEOUT], &["health"]),
    local(&[], &[
        "audit key", "backup import", "certificates operator", "certificates renew", "completions", "context list",
        "context remove", "context use", "dev", "init", "join", "manual", "metrics", "options", "plan",
        "recover", "server", "signer generate", "signer import", "signer public-key", "signer serve",
    ]),
];

/// When an option has an effect. A positional argument goes by its ID.
pub(super) enum Condition {
    /// Only together with one of these.
    With(Names),
    /// Only without this one.
    Without(&'static str),
}

/// Options that depend on another one.
///
/// clap's `requires` and `conflicts_with` cannot say this for a global or shared option, and clap waives `requires` if the required
/// option conflicts with one that is given.
pub(super) struct Dependency {
    /// If empty, every command that has the options.
    pub(super) commands: Names,
    pub(super) options: &'static [Names],
    pub(super) condition: Condition,
}

const fn only(commands: Names, options: &'static [Names], condition: Condition) -> Dependency {
    Dependency { commands, options, condition }
}

#[rustfmt::skip]
pub(super) const DEPENDENCIES: &[Dependency] = &[
    only(&[], &[TRANSPORT, &["max-staleness"]], Without("offline")),
    only(&[], &[&["repo"]], With(&["git"])),
    only(&["access revoke"], &[LEDGER], With(&["role"])),
    only(&["audit"], &[LEDGER, SINGLE], Without("all-ledgers")),
    only(&["authenticate", "explain"], &[MAX_AGE], Without("gate")),
    only(&["authenticate"], &[SINGLE], Without("gate")),
    only(&["authenticate"], &[&["log", "bundle-signer"]], With(&["bundle"])),
    only(&["backup create"], &[&["listen"]], With(&["follow"])),
    only(&["console"], &[&["relay", "trust-dir", "known-only"]], With(&["out"])),
    only(&["context add"], &[SAVED], Without("from")),
    only(&["context show"], &[CONTEXT, SAVED], Without("name")),
    only(&["doctor"], &[LEDGER, MAX_AGE, TRUST_STORE, &["endpoints", "policy", "plaintext", "api-key-file"]], Without("config")),
    only(&["gateway"], &[LEDGER, &["kubernetes-credentials"]], With(&["admission"])),
    only(&["gateway"], &[&["idempotency-minutes"]], With(&["api"])),
    only(&["gateway"], &[&["log"]], With(&["sigstore-key"])),
    only(&["gateway"], &[&["tls-key"]], With(&["tls-cert"])),
    only(&["gateway"], &[MAX_AGE], With(&["api", "sigstore-key"])),
    only(&["get"], &[&["max-staleness"]], Without("at")),
    only(&["import csv", "import jsonl"], &[&["name"]], With(&["history"])),
    only(&["ledger verify", "verify"], &[&["key-as"]], With(&["key"])),
    only(&["member add"], &[&["if-epoch"]], With(&["promote"])),
    only(&["member move"], &[POLICY, TRANSPORT, TIMEOUT, TRUST_STORE, &["if-epoch", "wait"]], Without("stopped")),
    only(&["mirror", "sql"], &[&["since"]], Without("single-ledger")),
    only(&["policy export"], &[SINGLE], Without("trail")),
    only(&["scan"], &[&["key-as"]], With(&["prefix", "first", "end"])),
    only(&["trail maintain"], &[&["work-dir"]], With(&["archive-to"])),
    only(&["tx"], &[AUTHOR, &["author"]], With(&["idempotency-key"])),
    only(&["tx"], &[AUTHOR], Without("author")),
    only(&["verify"], &[TRANSPORT, &["known-only", "evidence-dir", "archive", "identity"]], With(&["old-policy"])),
    only(&["verify"], &[TIMEOUT, &["trust-dir"]], With(&["old-policy", "status"])),
    only(&["verify"], &[LEDGER, &["policy"]], Without("status")),
    only(&["verify"], &[MAX_AGE], With(&["receipt", "verdict", "status"])),
    only(&["verify"], &[SINGLE], With(&["range"])),
    only(&["watch"], &[&["key-as"]], With(&["prefix"])),
];

fn has(groups: &[Names], option: &str) -> bool {
    groups.iter().any(|group| group.contains(&option))
}

impl Uses {
    pub(super) fn has(&self, option: &str) -> bool {
        EVERYWHERE.contains(&option)
            || has(self.options, option)
            || (self.is_client && has(&[POLICY, TRANSPORT, TIMEOUT, TRUST_STORE], option))
    }
}

/// Whether a command uses a global option. `path` has the words that run it.
fn is_used(path: &str, option: &str) -> bool {
    USES.iter().any(|uses| uses.commands.contains(&path) && uses.has(option))
}

/// Whether a command or one of its subcommands uses a global option.
pub(super) fn is_used_below(path: &str, option: &str) -> bool {
    let is_below =
        |command: &&str| command.strip_prefix(path).is_some_and(|it| it.is_empty() || it.starts_with(' '));
    USES.iter().any(|uses| uses.commands.iter().any(is_below) && uses.has(option))
}

pub(super) fn name_of(argument: &Arg) -> &str {
    argument.get_long().unwrap_or(argument.get_id().as_str())
}

/// The names of the arguments that were typed, for the innermost command.
pub(super) fn typed(root: &Command, mut matches: &ArgMatches) -> BTreeSet<String> {
    let (mut command, mut names) = (root, BTreeSet::new());
    loop {
        let is_typed =
            |it: &&Arg| matches.value_source(it.get_id().as_str()) == Some(ValueSource::CommandLine);
        names.extend(command.get_arguments().filter(is_typed).map(|it| name_of(it).to_owned()));
        let inner =
            matches.subcommand().and_then(|(name, inner)| Some((command.find_subcommand(name)?, inner)));
        let Some(inner) = inner else { return names };
        (command, matches) = inner;
    }
}

/// Returns the message for the first typed option that would have no effect on `command`, which `path` runs.
pub(super) fn ignored(
    root: &Command,
    command: &Command,
    path: &str,
    typed: &BTreeSet<String>,
) -> Option<String> {
    let mut globals = root.get_arguments().filter(|it| it.is_global_set()).map(name_of);
    if let Some(option) = globals.find(|option| typed.contains(*option) && !is_used(path, option)) {
        let tip = alternative(path, option).unwrap_or("leave it out");
        return Some(format!(
            "--{option} would have no effect on `quorate {path}`, so nothing was done\n\n  tip: {tip}\n"
        ));
    }
    let shown = |name: &str| match command.get_positionals().any(|it| name_of(it) == name) {
        true => name.to_uppercase(),
        false => format!("--{name}"),
    };
    let mut dependencies =
        DEPENDENCIES.iter().filter(|it| it.commands.is_empty() || it.commands.contains(&path));
    dependencies.find_map(|Dependency { options, condition, .. }| {
        let option = typed.iter().find(|option| has(options, option))?;
        let (circumstance, tip) = match condition {
            With(others) if !others.iter().any(|other| typed.contains(*other)) => {
                let others = others.iter().map(|other| shown(other)).collect::<Vec<_>>().join(" or ");
                (format!("without {others}"), format!("leave it out, or add {others}"))
            }
            Without(other) if typed.contains(*other) => {
                (format!("with {}", shown(other)), "leave out one of the two".to_owned())
            }
            _ => return None,
        };
        let tip = alternative(path, option).unwrap_or(&tip);
        Some(format!("--{option} would have no effect {circumstance}, so nothing was done\n\n  tip: {tip}\n"))
    })
}

/// What achieves the likely purpose of an option that has no effect.
fn alternative(path: &str, option: &str) -> Option<&'static str> {
    Some(match (option, path.split(' ').next()?) {
        ("max-age", "authenticate" | "explain" | "gate") => "set max_age in the gate policy instead",
        ("max-age", "get") => "--max-staleness limits the age of the response",
        ("ledger", "sigstore") => "--log names the ledger of a Sigstore log",
        ("ledger", "ledger" | "trail" | "hardening") => {
            "leave it out; a ledger or a trail is named as an argument"
        }
        ("ledger", "access") => {
            "leave it out; only a role is granted and revoked for a ledger (--role ROLE --ledger NAME)"
        }
        ("ledger", "apply") => "leave it out, and name the ledgers in the file",
        ("single-ledger", "authenticate" | "explain" | "gate") => {
            "leave it out; a gate never relies on a rotated ledger, because nothing can be untrusted there"
        }
        ("no-verify", "bench") => {
            "to measure without proofs, run `quorate bench get` or `quorate bench put --wait committed`"
        }
        ("no-verify", _) => "leave it out; this command never relies on unverified responses",
        _ => return None,
    })
}
