//! Tests of the limits, with documents that a hostile builder could write.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::dependencies::Dependencies;
use super::document::Sbom;
use super::error::SbomError;
use crate::allowance::{self, Limit};

const KIB: usize = 1 << 10;

/// The memory that [`with_little_memory`] leaves.
const ROOM: usize = 256 * KIB;

fn limit_of(parsed: Result<Sbom, SbomError>) -> Option<Limit> {
    match parsed {
        Err(SbomError::Limit(limit)) => Some(limit),
        Err(other) => panic!("{other}"),
        Ok(_) => None,
    }
}

fn exceeded(text: &str) -> Option<Limit> {
    limit_of(Sbom::parse(text.as_bytes()))
}

/// Runs a parser whose allowance is almost spent, so that a small document can exhaust it.
fn with_little_memory<T>(size: usize, parse: impl FnOnce() -> T) -> Result<T, Limit> {
    allowance::within(size, || allowance::spend(Limit::MEMORY - ROOM).map(|()| parse()))?
}

/// Replaces `«text»` with that many copies of the text, in each of which `№` becomes its number.
fn expand(template: &str, copies: usize) -> String {
    let (before, rest) = template.split_once('«').unwrap();
    let (repeated, after) = rest.split_once('»').unwrap();
    let middle = if repeated.contains('№') {
        (0..copies).map(|number| repeated.replace('№', &number.to_string())).collect()
    } else {
        repeated.repeat(copies)
    };
    format!("{before}{middle}{after}")
}

