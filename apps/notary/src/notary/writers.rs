//! Reads who wrote the trusted records and the SBOMs of artifacts, as far as a policy asks.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Authority, LogIndex, Micros, Receipt, Signer, VerifiedReceipt};
use quorate_core::hash::{Hash, sha256};
use quorate_core::login::LoginMeta;
use quorate_verdict::authorship::{Author, signer_of, value_in};
use quorate_verdict::gate::{ApprovalRule, Components, GatePolicy, Login, Support, Writer};
use quorate_verdict::rule::{Contents, Document, Profile};
use quorate_verdict::{Artifact, Kind, Review, TrustedRecord};

use super::handle::Notary;
use super::people;
use crate::error::Error;

const TRANSACTIONS_IN_FLIGHT: usize = 8;

/// Who wrote a transaction, as far as the policy needs to know.
#[derive(Default)]
struct Authorship {
    author: Option<Author>,
    time: Micros,
    login: Option<Login>,
    signed: Option<(Signer, VerifiedReceipt)>,
}

impl Notary {
    /// Fills in [`Support::has_sbom`] for each profile, if the policy requires an SBOM.
    pub async fn add_sboms(
        &self,
        policy: &GatePolicy,
        profiles: &[Profile],
        support: &mut [Support],
    ) -> Result<(), Error> {
        if policy.components != Components::Require {
            return Ok(());
        }
        let is_sbom = |document: &&Document| !matches!(document.contents, Contents::Other(_));
        let mut candidates: Vec<Vec<_>> = profiles
            .iter()
            .map(|it| it.documents.iter().filter(is_sbom).map(|document| document.index).collect())
            .collect();
        // The newest SBOM almost always counts, so the older ones are read only if it does not.
        while candidates.iter().any(|indexes| !indexes.is_empty()) {
            let provenances =
                self.provenances(candidates.iter().filter_map(|it| it.last().copied()).collect()).await?;
            for (indexes, support) in candidates.iter_mut().zip(&mut *support) {
                if indexes.pop().is_some_and(|index| provenances[&index].1 >= Authority::Approve) {
                    support.has_sbom = true;
                    indexes.clear();
                }
            }
        }
        Ok(())
    }

    /// Reads the author of a transaction, for the `authors` of a policy.
    pub async fn author(&self, index: LogIndex) -> Result<Option<Author>, Error> {
        let (_, receipt) = self.ledger.transaction_without_values(index).await?;
        Ok(author_in(&receipt))
    }

    /// Fills in [`Support::writers`] for each review.
    pub async fn add_writers(
        &self,
        policy: &GatePolicy,
        reviews: &[Review],
        support: &mut [Support],
    ) -> Result<(), Error> {
        let rules = &policy.approvals;
        let needs_approvals = |review: &Review| {
            !rules.is_empty() && (review.artifact.kind != Kind::Component || policy.components_need_approvals)
        };
        let records = reviews.iter().filter(|it| needs_approvals(it)).flat_map(|it| &it.background.records);
        let indexes: BTreeSet<_> = records.map(|record| record.index).collect();
        let reads: Vec<_> = indexes.into_iter().map(|index| Authorship::read(self, rules, index)).collect();
        let authorship: BTreeMap<_, _> =
            futures::stream::iter(reads).buffer_unordered(TRANSACTIONS_IN_FLIGHT).try_collect().await?;
        let time_of = |index| authorship.get(&index).map(|it| it.time).unwrap_or_default();
        for (review, support) in reviews.iter().zip(support) {
            for record in &review.background.records {
                let writer = authorship.get(&record.index).map(|it| it.writer(&review.artifact, record));
                support.writers.extend(writer.map(|writer| (record.index, writer)));
            }
            for rule in rules {
                people::resolve(self.ledger.client(), rule, review, support, time_of).await?;
            }
        }
        Ok(())
    }
}

/// The client must have verified the receipt. It has no salt if the metadata is not shown.
fn author_in(receipt: &Receipt) -> Option<Author> {
    let salt = receipt.extra().meta_salt.as_slice().try_into().ok()?;
    Author::read(&receipt.extra().meta, Authority::of_unmarked(salt))
}

impl Authorship {
    async fn read(
        notary: &Notary,
        rules: &[ApprovalRule],
        index: LogIndex,
    ) -> Result<(LogIndex, Self), Error> {
        let mut authorship = Self::default();
        if rules.iter().any(|rule| !rule.authors.is_empty()) {
            let (transaction, receipt) = notary.ledger.transaction_without_values(index).await?;
            // An author does not count if it is unknown whether it has other principals.
            if let (Some(author), Some(meta)) = (author_in(&receipt), LoginMeta::read(&receipt.extra().meta))
            {
                authorship.login = Hash::try_from(&*meta.key_id).ok().map(|key_id| Login {
                    key_id,
                    author: author.name().to_owned(),
                    other_principals: meta.other_principals,
                    person: Err(people::NOT_READ),
                });
                authorship.author = Some(author);
                authorship.time = transaction.time;
            }
        }
        if rules.iter().any(|rule| !rule.keys.is_empty()) {
            let (_, receipt) = notary.receipt(index).await?;
            let signer = signer_of(&receipt)?;
            authorship.signed = signer.map(|signer| (signer, receipt));
        }
        Ok((index, authorship))
    }

    fn writer(&self, artifact: &Artifact, record: &TrustedRecord) -> Writer {
        // That this transaction wrote the record is otherwise only the word of the nodes.
        let signing_key = self.signed.as_ref().and_then(|(signer, receipt)| {
            let signed = value_in(receipt, artifact.key().as_bytes())?;
            (sha256(&[signed]) == record.value_sha256).then(|| (signer.author().to_owned(), signer.key_id()))
        });
        Writer { author: self.author.clone(), signing_key, login: self.login.clone() }
    }
}
