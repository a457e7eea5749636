//! The result of one check.

use std::fmt::Display;

use serde::{Serialize, Serializer};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    #[default]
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Name of the check.
    pub check: &'static str,
    /// What was checked: a path, an address, a node.
    pub subject: String,
    pub verdict: Verdict,
    pub found: String,
    /// What to do next; empty if the verdict is [`Verdict::Ok`].
    #[serde(serialize_with = "null_if_empty")]
    pub next: String,
}

fn null_if_empty<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    Some(text).filter(|text| !text.is_empty()).serialize(serializer)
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
