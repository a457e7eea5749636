//! Exports a time range of a ledger with a proof that it is complete.
