//! Finds the artifacts that a package, a range, a digest or an advisory affects, as of one checkpoint.
//!
//! Every status comes from the evaluation that gates apply ([`quorate_verdict::evaluate`]), which is fed from the copy. This module
//! only narrows down what the rule is asked about, and errs on the side of asking:
//!
//! 1. A survey of the records finds every identity that may lead to a subject, a withdrawal or a document.
//! 2. The [index](crate::index) yields the distinct components with such an identity, and the rule examines each once.
//! 3. The rule finds the documents of each artifact.
//! 4. It examines the affected artifacts, with each SBOM reduced to the components that [can change the result](nesting).

mod document;
mod examiner;
mod findings;
mod nesting;
mod pods;
mod preview;
mod reader;
mod releases;
mod report;
mod search;
mod status;
mod subject;
mod survey;
mod vex;

pub use document::ImpactReport;
pub(crate) use findings::is_package;
pub use pods::{Container, Pods};
pub use preview::{Effect, Preview, Previewed};
pub(crate) use reader::has_prefix;
pub use report::{
    Affected, AffectedRelease, Cause, Exemption, Finding, Impact, ListedIn, Member, ReleaseState, Unreadable,
};
pub use subject::{Subject, SubjectError};
pub use vex::NoVex;
