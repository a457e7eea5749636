//! The parts of an OSV record (<https://ossf.github.io/osv-schema/>) that decide whether it is imported.
//!
//! Contract: only a missing id makes a record unusable. Any other field that cannot be read is listed in [`Record::flaws`].

use chrono::{DateTime, NaiveDateTime};
use quorate_core::display::shorten;
use quorate_core::position::Micros;
use quorate_notary::rule::Severity;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::report::Problem;
use crate::{ecosystem, severity};

/// The summary is stored with every range of the advisory.
const MAX_SUMMARY_CHARACTERS: usize = 200;

pub(crate) struct Record {
    /// The file and line.
    pub(crate) source: String,
    pub(crate) id: String,
    /// Other ids of the same vulnerability.
    pub(crate) aliases: Vec<String>,
    /// The vulnerabilities that it fixes, if it is a distribution's advisory.
    pub(crate) upstream: Vec<String>,
    pub(crate) modified: Micros,
    pub(crate) summary: String,
    pub(crate) is_withdrawn: bool,
    pub(crate) is_malware: bool,
    pub(crate) severity: Severity,
    /// JSON text. It is most of a record, and is parsed only if the record is imported.
    pub(crate) affected: String,
    pub(crate) flaws: Vec<String>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Fields<'a> {
    id: Value,
    aliases: Value,
    upstream: Value,
    related: Value,
    modified: Value,
    withdrawn: Value,
    summary: Value,
    severity: Value,
    database_specific: Value,
    #[serde(borrow)]
    affected: Option<&'a RawValue>,
}

/// A response of the OSV API, which omits empty fields.
#[derive(Deserialize)]
struct Response<'a> {
    #[serde(borrow)]
    vulns: Option<Vec<&'a RawValue>>,
    #[serde(alias = "nextPageToken")]
    next_page_token: Option<String>,
}

/// The contents of one JSON value.
pub(crate) struct Parsed {
    pub(crate) records: Vec<Result<Record, Problem>>,
    /// For a response of the OSV API, whether another page follows it.
    pub(crate) has_next_page: Option<bool>,
}

impl Record {
    /// Reads one JSON value, which is a record or a response of the OSV API.
    pub(crate) fn parse(source: &str, text: &str) -> Parsed {
        match Self::parse_one(source, text) {
            Err(_)
                if let Ok(Response { vulns, next_page_token }) = serde_json::from_str(text)
                    && text.starts_with('{')
                    && (vulns.is_some() || next_page_token.is_some() || !text.contains('"')) =>
            {
                Parsed {
                    records: vulns.iter().flatten().map(|it| Self::parse_one(source, it.get())).collect(),
                    has_next_page: Some(next_page_token.is_some_and(|token| !token.is_empty())),
                }
            }
            result => Parsed { records: vec![result], has_next_page: None },
        }
    }

    fn parse_one(source: &str, text: &str) -> Result<Self, Problem> {
        let refuse = |why: &str| Problem {
            source: Some(source.to_owned()),
            advisory: None,
            message: format!("this is not an OSV record: {why}"),
        };
        if !text.starts_with('{') {
            return Err(refuse("it is not a JSON object"));
        }
        let fields: Fields<'_> = serde_json::from_str(text).map_err(|error| refuse(&error.to_string()))?;
        let id = fields
            .id
            .as_str()
            .map(str::trim)
            .filter(|id| !id.is_empty())
            .ok_or_else(|| refuse("it has no `id`"))?;
        let mut flaws = Vec::new();
        let aliases = strings(&fields.aliases, "aliases", &mut flaws);
        let affected = fields.affected.map_or("null", RawValue::get);
        let is_malware = aliases.iter().map(String::as_str).chain([id]).any(|id| id.starts_with("MAL-"))
            || contains(&fields.database_specific["cwe_ids"], "CWE-506")
            || has_malicious_category(affected);
        let mut upstream = strings(&fields.upstream, "upstream", &mut flaws);
        upstream.extend(related_fixes(&fields.related, affected));
        let mut time = |name: &str, value: &Value| {
            value.as_str().and_then(parse_time).unwrap_or_else(|| {
                flaws.push(format!("`{name}` is not a time such as 2026-12-01T09:30:00Z"));
                Micros::new(0)
            })
        };
        let modified = time("modified", &fields.modified);
        // Go writes a time that is not set as the year 1.
        let is_withdrawn = !fields.withdrawn.is_null() && time("withdrawn", &fields.withdrawn).get() > 0;
        Ok(Self {
            source: source.to_owned(),
            id: id.to_owned(),
            aliases,
            upstream,
            modified,
            summary: shorten(fields.summary.as_str().unwrap_or_default().trim(), MAX_SUMMARY_CHARACTERS),
            is_withdrawn,
            is_malware,
            severity: match is_malware {
                true => Severity::Malware,
                false => severity::of_record(&fields.database_specific, &fields.severity),
            },
            affected: affected.to_owned(),
            flaws,
        })
    }

