//! Errors, exit codes, and what to try next.
//!
//! | code | meaning |
//! |---|---|
//! | 0 | done; for `authenticate`: all artifacts are trusted |
//! | 1 | an error: nothing was done, or the message says what was |
//! | 2 | the command line is wrong |
//! | 3 | no node answered in time; the message says whether the outcome is unknown |
//! | 4 | not found, or an artifact that is not trusted |
//! | 5 | the ledger is frozen and accepts no writes, or was dropped |
//! | 10 | verification failed: an answer, a receipt or a backup is not what it claims to be |
//! | 20, 21, 22 | in the place of 4, with `authenticate --detailed-exit-codes`: untrusted, unknown, unsupported |
//!
//! In documents an error also has a `reason`, a word that stays ([`CliError::reason`]; `docs/programs.md` lists them).

use std::io;
use std::path::{Path, PathBuf};

use quorate_archive::ArchiveError;
use quorate_archive_s3::BucketError;
use quorate_client::{Error as ClientError, Outcome};
use quorate_cluster::node_client::NodeClientError;
use quorate_core::evidence::Evidence;
use quorate_core::policy::PolicyFileError;
use quorate_core::position::Micros;
use quorate_core::receipt::ReceiptError;

use crate::clock_skew;
use crate::output::text;

mod access;
mod events;
mod hardening;
mod mirror;
mod notary;
mod range;
mod settings;
mod sigstore;

/// How the program ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Done,
    Error,
    Usage,
    Unavailable,
    NotFound,
    Frozen,
    Unverified,
    Untrusted,
    Unknown,
    Unsupported,
}

impl Exit {
    /// The code for the shell.
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Error => 1,
            Self::Usage => 2,
            Self::Unavailable => 3,
            Self::NotFound => 4,
            Self::Frozen => 5,
            Self::Unverified => 10,
            Self::Untrusted => 20,
            Self::Unknown => 21,
            Self::Unsupported => 22,
        }
    }

    /// The reason of an error of which no more is known than its code.
    pub(crate) const fn reason(self) -> &'static str {
        match self {
            Self::Done | Self::Error => "failed",
            Self::Usage => "usage",
            Self::Unavailable => "unavailable",
            Self::NotFound | Self::Untrusted | Self::Unknown | Self::Unsupported => "not_found",
            Self::Frozen => "ledger_frozen",
            Self::Unverified => "unverified",
        }
    }
}

/// Why a command failed. The message says what and why; [`CliError::exit`] says what to try next.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    #[error("{message}")]
    Message { exit: Exit, message: String, next: Option<String> },
    #[error(transparent)]
    Client(Box<ClientError>),
    #[error("cannot {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("policy {}: {source}", path.display())]
    Policy { path: PathBuf, source: PolicyFileError },
    #[error("receipt {}: {source}", path.display())]
    Receipt { path: PathBuf, source: ReceiptError },
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// An error after some of the work was done.
    #[error("{source}; {done}")]
    Partly { done: String, source: Box<CliError>, next: String },
    /// An error whose message does not say what probably caused it.
    #[error("{source}; {cause}")]
    Explained { source: Box<CliError>, cause: String, next: String },
    /// An answer that signed statements contradict, with the file in which they are kept.
    #[error("{source}; the evidence is in {}", file.display())]
    Proven { source: Box<CliError>, file: PathBuf },
    #[error("the output was closed by its reader")]
    ReaderGone,
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> Self {
        Self::Client(Box::new(error))
    }
}

impl From<NodeClientError> for CliError {
    fn from(error: NodeClientError) -> Self {
        match error {
            NodeClientError::Client(error) => error.into(),
            NodeClientError::UnreadableAuthority(error) => error.into(),
            error => Self::other(error),
        }
    }
}

impl From<BucketError> for CliError {
    fn from(error: BucketError) -> Self {
        Self::usage(error, "`quorate backup create --help` shows an example")
    }
}

impl CliError {
    fn message(exit: Exit, message: impl ToString, next: impl Into<String>) -> Self {
        Self::Message { exit, message: message.to_string(), next: Some(next.into()) }
    }

