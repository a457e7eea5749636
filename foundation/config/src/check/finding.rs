//! The result of one check.

use std::fmt::Display;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Ok,
    Warn,
    Fail,
}

impl Verdict {
    /// `ok`, `warn` or `fail`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warn => "warn",
            Self::Fail => "fail",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Name of the check.
    pub check: &'static str,
    /// What was checked: a path, an address, a node.
    pub subject: String,
    pub verdict: Verdict,
    pub found: String,
    /// What to do next; empty if the verdict is [`Verdict::Ok`].
    pub next: String,
}

impl Finding {
    pub fn ok(check: &'static str, subject: impl Into<String>, found: impl Display) -> Self {
        Self::new(Verdict::Ok, check, subject, found, "")
    }

    pub fn warn(
        check: &'static str,
        subject: impl Into<String>,
        found: impl Display,
        next: impl Into<String>,
    ) -> Self {
        Self::new(Verdict::Warn, check, subject, found, next)
    }

    pub fn fail(
        check: &'static str,
        subject: impl Into<String>,
        found: impl Display,
        next: impl Into<String>,
    ) -> Self {
        Self::new(Verdict::Fail, check, subject, found, next)
    }

    /// `next` is ignored for [`Verdict::Ok`].
    pub fn new(
        verdict: Verdict,
        check: &'static str,
        subject: impl Into<String>,
        found: impl Display,
        next: impl Into<String>,
    ) -> Self {
        let next = if verdict == Verdict::Ok { String::new() } else { next.into() };
        Self { check, subject: subject.into(), verdict, found: found.to_string(), next }
    }
}
