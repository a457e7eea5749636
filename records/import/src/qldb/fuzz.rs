//! QLDB's journal. The depth that is measured before the parser runs is not less than the parser's, values become JSON, and a block
//! with the true hash has the true documents.
#![expect(clippy::unwrap_used, reason = "a panic is a finding")]

use ion_rs::Element;
use ion_rs::v1_0::Binary;
use quorate_core::hash::Hash;
use serde::de::IgnoredAny;

use super::block::{self, Reading, Redacted, Values, join};
use super::flaw::Flaw;
use super::guard::{self, MAX_DEPTH};
use super::json;
use super::notes::Notes;
use crate::source::{Entry, Unit};

const VALUES: &str = "a::{b:-5d-3,'c':[1.5e0,2017-08-21T,null.int],d:(+ '''e''' \"\\\"\")} // f\n{{//8=}} {{\"g\"}} /* h */ $4 '\\ud83d\\ude00\\U0001f600'";

/// Returns the seed inputs, and a function that reports whether an input is accepted and panics if an invariant is violated.
pub fn target() -> (Vec<Vec<u8>>, impl Fn(&[u8]) -> bool + Send + Sync) {
    let block = true_block();
    let (_, truth) = check(&Element::read_one(&block).unwrap(), false).unwrap();
    let as_binary = |text: &str| Element::read_all(text).unwrap().encode_as(Binary).unwrap();
    let too_deep = "[".repeat(MAX_DEPTH + 1) + &"]".repeat(MAX_DEPTH + 1);
    let seeds: [Vec<u8>; 4] = [as_binary(VALUES), as_binary(&block), VALUES.into(), block.into()];
    let (deep_binary, deep_text) = (as_binary(&too_deep), format!("\r{too_deep}"));
    (seeds.into(), move |input: &[u8]| {
        if guard::check(input).is_err() {
            return false;
        }
        let Ok(values) = Element::read_all(input) else { return false };
        let is_binary = guard::is_binary(input);
        let deep = if is_binary { &deep_binary[..] } else { deep_text.as_bytes() };
        assert!(is_too_deep(&[input, deep].concat()), "what follows this is not looked at");
        if !is_binary {
            let rest = MAX_DEPTH + 1 - values.elements().map(depth_of).max().unwrap_or(0);
            assert!(
                is_too_deep(&[&too_deep.as_bytes()[..rest], input].concat()),
                "it is deeper than measured"
            );
        }
        for value in values.elements() {
            serde_json::from_str::<IgnoredAny>(&json::convert(value)).unwrap();
            drop(check(value, true));
            Notes::default().take(0, value, true);
            let checked = check(value, false).ok().filter(|(_, unit)| unit.digest == truth.digest);
            // An export may leave out documents and their data, which is counted.
            assert!(checked.is_none_or(|(_, unit)| {
                documents(&unit).all(|one| documents(&truth).any(|other| one == other))
            }));
        }
        true
    })
}

fn check(block: &Element, is_json: bool) -> Result<(String, Unit), Flaw> {
    block::check(block, Reading { values: Values::Json, is_json, redacted: &Redacted::new() })
}

fn is_too_deep(file: &[u8]) -> bool {
    matches!(guard::check(file), Err(Flaw::TooDeep(_) | Flaw::OverLimit(..)))
}

fn depth_of(value: &Element) -> usize {
    let fields = value.as_struct().map(|fields| fields.fields().map(|(_, value)| depth_of(value)).max());
    let items = value.as_sequence().map(|items| items.elements().map(depth_of).max());
    fields.or(items).map_or(0, |deepest| 1 + deepest.unwrap_or(0))
}

fn documents(unit: &Unit) -> impl Iterator<Item = (&[u8], &[u8])> {
    unit.entries.iter().filter_map(|entry| match entry {
        Entry::Put { key, value, .. } if !value.is_empty() => Some((&key[..], &value[..])),
        Entry::Put { .. } | Entry::LeftOut(_) => None,
        Entry::Delete { key, .. } => Some((&key[..], &[][..])),
    })
}

fn true_block() -> String {
    let (data, metadata) = ("{a:1}", r#"{id:"d",version:0,txTime:2024T,txId:"t"}"#);
    let info = r#"{documents:{d:{tableName:"T",tableId:"1"}}}"#;
    let hash =
        |text| Some(Hash::new(ion_rs::ion_hash::sha256(&Element::read_one(text).unwrap()).unwrap().into()));
    let revision = join(hash(data), hash(metadata));
    let [root, revision, of_info] = [join(hash(info), revision), revision, hash(info)]
        .map(|hash| format!("{{{{{}}}}}", hash.unwrap().to_base64()));
    format!(
        "{{blockAddress:{{strandId:\"s\",sequenceNo:0}},blockHash:{root},entriesHash:{root},entriesHashList:[{of_info},{revision}],\
         transactionInfo:{info},revisions:[{{hash:{revision},data:{data},metadata:{metadata}}}]}}"
    )
}
