//! Finds the artifacts that a package, a range, a digest or an advisory affects, as of one checkpoint.
//!
//! Every status comes from the rule that gates apply ([`quorate_notary::rule`]), which is fed from the copy. This module only
//! narrows down what the rule is asked about, and errs on the side of asking:
//!
//! 1. A survey of the records finds every identity that may lead to a subject.
//! 2. The [index](crate::index) yields the distinct components with such an identity, and the rule examines each once.
//! 3. The rule examines the artifacts, with each SBOM reduced to the components that matched.

mod findings;
mod reader;
mod report;
mod search;
mod subject;
mod survey;

pub use report::{Affected, Cause, Exemption, Finding, Impact, ListedIn, Unreadable};
pub(crate) use search::Scope;
pub use subject::{Subject, SubjectError};
