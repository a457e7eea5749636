//! The authors of a ledger: who has a signing key signed each of its transactions, and nobody signed in another's name. In a
//! hardened cluster, each transaction also had [the authority that it needs](crate::authority), which with signed writes includes
//! the signature of its author.
//!
//! The keys are read from the proven history of `_system`, after the transactions that are judged by them. Where nobody has a
//! signing key and the cluster is not hardened, the ledger is not read for this.

use std::time::Duration;

use futures::TryStreamExt as _;
use prost::Message as _;
use quorate_client::{Client, Delivery, Error, LogIndex, LogLeaf, Meta, ReadOptions, TransactionRecord};
use quorate_core::batch::RootVerifier;
use quorate_core::name::LedgerName;
use quorate_core::system::access::{ACCESS_KEY, CREDENTIAL_PREFIX, CredentialRecord};
use quorate_core::system::lineage::LINEAGE_PREFIX;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::authored::AuthoredTransaction;
use crate::authority::{AuthorityHistory, Page};
use crate::finding::Finding;
use crate::follow::{FollowError, PATIENCE, lacks_cosigners};
use crate::progress::Progress;
use crate::signing_keys::SigningKeys;

/// How often the caller learns how far this is.
const NOTE_EVERY: Duration = Duration::from_secs(1);
/// The pause between checks of `_system`, and while a ledger needs no check or the keys cannot be read.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Checks the signatures in the ledgers of one cluster.
#[derive(Debug)]
pub struct SignatureCheck {
    client: Client,
    /// Whether it ends when everything certified was read.
    once: bool,
    history: Mutex<KeyHistory>,
}

#[derive(Debug)]
struct KeyHistory {
    keys: SigningKeys,
    authority: AuthorityHistory,
    /// The last transaction that was applied. A new subscription repeats those after `next`.
    applied: Option<LogIndex>,
    /// Where `_system` is read on from.
    next: LogIndex,
}

/// How far the check of one ledger is.
struct Position {
    next: LogIndex,
    signatures: u64,
}

impl SignatureCheck {
    /// With `once`, a check ends when everything certified was read.
    #[must_use]
    pub fn new(client: Client, once: bool) -> Self {
        let authority = AuthorityHistory::new(client.cluster().clone());
        let history =
            KeyHistory { keys: SigningKeys::default(), authority, applied: None, next: LogIndex::default() };
        Self { client, once, history: Mutex::new(history) }
    }

