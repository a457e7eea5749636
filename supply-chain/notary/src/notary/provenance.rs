//! Who wrote a transaction, in the form that a lookup keeps.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Attribution, Authority, Hash, LogIndex, Micros, Signer, author_from_meta};
use quorate_core::name::LedgerName;
use quorate_core::system::login::LoginMeta;
use quorate_verdict::authorship::{Author, AuthorshipError};

use super::handle::Notary;
use crate::error::Error;

/// Transactions without their values are short, so many are read at once.
const TRANSACTIONS_IN_FLIGHT: usize = 64;

/// The proven origin of a transaction.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Provenance {
    /// Its time.
    pub time: Micros,
    /// The principal that it names, as the leader of that time has reported it.
    pub name: Option<String>,
    /// The same, for the `authors` of a policy.
    pub author: Option<Author>,
    /// Who signed it, if the lookup [verifies signatures](crate::Lookup::with_signers).
    pub signer: Option<Signer>,
    /// The record whose value that signature was checked against. Without one, it was checked against all operations.
    pub(super) record: Option<Hash>,
    /// The authority of its puts that have no mark.
    pub(super) unmarked: Authority,
    /// The id of the login's key, if there was one, and its other principals. `None` if the metadata does not show that.
    pub(super) login: Option<(Option<Hash>, Vec<String>)>,
}

pub(super) type Provenances = BTreeMap<LogIndex, Provenance>;

impl Provenance {
    /// An estimate of the memory that one takes.
    pub(super) const FOOTPRINT: usize = 512;

    /// The signature is verified if the name of the ledger is given.
    pub(super) fn new(index: LogIndex, of: &Attribution, ledger: Option<&LedgerName>) -> Result<Self, Error> {
        let signer = ledger.map(|ledger| of.signer(ledger)).transpose();
        let login = |meta: LoginMeta| (Hash::try_from(&*meta.key_id).ok(), meta.other_principals);
        Ok(Self {
            time: of.time(),
            name: author_from_meta(of.meta()),
            author: Author::read(of.meta(), of.unmarked_authority()),
            signer: signer.map_err(|source| AuthorshipError::Forged { index, source })?.flatten(),
            record: None,
            unmarked: of.unmarked_authority(),
            login: LoginMeta::read(of.meta()).map(login),
        })
    }
}

impl Notary {
    /// Reads transactions without their values. Their signatures are verified if the name of the ledger is given.
    pub(super) async fn provenances(
        &self,
        transactions: BTreeSet<LogIndex>,
        signed_for: Option<&LedgerName>,
    ) -> Result<Provenances, Error> {
        let concurrent = transactions.len().min(TRANSACTIONS_IN_FLIGHT);
        let read = |index| async move {
            let call = |options| async move {
                Ok(self.ledger.attributed_transaction(index, false, options).await?.1)
            };
            let attribution = self.allowance.call(self.read_options, concurrent, call).await?;
            Ok::<_, Error>((index, Provenance::new(index, &attribution, signed_for)?))
        };
        let reads = futures::stream::iter(transactions).map(read).boxed();
        reads.buffer_unordered(TRANSACTIONS_IN_FLIGHT).try_collect().await
    }
}
