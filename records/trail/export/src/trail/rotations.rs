//! Fetches the proof of whether a ledger was rotated.

use std::fmt::Display;

use quorate_client::{Client, Error, Signers, TrustError};
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::system::frozen::frozen_key;
use quorate_trail::offline::System;
use quorate_trail::{Trail, names};

use super::coverage::Status;
use super::records::Freezes;
use crate::error::ExportError;
use crate::proof_file::{Proves, Record};

/// How often a freeze record is read again because it changed meanwhile.
const FREEZE_READS: usize = 5;

/// The status of a ledger, with the lines that prove it.
pub(super) struct Rotations {
    pub(super) status: Status,
    pub(super) records: Vec<Record>,
}

impl Rotations {
    /// The receipts are read as the verifier reads them.
    pub(super) async fn read(client: &Client, ledger: &LedgerName) -> Result<Self, ExportError> {
        let registry = client.ledger(LedgerName::SYSTEM);
        let refused = |error| unproven(ledger, error);
        let mut freezes = Freezes::new(ledger);
        let mut records = Vec::new();
        for _ in 0..FREEZE_READS {
            for change in client.freeze_history(ledger.as_str()).await?.into_iter().skip(records.len()) {
                let receipt = registry.receipt_for(change.index).await?;
                let signers = Signers::new(&*registry.policy().await?);
                let rotated = System::new(&signers)
                    .and_then(|system| freezes.add(&system, &receipt))
                    .map_err(refused)?;
                records.push(Proves::Freeze.by(receipt));
                if let Some(status) = rotated {
                    return Ok(Self { status, records });
                }
            }
            let receipt = registry.state_receipt(frozen_key(ledger)).await?;
            let signers = Signers::new(&*registry.policy().await?);
            if let Some(status) =
                System::new(&signers).and_then(|system| freezes.close(&system, &receipt)).map_err(refused)?
            {
                records.push(Proves::Current.by(receipt));
                return Ok(Self { status, records });
            }
        }
        Err(unproven(ledger, "its freeze record keeps changing"))
    }

    /// `None` if the trail has later ledgers, if its name cannot start a trail, or if this client cannot read `_system`.
    pub(super) async fn of_only_ledger(trail: &Trail) -> Result<Option<Self>, ExportError> {
        if trail.is_rotated() || names::check(trail.name()).is_err() || trail.client().is_offline() {
            return Ok(None);
        }
        match Self::read(trail.client(), &name_of(trail.name())?).await {
            // The range then claims no more than the ledger's own leaves prove.
            Err(ExportError::Client(
                Error::Config(_) | Error::Denied { .. } | Error::TrustStore(TrustError::FirstContact { .. }),
            )) => Ok(None),
            read => read.map(Some),
        }
    }

    pub(super) const fn is_rotated(&self) -> bool {
        matches!(self.status, Status::Rotated { .. })
    }
}

pub(super) async fn system_key(client: &Client) -> Result<VerifierKey, ExportError> {
    let policy = client.ledger(LedgerName::SYSTEM).policy().await?;
    let log = policy.log(client.cluster().ledger(&LedgerName::system()).as_str());
    Ok(log.ok_or_else(|| unproven(LedgerName::SYSTEM, "the policy does not list its log"))?.key().clone())
}

pub(super) fn name_of(ledger: &str) -> Result<LedgerName, ExportError> {
    LedgerName::new(ledger).map_err(|error| unproven(ledger, error))
}

pub(super) fn unproven(ledger: impl Display, problem: impl Display) -> ExportError {
    ExportError::Unproven { ledger: ledger.to_string(), problem: problem.to_string() }
}
