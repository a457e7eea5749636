//! Reading single transactions, and making receipts.

use std::time::Duration;

use quorate_core::answer::{Proven, Reading, TransactionProof};
use quorate_core::authorship::Signer;
use quorate_core::position::LogIndex;
use quorate_core::receipt::Receipt;
use quorate_proto::v1;
use quorate_verifier::{self as verify, Attribution};

use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::ReadOptions;
use crate::session::Accepted;
use crate::values::{TransactionId, TransactionRecord};

impl Ledger {
    /// Reads a transaction with its values, by log index or by the request that it was committed with.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is none, according to the replica. The leaf at that log index may end a block
    /// instead, or the request may no longer be known.
    pub async fn transaction(&self, id: impl Into<TransactionId>) -> Result<TransactionRecord, Error> {
        let id = id.into();
        let (_, proven, proof) = self.proven_transaction(&id, true, None).await?;
        verify::transaction_record(&proven, proof.index).map_err(|error| {
            // Cannot happen: verification has just found this index.
            Error::untrusted(&"the answer".into(), error)
        })
    }

    /// Reads a transaction without its values, which the role `auditor` permits, and makes a receipt of it.
    ///
    /// # Errors
    /// As [`Ledger::transaction`].
    pub async fn transaction_without_values(
        &self,
        id: impl Into<TransactionId>,
    ) -> Result<(TransactionRecord, Receipt), Error> {
        let (accepted, proven, proof) = self.proven_transaction(&id.into(), false, None).await?;
        let record = verify::transaction_record(&proven, proof.index);
        let record = record.map_err(|error| Error::untrusted(&"the answer".into(), error))?;
        Ok((record, Receipt::of_transaction(accepted.checkpoint.certified.note().clone(), &proof)))
    }

    /// Reads a transaction, and what shows who wrote it. Of the options, only the timeout and the limit on bytes apply.
    ///
    /// # Errors
    /// As [`Ledger::transaction`].
    pub async fn attributed_transaction(
        &self,
        index: LogIndex,
        with_values: bool,
        ReadOptions { timeout, max_bytes, .. }: ReadOptions,
    ) -> Result<(TransactionRecord, Attribution), Error> {
        let options = ReadOptions { timeout, max_bytes, ..ReadOptions::new() };
        let proven = match self.pinned()? {
            Some(pinned) => Box::pin(pinned.transaction(index, with_values, options)).await?,
            None => self.proven_transaction_with(&index.into(), with_values, options).await?.1,
        };
        // Verification has found both the transaction and its metadata.
        let read = || -> Result<_, Distrust> {
            let attribution = Attribution::of(proven.transaction(index)?);
            let missing = Distrust::Missing { part: "the metadata of the transaction" };
            Ok((verify::transaction_record(&proven, index)?, attribution.ok_or(missing)?))
        };
        read().map_err(|error| Error::untrusted(&"the answer".into(), error))
    }

    /// Verifies who signed the transaction at a log index; `None` if its request was not signed. Compare
    /// [`Signer::key_id`] with a key that you know: then no node has to be believed about the author.
    ///
    /// # Errors
    /// As [`Ledger::transaction`]; [`Error::Untrusted`] if it has a signature that is not one of this transaction.
    pub async fn signer(&self, index: LogIndex) -> Result<Option<Signer>, Error> {
        let (_, proven, _) = self.proven_transaction(&TransactionId::Index(index), false, None).await?;
        let included =
            proven.transaction(index).map_err(|error| Error::untrusted(&"the answer".into(), error))?;
        Signer::of(included, self.state().await?.origin.ledger()).map_err(|_| {
            let what = "a transaction with a forged signature of its author";
            Error::untrusted(&"the cluster".into(), Distrust::NotAsked { what })
        })
    }

    /// Makes a receipt of the transaction at a log index: a self-contained proof with its values, but for those that
    /// were erased since.
    ///
    /// # Errors
    /// As [`Ledger::transaction`].
    pub async fn receipt_for(&self, index: LogIndex) -> Result<Receipt, Error> {
        let (accepted, _, proof) = self.proven_transaction(&TransactionId::Index(index), true, None).await?;
        Ok(Receipt::of_transaction(accepted.checkpoint.certified.note().clone(), &proof))
    }

    /// Makes a receipt of what a key holds now: its value, or that there is none.
    ///
    /// # Errors
    /// [`Error`]; [`Error::InvalidArgument`] if the value was erased. Use a receipt of the transaction that erased it
    /// instead.
    pub async fn state_receipt(&self, key: impl AsRef<[u8]>) -> Result<Receipt, Error> {
        let proven = self.proven_get(key.as_ref(), ReadOptions::new()).await?;
        let values = match proven.reading {
            Reading::Value(value) => vec![(value.write().operation().encode(), value.into_contents())],
            Reading::Absent(_) => Vec::new(),
            Reading::Erased(erased) => {
                let ledger = if erased.is_in_trail() { " of the trail's control ledger" } else { "" };
                let message = format!(
                    "its value was erased by transaction {}{ledger}; make a receipt of that transaction instead",
                    erased.at()
                );
                return Err(Error::invalid("key", message));
            }
        };
        let ground = proven.accepted.checkpoint;
        let note = ground.certified.note().clone();
        Receipt::of_state(note, ground.commit, proven.state_proof, values)
            .map_err(|error| Error::untrusted(&"the answer".into(), Distrust::Receipt(error)))
    }

    /// Reads a transaction, and returns its proof too.
    pub(super) async fn proven_transaction(
        &self,
        id: &TransactionId,
        contents: bool,
        timeout: Option<Duration>,
    ) -> Result<(Accepted, Proven, TransactionProof), Error> {
        self.proven_transaction_with(id, contents, ReadOptions { timeout, ..ReadOptions::new() }).await
    }

    async fn proven_transaction_with(
        &self,
        id: &TransactionId,
        contents: bool,
        options: ReadOptions,
    ) -> Result<(Accepted, Proven, TransactionProof), Error> {
        use v1::get_transaction_request::Which;
        let mut session = self.begin_read(options).await?;
        let which = match id {
            TransactionId::Index(index) => Which::Index(index.get()),
            TransactionId::Request { author, idempotency_key } => Which::Request(v1::RequestName {
                author: author.as_deref().or(self.act_as()).unwrap_or_default().to_owned(),
                idempotency_key: idempotency_key.clone().into(),
            }),
        };
        let request = v1::GetTransactionRequest {
            ledger: session.state.name(),
            which: Some(which),
            options: Some(session.read_options(options)),
            contents,
        };
        let answered = session.call(&request).await?;
        let (replica, response) = (answered.replica, answered.response);
        let accepted = self.accept(&mut session, &replica, response.checkpoint, None).await?;
        let transaction = response.transaction.ok_or(Distrust::Missing { part: "the transaction" });
        let transaction = session.or_reject(&replica, transaction)?;
        let caller = self.act_as().or(session.state.shared.settings.author.as_deref());
        let proven = verify::get_transaction(&accepted.checkpoint, id, caller, transaction);
        let (proven, proof) = session.or_reject(&replica, proven)?;
        session.finish(&accepted).await?;
        Ok((accepted, proven, proof))
    }
}
