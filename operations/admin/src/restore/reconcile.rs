//! Reads everything that a source has beyond the restored history, and reapplies its refusals.
//!
//! For each ledger, those are the erasures, untrusts and Sigstore refusals that it has lost.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_archive::{Archive, ArchiveError};
use quorate_client::{Client, Hash, Ledger};
use quorate_core::policy::Policy;
use quorate_core::report::{text, texts};
use quorate_core::seal::is_amendment;
use quorate_keys::registry::SIGSTORE_SIGNERS;
use quorate_notary::rule::LostFacts;
use quorate_notary::{Notary, Reapplied};
use quorate_sigstore::{Error as SigstoreError, SignerRegistry, Signers};
use serde::Serialize;

use super::access::LostAccess;
use super::erasures::{LostErasures, exists};
use super::error::ReconcileError;
use super::source::{SourceLedger, lost_ledgers};

/// What a verified source has beyond the history that a cluster was restored with.
pub struct Reconciliation {
    client: Client,
    source: String,
    access: Option<LostAccess>,
    ledgers: Vec<LostLedger>,
}

/// What a [`Reconciliation`] has changed, or would change, and the document `reconciled`.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Changes {
    /// The cluster to which the source belongs.
    pub source: String,
    /// Whether the changes are only listed.
    pub dry_run: bool,
    /// Whether anything is written.
    pub changed: bool,
    /// The ledgers, other than `_system`, of which the source has more than was restored.
    pub ledgers: Vec<LedgerChanges>,
    /// The keys, roles and issuer rules that are revoked again.
    pub revoked: Vec<String>,
    /// What an administrator must do, including whatever failed. A ledger's own steps are listed here too.
    pub manual: Vec<String>,
}

impl Reconciliation {
    /// Verifies a backup of an earlier cluster under that cluster's policy, and reads what it has beyond the restored history. The
    /// lost transactions of the `ignored` principals are left out. This blocks while it reads the backup, which it does several times.
    ///
    /// # Errors
    /// [`ReconcileError`].
    pub async fn read(
        client: &Client,
        source: &Archive,
        old_policy: &Policy,
        ignored: &[String],
    ) -> Result<Self, ReconcileError> {
        source.verify_contents(&source.policy_over(old_policy)?, |_| {})?;
        let mut lost = Self {
            client: client.clone(),
            source: source.manifest().cluster.to_string(),
            access: None,
            ledgers: Vec::new(),
        };
        for ledger in lost_ledgers(client, source, ignored).await? {
            if ledger.ledger.name.is_registry() {
                lost.access = Some(LostAccess::read(&ledger, &source.manifest().cluster)?);
            } else {
                lost.ledgers.push(LostLedger::read(&ledger)?);
            }
        }
        Ok(lost)
    }

    /// Reapplies the refusals, or with `dry_run` only lists them. The caller must be an administrator.
    ///
    /// # Errors
    /// [`ReconcileError`]. A failure in one ledger, such as a frozen one, does not keep the others waiting, and is in [`Changes::manual`].
    pub async fn apply(&self, dry_run: bool) -> Result<Changes, ReconcileError> {
        // This fails early for a caller who could make only some of the changes.
        self.client.list_access().await?;
        let mut changes = Changes { source: self.source.clone(), dry_run, ..Changes::default() };
        for lost in &self.ledgers {
            let mut ledger = lost.unchanged();
            match lost.reapply(&self.client, dry_run, &mut ledger).await {
                Err(ReconcileError::Client(error)) if error.evidence().is_some() => return Err(error.into()),
                Err(error) => {
                    ledger.manual.push(format!("not reconciled: {error}; then repeat this command"))
                }
                Ok(()) => {}
            }
            changes.manual.extend(ledger.manual.iter().map(|step| format!("ledger {}: {step}", lost.name)));
            changes.ledgers.push(ledger);
        }
        if let Some(access) = &self.access {
            changes.manual.extend(access.manual_steps(&self.client.system_records().await?)?);
            changes.revoked = access.reapply(&self.client, dry_run).await?;
        }
        changes.changed =
            !changes.revoked.is_empty() || !changes.ledgers.iter().all(LedgerChanges::writes_nothing);
        Ok(changes)
    }
}

/// What a reconciliation has changed in one ledger, or would change.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct LedgerChanges {
    /// The ledger.
    pub ledger: String,
    /// The first log index that the source has beyond the restored history.
    #[serde(serialize_with = "text")]
    pub lost_from: u64,
    /// The last such index.
    #[serde(serialize_with = "text")]
    pub lost_to: u64,
    /// The number of values that are erased again, by the principal that had erased them. For a trail's control ledger, they are in the
    /// ledgers of that trail.
    pub erased: BTreeMap<String, usize>,
    /// The artifacts and version ranges that are untrusted or unsupported again.
    pub withdrawn: Vec<Withdrawal>,
    /// As [`Reapplied::unapproved`].
    #[serde(serialize_with = "texts")]
    pub unapproved: Vec<Hash>,
    /// As [`Reapplied::ended_exceptions`].
    pub ended_exceptions: usize,
    /// The Sigstore signers that are untrusted or removed again.
    pub signers: Vec<String>,
    /// As [`Reapplied::lost_documents`].
    pub lost_documents: usize,
    #[serde(skip)]
    pub(super) manual: Vec<String>,
}

/// An artifact or a version range that is withdrawn again.
#[derive(Debug, Clone, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Withdrawal {
    pub name: String,
    pub status: &'static str,
    pub reason: String,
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
    pub(super) fn writes_nothing(&self) -> bool {
        let refusals = self.withdrawn.len() + self.unapproved.len() + self.ended_exceptions;
        refusals == 0 && self.erased.is_empty() && self.signers.is_empty()
    }

    fn add(&mut self, artifacts: Reapplied) {
        for it in artifacts.withdrawn {
            self.withdrawn.push(Withdrawal {
                name: it.artifact.name,
                status: it.status.word(),
                reason: it.reason,
            });
        }
        for it in artifacts.ranges {
            let reason = format!("the advisory {} covered it", it.advisory);
            self.withdrawn.push(Withdrawal { name: it.range.to_string(), status: it.status.word(), reason });
        }
        self.unapproved = artifacts.unapproved;
        self.ended_exceptions = artifacts.ended_exceptions;
        self.lost_documents = artifacts.lost_documents;
        self.manual = artifacts.manual;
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
        LedgerChanges {
            ledger: self.name.clone(),
            lost_from: self.lost.start,
            lost_to: self.lost.end.saturating_sub(1),
            ..LedgerChanges::default()
        }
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
        changes.add(notary.reapply(&self.facts, dry_run).await?);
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
