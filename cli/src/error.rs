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
//! A library's error states its own kind, reason and next step ([`quorate_core::failure`]). In documents an error also
//! has a `reason`, a word that stays ([`CliError::reason`]; `docs/reference/messages.md` lists them).

use std::io;
use std::path::{Path, PathBuf};

use quorate_client::{Changes, Error as ClientError};
use quorate_core::evidence::Evidence;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::policy::PolicyFileError;
use quorate_core::receipt::ReceiptError;

use crate::output::text;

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

impl From<Kind> for Exit {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::File | Kind::Denied | Kind::Conflict | Kind::Failed => Self::Error,
            Kind::Invalid | Kind::Config => Self::Usage,
            Kind::Unavailable => Self::Unavailable,
            Kind::NotFound | Kind::Refused => Self::NotFound,
            Kind::Frozen => Self::Frozen,
            Kind::Unverified => Self::Unverified,
        }
    }
}

/// Why a command failed. The message says what and why; [`CliError::exit`] says what to try next.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    #[error("{message}")]
    Message { exit: Exit, message: String, next: Option<String> },
    /// An error of a library, which states its own kind, reason and next step.
    #[error(transparent)]
    Diagnosed(Box<dyn Diagnose>),
    #[error("cannot {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("policy {}: {source}", path.display())]
    Policy { path: PathBuf, source: PolicyFileError },
    #[error("receipt {}: {source}", path.display())]
    Receipt { path: PathBuf, source: ReceiptError },
    /// A proof is cosigned by nodes that the policy does not know.
    #[error("{0}")]
    UnknownSigners(String),
    /// An error after some of the work was done.
    #[error("{source}; {done}")]
    Partly { done: String, source: Box<CliError>, next: String },
    /// A failure of this machine after the cluster had acknowledged a change of the command.
    #[error(transparent)]
    AfterChanges(Box<CliError>),
    /// An error whose message and advice are replaced, because the command knows more about its cause.
    #[error("{message}")]
    Explained { error: Box<CliError>, message: String, next: Option<String> },
    /// An answer that signed statements contradict, with the file in which they are kept.
    #[error("{source}; the evidence is in {}", file.display())]
    Proven { source: Box<CliError>, file: PathBuf },
    #[error("the output was closed by its reader")]
    ReaderGone,
}

impl<E: Diagnose> From<E> for CliError {
    fn from(error: E) -> Self {
        Self::Diagnosed(Box::new(error))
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
        let count = text::count(changes.count, "change");
        let mut done = format!("the cluster has already applied {count} of this command");
        let mut next = "check what is done before you repeat the command".to_owned();
        if let Some((ledger, index)) = &changes.last_commit {
            done = format!("{done}; its last transaction is at index {index} of ledger {ledger}");
            next = format!("{next}: `quorate tx {index} --ledger {ledger}` shows that transaction");
        }
        let next = self.exit().1.map_or_else(|| next.clone(), |advice| format!("{advice}; {next}"));
        Self::AfterChanges(Box::new(Self::Partly { done, next, source: Box::new(self) }))
    }

    /// The error of the client, unless a wrapper adds to its message, for example how much of the work was done.
    pub(crate) fn client_alone(&self) -> Option<&ClientError> {
        self.client().filter(|_| std::error::Error::source(self).is_none())
    }

    /// The error of the client that a library reported.
    pub(crate) fn client(&self) -> Option<&ClientError> {
        match self {
            Self::Diagnosed(error) => error.diagnose().cause(),
            _ => None,
        }
    }

    /// The portable evidence that the error carries and that is not kept in a file yet.
    pub(crate) fn evidence(&self) -> Option<&Evidence> {
        match self {
            Self::Partly { source, .. } | Self::Explained { error: source, .. } => source.evidence(),
            error => error.client()?.evidence(),
        }
    }

    /// The exit code, and what to try next.
    pub(crate) fn exit(&self) -> (Exit, Option<String>) {
        let (exit, next) = match self {
            Self::Message { exit, next, .. } => return (*exit, next.clone()),
            Self::Partly { source, next, .. } => return (source.exit().0, Some(next.clone())),
            Self::Explained { error, next, .. } => return (error.exit().0, next.clone()),
            Self::AfterChanges(source) => return source.exit(),
            Self::Proven { source, file } => return (source.exit().0, Some(evidence_advice(file))),
            Self::Diagnosed(error) => return exit_of(error.diagnose()),
            Self::Receipt { source, .. } => return exit_of(source.diagnose()),
            Self::Policy { source, .. } => return exit_of(source.diagnose()),
            Self::UnknownSigners(_) => (
                Exit::Unverified,
                "if nodes were replaced, ask the sender to run `quorate policy membership` on this proof, and put the file that it \
                 writes beside the proof; a forgery can look the same, so keep your policy, and do not rely on \
                 the proof until it verifies (docs/ranges.md)",
            ),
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
            Self::Explained { error, .. } => error.reason(),
            Self::Diagnosed(error) => error.diagnose().reason,
            Self::UnknownSigners(_) => "unknown_signers",
            Self::Io { .. } => "file",
            error => error.exit().0.reason(),
        }
    }

    /// The message with its causes, each of them once.
    pub(crate) fn full_message(&self) -> String {
        let mut text = self.to_string();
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

fn exit_of(diagnosis: Diagnosis<'_>) -> (Exit, Option<String>) {
    (diagnosis.kind.into(), diagnosis.next)
}

#[cfg(test)]
mod tests;
