//! Ranges as people type them: `>=2.0,<2.15`, `^1.0 || 2.x`, `1.0 - 2.0`, `1.0,1.1` and Maven's `[2.0,2.15)`.

use crate::error::{RangeError, excerpt};
use crate::interval::Interval;
use crate::order::Scheme;
use crate::shorthand::{has_wildcard, interval};

/// The most comparators in one alternative. Each exclusion is applied to all intervals so far.
const MAX_TERMS: usize = 100;

/// Words between two versions that show that a range was meant.
const CONNECTIVES: [&str; 8] = ["-", "–", "—", "to", "through", "until", "and", "or"];

const BOUNDS_OR_LIST: RangeError =
    RangeError::Ambiguous("write bounds as in '>=2.0,<2.15', or a list as in '2.0,2.15'");

/// Whether `text` is meant as a range, valid or not. No valid version of the ecosystem is.
pub fn is_range(ecosystem: &str, text: &str) -> bool {
    let text = text.trim();
    let scheme = Scheme::of(ecosystem);
    has_vers_scheme(text)
        || text.contains(['<', '>', '=', '*', ',', '|', '≤', '≥'])
        || text.starts_with(['^', '~', '['])
        || is_phrase(text)
        || scheme.is_some_and(|scheme| has_wildcard(scheme, text) || is_run_together(scheme, text))
}

/// Whether `text` is two bounds such as `2.0..2.15` or `2.0-2.15`, in an ecosystem where that is not a version.
fn is_run_together(scheme: Scheme, text: &str) -> bool {
    let is_dotted = |text: &str| text.contains('.') && text.chars().all(|c| c.is_ascii_digit() || c == '.');
    let bounds = text.split_once('-').filter(|(lower, upper)| is_dotted(lower) && is_dotted(upper));
    let is_partial = bounds.is_some_and(|(lower, _)| scheme.is_semver() && lower.matches('.').count() == 1);
    is_partial || ((bounds.is_some() || text.contains("..")) && scheme.parse(text).is_none())
}

pub(crate) fn has_vers_scheme(text: &str) -> bool {
    text.get(.."vers:".len()).is_some_and(|scheme| scheme.eq_ignore_ascii_case("vers:"))
}

/// A space alone does not make a range, because a plus sign becomes one when a URL is decoded as a form.
fn is_phrase(text: &str) -> bool {
    let is_version = |word: &str| word.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit());
    let mut words = text.split_whitespace();
    words.next_back().is_some_and(is_version)
        && (words.clone().any(|word| CONNECTIVES.contains(&word))
            || (words.next().is_some()
                && text.split_whitespace().all(|word| is_version(word) && word.contains('.'))))
}

/// A comparator, which may be empty, and its version.
type Term<'a> = (&'a str, &'a str);

fn is_equality((comparator, _): &Term) -> bool {
    matches!(*comparator, "" | "=" | "==" | "===")
}

/// The terms of one alternative, which commas or spaces separate.
fn terms(alternative: &str) -> Result<Vec<Term<'_>>, RangeError> {
    let mut words = alternative.split_whitespace();
    if let [Some(lower), Some("-"), Some(upper), None] = std::array::from_fn(|_| words.next()) {
        return Ok(vec![(">=", lower), ("<=", upper)]);
    }
    let mut terms = Vec::new();
    for part in alternative.split(',') {
        let (mut rest, first) = (part.trim(), terms.len());
        while !rest.is_empty() || terms.len() == first {
            let operand = rest.trim_start_matches(['<', '>', '=', '!', '^', '~']);
            let comparator = &rest[..rest.len() - operand.len()];
            let operand = operand.trim_start();
            let end = operand.find(|c: char| c.is_whitespace() || matches!(c, '<' | '>' | '='));
            // A `!` belongs to the next comparator, unless it ends the epoch of a Python version.
            let version = operand[..end.unwrap_or(operand.len())].trim_end_matches('!');
            if version.is_empty() {
                return Err(RangeError::Incomplete);
            }
            if comparator.is_empty() && terms.len() > first {
                return Err(BOUNDS_OR_LIST);
            }
            terms.push((comparator, version));
            rest = operand[version.len()..].trim_start();
        }
    }
    Ok(terms)
}

