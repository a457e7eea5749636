//! What a policy can ask of an in-toto attestation: its type, its result, and the source and builder of SLSA provenance.
//!
//! Nothing here is verified. A statement counts for an artifact only once its signer or author is known.

use crate::allowance::{self, Limit};
use crate::pointers::Selection;
use crate::sbom::SbomError;

const SUMMARY: &str = "https://slsa.dev/verification_summary";
const TEST_RESULT: &str = "https://in-toto.io/attestation/test-result";
pub(crate) const PROVENANCE: &str = "https://slsa.dev/provenance";

/// Where builders state the source that they were asked to build. Resolved dependencies are not used, because they also list
/// the repositories of tools.
const SOURCES: &[&str] = &[
    "/predicate/buildDefinition/externalParameters/workflow/repository",
    "/predicate/buildDefinition/externalParameters/source",
    "/predicate/buildDefinition/externalParameters/source/uri",
    "/predicate/buildDefinition/externalParameters/configSource/uri",
    "/predicate/invocation/configSource/uri",
];
const REFS: &[&str] = &["/predicate/buildDefinition/externalParameters/workflow/ref"];
const BUILDERS: &[&str] = &["/predicate/runDetails/builder/id", "/predicate/builder/id"];
const FAILED_TESTS: &str = "/predicate/failedTests";
// Some clients write the field names of the .proto files.
const PAYLOADS: &[&str] = &["/dsseEnvelope/payload", "/dsse_envelope/payload", "/payload"];
const TYPES: &[&str] = &["/predicateType", "/predicate_type"];
const RESULTS: &[&str] =
    &["/predicate/verificationResult", "/predicate/verification_result", "/predicate/result"];

/// The predicate of an attestation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Predicate {
    /// The predicate type.
    pub kind: String,
    /// The result, if it is a failure. A verification summary or a test result that states none has failed too.
    pub failure: Option<String>,
    /// The source repository, without `git+` and `.git`.
    pub repository: Option<String>,
    /// The git ref in that repository.
    pub git_ref: Option<String>,
    /// The id of the builder.
    pub builder: Option<String>,
}

impl Predicate {
    /// Reads an in-toto statement, a DSSE envelope or a Sigstore bundle. Returns `None` for anything else.
    pub fn of(document: &[u8]) -> Option<Self> {
        allowance::within(document.len(), || {
            let pointers = [SOURCES, REFS, BUILDERS, &[FAILED_TESTS], PAYLOADS, TYPES, RESULTS].concat();
            let text = allowance::read_text::<SbomError>(document).ok()?;
            let outer = Selection::read(&text, &pointers).ok()?;
            let Some(payload) = outer.text(PAYLOADS) else { return Self::in_statement(&outer) };
            let payload = allowance::decode_base64(payload).ok()?;
            let text = allowance::read_text::<SbomError>(&payload).ok()?;
            Self::in_statement(&Selection::read(&text, &pointers).ok()?)
        })
        .ok()?
    }

    fn in_statement(statement: &Selection<'_>) -> Option<Self> {
        // A value that is too long counts as absent, so it meets no requirement.
        let copy = |text: &str| (text.len() <= Limit::FIELD).then(|| text.to_owned());
        let kind = statement.text(TYPES)?;
        let (repository, in_source) = statement.text(SOURCES).map(split_source).unzip();
        Some(Self {
            kind: copy(kind)?,
            failure: failure(kind, statement),
            repository: repository.and_then(copy),
            git_ref: statement.text(REFS).or(in_source.flatten()).and_then(copy),
            builder: statement.text(BUILDERS).and_then(copy),
        })
    }
}

/// Whether a predicate type is `wanted`, or a version of it.
pub fn is_of_type(predicate_type: &str, wanted: &str) -> bool {
    let rest = predicate_type.strip_prefix(wanted.trim_end_matches('/'));
    let is_version = |rest: &str| rest.strip_prefix("/v").is_some_and(|it| it.starts_with(char::is_numeric));
    rest.is_some_and(|rest| matches!(rest, "" | "/") || is_version(rest))
}

/// Splits `git+https://host/repository.git@refs/heads/main`. An `@` before the path belongs to a user name.
pub(crate) fn split_source(uri: &str) -> (&str, Option<&str>) {
    let uri = uri.strip_prefix("git+").unwrap_or(uri);
    let host = uri.find("://").map_or(0, |scheme| scheme + 3);
    let path = uri[host..].find('/').map_or(uri.len(), |slash| host + slash);
    let (repository, git_ref) = match uri[path..].find(['@', '#']) {
        Some(at) => (&uri[..path + at], Some(&uri[path + at + 1..])),
        None => (uri, None),
    };
    let repository = repository.trim_end_matches('/');
    (repository.strip_suffix(".git").unwrap_or(repository), git_ref)
}

