//! The native part of the Python package `quorate`: the Rust client, so that Python gets what the same code has verified.
//!
//! Contract: nothing here is public. Arguments and answers are plain tuples; the modules in `python/quorate` check what a
//! caller gives, name the answers and document them. Every method that uses the network returns a [`Call`](calls::Call), which
//! Python either waits for or awaits, so that there is one implementation for threads and for asyncio.

mod answers;
mod calls;
mod client;
mod connection;
mod errors;
mod fork;
mod gate;
mod ledger;
mod notary;
mod receipts;
mod resume;
mod settings;
mod streams;
mod transaction;
mod turns;
mod verdicts;
mod warnings;

use pyo3::prelude::*;

#[pymodule]
mod _native {
    #[pymodule_export]
    use crate::{
        calls::Call,
        client::Client,
        fork::{after_fork, before_fork},
        gate::{GatePolicy, check_gate},
        ledger::Ledger,
        notary::{Commit, check_record, file_record, record_status},
        receipts::{read_receipt, verify_receipt},
        settings::{check_identity_variables, default_ledger, saved_context, variable},
        streams::Stream,
        transaction::Transaction,
        verdicts::{authenticate, notarize, review, withdraw},
    };

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");
}
