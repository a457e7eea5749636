//! A replica in memory and requests for it: those of the ledger's own tests.

#[expect(dead_code, clippy::cast_possible_truncation, reason = "its model is for the tests of the ledger")]
#[path = "../../../node/ledger/tests/ledger/support/mod.rs"]
mod support;

pub(crate) use support::{nodes, replica, requests, store};
