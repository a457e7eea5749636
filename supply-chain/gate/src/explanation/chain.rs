//! Follows the chain from an artifact to each reason to refuse it.
//!
//! It also reads who wrote the transactions that an explanation mentions, and the reasons that they gave.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_base::time::rfc3339;
use quorate_client::report::Checkpoint;
use quorate_client::{Hash, Ledger, LogIndex, ReadOptions};
use quorate_context::variables::DEFAULT_LEDGER;
use quorate_notary::rule::{self, Exception, Origin, Profile, RangeMatch};
use quorate_notary::{
    Artifact, Artifacts, Assessment, Lookup, Notary, Provenance, Record, Review, Verdict, report, shell_word,
};
use quorate_verdict::gate::{Decision, Enforcement};

use super::report::{Advisory, Authorship, Exemption, Explained, Explanation, StoredDocument, Withdrawal};
use crate::error::Error;
use crate::gate::Gate;
use crate::vex::Statements;

impl Gate {
    /// Decides as [`Gate::check`] does, and reads who caused each refusal. `argument` is how the user named the artifacts, for the
    /// commands that cannot name them by a hash.
    pub async fn explain(&self, artifacts: &Artifacts, argument: &str) -> Result<Explanation, Error> {
        let report = self.check(artifacts).await;
        if let Some(failure) = report.failure {
            return Err(failure);
        }
        let ledger = self.client.ledger(self.ledger());
        let notary = Notary::new(ledger.clone()).with_max_memory(self.policy().max_memory);
        let all = [artifacts.all(), artifacts.subjects()].concat();
        let mut lookup = notary.lookup(&all).with_signers();
        let reviews = lookup.review(&all).await?;
        let log = self.client.ledger(&self.policy().log);
        Statements { policy: self.policy(), ledger: &ledger, log: &log }.grant(&mut lookup, &reviews).await?;
        let profiles = lookup.examine(&reviews).await?;
        let authors = Authors::read(&ledger, &lookup, &profiles).await?;
        drop(lookup);
        // One lookup for both would attribute a file's other digests to its hash too.
        let with_documents = profiles.iter().filter(|profile| !profile.documents.is_empty());
        let hashes: Vec<_> =
            with_documents.map(|it| Artifact::from_hash(it.review.artifact.sha256)).collect();
        let by_hash = notary.examine(&hashes).await?;

        let enforcement = self.policy().enforcement(false);
        let context = Context { authors, by_hash, argument, ledger: self.ledger(), enforcement };
        let mut explained = Vec::new();
        for (profile, decision) in profiles.iter().zip(&report.decisions) {
            // What an SBOM describes needs no record, and matters only if it is withdrawn.
            if !profile.review.artifact.is_sbom_subject() || !decision.refusals.is_empty() {
                explained.push(context.explain(profile, decision));
            }
        }
        Ok(Explanation {
            ledger: self.ledger().to_owned(),
            gate: None,
            allowed: report.decisions.iter().all(|decision| decision.passes(enforcement)),
            artifacts: explained,
            checkpoint: report.checkpoint.as_deref().map(Checkpoint::of),
            certified: report.checkpoint,
            unexplained: report
                .decisions
                .into_iter()
                .skip(profiles.len())
                .flat_map(|it| it.refusals)
                .collect(),
        })
    }
}

/// What the explanations of all artifacts share.
struct Context<'a> {
    authors: Authors,
    /// What `hash:HEX` finds for each artifact.
    by_hash: Vec<Profile>,
    /// How the user named the artifacts.
    argument: &'a str,
    ledger: &'a str,
    enforcement: Enforcement,
}

