//! The JSON reports of the notary's operations, which the command line, the JSON API and the Python package all show.
//!
//! Names and reasons quote the ledger. Escape them before displaying them.
#![expect(
    missing_docs,
    reason = "docs/reference/documents.md describes the fields, and a test compares them with it"
)]

mod advisories;
mod artifacts;
mod document;

pub use advisories::{Exception, ProductException, Range};
pub use artifacts::{Artifact, Authentication, Finding, ListedRecord, Notarization, Unchecked, WrittenRange};
pub use document::Document;
