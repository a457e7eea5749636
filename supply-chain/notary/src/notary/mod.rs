//! The operations of a [`Notary`] on a ledger.

mod advisories;
mod allowance;
mod attempt;
mod authenticate;
mod change;
mod current;
mod documents;
mod exceptions;
mod files;
mod handle;
mod histories;
mod import;
mod indexing;
mod inspect;
mod list;
mod lookup;
mod migrate;
mod notarize;
mod people;
mod product_exceptions;
mod provenance;
mod reapply;
mod receipts;
mod releases;
mod replay;
mod retract;
mod review;
mod rewrites;
mod survey;
mod write;
mod writers;

pub use allowance::{Parts, Reservation};
pub use authenticate::{Authentication, Finding, Requirements, awaits_acceptance};
pub use exceptions::Grounds;
pub use files::{fetch_file, store_file};
pub use handle::Notary;
pub use import::{AdvisoryState, ImportOptions, Imported};
pub use inspect::Inspection;
pub use list::{Filter, ListedRecord, Records};
pub use lookup::Lookup;
pub use migrate::Migration;
pub use notarize::{Claim, NotarizeOptions};
pub use product_exceptions::ProductScope;
pub use provenance::Provenance;
pub use quorate_verdict::rule::RECORD_RANGES;
pub use reapply::{Reapplied, Withdrawn};
pub use receipts::receipt_file;
pub use retract::{Retractable, Retracted, RetractedCounts, RetractionPlan};
pub use write::Recorded;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Artifacts;

    /// Checked by the compiler: servers run these futures on a multi-threaded runtime.
    #[test]
    fn operations_are_send() {
        fn assert_send<F: Future<Output = Result<(), crate::Error>> + Send>(_: impl Fn(Notary) -> F) {}
        assert_send(|notary| async move {
            let artifacts = Artifacts::hash([]).await?;
            notary.notarize(&artifacts, &NotarizeOptions::default()).await?;
            notary.untrust(&artifacts, &Claim::default()).await?;
            let authentication = notary.authenticate(&artifacts, &Requirements::default()).await?;
            notary.save_receipts(&authentication, "receipts".as_ref()).await?;
            let inspection = notary.inspect("key").await?;
            notary.history(&inspection).await?;
            notary.attached_sbom(&inspection).await?;
            notary.list(Filter::default()).await?.next_page().await?;
            notary.migrate(false).await?;
            notary.import(&[], ImportOptions::default()).await?;
            notary.withdraw_advisory("", "").await?;
            notary.exceptions().await?;
            notary
                .retract(&notary.plan_retraction(&Retractable::Transaction(Default::default())).await?, "")
                .await?;
            Ok(())
        });
    }
}
