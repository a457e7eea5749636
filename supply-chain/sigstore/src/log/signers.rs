//! Reads, changes and seals the key that holds a log's signers.
//!
//! Replacing a sealed key needs an entitled principal and, in a hardened cluster, its signature. Amending the key can need neither,
//! so every reader ignores amendments. The other writes since the last lift [decide](super::signers_in_force) which signers are in
//! force, and every change starts from those.

use futures::TryStreamExt as _;
use quorate_client::{
    Authority, Client, Ledger, Mark, Precondition, PutOptions, Read, ReadOptions, Transaction, Value,
};
use quorate_core::seal::seal_key;

use super::handle::Log;
use super::signers_in_force::{SignersInForce, damaged, decode_signers};
use super::{authority, layout};
use crate::error::{Error, is_conflict};
use crate::format::json;
use crate::signer::registry::Signers;

/// The signers that are in force.
pub(super) struct StoredSigners {
    pub(super) signers: Signers,
    /// The revision of the key's newest write, which may be an amendment.
    pub(super) revision: u64,
}

/// The signers in a ledger, with their log if there is one. Verifying the bundles of other Sigstore instances needs no log.
#[derive(Debug, Clone)]
pub struct SignerRegistry {
    ledger: Ledger,
    log: Option<Log>,
}

impl From<Log> for SignerRegistry {
    fn from(log: Log) -> Self {
        Self { ledger: log.ledger.clone(), log: Some(log) }
    }
}

impl SignerRegistry {
    /// Opens the signers in a ledger, or fails with [`Error::NoLog`] if it has neither signers nor a log.
    pub async fn open(ledger: Ledger) -> Result<Self, Error> {
        match Log::open(ledger.clone()).await {
            Err(Error::NoLog(_)) if has_signers(&ledger).await? => Ok(Self { ledger, log: None }),
            opened => opened.map(Self::from),
        }
    }

    /// Creates the ledger and an empty list of signers, unless they exist. A log can be [added](crate::Setup) later.
    pub async fn create(client: &Client, ledger: &str) -> Result<Self, Error> {
        let ledger = create_ledger(client, ledger).await?;
        match ledger.commit(with_empty_signers(Transaction::new())).await {
            Err(error) if !is_conflict(&error) => Err(error.into()),
            _ => Self::open(ledger).await,
        }
    }

    /// The log, if the ledger had one when this was opened.
    pub const fn log(&self) -> Option<&Log> {
        self.log.as_ref()
    }

    /// The current rules and untrusts. Verdicts depend on them, so the read has an [age limit](Ledger::for_verdicts).
    pub async fn signers(&self) -> Result<Signers, Error> {
        Ok(StoredSigners::read(&self.ledger.for_verdicts()).await?.signers)
    }

