//! Reads who wrote the transactions that an explanation mentions, and the reasons that they gave.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_base::time::rfc3339;
use quorate_client::{Hash, Ledger, LogIndex, ReadOptions};
use quorate_notary::rule::Profile;
use quorate_notary::{Assessment, Lookup, Provenance, Record, Review};

use super::report::Authorship;
use crate::error::Error;

const READS_IN_FLIGHT: usize = 32;
const KEYS_PER_READ: usize = 500;
/// Without `--reason`, users state one with `--attr reason=TEXT`.
const REASON_ATTRIBUTE: &str = "reason";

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
    pub(super) async fn read(ledger: &Ledger, lookup: &Lookup, profiles: &[Profile]) -> Result<Self, Error> {
        let mut indexes = BTreeSet::new();
        let mut without_reason = BTreeMap::<_, BTreeSet<_>>::new();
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
                    without_reason.entry(index).or_default().insert(withdrawal.key);
                }
            }
        }
        let batches = without_reason.into_iter().flat_map(|(index, keys)| {
            Vec::from_iter(keys).chunks(KEYS_PER_READ).map(|keys| (index, keys.to_vec())).collect::<Vec<_>>()
        });
        let reads: Vec<_> = batches.map(|(index, keys)| attributes(ledger, keys, index)).collect();
        let provenances = lookup.provenances(indexes).await?.into_iter();
        Ok(Self {
            transactions: provenances
                .map(|(index, provenance)| (index, authorship(index, provenance)))
                .collect(),
            attributes: futures::stream::iter(reads)
                .buffer_unordered(READS_IN_FLIGHT)
                .try_concat()
                .await?
                .into_iter()
                .collect(),
        })
    }

    pub(super) fn of(&self, index: LogIndex) -> Option<Authorship> {
        self.transactions.get(&index).cloned()
    }

    pub(super) fn reason(&self, withdrawal: &Assessment) -> Option<String> {
        withdrawal.stated_reason.clone().or_else(|| self.attributes.get(&withdrawal.key)?.clone())
    }
}

fn authorship(index: LogIndex, Provenance { time, name, signer, .. }: Provenance) -> Authorship {
    Authorship {
        index: index.to_string(),
        time: rfc3339(time),
        author: signer.as_ref().map(|signer| signer.author().to_owned()).or(name),
        signed_by: signer.map(|signer| signer.key_id().to_string()),
    }
}

/// The attributes of the records that one transaction wrote. Their total length is therefore limited.
async fn attributes(
    ledger: &Ledger,
    keys: Vec<Hash>,
    index: LogIndex,
) -> Result<Vec<(Hash, Option<String>)>, Error> {
    let names: Vec<_> = keys.iter().map(Hash::to_string).collect();
    let reads = ledger.get_many(&names, ReadOptions::new().at(index)).await?;
    let reasons = names.iter().zip(reads).map(|(name, read)| {
        let record = Record::read(name.as_bytes(), &read.value?.value)?;
        Some(record.metadata.get(REASON_ATTRIBUTE)?.as_str()?.to_owned())
    });
    Ok(keys.into_iter().zip(reasons).collect())
}
