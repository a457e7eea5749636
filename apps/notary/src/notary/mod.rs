//! The operations of a [`Notary`] on a ledger.

mod assessment;
mod attachment;
mod authenticate;
mod change;
mod handle;
mod inspect;
mod list;
mod lookup;
mod migrate;
mod notarize;
mod receipts;
mod retrust;
mod review;
mod stored_file;
mod write;

pub use assessment::Assessment;
pub use authenticate::{Authentication, Endorsement, Finding, Requirements};
pub use handle::Notary;
pub use inspect::Inspection;
pub use list::{Filter, ListedRecord, Records};
pub use migrate::Migration;
pub use notarize::{Claim, NotarizeOptions};
pub use receipts::receipt_file;
pub use retrust::RetrustPolicy;
pub use review::{Background, Review, TrustedRecord};
pub use stored_file::StoredFile;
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
            Ok(())
        });
    }
}