    /// Changes and seals the signers atomically, and returns the result. No gateway appends an entry under the old rules afterwards.
    ///
    /// A change that ends or postpones an untrust is marked as a lift, which requires the role `notary`.
    pub async fn change_signers(
        &self,
        change: impl Fn(&mut Signers) -> Result<(), Error>,
    ) -> Result<Signers, Error> {
        loop {
            let stored = StoredSigners::read(&self.ledger).await?;
            let mut signers = stored.signers.clone();
            change(&mut signers)?;
            match self.ledger.commit(stored.replace(Transaction::new(), &signers)).await {
                Ok(_) => return Ok(signers),
                Err(error) if is_conflict(&error) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Replaces the signers if they are still `from`, and returns whether they were.
    pub async fn replace_signers(&self, from: &Signers, to: &Signers) -> Result<bool, Error> {
        let stored = StoredSigners::read(&self.ledger).await?;
        if stored.signers != *from {
            return Ok(false);
        }
        match self.ledger.commit(stored.replace(Transaction::new(), to)).await {
            Ok(_) => Ok(true),
            Err(error) if is_conflict(&error) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Every list of signers that was ever written, newest first. An erased one is an error, because it could hide a removal.
    pub async fn revisions(&self) -> Result<Vec<Signers>, Error> {
        let mut history =
            self.ledger.history(layout::SIGNERS).options(ReadOptions::new().linearizable()).stream();
        let mut revisions = Vec::new();
        while let Some(write) = history.try_next().await? {
            if write.erased_at.is_some() {
                return Err(damaged());
            }
            let value = write.value.filter(|value| !value.is_amendment());
            revisions.extend(value.and_then(|value| decode_signers(&value.value).ok()));
        }
        Ok(revisions)
    }
}

/// Whether the key of the signers was ever written.
pub(super) async fn has_signers(ledger: &Ledger) -> Result<bool, Error> {
    match ledger.get(layout::SIGNERS, ReadOptions::new()).await {
        Err(quorate_client::Error::NotFound { .. }) => Ok(false),
        read => Ok(read?.written.is_some()),
    }
}

/// Creates a ledger unless it exists.
pub(super) async fn create_ledger(client: &Client, name: &str) -> Result<Ledger, Error> {
    let ledger = client.ledger(name);
    if matches!(ledger.policy().await, Err(quorate_client::Error::NotFound { .. })) {
        client.create_ledger(name).await?;
    }
    Ok(ledger)
}

pub(super) fn with_empty_signers(transaction: Transaction) -> Transaction {
    StoredSigners { signers: Signers::default(), revision: 0 }.replace(transaction, &Signers::default())
}

impl Log {
    /// See [`SignerRegistry::signers`].
    pub async fn signers(&self) -> Result<Signers, Error> {
        SignerRegistry::from(self.clone()).signers().await
    }

    /// See [`SignerRegistry::change_signers`].
    pub async fn change_signers(
        &self,
        change: impl Fn(&mut Signers) -> Result<(), Error>,
    ) -> Result<Signers, Error> {
        SignerRegistry::from(self.clone()).change_signers(change).await
    }

    /// Whether the signers are sealed. Those of a log that only earlier releases have written are not.
    pub async fn is_sealed(&self) -> Result<bool, Error> {
        let seal = self.ledger.get(seal_key(layout::SIGNERS.as_ref()), ReadOptions::new()).await?;
        Ok(seal.value.is_some())
    }

    /// Seals the signers unless they are sealed, and returns whether it wrote anything.
    pub async fn seal(&self) -> Result<bool, Error> {
        if self.is_sealed().await? {
            return Ok(false);
        }
        let current = self.ledger.get(layout::SIGNERS, ReadOptions::new()).await?;
        if current.value.is_some_and(|value| value.is_amendment()) {
            // Earlier releases obey an amendment, so it must not remain the current value.
            self.change_signers(|_| Ok(())).await?;
        } else {
            // Unlike a change, a seal alone needs no signature.
            self.ledger.commit(Transaction::new().seal(layout::SIGNERS)).await?;
        }
        Ok(true)
    }
}

impl StoredSigners {
    async fn read(ledger: &Ledger) -> Result<Self, Error> {
        Self::require(ledger, &ledger.get(layout::SIGNERS, ReadOptions::new()).await?).await
    }

    /// Like [`Self::resolve`], for a log that is known to exist.
    pub(super) async fn require(ledger: &Ledger, read: &Read<Option<Value>>) -> Result<Self, Error> {
        Self::resolve(ledger, read).await?.ok_or_else(damaged)
    }

    /// The signers as of a read of their key, or `None` if the key had no writes other than amendments.
    pub(super) async fn resolve(ledger: &Ledger, read: &Read<Option<Value>>) -> Result<Option<Self>, Error> {
        let Some(written) = read.written else { return Ok(None) };
        let revision = written.revision.get();
        if let Some(value) = read.value.as_ref().filter(|value| !value.is_amendment())
            && authority::read(ledger, value).await? == Authority::Lift
        {
            return Ok(Some(Self { signers: decode_signers(&value.value)?, revision }));
        }
        let mut history =
            ledger.history(layout::SIGNERS).options(ReadOptions::new().at(written.index)).stream();
        let mut writes = Vec::new();
        while let Some(write) = history.try_next().await? {
            match write.value {
                // Skipping an erased value could lift an untrust that it held.
                None if write.erased_at.is_some() => return Err(damaged()),
                None => writes.push(None),
                Some(value) if value.is_amendment() => {}
                Some(value) => {
                    let authority = authority::read(ledger, &value).await?;
                    writes.push(Some((value, authority)));
                    if authority == Authority::Lift {
                        break;
                    }
                }
            }
        }
        if writes.is_empty() {
            return Ok(None);
        }
        let mut in_force = SignersInForce::default();
        for write in writes.iter().rev() {
            match write {
                Some((value, authority)) => in_force.put(value, *authority),
                None => in_force.delete(),
            }
        }
        Ok(Some(Self { signers: in_force.get()?.clone(), revision }))
    }

    /// Adds the writes that replace these signers, unless they have changed since.
    fn replace(&self, transaction: Transaction, signers: &Signers) -> Transaction {
        let mark = if signers.lifts(&self.signers) { Mark::Lift } else { Mark::Approval };
        transaction
            .put_reserved(layout::SIGNERS, json::encode(signers), PutOptions::new().mark(mark))
            .seal(layout::SIGNERS)
            .precondition(Precondition::at_revision(layout::SIGNERS, self.revision))
    }
}