    /// Checks a ledger from a log index on, as it grows, and gives the number of signatures that were verified. `reached` is
    /// called now and then with the index to go on from.
    ///
    /// Not everybody who may audit a ledger can read `_system`. While that fails, `hindered` is told why, `progress` is not
    /// ready, and nothing is passed over; with `once` the answer is then `None`.
    ///
    /// # Errors
    /// [`FollowError::Audit`] if a signature is wrong or missing; [`FollowError::Client`] if an answer is wrong.
    pub async fn run(
        &self,
        ledger: &LedgerName,
        from: LogIndex,
        progress: &Progress,
        reached: impl Fn(LogIndex),
        hindered: impl Fn(&Error),
    ) -> Result<Option<u64>, FollowError> {
        let (mut position, mut told) = (Position { next: from, signatures: 0 }, None);
        loop {
            let advanced = |next| {
                progress.signatures_hindered(None);
                reached(next);
            };
            let verified = match self.read(ledger, &mut position, &advanced).await {
                Ok(()) => {
                    progress.signatures_hindered(None);
                    Some(position.signatures)
                }
                Err(FollowError::Client(error)) if error.is_dropped() => {
                    advanced(position.next);
                    progress.check_ended(position.next);
                    return Ok(Some(position.signatures));
                }
                Err(FollowError::Client(error)) if !error.is_untrusted() || lacks_cosigners(&error) => {
                    progress.signatures_hindered(Some(error.to_string()));
                    if told.replace(position.next) != Some(position.next) {
                        hindered(&error);
                    }
                    None
                }
                Err(error) => return Err(error),
            };
            if self.once {
                return Ok(verified);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    async fn read(
        &self,
        ledger: &LedgerName,
        position: &mut Position,
        reached: impl Fn(LogIndex),
    ) -> Result<(), FollowError> {
        let history = self.present_keys().await?;
        if ledger.is_registry() {
            position.signatures = history.authority.signatures();
            return Ok(());
        }
        if !history.authority.is_hardened() && (history.keys.is_empty() || ledger.is_system()) {
            return Ok(());
        }
        drop(history);
        let subscription = self.client.ledger(ledger.as_str()).single_ledger().subscribe(position.next);
        let (mut segments, mut noted) =
            (subscription.patience(PATIENCE).segments_with_meta(), Instant::now());
        while let Some((segment, metas)) = segments.try_next().await? {
            let mut history = self.present_keys().await?;
            // The requests of a batch are committed close together, so it is enough to remember the roots of one segment.
            let (mut roots, mut signatures) = (RootVerifier::default(), 0);
            for (leaf, meta) in segment.leaves.iter().zip(&metas) {
                signatures +=
                    u64::from(self.check(&mut history, ledger, leaf, meta.as_ref(), &mut roots).await?);
            }
            position.signatures += signatures;
            position.next = segment.next;
            let is_done = self.once && segment.next >= segment.checkpoint.checkpoint().size.next_index();
            if is_done || noted.elapsed() >= NOTE_EVERY {
                reached(segment.next);
                noted = Instant::now();
            }
            if is_done {
                break;
            }
        }
        Ok(())
    }

    /// Checks a leaf of another ledger than `_system`, and returns whether it is a signed transaction.
    async fn check(
        &self,
        history: &mut KeyHistory,
        ledger: &LedgerName,
        leaf: &LogLeaf,
        meta: Option<&Meta>,
        roots: &mut RootVerifier,
    ) -> Result<bool, FollowError> {
        let found = |what: &dyn std::fmt::Display| finding(ledger.as_str(), leaf.index, what);
        let Some(transaction) =
            AuthoredTransaction::read(ledger, leaf, meta).map_err(|error| found(&error))?
        else {
            return Ok(false);
        };
        // Replicas do not require signing keys in internal ledgers.
        let by_signing_key =
            !ledger.is_system() && history.keys.judge(&transaction).map_err(|error| found(&error))?;
        let authority = &mut history.authority;
        let mut checked = authority.check(ledger, leaf.index, &transaction, roots);
        if checked.is_err() {
            for extent in authority.logins.missing(transaction.time()) {
                authority
                    .logins
                    .cache(self.read_logins(extent.first, extent.last).await?, transaction.time());
            }
            checked = authority.check(ledger, leaf.index, &transaction, roots);
        }
        Ok(checked.map_err(|error| found(&error))? || by_signing_key)
    }

    /// Reads a page of logins again, from the transactions of `_system` between two log indexes.
    async fn read_logins(&self, first: LogIndex, last: LogIndex) -> Result<Page, Error> {
        let system = self.client.ledger(LedgerName::SYSTEM);
        let (mut deliveries, mut page) =
            (system.subscribe(first).patience(PATIENCE).stream(), Page::default());
        // A subscription ends only with an error.
        while let Some(delivery) = deliveries.try_next().await? {
            if let Delivery::Transaction(transaction) = delivery {
                page.add(&transaction);
                if transaction.index >= last {
                    break;
                }
            }
        }
        Ok(page)
    }

    /// The keys, with every change that was committed before this call.
    async fn present_keys(&self) -> Result<MutexGuard<'_, KeyHistory>, FollowError> {
        let system = self.client.ledger(LedgerName::SYSTEM);
        let end = system.get(ACCESS_KEY, ReadOptions::new().linearizable()).await?.size.next_index();
        let mut history = self.history.lock().await;
        let mut deliveries = system.subscribe(history.next).patience(PATIENCE).stream();
        while history.next < end {
            match deliveries.try_next().await? {
                Some(Delivery::Transaction(transaction)) => history.take(&transaction)?,
                Some(Delivery::UpTo { next, .. }) => history.next = next,
                None => break,
            }
        }
        Ok(history)
    }
}

fn finding(ledger: &str, index: LogIndex, what: &dyn std::fmt::Display) -> FollowError {
    FollowError::from_finding(Finding { ledger: ledger.to_owned(), index, what: what.to_string() })
}

impl KeyHistory {
    fn take(&mut self, transaction: &TransactionRecord) -> Result<(), FollowError> {
        if Some(transaction.index) <= self.applied {
            return Ok(());
        }
        self.authority
            .apply(transaction)
            .map_err(|error| finding(LedgerName::SYSTEM, transaction.index, &error))?;
        self.applied = Some(transaction.index);
        if transaction.operations.iter().any(|write| write.key.starts_with(LINEAGE_PREFIX)) {
            self.keys.end_all(transaction.time);
        }
        for write in transaction.operations.iter().filter(|write| write.key.starts_with(CREDENTIAL_PREFIX)) {
            let record = write.value.as_ref().and_then(|value| CredentialRecord::decode(&*value.value).ok());
            let record = record.ok_or_else(|| {
                let what = format!("the document {} is withheld or malformed", write.key.escape_ascii());
                finding(LedgerName::SYSTEM, transaction.index, &what)
            })?;
            self.keys.put(record, transaction.time);
        }
        Ok(())
    }
}