impl Context<'_> {
    fn explain(&self, profile: &Profile, decision: &Decision) -> Explained {
        let review = &profile.review;
        let by_hash = self.by_hash.iter().filter(|it| it.review.artifact.sha256 == review.artifact.sha256);
        let found_by_hash = by_hash.flat_map(Profile::all_documents).map(rule::Document::fact).collect();
        let stored = |document: &rule::Document| StoredDocument {
            document: report::Document::of(document),
            path: document.path.iter().map(|step| step.component.clone()).collect(),
            stored: self.authors.of(document.index),
            retract: self.retract_command(profile, document, &found_by_hash),
        };
        Explained {
            name: review.artifact.name.clone(),
            sha256: review.artifact.key(),
            status: decision.verdict().word(),
            allowed: decision.passes(self.enforcement),
            identities: profile.identities.iter().map(ToString::to_string).collect(),
            approvals: review.background.records.iter().filter_map(|it| self.authors.of(it.index)).collect(),
            documents: profile.all_documents().map(stored).collect(),
            withdrawals: self.withdrawals(profile),
            advisories: self.advisories(profile),
            refusals: decision.refusals.clone(),
        }
    }

    /// Those of the artifact, and then those of its components, each once.
    fn withdrawals(&self, profile: &Profile) -> Vec<Withdrawal> {
        let own = withdrawals(&profile.review).map(|it| self.withdrawal(it, None));
        let of_components =
            by_component(profile, |review| withdrawals(review).map(|it| (it.key, it)).collect());
        let listed = |(name, it, listed_in)| Withdrawal { listed_in, ..self.withdrawal(it, Some(name)) };
        own.chain(of_components.into_iter().map(listed)).collect()
    }

    /// Those that cover the artifact, and then those that cover its components, each once.
    fn advisories(&self, profile: &Profile) -> Vec<Advisory> {
        let own = profile.review.advisories.iter().map(|it| self.advisory(it, None));
        let of_components = by_component(profile, |review| {
            review.advisories.iter().map(|it| (&it.stated.advisory, it)).collect()
        });
        let listed = |(name, it, listed_in)| Advisory { listed_in, ..self.advisory(it, Some(name)) };
        own.chain(of_components.into_iter().map(listed)).collect()
    }

    fn advisory(&self, covered: &RangeMatch, component: Option<&str>) -> Advisory {
        let stated = &covered.stated;
        let exemption = |it: &Exception| Exemption {
            expires: rfc3339(it.expires),
            reason: it.reason.clone(),
            justification: it.justification,
            product: it.product.clone(),
            recorded: self.authors.of(it.index),
        };
        Advisory {
            id: stated.advisory.clone(),
            component: component.map(str::to_owned),
            listed_in: Vec::new(),
            package: covered.package.to_string(),
            range: stated.range.to_string(),
            incomparable: covered.doubt.is_some(),
            doubt: covered.doubt.map(|doubt| doubt.to_string()),
            status: stated.status.word(),
            recorded: self.authors.of(covered.index),
            reason: Some(stated.reason.clone()).filter(|reason| !reason.is_empty()),
            exception: covered.exception.as_ref().map(exemption),
            lift: self.in_ledger(format!("quorate advisory withdraw {}", shell_word(&stated.advisory))),
            outcome: Verdict::from(stated.status).outcome(),
        }
    }

    fn withdrawal(&self, assessment: &Assessment, component: Option<&str>) -> Withdrawal {
        Withdrawal {
            component: component.map(str::to_owned),
            listed_in: Vec::new(),
            withdrawn_as: assessment.withdrawn_as.as_ref().map(ToString::to_string),
            advisory: assessment.advisory.clone(),
            sha256: assessment.key.to_string(),
            status: assessment.verdict.word(),
            description: assessment.reason.clone(),
            recorded: assessment.decided_at.and_then(|index| self.authors.of(index)),
            reason: self.authors.reason(assessment),
            lift: assessment.lift_command().map(|command| self.in_ledger(command)),
            outcome: assessment.verdict.outcome(),
            is_stated: assessment.recorded_as.is_some() && assessment.verdict != Verdict::Invalid,
        }
    }

    /// Only the artifact's bytes lead to some documents, such as an attestation of its SHA-512. The command then names the
    /// artifact as the user did.
    fn retract_command(
        &self,
        profile: &Profile,
        document: &rule::Document,
        found_by_hash: &BTreeSet<rule::StatedFact>,
    ) -> String {
        let sha256 = profile.review.artifact.sha256;
        let mut command = document.retract_command(sha256);
        if !found_by_hash.contains(&document.fact()) && document.path.is_empty() {
            command = command.replacen(&format!("hash:{sha256}"), &shell_word(self.argument), 1);
        }
        self.in_ledger(command)
    }

    fn in_ledger(&self, command: String) -> String {
        if self.ledger == DEFAULT_LEDGER { command } else { format!("{command} --ledger {}", self.ledger) }
    }
}

/// What `facts` finds for the components, each once with the name of its component and the SBOMs that list it. It returns each with an id.
fn by_component<'a, Id: Ord, T>(
    profile: &'a Profile,
    facts: impl Fn(&'a Review) -> Vec<(Id, T)>,
) -> Vec<(&'a str, T, Vec<String>)> {
    let mut all = Vec::new();
    let mut positions = BTreeMap::new();
    let mut listed = BTreeSet::new();
    for document in profile.all_documents() {
        let (Origin::Attached(sbom) | Origin::Attested(sbom)) = &document.origin else { continue };
        for review in document.components() {
            let name = review.artifact.name.as_str();
            for (id, fact) in facts(review) {
                let position = *positions.entry((name, id)).or_insert_with(|| {
                    all.push((name, fact, Vec::new()));
                    all.len() - 1
                });
                all[position].2.extend(listed.insert((position, sbom)).then(|| sbom.clone()));
            }
        }
    }
    all
}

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

#[cfg(test)]
mod tests {
    use super::*;

    /// Checked by the compiler: a server runs this future on a multi-threaded runtime.
    #[test]
    fn an_explanation_can_be_made_by_a_server() {
        fn assert_send<F: Future + Send>(_: impl Fn(Gate, Artifacts) -> F) {}
        assert_send(|gate, artifacts| async move { gate.explain(&artifacts, "").await });
    }
}
