//! Short forms of common calls.

use quorate_client::{Committed, Error, Ledger, ReadOptions, Rejection, Transaction};

pub(crate) async fn put(ledger: &Ledger, key: &str, value: &str) -> Committed {
    ledger.commit(Transaction::new().put(key.to_owned(), value.to_owned())).await.unwrap()
}

pub(crate) async fn get(ledger: &Ledger, key: &str, options: ReadOptions) -> Option<String> {
    ledger.get(key, options).await.unwrap().value.map(|value| text(&value.value))
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

pub(crate) async fn rejection(ledger: &Ledger, transaction: Transaction) -> Rejection {
    match ledger.commit(transaction).await {
        Err(Error::Rejected(rejection)) => *rejection,
        other => panic!("not rejected: {other:?}"),
    }
}
