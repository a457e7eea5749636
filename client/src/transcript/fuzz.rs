//! Gives `tests/fuzz` the decoder of transcripts.

use std::collections::BTreeMap;

use quorate_core::position::{LogIndex, TreeSize};
use quorate_proto::v1;

use super::format::{Kind, Parts, Question, Response, decode, encode};

/// A transcript that [`fuzz_transcript`] accepts.
pub fn transcript_seed() -> Vec<u8> {
    let page = v1::ScanResponse { items: vec![v1::Item::default(); 2], ..v1::ScanResponse::default() };
    let response = Response::new(TreeSize::new(8), &page, &"a seed".into());
    let questions = ["a", "b"].map(|prefix| Question::new(Kind::Scan, LogIndex::new(7), prefix));
    encode_all(&[("default".to_owned(), questions.map(|it| (it, response.clone())).into())].into())
}

/// Whether a transcript can be decoded, and each of its responses as a page of a scan, whose messages nest most deeply.
///
/// # Panics
/// If it reads differently after it is written again.
pub fn fuzz_transcript(input: &[u8]) -> bool {
    let Ok(ledgers) = decode(input.to_vec().into()) else { return false };
    let written = encode_all(&ledgers);
    assert_eq!(decode(written.clone().into()).ok().as_ref().map(encode_all), Some(written));
    ledgers.values().flat_map(Parts::values).all(|it| it.decode::<v1::ScanResponse>().is_ok())
}

fn encode_all(ledgers: &BTreeMap<String, Parts>) -> Vec<u8> {
    let mut bytes = Vec::new();
    ledgers.iter().for_each(|(ledger, parts)| encode(ledger, parts, &mut bytes));
    bytes
}
