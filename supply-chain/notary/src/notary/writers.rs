//! Finds out who wrote the trusted records and the SBOMs of artifacts, as far as a policy asks.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Authority, Hash, LogIndex, Signer};
use quorate_core::hash::sha256;
use quorate_core::name::LedgerName;
use quorate_verdict::gate::{Components, GatePolicy, Login, Support, Writer};
use quorate_verdict::rule::{Contents, Document, Profile};
use quorate_verdict::{Kind, Review, TrustedRecord};

use super::handle::{IN_FLIGHT, Notary};
use super::lookup::Lookup;
use super::people;
use super::provenance::Provenance;
use crate::error::Error;

impl Lookup {
    /// Prepares the lookup for [`Lookup::add_writers`] with this policy.
    #[must_use]
    pub fn for_policy(self, policy: &GatePolicy) -> Self {
        if needs_keys(policy) { self.with_signers() } else { self }
    }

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
        // The newest SBOM almost always counts, so the older ones are read only if it does not.
        for count in [1, usize::MAX] {
            let stated = |profile: &Profile| -> Vec<_> {
                profile.documents.iter().rev().filter(is_sbom).take(count).map(|it| it.index).collect()
            };
            let open = profiles.iter().zip(&*support).filter(|(_, support)| !support.has_sbom);
            let indexes = open.flat_map(|(profile, _)| stated(profile)).collect();
            let provenances = self.provenances(indexes).await?;
            for (profile, support) in profiles.iter().zip(&mut *support).filter(|(_, it)| !it.has_sbom) {
                support.has_sbom =
                    stated(profile).iter().any(|it| provenances[it].unmarked >= Authority::Approve);
            }
        }
        Ok(())
    }

    /// Fills in [`Support::writers`] for each review. The lookup must have been made [for this policy](Lookup::for_policy).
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
        let needs_authors = rules.iter().any(|rule| !rule.authors.is_empty());
        let records = reviews.iter().filter(|it| needs_approvals(it)).flat_map(|it| &it.background.records);
        let indexes = records.map(|record| record.index).filter(|_| needs_authors || needs_keys(policy));
        let provenances = self.provenances(indexes.collect()).await?;
        let mut unconfirmed = Vec::new();
        for (position, (review, support)) in reviews.iter().zip(&mut *support).enumerate() {
            let key = review.artifact.sha256;
            for record in &review.background.records {
                let Some(provenance) = provenances.get(&record.index) else { continue };
                let mut writer = writer_of(provenance, needs_authors);
                match &provenance.signer {
                    Some(signer) if provenance.record == Some(key) => {
                        writer.signing_key = Some(key_of(signer))
                    }
                    Some(_) => unconfirmed.push((position, key, record)),
                    None => {}
                }
                support.writers.insert(record.index, writer);
            }
        }
        for (position, index, signing_key) in
            self.notary.confirm_signers(&unconfirmed, self.signed_for.as_ref()).await?
        {
            support[position]
                .writers
                .entry(index)
                .and_modify(|writer| writer.signing_key = Some(signing_key));
        }
        let time_of = |index| provenances.get(&index).map(|it| it.time).unwrap_or_default();
        for (review, support) in reviews.iter().zip(support) {
            for rule in rules {
                people::resolve(self.notary.ledger.client(), rule, review, support, time_of).await?;
            }
        }
        Ok(())
    }
}

impl Notary {
    /// Returns the signers of those records whose very value is signed. That a transaction wrote a record is otherwise only the word of
    /// the nodes. Each record comes with the position of its artifact and its key.
    async fn confirm_signers(
        &self,
        records: &[(usize, Hash, &TrustedRecord)],
        ledger: Option<&LedgerName>,
    ) -> Result<Vec<(usize, LogIndex, (String, Hash))>, Error> {
        let confirm = |index: LogIndex| async move {
            let call =
                |options| async move { Ok(self.ledger.attributed_transaction(index, true, options).await?) };
            let (transaction, attribution) = self.allowance.call(self.read_options, IN_FLIGHT, call).await?;
            let Some(signer) = Provenance::new(index, &attribution, ledger)?.signer else {
                return Ok::<_, Error>(Vec::new());
            };
            let values: BTreeMap<_, _> = transaction
                .operations
                .iter()
                .filter_map(|it| Some((&*it.key, &it.value.as_ref()?.value)))
                .collect();
            let mut confirmed = Vec::new();
            for (position, key, record) in records.iter().filter(|(.., record)| record.index == index) {
                let value = values.get(key.to_string().as_bytes());
                if value.is_some_and(|value| sha256(&[value]) == record.value_sha256) {
                    confirmed.push((*position, index, key_of(&signer)));
                }
            }
            Ok(confirmed)
        };
        let indexes: BTreeSet<_> = records.iter().map(|(.., record)| record.index).collect();
        let reads: Vec<_> = indexes.into_iter().map(confirm).collect();
        futures::stream::iter(reads).buffer_unordered(IN_FLIGHT).try_concat().await
    }
}

fn needs_keys(policy: &GatePolicy) -> bool {
    policy.approvals.iter().any(|rule| !rule.keys.is_empty())
}

fn key_of(signer: &Signer) -> (String, Hash) {
    (signer.author().to_owned(), signer.key_id())
}

fn writer_of(provenance: &Provenance, needs_author: bool) -> Writer {
    // An author does not count if it is unknown whether it has other principals.
    let known = provenance.author.as_ref().zip(provenance.login.as_ref()).filter(|_| needs_author);
    let login = known.and_then(|(author, (key_id, other_principals))| {
        Some(Login {
            key_id: (*key_id)?,
            author: author.name().to_owned(),
            other_principals: other_principals.clone(),
            person: Err(people::NOT_READ),
        })
    });
    Writer { author: known.map(|(author, _)| author.clone()), signing_key: None, login }
}
