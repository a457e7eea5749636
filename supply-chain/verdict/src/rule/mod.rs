//! The rule behind every verdict: reasons to refuse an artifact accumulate, under all of its identities, until a decision removes
//! them. `docs/notarizing.md` describes the model.
//!
//! This module performs no I/O, so the command line, gates, Python and the web page share it. The caller fills [`Facts`] with
//! verified reads: [`Facts::examine`] returns either a [`Profile`] for each artifact or the [`Needs`] that remain. A [`Plan`]
//! computes the writes that keep the rule true when a record changes.

mod advisory;
mod aliases;
mod assessment;
mod examination;
mod exempt;
mod facts;
mod feed;
mod footprint;
mod history;
mod index;
mod judge;
mod justification;
mod listing;
mod lost;
mod names;
mod needs;
mod parsed_file;
mod plan;
mod profile;
mod ranges;
mod record_state;
mod repair;
mod retraction;
mod review;
mod sieve;
mod slot;
#[cfg(test)]
mod tests;
mod view;

pub use advisory::{AdvisoryRange, Decision, Exception, Lifts, StatedRange, StoredException};
pub use assessment::Assessment;
pub use examination::MAX_DEPTH;
pub use exempt::{Grant, ProductException};
pub use facts::Facts;
pub use feed::{Advisory, AdvisoryChange, Importer, Proposal, Severity, Update};
pub use history::{Content, Write};
pub use index::{RECORD_RANGES, RecordScan};
pub use judge::{Judgement, Withdrawal};
pub use justification::Justification;
pub use lost::{LoggedOperation, LostArtifact, LostFacts, LostLog, LostRanges};
pub use names::{Names, Selected, SelectionChange};
pub use needs::{Needs, Statement};
pub use parsed_file::{FileContent, ParsedFile, listing_of};
pub use plan::Plan;
pub use profile::{Components, Concern, Contents, Document, Origin, Profile, Step};
pub use ranges::RangeMatch;
pub use record_state::{TrustedRecord, attached_sboms};
pub use repair::{Repair, Restore};
pub use retraction::{Fact, Retraction, Retractions, StatedFact};
pub use review::{Background, Review};
pub use sieve::Sieve;
pub use slot::Slot;
pub use view::{Stored, View};
