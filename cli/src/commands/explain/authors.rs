//! Reads who wrote the transactions that an explanation mentions, and the reasons that they gave.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Hash, Ledger, LogIndex, ReadOptions};
use quorate_notary::rule::Profile;
use quorate_notary::{Assessment, Record, Review};
use serde::Serialize;

use crate::error::CliError;
use crate::output::time;

const READS_IN_FLIGHT: usize = 8;
/// Without `--reason`, users state one with `--attr reason=TEXT`.
const REASON_ATTRIBUTE: &str = "reason";

/// Who committed a transaction, and when.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Authorship {
    pub(super) index: String,
    pub(super) time: String,
    /// As reported by the leader of that time, unless it is signed.
    pub(super) author: Option<String>,
    pub(super) signed_by: Option<String>,
}

pub(super) struct Authors {
    transactions: BTreeMap<LogIndex, Authorship>,
    /// The attribute `reason` of each withdrawal that states no reason of its own, by the key of its record.
    attributes: BTreeMap<Hash, Option<String>>,
}

/// The withdrawals under an artifact's own key and under its other identities.
pub(super) fn withdrawals(review: &Review) -> impl Iterator<Item = &Assessment> {
    [&review.own].into_iter().chain(&review.withdrawal).filter(|it| it.verdict.is_withdrawn())
}

impl Authors {
    pub(super) async fn read(ledger: &Ledger, profiles: &[Profile]) -> Result<Self, CliError> {
        let mut indexes = BTreeSet::new();
        let mut without_reason = BTreeSet::new();
        for profile in profiles {
            let review = &profile.review;
            indexes.extend(review.background.records.iter().map(|record| record.index));
            indexes.extend(profile.all_documents().map(|document| document.index));
            let reviews: Vec<_> =
                [review].into_iter().chain(profile.components().map(|(_, review)| review)).collect();
            for covered in reviews.iter().flat_map(|review| &review.advisories) {
                indexes
                    .extend([covered.index].into_iter().chain(covered.exception.as_ref().map(|it| it.index)));
            }
            for withdrawal in reviews.into_iter().flat_map(withdrawals) {
                let Some(index) = withdrawal.decided_at else { continue };
                indexes.insert(index);
                if withdrawal.stated_reason.is_none() && withdrawal.advisory.is_none() {
                    without_reason.insert((withdrawal.key, index));
                }
            }
        }
        let transactions = futures::stream::iter(indexes).map(|index| authorship(ledger, index));
        let attributes = futures::stream::iter(without_reason).map(|(key, at)| attribute(ledger, key, at));
        Ok(Self {
            transactions: transactions.buffer_unordered(READS_IN_FLIGHT).try_collect().await?,
            attributes: attributes.buffer_unordered(READS_IN_FLIGHT).try_collect().await?,
        })
    }

    pub(super) fn of(&self, index: LogIndex) -> Option<Authorship> {
        self.transactions.get(&index).cloned()
    }

    pub(super) fn reason(&self, withdrawal: &Assessment) -> Option<String> {
        withdrawal.stated_reason.clone().or_else(|| self.attributes.get(&withdrawal.key)?.clone())
    }
}

async fn authorship(ledger: &Ledger, index: LogIndex) -> Result<(LogIndex, Authorship), CliError> {
    let ((record, _), signer) =
        futures::try_join!(ledger.transaction_without_values(index), ledger.signer(index))?;
    let authorship = Authorship {
        index: index.to_string(),
        time: time::rfc3339(record.time),
        author: signer.as_ref().map(|signer| signer.author().to_owned()).or(record.author),
        signed_by: signer.map(|signer| signer.key_id().to_string()),
    };
    Ok((index, authorship))
}

async fn attribute(ledger: &Ledger, key: Hash, index: LogIndex) -> Result<(Hash, Option<String>), CliError> {
    let name = key.to_string();
    let value = ledger.get(&name, ReadOptions::new().at(index)).await?.value;
    let record = value.and_then(|value| Record::read(name.as_bytes(), &value.value));
    let reason = record.and_then(|record| Some(record.metadata.get(REASON_ATTRIBUTE)?.as_str()?.to_owned()));
    Ok((key, reason))
}