    /// A command line that cannot be carried out.
    pub(crate) fn usage(message: impl ToString, next: impl Into<String>) -> Self {
        Self::message(Exit::Usage, message, next)
    }

    /// Something that was checked and does not hold.
    pub(crate) fn unverified(message: impl ToString, next: impl Into<String>) -> Self {
        Self::message(Exit::Unverified, message, next)
    }

    pub(crate) fn not_found(message: impl ToString, next: impl Into<String>) -> Self {
        Self::message(Exit::NotFound, message, next)
    }

    /// An error without advice.
    pub(crate) fn other(message: impl ToString) -> Self {
        Self::Message { exit: Exit::Error, message: message.to_string(), next: None }
    }

    /// For `map_err` after a file operation.
    pub(crate) fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { action, path, source }
    }

    /// The portable evidence that the error carries and that is not kept in a file yet.
    pub(crate) fn evidence(&self) -> Option<&Evidence> {
        match self {
            Self::Client(error) => error.evidence(),
            Self::Partly { source, .. } | Self::Explained { source, .. } => source.evidence(),
            _ => None,
        }
    }

    /// The exit code, and what to try next.
    pub(crate) fn exit(&self) -> (Exit, Option<String>) {
        let (exit, next) = match self {
            Self::Message { exit, next, .. } => return (*exit, next.clone()),
            Self::Partly { source, next, .. } | Self::Explained { source, next, .. } => {
                return (source.exit().0, Some(next.clone()));
            }
            Self::Proven { source, file } => return (source.exit().0, Some(evidence_advice(file))),
            Self::Client(error) => client_advice(error),
            Self::Policy { .. } => {
                (Exit::Usage, "ask the sender of the file for a new one (`quorate policy export` writes it)")
            }
            Self::Receipt { source: ReceiptError::Policy(_), .. } => (
                Exit::Unverified,
                "a receipt needs the policy of its own ledger; `quorate policy show` shows which logs and keys yours has",
            ),
            Self::Receipt { .. } => (
                Exit::Unverified,
                "the file was changed or truncated, or is not a receipt: get it again from where it came from",
            ),
            Self::Archive(error) => archive_advice(error),
            Self::Io { .. } => (Exit::Error, ""),
            Self::ReaderGone => (Exit::Done, ""),
        };
        (exit, Some(next).filter(|next| !next.is_empty()).map(str::to_owned))
    }

    /// What went wrong, in a word for programs: the reason that the node gave, where it is known.
    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::Partly { source, .. } | Self::Proven { source, .. } => source.reason(),
            Self::Client(error) => client_reason(error),
            Self::Io { .. } | Self::Archive(ArchiveError::Io { .. } | ArchiveError::Absent { .. }) => "file",
            error => error.exit().0.reason(),
        }
    }

    /// The message with its causes, each of them once.
    pub(crate) fn full_message(&self) -> String {
        let mut text = match self {
            Self::Client(error) if let Some(difference) = clock_difference(error) => {
                format!("nothing was written: {difference}")
            }
            // A node's message names the field itself.
            Self::Client(error) => match error.as_ref() {
                ClientError::InvalidArgument { field, message } if message.starts_with(field.as_str()) => {
                    message.clone()
                }
                error => error.to_string(),
            },
            error => error.to_string(),
        };
        let mut cause = std::error::Error::source(self);
        while let Some(error) = cause {
            let message = error.to_string();
            if !text.contains(&message) {
                text.push_str(": ");
                text.push_str(&message);
            }
            cause = error.source();
        }
        text
    }
}

/// What to do with evidence.
pub(crate) fn evidence_advice(file: &Path) -> String {
    format!(
        "`quorate evidence verify {}` names whose key signed it; stop relying on this cluster until it is explained, and \
         send the file to everyone who does",
        text::shell_word(&file.display().to_string())
    )
}

