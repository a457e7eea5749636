//! The values from which a verdict follows: records, aliases, ranges, decisions, exceptions, retractions and attestations.
//!
//! Each line of an input is the start of a key, a space, and a value. It is one write to every key that starts like that.

use quorate_core::mark::Authority;
use quorate_core::{
    hash::{Hash, sha256},
    position::{LogIndex, Revision},
};
use quorate_notary::{
    Artifact, Identity, Kind, Package, Record, Status,
    rule::{Content, Facts, ParsedFile, Write},
};
use serde_json::json;

use crate::target::Target;

/// The one stored document.
const ATTESTATION: &[u8] =
    br#"{"_type":"https://in-toto.io/Statement/v1","predicateType":"https://cyclonedx.org/bom",
    "predicate":{"bomFormat":"CycloneDX","components":[{"name":"b","purl":"pkg:npm/b@1"}]}}"#;

/// The search for facts ends, and no values outweigh a later untrust of the artifact itself.
pub(crate) fn target() -> Target {
    let package = Identity::Package(Package::parse("pkg:npm/a@1.0.0").unwrap());
    let artifact =
        Artifact { aliases: vec![package], ..Artifact::new("a".to_owned(), Kind::File, Hash::ZERO) };
    let other = Artifact::from_hash(sha256(&[]));
    let record = |artifact: &Artifact, status| {
        let record = Record::new(artifact, status, "ci", &[]).to_bytes();
        format!("{} {}", artifact.key(), String::from_utf8(record).unwrap())
    };
    let range = r#"notary/range/ [{"advisory":"A","package":"pkg:npm/a","versions":"vers:npm/<2.0.0","status":"untrusted","modified":2}]"#;
    let decision =
        r#"_privileged/notary/advisory/ {"advisory":"A","ranges":[],"modified":1,"lifts":"imported"}"#;
    let exception = r#"_privileged/notary/exception/ {"advisory":"B","expires":1,"reason":"a"}"#;
    let retraction = r#"_privileged/notary/retractions {"transactions":[[7,8]],"facts":[{"key":"a","fact":{"alias":"pkg:npm/b"}}]}"#;
    let alias = json!({"refers_to": [other.identity()], "known_as": [other.identity()]});
    let reference = format!(r#"attestation/ {{"size":{}}}"#, ATTESTATION.len());
    let seeds = [
        [range, decision, exception, retraction, &reference].join("\n"),
        [
            record(&artifact, Status::Trusted),
            format!("notary/digest/ {alias}"),
            record(&other, Status::Untrusted),
        ]
        .join("\n"),
    ];
    let untrust = record(&artifact, Status::Untrusted);
    Target::new("verdict-facts", seeds, move |input| {
        let text = String::from_utf8_lossy(input);
        assert!(is_untrusted(&artifact, &format!("{text}\n{untrust}")));
        is_untrusted(&artifact, &text)
    })
}

fn is_untrusted(artifact: &Artifact, lines: &str) -> bool {
    let mut facts = Facts::default();
    loop {
        let needs = match facts.examine(std::slice::from_ref(artifact)) {
            Ok(profiles) => return profiles[0].review.is_untrusted(),
            Err(needs) => needs,
        };
        for key in needs.keys {
            facts.add_history(&key, history(&key, lines));
        }
        for subject in needs.subjects {
            let key = format!("{}{}", Facts::attestation_prefix(&subject), sha256(&[ATTESTATION]));
            facts.add_attestations(&subject, (!history(&key, lines).is_empty()).then_some(&key));
        }
        for index in needs.transactions {
            facts.add_transaction(index, None, Authority::Lift);
        }
        for file in needs.files.into_keys() {
            facts.add_file(ParsedFile::new(file, ATTESTATION));
        }
    }
}

fn history(key: &str, lines: &str) -> Vec<Write> {
    let mut writes = Vec::new();
    for (index, line) in (1..).zip(lines.lines()) {
        let Some((_, value)) = line.split_once(' ').filter(|(start, _)| key.starts_with(start)) else {
            continue;
        };
        let content = match value {
            "" => Content::Delete,
            "-" => Content::Erased { at: LogIndex::new(index + 1) },
            _ => Content::Put {
                value: value.to_owned().into(),
                is_amendment: index % 2 == 0,
                has_lapsed: false,
                authority: None,
            },
        };
        let revision = Revision::new(writes.len() as u64 + 1);
        writes.push(Write { index: LogIndex::new(index), revision, time: None, content });
    }
    writes
}