/// The versions of a list, for an ecosystem whose order is not known.
pub(crate) fn list<'a>(ecosystem: &str, text: &'a str) -> Result<Vec<&'a str>, RangeError> {
    let mut versions = Vec::new();
    for alternative in text.split("||") {
        for term @ (_, version) in terms(alternative)? {
            if !is_equality(&term) || is_range(ecosystem, version) || version.starts_with('(') {
                return Err(RangeError::Unordered(excerpt(ecosystem)));
            }
            versions.push(version);
        }
    }
    Ok(versions)
}

/// The intervals of a range, in ascending order and apart from each other.
pub(crate) fn intervals(scheme: Scheme, text: &str) -> Result<Vec<Interval>, RangeError> {
    let mut all = Vec::new();
    for alternative in text.split("||").map(str::trim) {
        if !alternative.starts_with(['[', ']', '(']) {
            all.extend(combine(scheme, &terms(alternative)?)?);
        } else if matches!(scheme, Scheme::Maven | Scheme::Nuget) {
            all.extend(brackets(scheme, alternative)?);
        } else {
            return Err(RangeError::Ambiguous(
                "brackets are for Maven and NuGet, so write bounds as in '>=2.0,<2.15'",
            ));
        }
    }
    Interval::union(scheme, all)
}

/// Equalities form a list. Any other terms must all hold.
fn combine(scheme: Scheme, terms: &[Term]) -> Result<Vec<Interval>, RangeError> {
    if terms.iter().any(|(_, version)| is_run_together(scheme, version)) {
        return Err(BOUNDS_OR_LIST);
    }
    if terms.iter().all(is_equality) {
        return terms.iter().map(|(comparator, version)| interval(scheme, comparator, version)).collect();
    }
    if terms.iter().any(|(comparator, version)| comparator.is_empty() && !has_wildcard(scheme, version)) {
        return Err(RangeError::Ambiguous(
            "separate a single version from bounds with ||, as in '1.0 || >=2.0,<2.15'",
        ));
    }
    if terms.len() > MAX_TERMS {
        return Err(RangeError::TooLarge { limit: MAX_TERMS, unit: "comparators in one alternative" });
    }
    let mut remaining = vec![Interval::default()];
    for (comparator, version) in terms {
        let selected = interval(scheme, comparator, version)?;
        remaining = match *comparator {
            "!=" => Interval::subtract(&remaining, &selected),
            _ => remaining.iter().map(|it| it.intersection(&selected)).filter(|it| !it.is_empty()).collect(),
        };
    }
    if remaining.is_empty() { Err(RangeError::Empty) } else { Ok(remaining) }
}

/// The notation of Maven and NuGet: `[1.0]`, `[1.0,2.0)` and `(,1.0],[1.2,)`.
fn brackets(scheme: Scheme, text: &str) -> Result<Vec<Interval>, RangeError> {
    const FORM: RangeError =
        RangeError::Ambiguous("write a range in brackets as in '[2.0,2.15)', '(,2.15]' or '[2.0]'");
    let mut intervals = Vec::new();
    for (number, part) in text.split_inclusive([']', ')']).map(str::trim).enumerate() {
        let part = if number == 0 { part } else { part.strip_prefix(',').ok_or(FORM)?.trim_start() };
        let inner =
            part.strip_prefix(['[', '(']).and_then(|part| part.strip_suffix([']', ')'])).ok_or(FORM)?;
        let (lower, upper) =
            (if part.starts_with('[') { ">=" } else { ">" }, if part.ends_with(']') { "<=" } else { "<" });
        let terms = match inner.split_once(',') {
            Some((from, to)) => vec![(lower, from.trim()), (upper, to.trim())],
            None if (lower, upper) == (">=", "<=") => vec![("=", inner.trim())],
            None => return Err(FORM),
        };
        let terms: Vec<_> = terms.into_iter().filter(|(_, version)| !version.is_empty()).collect();
        if terms.is_empty() {
            return Err(RangeError::Incomplete);
        }
        intervals.extend(combine(scheme, &terms)?);
    }
    Ok(intervals)
}