fn archive_advice(error: &ArchiveError) -> (Exit, &'static str) {
    match error {
        ArchiveError::NotAnArchive { .. } | ArchiveError::OtherCluster { .. } => (Exit::Usage, ""),
        ArchiveError::Io { .. } | ArchiveError::Busy { .. } | ArchiveError::Behind { .. } => {
            (Exit::Error, "")
        }
        ArchiveError::Encrypted { .. } => {
            (Exit::Usage, "give --identity FILE, with the secret key of one of its recipients")
        }
        ArchiveError::OtherRecipients { .. } => (
            Exit::Usage,
            "give the same --recipient options in every run; to change them, start a new backup in an empty place",
        ),
        ArchiveError::Absent { .. } => (Exit::Error, "check the path, and that its file system is mounted"),
        ArchiveError::Policy { .. } => (
            Exit::Unverified,
            "a backup needs the policy of its own cluster; `quorate policy show` shows whose signatures yours requires",
        ),
        _ => (
            Exit::Unverified,
            "do not restore this backup or add to it: use another copy, and keep this one for examination",
        ),
    }
}

/// The reasons by which a node refuses a position beyond the end of the log.
const BEYOND_END: [&str; 3] = ["out_of_range", "index_beyond_end", "size_beyond_end"];

/// The time until which a write is valid, which the client library adds by this machine's clock.
const NOT_AFTER: &str = "not_after";

/// Why a write was rejected that needs an earlier one.
const NOT_WRITTEN: [&str; 2] = ["delete_of_absent", "erase_of_unknown"];

/// How far this machine's clock is off, if a write was refused because the time it carries does not fit the cluster's.
/// The node says in words what time it is there: the last number of microseconds.
fn clock_difference(error: &ClientError) -> Option<String> {
    let message = match error {
        ClientError::Rejected(why) if why.field == NOT_AFTER => &why.message,
        ClientError::InvalidArgument { field, message } if field == NOT_AFTER => message,
        _ => return None,
    };
    let (before, _) = message.rsplit_once(" µs")?;
    clock_skew::difference(Micros::new(before.rsplit(' ').next()?.parse().ok()?))
}

fn client_reason(error: &ClientError) -> &str {
    match error {
        ClientError::Unavailable { outcome: Outcome::Unknown, .. } => "outcome_unknown",
        ClientError::Rejected(why) => &why.reason,
        ClientError::NotFound { reason, .. } if !reason.is_empty() => reason,
        ClientError::IdempotencyKeyReused { .. } => "idempotency_key_reused",
        ClientError::InvalidArgument { .. } => "invalid_argument",
        ClientError::Denied { .. } => error.denial().unwrap_or_default(),
        ClientError::Server { .. } => "node_failed",
        ClientError::NotAgreed { .. } => "not_agreed",
        ClientError::TrustStore(_) => "trust_store",
        error => client_advice(error).0.reason(),
    }
}

/// What to try when no node answered. `last` is why the last one did not.
fn unavailable_advice(outcome: Outcome, last: &str) -> &'static str {
    match outcome {
        _ if last.contains("certificate not valid yet") => {
            "correct the clock of this machine: according to it, the nodes' certificates are not valid yet"
        }
        _ if last.contains("certificate expired") => {
            "if the clock of this machine is right, the nodes' certificates have to be renewed \
             (docs/operations/runbook/certificate-expired.md)"
        }
        Outcome::Unknown => {
            "`quorate status` shows which nodes respond; then repeat the command with the same --idempotency-key"
        }
        Outcome::NotDone => "`quorate status` shows which nodes respond; repeating the command is safe",
    }
}

/// What to try when a call is not allowed, by the reason of the node.
fn denied_advice(reason: &str) -> &'static str {
    match reason {
        "operator_only" => {
            "repeat it with --cert operator/operator.crt --cert-key operator/operator.key, from the directory that `quorate \
             init` or `quorate dev` created"
        }
        "unauthenticated" => {
            "`quorate login` saves an API key, which an administrator creates with `quorate access add`; or use the \
             certificate that `quorate init` created (--cert client/client.crt --cert-key client/client.key)"
        }
        "not_permitted" => {
            "ask an administrator for the role: `quorate access grant NAME --role ROLE --ledger LEDGER` gives it"
        }
        "system_ledger" => "`quorate ledger list` lists the ledgers",
        "login_refused" => "docs/operations/jobs.md says what to do about it",
        _ => "",
    }
}

