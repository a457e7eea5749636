//! The offline proof of a ledger's [`Erasures`], which is kept with an archive that lacks those values.
//!
//! It is a sequence of receipt files: that of the control ledger's log key, and one for each transaction that erased stand-ins.

use std::collections::BTreeSet;
use std::fmt;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Error, LogIndex, OpKind, Receipt, SignedNote, Signers};

use crate::erasures::{Erasures, EventRef};
use crate::names;
use crate::offline::{ProofError, System, log_key_receipt, transaction_of};
use crate::trail::Trail;

const FORMAT: &str = "quorate-trail-erasures/1\n";
/// Precedes each receipt. No receipt contains it, because a note ends with its signature lines.
const SEPARATOR: &str = "\n--\n";
const CONCURRENT_READS: usize = 8;

/// Unverified until [`ErasureProof::verify`]. Prints as its file.
#[derive(Debug, Clone)]
pub struct ErasureProof {
    log_key: Receipt,
    transactions: Vec<Receipt>,
}

impl ErasureProof {
    /// Proves all the `erasures` in one ledger of the trail.
    ///
    /// # Errors
    /// [`Error`]. The caller needs the role `reader` on the control ledger.
    pub async fn fetch(trail: &Trail, erasures: &Erasures, ledger: &str) -> Result<Self, Error> {
        let control = trail.control();
        let log_key = log_key_receipt(trail.client(), control.name()).await?;
        let indexes: BTreeSet<LogIndex> = erasures.in_ledger(ledger).map(|(_, index)| index).collect();
        let reads = stream::iter(indexes).map(|index| {
            let control = control.clone();
            Box::pin(async move { Ok::<_, Error>(control.transaction_without_values(index).await?.1) })
        });
        Ok(Self { log_key, transactions: reads.buffered(CONCURRENT_READS).try_collect().await? })
    }

    /// # Errors
    /// [`ProofError::Invalid`] if the file is malformed.
    pub fn parse(file: &[u8]) -> Result<Self, ProofError> {
        let parse = || {
            let receipts = str::from_utf8(file).ok()?.strip_prefix(FORMAT)?.strip_prefix(SEPARATOR)?;
            let mut receipts = receipts.split(SEPARATOR).map(|receipt| Receipt::parse(receipt).ok());
            let log_key = receipts.next()??;
            Some(Self { log_key, transactions: receipts.collect::<Option<_>>()? })
        };
        parse().ok_or(ProofError::Invalid("the proof of the trail's erasures is malformed"))
    }

    /// The puts of `ledger` that are proven to be erased. Each applies only to a put that it [matches](quorate_core::trail::StandIn::matches).
    ///
    /// # Errors
    /// [`ProofError`]. The policy must list the log of `_system`.
    pub fn verify(&self, signers: &Signers, ledger: &str) -> Result<BTreeSet<EventRef>, ProofError> {
        let control = names::control(names::split(ledger).0);
        let signers = System::new(signers)?.signers_of(&control, &self.log_key)?;
        let mut events = BTreeSet::new();
        for receipt in &self.transactions {
            let transaction = transaction_of(&signers, receipt)?;
            let operations = transaction.operations().iter().map(|included| included.operation());
            let erased = operations.filter(|operation| operation.kind == OpKind::Erase);
            let erased = erased.filter_map(|operation| EventRef::of_stand_in(&operation.key));
            events.extend(erased.filter(|event| event.ledger == ledger));
        }
        Ok(events)
    }

    /// Its checkpoints, which need anchors once their cosigners have been replaced.
    pub fn notes(&self) -> impl Iterator<Item = &SignedNote> {
        self.receipts().map(Receipt::note)
    }

    fn receipts(&self) -> impl Iterator<Item = &Receipt> {
        [&self.log_key].into_iter().chain(&self.transactions)
    }
}

impl fmt::Display for ErasureProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(FORMAT)?;
        self.receipts().try_for_each(|receipt| write!(f, "{SEPARATOR}{receipt}"))
    }
}
