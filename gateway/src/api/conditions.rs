//! Conditional requests (RFC 9110, section 13). Only a key has an entity tag.
//!
//! A write never ignores a condition: it becomes a precondition of the transaction, or the request is rejected.

use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use quorate_client::{CertifiedCheckpoint, Revision};
use quorate_core::hash::sha256;

use crate::problem::Problem;

pub(super) const IF_MATCH: &str = "If-Match";
pub(super) const IF_NONE_MATCH: &str = "If-None-Match";
const IF_UNMODIFIED_SINCE: &str = "If-Unmodified-Since";

/// The entity tag of a key's value, with its quotes.
pub(super) struct ETag(String);

impl ETag {
    /// A restored ledger uses the revisions of lost writes again, but it has another origin.
    pub(super) fn new(revision: Revision, checkpoint: Option<&CertifiedCheckpoint>) -> Self {
        let origin = checkpoint.map(|it| it.checkpoint().origin.to_string()).unwrap_or_default();
        Self(format!("\"{revision}-{}\"", &sha256(&[origin.as_bytes()]).to_string()[..8]))
    }

    pub(super) fn header(&self) -> [(&'static str, HeaderValue); 1] {
        [("etag", HeaderValue::from_str(&self.0).expect("an entity tag is visible ASCII"))]
    }
}

enum Tags {
    Any,
    /// Each tag with its quotes, and with `W/` if it is weak.
    Listed(Vec<String>),
}

/// The conditional headers of a request for a key.
pub(super) struct Conditions {
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
}

impl Conditions {
    pub(super) fn parse(method: &Method, headers: &HeaderMap) -> Result<Self, Problem> {
        // `If-Match` takes precedence over a date.
        if !method.is_safe() && headers.contains_key(IF_UNMODIFIED_SINCE) && !headers.contains_key(IF_MATCH) {
            return Err(Problem::invalid_field(
                IF_UNMODIFIED_SINCE,
                "a date cannot tell writes within one second apart; send the key's ETag in If-Match",
            ));
        }
        Ok(Self {
            if_match: Tags::read(headers, IF_MATCH)?,
            if_none_match: Tags::read(headers, IF_NONE_MATCH)?,
        })
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.if_match.is_none() && self.if_none_match.is_none()
    }

    pub(super) const fn has_if_match(&self) -> bool {
        self.if_match.is_some()
    }

    /// Whether the result depends on the revision, and not only on whether the key has a value.
    pub(super) fn names_tags(&self) -> bool {
        [&self.if_match, &self.if_none_match].into_iter().any(|tags| matches!(tags, Some(Tags::Listed(_))))
    }

    /// The first header whose condition is false for a key with this tag, or without a value.
    pub(super) fn failed_header(&self, current: Option<&ETag>) -> Option<&'static str> {
        let matches = |tags: &Tags, weakly: bool| match (tags, current) {
            (_, None) => false,
            (Tags::Any, Some(_)) => true,
            (Tags::Listed(tags), Some(ETag(current))) => {
                tags.iter().any(|tag| tag == current || (weakly && tag.strip_prefix("W/") == Some(current)))
            }
        };
        if self.if_match.as_ref().is_some_and(|tags| !matches(tags, false)) {
            return Some(IF_MATCH);
        }
        self.if_none_match.as_ref().is_some_and(|tags| matches(tags, true)).then_some(IF_NONE_MATCH)
    }
}

impl Tags {
    /// An empty or malformed header is an error, because ignoring it would make the request unconditional.
    fn read(headers: &HeaderMap, name: &str) -> Result<Option<Self>, Problem> {
        let lines: Vec<_> =
            headers.get_all(name).iter().map(|it| String::from_utf8_lossy(it.as_bytes())).collect();
        if lines.is_empty() {
            return Ok(None);
        }
        let invalid =
            || Problem::invalid_field(name, "expected *, or the ETag of a response with its double quotes");
        Self::parse(&lines.join(",")).map(Some).ok_or_else(invalid)
    }

    fn parse(text: &str) -> Option<Self> {
        const SEPARATORS: [char; 3] = [',', ' ', '\t'];
        if text == "*" {
            return Some(Self::Any);
        }
        let mut tags = Vec::new();
        let mut rest = text.trim_start_matches(SEPARATORS);
        while !rest.is_empty() {
            // A tag can contain commas, so the list cannot simply be split.
            let (_, after) = rest.strip_prefix("W/").unwrap_or(rest).strip_prefix('"')?.split_once('"')?;
            tags.push(rest.strip_suffix(after)?.to_owned());
            rest = after.trim_start_matches(SEPARATORS);
        }
        (!tags.is_empty()).then_some(Self::Listed(tags))
    }
}

pub(super) fn precondition_failed(header: &str) -> Problem {
    let detail =
        format!("{header}: the condition is false, so the request had no effect; read the key again");
    Problem::new(StatusCode::PRECONDITION_FAILED, "precondition_failed", detail).about(header)
}

/// For operations without an entity tag. Reads ignore these headers, because browsers and proxies add them.
pub(super) fn reject_conditions(method: &Method, headers: &HeaderMap) -> Result<(), Problem> {
    match [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE].into_iter().find(|name| headers.contains_key(*name))
    {
        Some(name) if !method.is_safe() => Err(Problem::invalid_field(
            name,
            "only requests for keys/KEY can be conditional; a transaction takes `preconditions` in its body",
        )),
        _ => Ok(()),
    }
}