    /// Its id, its aliases and what it fixes.
    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        [&self.id].into_iter().chain(&self.aliases).chain(&self.upstream)
    }

    pub(crate) fn problem(&self, message: String) -> Problem {
        Problem { source: Some(self.source.clone()), advisory: Some(self.id.clone()), message }
    }
}

/// The elements of an optional array. Anything else is a flaw.
pub(crate) fn elements<'a>(value: &'a Value, field: &str, flaws: &mut Vec<String>) -> &'a [Value] {
    match value {
        Value::Array(elements) => elements,
        Value::Null => &[],
        single => {
            flaws.push(format!("`{field}` is not an array"));
            std::slice::from_ref(single)
        }
    }
}

/// The strings of an optional array. Anything else is a flaw.
pub(crate) fn strings(value: &Value, field: &str, flaws: &mut Vec<String>) -> Vec<String> {
    let elements = elements(value, field, flaws);
    let texts = elements.iter().filter_map(Value::as_str).map(str::trim).filter(|text| !text.is_empty());
    let texts: Vec<_> = texts.map(str::to_owned).collect();
    if texts.len() < elements.len() {
        flaws.push(format!("`{field}` has an element that is empty or not a string"));
    }
    texts
}

/// The CVEs under `related`, if the record is of a distribution that lists its fixes there.
fn related_fixes(related: &Value, affected: &str) -> Vec<String> {
    #[derive(Deserialize)]
    struct Entry {
        package: Value,
    }
    let mut names = strings(related, "related", &mut Vec::new());
    names.retain(|name| name.starts_with("CVE-"));
    let lists_fixes =
        |entry: &Entry| entry.package["ecosystem"].as_str().is_some_and(ecosystem::lists_fixes_as_related);
    let are_fixes = !names.is_empty()
        && serde_json::from_str::<Vec<Entry>>(affected).is_ok_and(|entries| entries.iter().any(lists_fixes));
    if are_fixes { names } else { Vec::new() }
}

fn contains(array: &Value, word: &str) -> bool {
    array.as_array().is_some_and(|elements| elements.iter().any(|element| element == word))
}

/// RustSec marks malware in each affected package.
fn has_malicious_category(affected: &str) -> bool {
    affected.contains("\"malicious\"")
        && serde_json::from_str::<Vec<Value>>(affected).is_ok_and(|entries| {
            entries.iter().any(|entry| contains(&entry["database_specific"]["categories"], "malicious"))
        })
}

/// A time without a zone is UTC, and one before 1970 is 0.
fn parse_time(text: &str) -> Option<Micros> {
    let time = DateTime::parse_from_rfc3339(text).or_else(|_| DateTime::parse_from_str(text, "%FT%T%.f%#z"));
    let time = time.map(|time| time.naive_utc());
    let time = time.or_else(|_| NaiveDateTime::parse_from_str(text, "%FT%T%.f")).ok()?;
    Some(Micros::new(time.and_utc().timestamp_micros().try_into().unwrap_or(0)))
}