/// The exit code for an error of the client, and what to try next.
fn client_advice(error: &ClientError) -> (Exit, &'static str) {
    const LEDGERS: &str = "`quorate ledger list` lists the ledgers; `quorate ledger create NAME` creates one";
    const DROPPED: &str =
        "get, history, scan, tx, events and export read it from its archive; nothing can change it";
    const CLOCKS: &str = "`quorate doctor` compares this machine's clock with those of the nodes; set the one that is \
                          wrong, then repeat the command";
    match error {
        ClientError::Unavailable { outcome, last, .. } => {
            (Exit::Unavailable, unavailable_advice(*outcome, last))
        }
        ClientError::Rejected(why) if why.reason == "unknown_ledger" => (Exit::NotFound, LEDGERS),
        error if error.is_dropped() => (Exit::Frozen, DROPPED),
        ClientError::Rejected(why) if why.reason == "archive_unreadable" => (
            Exit::Error,
            "if the archive has moved, give --archive LOCATION; if it is encrypted, --identity FILE",
        ),
        ClientError::Rejected(why) if why.precondition.is_some() => {
            (Exit::Error, "`quorate history KEY` shows what was written; review it before you retry")
        }
        ClientError::Rejected(why) if NOT_WRITTEN.contains(&why.reason.as_str()) => {
            (Exit::NotFound, "`quorate history KEY` shows what was written")
        }
        ClientError::Rejected(why) if why.reason == "freeze_changed" => {
            (Exit::Error, "`quorate ledger show NAME` shows its current state; review it before you retry")
        }
        ClientError::Rejected(why) if why.field == NOT_AFTER => (Exit::Error, CLOCKS),
        ClientError::Rejected(_) => (Exit::Error, ""),
        ClientError::Frozen { .. } => (
            Exit::Frozen,
            "this ledger can still be read and verified; `quorate ledger list` shows which ledgers accept writes",
        ),
        ClientError::IdempotencyKeyReused { .. } => {
            (Exit::Error, "`quorate tx --request KEY` shows the transaction that the key belongs to")
        }
        ClientError::InvalidArgument { field, .. } if field == NOT_AFTER => (Exit::Usage, CLOCKS),
        ClientError::InvalidArgument { .. } => (Exit::Usage, ""),
        ClientError::NotFound { reason, .. } if reason == "unknown_ledger" => (Exit::NotFound, LEDGERS),
        ClientError::NotFound { reason, .. } if BEYOND_END.contains(&reason.as_str()) => {
            (Exit::NotFound, "`quorate checkpoint` shows the size of the log; the last index is one less")
        }
        ClientError::NotFound { reason, .. } if reason == "not_a_transaction" => {
            (Exit::NotFound, "the leaf at that index ends a block; try the index before it")
        }
        ClientError::NotFound { reason, .. } if reason == "unknown_request" => (
            Exit::NotFound,
            "give the --idempotency-key of the write, and --author if another principal sent it",
        ),
        ClientError::NotFound { .. } => (Exit::NotFound, ""),
        ClientError::Denied { message } if message.contains("`quorate hardening ") => (Exit::Error, ""),
        ClientError::Denied { .. } => (Exit::Error, denied_advice(error.denial().unwrap_or_default())),
        ClientError::Server { .. } => {
            (Exit::Error, "`quorate status` shows the state of each node; the node's log says more")
        }
        ClientError::Untrusted { what, .. } if what.is_stale() => (Exit::Unverified, "run `quorate doctor`"),
        ClientError::Untrusted { what, .. } if what.is_weaker_set() => (Exit::Unverified, ""),
        ClientError::Untrusted { .. } => (
            Exit::Unverified,
            "do not repeat it until it is explained: keep this message, and compare `quorate status` and \
             `quorate checkpoint --single-node` of each endpoint",
        ),
        ClientError::NotAgreed { .. } => {
            (Exit::Unavailable, "`quorate status` shows which nodes are behind or do not respond")
        }
        ClientError::TrustStore(_) => (Exit::Error, "--trust-dir sets the directory of the trust store"),
        ClientError::Config(_) => (Exit::Usage, "`quorate context show` shows the settings in use"),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{ConfigError, Distrust, FailedPrecondition, LogIndex, Rejection, TrustError};

    use super::*;

    #[test]
    fn a_field_is_named_once() {
        let error = |message: &str| {
            CliError::from(ClientError::InvalidArgument { field: "key".into(), message: message.into() })
        };
        assert_eq!(error("key: it is empty").full_message(), "key: it is empty");
        assert_eq!(error("it is empty").full_message(), "key: it is empty");
    }

    #[test]
    fn causes_are_told_once_and_in_order() {
        let receipt = CliError::Receipt { path: "r".into(), source: ReceiptError::NotRevealed };
        assert_eq!(receipt.full_message(), format!("receipt r: {}", ReceiptError::NotRevealed));
    }

    #[test]
    fn what_was_done_is_told_with_the_code_of_its_cause() {
        let source = Box::new(CliError::usage("a", "b"));
        let error = CliError::Partly { done: "3 of 5 are recorded".into(), source, next: "again".into() };
        assert_eq!(error.full_message(), "a; 3 of 5 are recorded");
        assert_eq!(error.exit(), (Exit::Usage, Some("again".to_owned())));
    }

    fn unavailable(outcome: Outcome) -> ClientError {
        ClientError::Unavailable { outcome, attempts: 3, last: "refused".into() }
    }

    fn rejected(reason: &str, precondition: Option<FailedPrecondition>) -> ClientError {
        let reason = reason.to_owned();
        ClientError::Rejected(Box::new(Rejection {
            reason,
            message: String::new(),
            field: String::new(),
            precondition,
        }))
    }

    fn not_found(reason: &str) -> ClientError {
        ClientError::NotFound { reason: reason.to_owned(), message: String::new() }
    }

    fn untrusted(what: Distrust) -> ClientError {
        ClientError::Untrusted { endpoint: "https://a:1".into(), what: Box::new(what), evidence: None }
    }

    #[test]
    fn every_error_of_the_client_has_its_code() {
        let failed = FailedPrecondition { number: 0, revision: None, index: None, exists: false };
        let server = ClientError::Server {
            endpoint: "https://a:1".into(),
            code: "Internal".into(),
            message: String::new(),
        };
        let not_agreed = ClientError::NotAgreed {
            size: quorate_client::TreeSize::new(5),
            agreeing: 1,
            needed: 2,
            behind: 1,
            silent: 1,
        };
        let table = [
            (unavailable(Outcome::Unknown), 3),
            (unavailable(Outcome::NotDone), 3),
            (rejected("precondition_failed", Some(failed)), 1),
            (rejected("delete_of_absent", None), 4),
            (rejected("erase_of_unknown", None), 4),
            (rejected("ledger_exists", None), 1),
            (rejected("freeze_changed", None), 1),
            (ClientError::Frozen { message: String::new() }, 5),
            (rejected("too_late", None), 1),
            (ClientError::IdempotencyKeyReused { index: LogIndex::new(1) }, 1),
            (ClientError::InvalidArgument { field: "key".into(), message: "empty".into() }, 2),
            (not_found("unknown_ledger"), 4),
            (not_found("index_beyond_end"), 4),
            (not_found("unknown_request"), 4),
            (ClientError::Denied { message: String::new() }, 1),
            (server, 1),
            (untrusted(Distrust::Missing { part: "the checkpoint" }), 10),
            (not_agreed, 3),
            (TrustError::Contended { origin: "o".into(), attempts: 9 }.into(), 1),
            (ConfigError::Missing { setting: "policy", help: "give one" }.into(), 2),
        ];
        for (error, code) in table {
            assert_eq!(client_advice(&error).0.code(), code, "{error}");
        }
    }

    #[test]
    fn programs_can_tell_errors_apart_that_have_one_code() {
        let denied = |message: &str| ClientError::Denied { message: message.to_owned() };
        for (error, reason) in [
            (rejected("precondition_failed", None), "precondition_failed"),
            (rejected("ledger_exists", None), "ledger_exists"),
            (not_found("unknown_ledger"), "unknown_ledger"),
            (not_found(""), "not_found"),
            (unavailable(Outcome::Unknown), "outcome_unknown"),
            (unavailable(Outcome::NotDone), "unavailable"),
            (ClientError::Frozen { message: String::new() }, "ledger_frozen"),
            (untrusted(Distrust::Missing { part: "the checkpoint" }), "unverified"),
            (ConfigError::Missing { setting: "policy", help: "give one" }.into(), "usage"),
            (denied("operator_only: Members is for operators: show the certificate of one"), "operator_only"),
            (denied("not_permitted: ci may not do this"), "not_permitted"),
            (denied(""), "denied"),
        ] {
            let partly = |source| CliError::Partly { done: "a".into(), next: "b".into(), source };
            assert_eq!(CliError::from(error.clone()).reason(), reason, "{error}");
            assert_eq!(partly(Box::new(error.into())).reason(), reason);
        }
        assert_eq!(CliError::io("open", "f")(io::ErrorKind::NotFound.into()).reason(), "file");
        assert_eq!(CliError::usage("a", "b").reason(), "usage");
        assert_eq!(CliError::other("a").reason(), "failed");
    }

    #[test]
    fn a_backup_that_is_not_there_is_a_missing_file() {
        let error = CliError::from(quorate_archive::Archive::open("/nonexistent".as_ref()).unwrap_err());
        assert_eq!((error.exit().0.code(), error.reason()), (1, "file"));
    }

    #[test]
    fn who_lacks_a_certificate_is_told_where_it_is() {
        for (reason, help) in [
            ("operator_only", "operator/operator.crt"),
            ("unauthenticated", "quorate login"),
            ("not_permitted", "quorate access grant"),
        ] {
            let message = format!("{reason}: why");
            assert!(client_advice(&ClientError::Denied { message }).1.contains(help), "{reason}");
        }
    }

    #[test]
    fn a_wrong_clock_is_named_instead_of_times_that_nobody_gave() {
        let time = Micros::new(1_700_000_000_000_000);
        let late =
            format!("the request was valid until 3 µs and reached the log at {time} µs: send it again");
        let early =
            format!("not_after 9 µs is more than 5 µs after the block's time {time} µs: choose another");
        let field = || NOT_AFTER.to_owned();
        let rejection =
            Rejection { reason: "too_late".into(), message: late, field: field(), precondition: None };
        for (error, code) in [
            (ClientError::Rejected(Box::new(rejection)), 1),
            (ClientError::InvalidArgument { field: field(), message: early }, 2),
        ] {
            let error = CliError::from(error);
            let (exit, next) = error.exit();
            assert!(error.full_message().contains("clock of this machine"), "{}", error.full_message());
            assert!(error.full_message().contains("the cluster's 2023-11-14T22:13:20Z"));
            assert_eq!(exit.code(), code);
            assert!(next.unwrap().contains("quorate doctor"));
        }
        let other = ClientError::InvalidArgument { field: field(), message: "0 is missing".into() };
        assert_eq!(CliError::from(other).full_message(), "not_after: 0 is missing");
    }

    #[test]
    fn a_certificate_out_of_its_time_leads_to_the_clock() {
        for last in
            ["certificate not valid yet: verification time 1", "certificate expired: verification time 9"]
        {
            let last = format!("https://a:1: invalid peer certificate: {last} (UNIX)");
            let error = ClientError::Unavailable { outcome: Outcome::NotDone, attempts: 1, last };
            assert!(client_advice(&error).1.contains("the clock of this machine"));
        }
    }

    #[test]
    fn an_unknown_outcome_says_how_to_ask_again_safely() {
        assert!(client_advice(&unavailable(Outcome::Unknown)).1.contains("--idempotency-key"));
    }

    #[test]
    fn nobody_is_told_to_repeat_what_was_not_believed() {
        let error = untrusted(Distrust::NotAsked { what: "another key" });
        assert!(client_advice(&error).1.starts_with("do not repeat it"));
    }
}
