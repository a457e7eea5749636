//! Receipts: files that prove what is in a ledger, without asking anybody (c2sp.org/tlog-proof, `.tlog-proof`).
//!
//! Contract, in three steps that are three types:
//!
//! 1. text, from anywhere: a `&str`;
//! 2. [`Receipt`]: its form is right, and a receipt has only one form: [`Receipt::parse`] reads what `Display`
//!    writes, also after people have saved it with other line ends, and nothing else;
//! 3. [`VerifiedReceipt`]: verified offline with nothing but a trust policy, by [`Receipt::verify`].
//!
//! There are two kinds. A [`TransactionReceipt`] proves that a transaction was committed, and shows operations
//! with their values. A [`StateReceipt`] proves what keys held at a checkpoint, or that they held nothing; the
//! caller asks it for a key, since absence has no leaf to show.
//!
//! ```text
//! c2sp.org/tlog-proof@v1
//! extra <base64 of ReceiptExtra>       what re-creates the leaf
//! index <log index, decimal>           of the transaction leaf; of the commit leaf (size − 1) for state
//! <base64 of a hash>                   inclusion path, from the leaf's sibling upwards, a hash per line
//!                                      (empty line)
//! <cosigned checkpoint>                the rest of the file: a signed note
//! ```
//!
//! Every byte but the ends of lines is covered: by the note's signatures, by the path to the checkpoint's root, by
//! the digests in the leaf, or by the rule that there is only one encoding. A value that was erased is missing
//! from later receipts; an old receipt still has it.

mod error;
mod file;
mod verified;

pub use error::ReceiptError;
pub use file::{Receipt, ReceiptExtra, RevealedOperation, TransactionMeta};
pub use verified::{Artifact, NamedBy, StateReceipt, TransactionReceipt, VerifiedReceipt};