fn failure(kind: &str, statement: &Selection<'_>) -> Option<String> {
    let result = statement.text(RESULTS);
    let is_any =
        |words: &[&str]| result.is_some_and(|it| words.iter().any(|word| it.eq_ignore_ascii_case(word)));
    let has_failed = if is_of_type(kind, SUMMARY) {
        !is_any(&["PASSED"])
    } else if is_of_type(kind, TEST_RESULT) {
        if statement.has_items(FAILED_TESTS) {
            return Some("failed tests".to_owned());
        }
        !is_any(&["PASSED", "WARNED"])
    } else {
        is_any(&["FAILED", "FAILURE", "FAIL"])
    };
    has_failed.then(|| result.map_or_else(|| "no result".to_owned(), |it| it.chars().take(40).collect()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(kind: &str, predicate: &Value) -> Predicate {
        Predicate::of(json!({"predicateType": kind, "predicate": predicate}).to_string().as_bytes()).unwrap()
    }

    #[test]
    fn a_result_that_is_not_a_success_is_a_failure() {
        let (summary, tests) = (format!("{SUMMARY}/v1"), format!("{TEST_RESULT}/v0.1"));
        for (kind, predicate, expected) in [
            (&*summary, json!({"verificationResult": "PASSED"}), None),
            (&summary, json!({"verificationResult": "FAILED"}), Some("FAILED")),
            (&summary, json!({"verification_result": "PENDING"}), Some("PENDING")),
            (&summary, json!({}), Some("no result")),
            (&tests, json!({"result": "WARNED", "failedTests": []}), None),
            (&tests, json!({"result": "PASSED", "failedTests": ["login"]}), Some("failed tests")),
            ("https://example.org/scan", json!({"result": "fail"}), Some("fail")),
            ("https://example.org/scan", json!({"result": {"findings": 3}}), None),
        ] {
            assert_eq!(read(kind, &predicate).failure.as_deref(), expected, "{kind} {predicate}");
        }
    }

    #[test]
    fn the_last_of_repeated_members_counts_and_the_rest_of_a_statement_takes_no_memory() {
        let junk = r#"{"":0},"#.repeat(50_000);
        let text = format!(
            r#"{{"predicateType": "t", "predicate": {{"builder": {{"id": "first"}}}},
                "predicate": {{"result": "ok", "result": "fail", "runDetails": [{junk}0], "x": [{junk}0]}}}}"#
        );
        let read = || allowance::spend(Limit::MEMORY - 1_000).map(|()| Predicate::of(text.as_bytes()));
        let predicate = allowance::within(text.len(), read).unwrap().unwrap().unwrap();
        assert_eq!((predicate.builder, predicate.failure.as_deref()), (None, Some("fail")));
        let long = json!({"builder": {"id": "b".repeat(Limit::FIELD + 1)}});
        assert_eq!(self::read(PROVENANCE, &long).builder, None);
    }

    #[test]
    fn both_versions_of_provenance_state_a_source_and_a_builder() {
        let workflow = json!({"repository": "https://git.example/acme/shop", "ref": "refs/tags/v1@x"});
        let source = "git+https://git.example/acme/shop.git@refs/tags/v1@x";
        let run = json!({"builder": {"id": "b"}});
        for predicate in [
            json!({"buildDefinition": {"externalParameters": {"workflow": workflow}}, "runDetails": run}),
            json!({"buildDefinition": {"externalParameters": {"source": {"uri": source}}}, "runDetails": run}),
            json!({"invocation": {"configSource": {"uri": source}}, "builder": {"id": "b"}}),
        ] {
            let Predicate { repository, git_ref, builder, .. } = read(PROVENANCE, &predicate);
            let stated = [repository, git_ref, builder].map(Option::unwrap);
            assert_eq!(stated, ["https://git.example/acme/shop", "refs/tags/v1@x", "b"], "{predicate}");
        }
        assert_eq!(split_source("git+ssh://git@git.example/shop"), ("ssh://git@git.example/shop", None));
        let tool = json!({"buildDefinition": {"resolvedDependencies": [{"uri": source}]}});
        assert_eq!(read(PROVENANCE, &tool).repository, None);
    }
}
