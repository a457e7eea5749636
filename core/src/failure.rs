//! How an error states its kind, its reason and the next step.
//!
//! An error implements [`Diagnose`] beside its definition. Each interface then has one table: from the [`Kind`] to an exit
//! code, an HTTP status or a Python exception. The reason and the next step pass through unchanged, so a refusal has the same
//! reason everywhere. The message is for people, and no program reads it.
//!
//! ```
//! use quorate_core::failure::{Diagnose, Diagnosis, Kind};
//! use quorate_core::receipt::ReceiptError;
//!
//! #[derive(Debug, thiserror::Error)]
//! enum ShelfError {
//!     #[error(transparent)]
//!     Receipt(ReceiptError),
//!     #[error("there is no shelf {0}")]
//!     Unknown(String),
//!     #[error("the shelf is full")]
//!     Full,
//! }
//!
//! impl Diagnose for ShelfError {
//!     fn diagnose(&self) -> Diagnosis<'_> {
//!         match self {
//!             // Delegating keeps the kind, the reason, the next step and the typed cause.
//!             Self::Receipt(error) => error.diagnose(),
//!             Self::Unknown(name) => Kind::NotFound.advise(format!("`shelf create {name}` creates it")),
//!             Self::Full => Kind::Conflict.diagnosis().because("shelf_full"),
//!         }
//!     }
//! }
//!
//! assert_eq!(ShelfError::Unknown("a".into()).diagnose().reason, "not_found");
//! assert_eq!(ShelfError::Full.diagnose().reason, "shelf_full");
//! let wrapped = ShelfError::Receipt(ReceiptError::NotRevealed);
//! assert!(matches!(wrapped.diagnose().cause(), Some(ReceiptError::NotRevealed)));
//! ```
//!
//! A wrapper that has better advice replaces only that: `source.diagnose().advise("…")`.

use std::error::Error;

/// What a caller can do about an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The request is wrong, and would be wrong in any state of the cluster.
    Invalid,
    /// The settings of this process are incomplete or wrong.
    Config,
    /// A local file cannot be read or written.
    File,
    /// The caller is unknown, or lacks the authority.
    Denied,
    /// What was asked for does not exist.
    NotFound,
    /// The request does not fit the present state, and nothing was changed.
    Conflict,
    /// What is recorded about an artifact forbids the request, such as an untrust that has not been lifted.
    Refused,
    /// The ledger accepts no writes, because it is frozen or was dropped.
    Frozen,
    /// Nobody answered in time. A later attempt may succeed.
    Unavailable,
    /// A response, a receipt or a backup is not what it claims to be.
    Unverified,
    /// Anything else.
    Failed,
}

impl Kind {
    /// The reason of an error that names none of its own.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Invalid | Self::Config => "usage",
            Self::File => "file",
            Self::NotFound | Self::Refused => "not_found",
            Self::Frozen => "ledger_frozen",
            Self::Unavailable => "unavailable",
            Self::Unverified => "unverified",
            Self::Denied | Self::Conflict | Self::Failed => "failed",
        }
    }

    /// A diagnosis of this kind without a next step.
    pub const fn diagnosis<'a>(self) -> Diagnosis<'a> {
        Diagnosis { kind: self, reason: self.reason(), next: None, cause: None }
    }

    /// A diagnosis of this kind with a next step.
    pub fn advise<'a>(self, next: impl Into<String>) -> Diagnosis<'a> {
        self.diagnosis().advise(next)
    }
}

/// What an error says about itself, besides its message.
#[derive(Debug, Clone)]
#[must_use]
pub struct Diagnosis<'a> {
    /// Decides the exit code, the HTTP status and the Python exception.
    pub kind: Kind,
    /// A word for programs that stays the same in later releases. `docs/reference/messages.md` lists them.
    pub reason: &'a str,
    /// What a person can try next.
    pub next: Option<String>,
    cause: Option<&'a (dyn Error + 'static)>,
}

impl<'a> Diagnosis<'a> {
    /// Replaces the reason.
    pub fn because(self, reason: &'a str) -> Self {
        Self { reason, ..self }
    }

    /// Replaces the next step.
    pub fn advise(self, next: impl Into<String>) -> Self {
        Self { next: Some(next.into()), ..self }
    }

    /// Attaches an error whose fields an interface needs, however often it is wrapped. The client's error attaches itself, for
    /// its evidence, its outcome and the precondition that failed.
    pub fn caused_by(self, cause: &'a (dyn Error + 'static)) -> Self {
        Self { cause: Some(cause), ..self }
    }

    /// The attached error, if it has this type.
    pub fn cause<E: Error + 'static>(&self) -> Option<&'a E> {
        self.cause?.downcast_ref()
    }
}

/// An error that can reach a user.
pub trait Diagnose: Error + Send + Sync + 'static {
    /// Its kind, its reason and the next step.
    fn diagnose(&self) -> Diagnosis<'_>;
}

/// The standard library implements `Error` only for boxes of sized errors.
impl Error for Box<dyn Diagnose> {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        (**self).source()
    }
}
