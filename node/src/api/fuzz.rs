//! Fuzzing of page tokens: one that is accepted is the same when it is written and read again, and no other query takes it.

use bytes::Bytes;
use quorate_core::position::{LogIndex, Revision};
use quorate_proto::v1::{HistoryRequest, ScanRequest};

use super::keys::page_token::{HistoryToken, ScanToken};
use crate::fuzz::Decoder;

pub fn decoder() -> Decoder {
    let seeds = [
        ScanToken { at: LogIndex::new(7), next: b"key".into() }.write(&scan("a", Bytes::new())),
        HistoryToken { next: Revision::new(2) }.write(&history("a", Bytes::new())),
    ];
    Decoder { name: "page-token", seeds: seeds.map(Into::into).into(), accepts }
}

fn scan(ledger: &str, page_token: Bytes) -> ScanRequest {
    ScanRequest { ledger: ledger.to_owned(), page_token, ..ScanRequest::default() }
}

fn history(ledger: &str, page_token: Bytes) -> HistoryRequest {
    HistoryRequest { ledger: ledger.to_owned(), page_token, ..HistoryRequest::default() }
}

fn accepts(input: &[u8]) -> bool {
    let token = Bytes::copy_from_slice(input);
    let of_scan = |ledger, token| ScanToken::read(&scan(ledger, token)).ok().flatten();
    let of_history = |ledger, token| HistoryToken::read(&history(ledger, token)).ok().flatten();
    match (of_scan("a", token.clone()), of_history("a", token.clone())) {
        (None, None) => return false,
        (Some(read), None) => {
            assert_eq!(of_scan("b", token), None);
            assert_eq!(of_scan("a", read.clone().write(&scan("a", Bytes::new()))), Some(read));
        }
        (None, Some(read)) => {
            assert!(read.next >= Revision::FIRST && of_history("b", token).is_none());
            assert_eq!(of_history("a", read.write(&history("a", Bytes::new()))), Some(read));
        }
        (Some(_), Some(_)) => panic!("a token of a scan and of a history"),
    }
    true
}
