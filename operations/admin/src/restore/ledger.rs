//! The erasures, untrusts and Sigstore refusals that one ledger has lost.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_archive::ArchiveError;
use quorate_client::{Client, Ledger};
use quorate_core::seal::is_amendment;
use quorate_keys::registry::SIGSTORE_SIGNERS;
use quorate_notary::rule::LostFacts;
use quorate_notary::{Notary, Reapplied};
use quorate_sigstore::{Error as SigstoreError, SignerRegistry, Signers};

use super::erasures::{LostErasures, exists};
use super::error::ReconcileError;
use super::source::SourceLedger;

/// What a reconciliation has changed in one ledger, or would change.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct LedgerChanges {
    /// The ledger.
    pub ledger: String,
    /// The log indexes that the source has beyond the restored history.
    pub lost: Range<u64>,
    /// The number of values that are erased again, by the principal that had erased them. For a trail's control ledger, they are in the
    /// ledgers of that trail.
    pub erased: BTreeMap<String, usize>,
    /// The refusals of artifacts.
    pub artifacts: Reapplied,
    /// The Sigstore signers that are untrusted or removed again.
    pub signers: Vec<String>,
    /// What an administrator must do, besides [`Reapplied::manual`].
    pub manual: Vec<String>,
}

pub(super) struct LostLedger {
    pub(super) name: String,
    lost: Range<u64>,
    erasures: LostErasures,
    facts: LostFacts,
    /// The signers at the cut-off, followed by each later revision.
    signers: Vec<Signers>,
}

impl LedgerChanges {
    /// Whether nothing is written to the ledger.
    #[must_use]
    pub fn writes_nothing(&self) -> bool {
        self.erased.is_empty() && self.artifacts.writes_nothing() && self.signers.is_empty()
    }
}

impl LostLedger {
    pub(super) fn read(source: &SourceLedger<'_>) -> Result<Self, ArchiveError> {
        let mut erasures = LostErasures::default();
        let mut signers = vec![Signers::default()];
        source.transactions(|transaction, author| {
            for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
                if let Some(author) = author {
                    erasures.add(source.ledger.name.as_str(), source.cut_off, operation, author);
                }
                let is_signers = operation.key == SIGSTORE_SIGNERS.prefix().as_bytes();
                let value = content.filter(|content| is_signers && !is_amendment(&content.attributes));
                if let Some(revision) = value.and_then(|content| serde_json::from_slice(&content.value).ok())
                {
                    signers.truncate(if author.is_some() { signers.len() } else { 0 });
                    signers.push(revision);
                }
            }
        })?;
        Ok(Self {
            name: source.ledger.name.to_string(),
            lost: source.cut_off.get()..source.ledger.checkpoint().size.get(),
            erasures,
            facts: LostFacts::read(source)?,
            signers,
        })
    }

    pub(super) fn unchanged(&self) -> LedgerChanges {
        LedgerChanges { ledger: self.name.clone(), lost: self.lost.clone(), ..LedgerChanges::default() }
    }

    /// Adds to `changes` as it goes, so that they are reported even if a later step fails.
    pub(super) async fn reapply(
        &self,
        client: &Client,
        dry_run: bool,
        changes: &mut LedgerChanges,
    ) -> Result<(), ReconcileError> {
        let ledger = client.ledger(&self.name).single_ledger();
        let notary = Notary::new(ledger.clone());
        Box::pin(self.erasures.reapply_stand_ins(&ledger, dry_run, &mut changes.erased)).await?;
        let mut dry_run = dry_run;
        if !dry_run && !exists(&ledger).await? {
            dry_run = notary.reapply(&self.facts, true).await?.writes_nothing();
            if !dry_run {
                client.create_ledger(&self.name).await?;
            }
        }
        // Erasures come first, because an erased record refuses its artifact without a further write.
        Box::pin(self.erasures.reapply_own(&ledger, dry_run, &mut changes.erased)).await?;
        changes.artifacts = notary.reapply(&self.facts, dry_run).await?;
        self.restrict_signers(ledger, dry_run, changes).await
    }

    async fn restrict_signers(
        &self,
        ledger: Ledger,
        dry_run: bool,
        changes: &mut LedgerChanges,
    ) -> Result<(), ReconcileError> {
        if self.signers.len() < 2 {
            return Ok(());
        }
        match SignerRegistry::open(ledger).await {
            Ok(registry) => {
                changes.signers = registry.signers().await?.restrict_as(&self.signers);
                if !dry_run && !changes.signers.is_empty() {
                    let restrict = |signers: &mut Signers| {
                        signers.restrict_as(&self.signers);
                        Ok(())
                    };
                    registry.change_signers(restrict).await?;
                }
            }
            Err(SigstoreError::NoLog(_)) if Signers::default().restrict_as(&self.signers).is_empty() => {}
            Err(SigstoreError::NoLog(_)) => changes.manual.push(
                "its Sigstore log was lost, and had untrusted signers: create the log or register a signer, then repeat this command".to_owned(),
            ),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}