fn cyclonedx(components: &str) -> String {
    format!(r#"{{"bomFormat": "CycloneDX", "components": [{components}]}}"#)
}

/// An attestation whose type does not claim to be an SBOM.
fn attested(predicate: &str) -> String {
    let statement = format!(r#"{{"predicateType": "custom", "predicate": {predicate}}}"#);
    format!(r#"{{"payloadType": "other", "payload": "{}"}}"#, STANDARD.encode(statement))
}

#[test]
fn one_component_too_many_is_refused_even_in_an_attestation_of_another_type() {
    let empty = |count: usize| cyclonedx(&expand("«{},»{}", count - 1));
    assert_eq!(exceeded(&empty(Limit::COMPONENTS)), None);
    assert_eq!(exceeded(&empty(Limit::COMPONENTS + 1)), Some(Limit::Components));
    let error = Sbom::parse(attested(&empty(Limit::COMPONENTS + 2)).as_bytes()).unwrap_err();
    assert_eq!(error.to_string(), "it exceeds the limit of 100,000 components");
}

#[test]
fn whatever_grows_with_a_document_is_charged_in_every_format() {
    for template in [
        r#"{"bomFormat": "CycloneDX", "components": [«{},»{}]}"#,
        r#"{"bomFormat": "CycloneDX", "components": [{"components": [«{},»{}]}]}"#,
        r#"{"bomFormat": "CycloneDX", "components": [{"swhid": [«"",»""]}]}"#,
        r#"{"bomFormat": "CycloneDX", "components": [{"externalReferences": [«{"hashes":{}},»0]}]}"#,
        r#"{"bomFormat": "CycloneDX", "components": [{"type": "container", "properties": [«{},»0]}]}"#,
        r#"{"spdxVersion": "2", "packages": [{"externalRefs": [«{},»{}]}]}"#,
        r#"{"spdxVersion": "2", "documentDescribes": [«"",»""]}"#,
        r#"{"@graph": [«{},»{}]}"#,
        r#"{"@graph": {"type": [«0,»0]}}"#,
        r#"{"@graph": [], "@context": [«{"":0},»0]}"#,
        r#"{"artifactRelationships": [], "artifacts": [«{},»{}]}"#,
        r#"{"SchemaVersion": 2, "ArtifactType": "", "Results": [«{},»{"Class": "os-pkgs", "Packages": [{}]}]}"#,
        r#"{"detector": 0, "job": 0, "manifests": {"": {"resolved": {«"":{},»"":{}}}}}"#,
        r#"{«"":0,»"sbom": {"spdxVersion": "2"}}"#,
        r#"«{"spdxVersion":""}»"#,
        r#"{"payloadType": "", "payload": "eyJzcGR4VmVyc2lvbiI6IiJ9«ICAgICAgICAgICAgICAgICAgICAgICAgICAgICAg»"}"#,
        "<bom><components>«<component/>»</components></bom>",
        r#"<bom><components><component><hashes>«<hash alg=""/>»</hashes></component></components></bom>"#,
        "SPDXVersion: 2\n«FileName:\n»",
        "SPDXVersion: 2\nPackageName: a\n«PackageAttributionText:\n»",
        "spdxVersion: 2\nx:\n- [«0,»0]",
        "spdxVersion: 2\nx:\n«- &a№ 0\n»",
        "«pkg:a/b\n»",
    ] {
        let parse = |copies| {
            let text = expand(template, copies);
            with_little_memory(text.len(), || {
                Sbom::parse(text.as_bytes()).map(drop).unwrap_or_else(|error| {
                    assert!(matches!(error, SbomError::Limit(_)), "{template}: {error}");
                })
            })
        };
        assert_eq!((parse(10), parse(12_000)), (Ok(()), Err(Limit::Memory)), "{template}");
    }
    let deep = expand("<bom>«<a>»", 12_000);
    assert_eq!(with_little_memory(deep.len(), || Sbom::parse(deep.as_bytes()).is_ok()), Err(Limit::Memory));
}

#[test]
fn what_identifies_nothing_takes_no_memory() {
    for template in [
        r#"{"bomFormat": "CycloneDX", "components": [{"bom-ref": [«{"":0},»0]}]}"#,
        r#"{"spdxVersion": "2", "relationships": [«{"spdxElementId": "a", "relationshipType": "b", "relatedSpdxElement": "c"},»
            {"spdxElementId": "a", "relationshipType": "b", "relatedSpdxElement": "c"}]}"#,
        r#"«{"messageSignature":0}»{"spdxVersion": "2"}"#,
        "<bom>«<a/>»</bom>",
        "SPDXVersion: «a »\nPackageName: a",
        "SPDXVersion: 2\nPackageName: a\n«ExternalRef: a b cpe:2.3\n»",
    ] {
        let text = expand(template, 12_000);
        let parsed = with_little_memory(text.len(), || limit_of(Sbom::parse(text.as_bytes())));
        assert_eq!(parsed, Ok(None), "{template}");
    }
}

#[test]
fn a_field_that_would_be_copied_for_each_identity_has_a_limit() {
    for (template, most, limit) in [
        (r#"{"name": "a", "version": "«1»"}"#, Limit::FIELD, Limit::Field),
        (r#"{"externalRefs": [{"referenceLocator": "«1»"}]}"#, Limit::FIELD, Limit::Field),
        (r#"{"type": "operating-system", "name": "«a»", "version": "1"}"#, Limit::SYSTEM - 2, Limit::System),
        (r#"{"swhid": [«"pkg:a/№",»0]}"#, Limit::IDENTITIES, Limit::Identities),
    ] {
        let parse = |copies| exceeded(&cyclonedx(&expand(template, copies)));
        assert_eq!((parse(most), parse(most + 1)), (None, Some(limit)), "{template}");
    }
    for template in ["<bom><«a»/></bom>", "<bom></«a »>", "<bom><components><component><name>«a»</name>"]
    {
        assert_eq!(exceeded(&expand(template, Limit::XML + 1)), Some(Limit::Xml), "{template}");
    }
}

#[test]
fn copies_of_a_long_version_are_limited_in_memory_and_in_time() {
    let component = |name: &str| {
        let urls = expand(&format!(r#"«"pkg:a/{name}",»0"#), Limit::IDENTITIES - 10);
        format!(r#"{{"name": "n", "version": "{}", "swhid": [{urls}]}}"#, "1".repeat(Limit::FIELD))
    };
    let distinct = vec![component("№"); 10];
    let same = (0..20).map(|number| component("b").replace(r#""n""#, &format!(r#""{number}""#)));
    assert_eq!(exceeded(&cyclonedx(&distinct.join(","))), Some(Limit::Parsed));
    assert_eq!(exceeded(&cyclonedx(&Vec::from_iter(same).join(","))), Some(Limit::Passes));
}

#[test]
fn dependencies_stop_when_the_allowance_is_spent() {
    let text = expand(
        r#"{"bomFormat": "CycloneDX", "components": [{"bom-ref": "a", "name": "a"}, {"bom-ref": "b", "name": "b"}],
            "dependencies": [{"ref": "a", "dependsOn": ["b"]}, {"ref": "LONG", "dependsOn": [«"b",»"b"]}]}"#,
        100,
    )
    .replace("LONG", &"x".repeat(Limit::FIELD));
    let mut dependencies = Dependencies::default();
    let read = with_little_memory(text.len(), || dependencies = Dependencies::read(text.as_bytes()));
    assert_eq!((read, dependencies.node(1)), (Err(Limit::Memory), Some(("b", Some(0)))));
}
