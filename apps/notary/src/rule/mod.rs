//! The rule behind every verdict: reasons to refuse an artifact accumulate, under all of its identities, until a decision removes
//! them. `docs/verdicts.md` describes the model.
//!
//! This module performs no I/O, so the command line, gates, Python and the web page share it. The caller fills [`Facts`] with
//! verified reads: [`Facts::examine`] returns either a [`Profile`] for each artifact or the [`Needs`] that remain. A [`Plan`]
//! computes the writes that keep the rule true when a record changes.

mod advisory;
mod aliases;
mod assessment;
mod facts;
#[cfg(feature = "client")]
mod feed;
mod history;
mod judge;
#[cfg(feature = "client")]
mod lost;
#[cfg(feature = "client")]
mod lost_ranges;
mod parsed_file;
mod plan;
mod profile;
mod ranges;
mod record_state;
#[cfg(feature = "client")]
mod repair;
mod retraction;
mod review;
mod slot;
#[cfg(test)]
mod tests;
mod view;

pub use advisory::{AdvisoryRange, Exception, StatedRange};
#[cfg(feature = "client")]
pub(crate) use advisory::{Decision, Lifts, StoredException};
pub use assessment::Assessment;
pub use facts::{Facts, Needs};
#[cfg(feature = "client")]
pub use feed::{Advisory, AdvisoryChange};
#[cfg(feature = "client")]
pub(crate) use feed::{Authority, Update};
pub use history::{Content, Write};
pub use judge::{Judgement, Withdrawal};
#[cfg(feature = "client")]
pub(crate) use lost::LostArtifact;
#[cfg(feature = "client")]
pub use lost::{LoggedOperation, LostFacts, LostLog};
pub use parsed_file::{FileContent, ParsedFile, is_of_type};
pub use plan::Plan;
pub use profile::{Components, Concern, Contents, Document, Origin, Profile};
pub use ranges::RangeMatch;
pub use record_state::{TrustedRecord, attached_sboms};
#[cfg(feature = "client")]
pub(crate) use repair::{Repair, Restore};
pub use retraction::{Fact, Retraction, Retractions, StatedFact};
pub use review::{Background, Review};
pub use slot::Slot;
pub use view::{Stored, View};
