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
//! | 6 | `apply`: the cluster differs from the file |
//! | 10 | verification failed: an answer, a receipt or a backup is not what it claims to be |
//! | 20, 21, 22 | in the place of 4, with `authenticate --detailed-exit-codes`: untrusted, unknown, unsupported |
//!
//! In documents an error also has a `reason`, a word that stays ([`CliError::reason`]; `docs/programs.md` lists them).

use std::io;
use std::path::{Path, PathBuf};

use quorate_archive::ArchiveError;
use quorate_archive_s3::BucketError;
use quorate_client::{Changes, Error as ClientError, Outcome};
use quorate_cluster::node_client::NodeClientError;
use quorate_core::evidence::Evidence;
use quorate_core::policy::PolicyFileError;
use quorate_core::position::Micros;
use quorate_core::receipt::ReceiptError;

use crate::clock_skew;
use crate::output::text;

mod access;
mod apply;
mod events;
mod hardening;
mod mirror;
mod notary;
mod range;
mod settings;
mod sigstore;
mod trail;

/// How the program ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Done,
    Error,
    Usage,
    Unavailable,
    NotFound,
    Frozen,
    Drift,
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
            Self::Drift => 6,
            Self::Unverified => 10,
            Self::Untrusted => 20,
            Self::Unknown => 21,
            Self::Unsupported => 22,
        }
    }

    /// The reason of an error of which no more is known than its code.
    pub(crate) const fn reason(self) -> &'static str {
        match self {
            Self::Done | Self::Error | Self::Drift => "failed",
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
    /// A proof is cosigned by nodes that the policy does not know.
    #[error("{0}")]
    UnknownSigners(String),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// An error after some of the work was done.
    #[error("{source}; {done}")]
    Partly { done: String, source: Box<CliError>, next: String },
    /// A failure of this machine after the cluster had acknowledged a change of the command.
    #[error(transparent)]
    AfterChanges(Box<CliError>),
    /// An error whose message does not say what probably caused it.
    #[error("{source}; {cause}")]
    Explained { source: Box<CliError>, cause: String, next: String },
    /// An answer that signed statements contradict, with the file in which they are kept.
    #[error("{source}; the evidence is in {}", file.display())]
    Proven { source: Box<CliError>, file: PathBuf },
    #[error("the output was closed by its reader")]
    ReaderGone,
}

/// The advice to a reader that has seen entries which a restore lost.
pub(crate) const RECONCILE: &str = "give this range to the cluster's administrators, who reapply lost untrusts and erasures with `quorate backup \
    reconcile` and finish with `quorate backup accept` (docs/operations/restore.md)";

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

    /// Any other error, with advice.
    pub(crate) fn failed(message: impl ToString, next: impl Into<String>) -> Self {
        Self::message(Exit::Error, message, next)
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

    /// The same error for an output that holds the only copy of a secret, so that its reader must not leave early.
    pub(crate) fn of_secret(self) -> Self {
        match self {
            Self::ReaderGone => Self::io("write to", "stdout")(io::ErrorKind::BrokenPipe.into()),
            error => error,
        }
    }

    /// Adds what the cluster has done to the error of a file, an output or the trust store, which would not say.
    pub(crate) fn after(self, changes: &Changes) -> Self {
        if changes.count == 0 || !["file", "trust_store"].contains(&self.reason()) {
            return self;
        }
        if matches!(self, Self::Partly { .. }) {
            return Self::AfterChanges(Box::new(self));
        }
        let count = text::count(usize::try_from(changes.count).unwrap_or(usize::MAX), "change");
        let mut done = format!("the cluster has already applied {count} of this command");
        let mut next = "check what is done before you repeat the command".to_owned();
        if let Some((ledger, index)) = &changes.last_commit {
            done = format!("{done}; its last transaction is at index {index} of ledger {ledger}");
            next = format!("{next}: `quorate tx {index} --ledger {ledger}` shows that transaction");
        }
        let next = self.exit().1.map_or_else(|| next.clone(), |advice| format!("{advice}; {next}"));
        Self::AfterChanges(Box::new(Self::Partly { done, next, source: Box::new(self) }))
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
            Self::AfterChanges(source) => return source.exit(),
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
            Self::UnknownSigners(_) => (
                Exit::Unverified,
                "if nodes were replaced, ask the sender to run `quorate policy membership` on this proof, and put the file that it \
                 writes beside the proof; a forgery can look the same, so keep your policy, and do not rely on \
                 the proof until it verifies (docs/membership-file.md)",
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
            Self::Partly { source, .. } | Self::Proven { source, .. } | Self::AfterChanges(source) => {
                source.reason()
            }
            Self::Client(error) => client_reason(error),
            Self::UnknownSigners(_) => "unknown_signers",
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

/// What to try when a write needs more authority than a build or a login has.
fn authority_advice(error: &ClientError) -> Option<&'static str> {
    if error.is_sealed() {
        Some(
            "the role builder can only add records and documents; ask a notary or an administrator to make this change",
        )
    } else if error.needs_amendment() {
        Some(
            "record an artifact again with `quorate notarize`; for other data, use a new key or the role writer",
        )
    } else if error.needs_signature() {
        Some("repeat it with a credential that can sign this change; docs/operations/hardening.md lists them")
    } else {
        None
    }
}

const LEDGERS: &str = "`quorate ledger list` lists the ledgers; `quorate ledger create NAME` creates one";

/// The advice for a command that reads one ledger, and was given the name of a rotated trail.
const ROTATED: &str = "`quorate events` and `quorate sql` read the whole trail; `quorate trail show NAME` lists its ledgers, \
    of which --ledger selects a later one, and --single-ledger the first";

/// The exit code for an error of the client, and what to try next.
fn client_advice(error: &ClientError) -> (Exit, &'static str) {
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
        error if error.is_rotated() => (Exit::Usage, ROTATED),
        error if let Some(next) = authority_advice(error) => (Exit::Error, next),
        error if error.is_missing_from_archive() => (
            Exit::Error,
            "`quorate ledger verify LOCATION` checks that an erasure accounts for every missing value",
        ),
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
            (Exit::Error, "`quorate tx --idempotency-key KEY` shows the transaction that the key belongs to")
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
mod tests;
