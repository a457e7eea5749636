//! Counts the distinct parties that have approved an artifact since it was last untrusted.
//!
//! An approval is a trusted record by a listed principal or key, or a signature by a listed Sigstore signer that is in the
//! log or proven by the signer's trusted root.
//!
//! Approvals that share a name or a key count once, so one party cannot meet the count by writing twice, by being listed under
//! two of its names, or by rotating its key.
//!
//! A person can have several principals, and a new key with each login. So two logins also count once if either has the other's
//! author among its principals, unless the audit trail proves that they belong to two people.

use std::collections::BTreeSet;

use super::policy::ApprovalRule;
use super::support::{Login, Person, Signature, Support, Writer};
use crate::{Artifact, Record, Review, TrustedRecord};

/// Writers choose the input of the search, which is exponential. Ending it early can only lower the count.
const MAX_STEPS: usize = 100_000;
/// How many of a party's logins are considered, newest first.
const MAX_LOGINS: usize = 64;

const SAME_PERSON: &str = "they are by the same person";

/// The result of counting approvals.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tally {
    /// The number of distinct parties. It is exact only below the number that the rule requires.
    pub(crate) found: usize,
    /// Why too few parties count although more have approved.
    pub(crate) doubt: Option<&'static str>,
}

/// One record or signature that counts.
#[derive(Debug, Clone)]
pub(crate) struct Approval {
    /// Every name and key that its party is known by.
    party: BTreeSet<String>,
    /// Whether it names an image's manifest, and not only its configuration.
    covers_manifest: bool,
    login: Option<Login>,
}

/// Whether the record was written for this manifest of an image, whose layers were verified then.
pub(crate) fn names_manifest(record: &TrustedRecord, artifact: &Artifact) -> bool {
    record.manifest.is_some() && record.manifest.as_ref() == artifact.metadata.get(Record::MANIFEST)
}

impl ApprovalRule {
    pub(crate) fn approvals(&self, review: &Review, support: &Support) -> Vec<Approval> {
        let Review { artifact, background, .. } = review;
        let records = background.records.iter();
        let by_records =
            records.filter_map(|it| self.by_record(artifact, it, support.writers.get(&it.index)?));
        let is_recent = |it: &&Signature| background.reset_at.is_none_or(|reset| it.counts_from > reset);
        let recent = support.signatures.iter().filter(is_recent);
        by_records.chain(recent.filter_map(|signature| self.by_signature(signature))).collect()
    }

    fn by_record(&self, artifact: &Artifact, record: &TrustedRecord, writer: &Writer) -> Option<Approval> {
        let is_listed = writer.author.as_ref().is_some_and(|author| author.counts_among(&self.authors))
            || writer.signing_key.as_ref().is_some_and(|(_, id)| self.keys.contains(id));
        let of_key =
            writer.signing_key.iter().flat_map(|(principal, id)| [principal.clone(), id.to_string()]);
        is_listed.then(|| Approval {
            party: writer.author.iter().map(|author| author.name().to_owned()).chain(of_key).collect(),
            covers_manifest: names_manifest(record, artifact),
            login: writer.login.clone(),
        })
    }

    fn by_signature(&self, Signature { signer, covers_manifest, .. }: &Signature) -> Option<Approval> {
        let mut party: BTreeSet<_> =
            self.sigstore.iter().filter(|name| signer.is_registered_as(name)).cloned().collect();
        if party.is_empty() {
            return None;
        }
        party.insert(signer.key_id.to_string());
        party.extend(signer.identity.as_deref().map(str::to_lowercase));
        Some(Approval { party, covers_manifest: *covers_manifest, login: None })
    }

    /// Counts the parties behind all approvals, and those behind the approvals that name an image's manifest.
    pub(crate) fn tallies(&self, approvals: &[Approval]) -> [Tally; 2] {
        [self.tally(approvals), self.tally(approvals.iter().filter(|approval| approval.covers_manifest))]
    }

    /// The approvals are ordered from oldest to newest.
    fn tally<'a>(&self, approvals: impl IntoIterator<Item = &'a Approval>) -> Tally {
        let parties = parties(approvals);
        let logins_of = |party: &Vec<&'a Approval>| -> Option<Vec<&'a Login>> {
            let logins: Option<Vec<_>> = party.iter().rev().map(|approval| approval.login.as_ref()).collect();
            Some(logins?.into_iter().take(MAX_LOGINS).collect())
        };
        let with_logins: Vec<_> = parties.iter().filter_map(logins_of).collect();
        let certain = parties.len() - with_logins.len();
        let mut search = Search { rule: self, chosen: Vec::new(), best: 0, steps_left: MAX_STEPS };
        search.run(&with_logins, self.count.saturating_sub(certain));
        let found = certain + search.best;
        if found >= self.count.min(parties.len()) {
            return Tally { found, doubt: None };
        }
        let logins = || with_logins.iter().flatten();
        let pairs = logins().flat_map(|one| logins().map(move |other| (one, other)));
        let doubts = pairs
            .filter(|(one, other)| one.author != other.author)
            .filter_map(|(one, other)| self.doubt(one, other));
        // A doubt that could be lifted is the more useful one to report.
        Tally { found, doubt: doubts.min_by_key(|why| *why == SAME_PERSON) }
    }

    /// Why two logins with different authors count as one party, or `None` if they count as two.
    pub fn doubt(&self, one: &Login, other: &Login) -> Option<&'static str> {
        if one.key_id == other.key_id {
            return Some(SAME_PERSON);
        }
        let overlap =
            one.other_principals.contains(&other.author) || other.other_principals.contains(&one.author);
        if !overlap && !self.distinct_people {
            return None;
        }
        let share_a_name = |one: &Person, other: &Person| {
            one.subject == other.subject
                || one.email == other.email
                || (one.username.is_some() && one.username == other.username)
        };
        match (&one.person, &other.person) {
            (Err(why), _) | (_, Err(why)) => Some(why),
            (Ok(one), Ok(other)) if one.provider != other.provider => {
                Some("they came through different providers or clients, so they may be by the same person")
            }
            (Ok(one), Ok(other)) => share_a_name(one, other).then_some(SAME_PERSON),
        }
    }

    /// Whether doubt about people lowers the count of all approvals, or of those that name an image's manifest.
    pub fn has_doubt(&self, review: &Review, support: &Support) -> bool {
        self.tallies(&self.approvals(review, support)).iter().any(|tally| tally.doubt.is_some())
    }

    /// The listed parties that have given none of these approvals, for a message. If all have, it lists them all.
    pub(crate) fn missing(&self, approvals: &[Approval]) -> String {
        let authors = self.authors.iter().map(|name| ("author", name.clone()));
        let keys = self.keys.iter().map(|id| ("key", id.to_string()));
        let signers = self.sigstore.iter().map(|name| ("Sigstore signer", name.clone()));
        let (given, missing): (Vec<_>, Vec<_>) = (authors.chain(keys).chain(signers))
            .partition(|(_, name)| approvals.iter().any(|approval| approval.party.contains(name)));
        let listed = if missing.is_empty() { given } else { missing };
        listed.iter().map(|(kind, name)| format!("{kind} {name}")).collect::<Vec<_>>().join(", ")
    }
}

/// The approvals of each party, where approvals that are linked by any chain of shared names belong to one.
fn parties<'a>(approvals: impl IntoIterator<Item = &'a Approval>) -> Vec<Vec<&'a Approval>> {
    let mut parties: Vec<(BTreeSet<&String>, Vec<&Approval>)> = Vec::new();
    for approval in approvals {
        let own: BTreeSet<_> = approval.party.iter().collect();
        let mut names = own.clone();
        let mut members = Vec::new();
        for (other_names, others) in parties.extract_if(.., |(names, _)| !names.is_disjoint(&own)) {
            names.extend(other_names);
            // Moving the first list keeps one party's approvals from being copied for each further one.
            if members.is_empty() {
                members = others;
            } else {
                members.extend(others);
            }
        }
        members.push(approval);
        parties.push((names, members));
    }
    parties.into_iter().map(|(_, members)| members).collect()
}

/// A search for the most parties that each have an approval which cannot be by the same person as that of another.
struct Search<'a> {
    rule: &'a ApprovalRule,
    chosen: Vec<&'a Login>,
    best: usize,
    steps_left: usize,
}

impl<'a> Search<'a> {
    fn run(&mut self, parties: &[Vec<&'a Login>], wanted: usize) {
        self.best = self.best.max(self.chosen.len());
        let Some((logins, rest)) = parties.split_first() else { return };
        for login in logins {
            if self.best >= wanted.min(self.chosen.len() + parties.len()) || self.steps_left == 0 {
                return;
            }
            self.steps_left -= 1;
            if self.chosen.iter().all(|other| self.rule.doubt(login, other).is_none()) {
                self.chosen.push(login);
                self.run(rest, wanted);
                self.chosen.pop();
            }
        }
        self.run(rest, wanted);
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;

    fn rule(distinct_people: bool) -> ApprovalRule {
        ApprovalRule { count: 9, distinct_people, ..ApprovalRule::default() }
    }

    fn person(name: &str) -> Person {
        Person { provider: Default::default(), subject: name.into(), email: name.into(), username: None }
    }

    /// An approval with the login `key`, by the first of its principals.
    fn by(key: &str, principals: &str, person: Option<Person>) -> Approval {
        let mut other_principals: Vec<_> = principals.split(' ').map(str::to_owned).collect();
        let author = other_principals.remove(0);
        let party = [author.clone()].into();
        let login =
            Login { key_id: sha256(&[key.as_bytes()]), author, other_principals, person: person.ok_or("") };
        Approval { party, covers_manifest: false, login: Some(login) }
    }

    #[test]
    fn approvals_that_share_a_name_count_once() {
        let count = |parties: &[&str]| {
            let approval = |names: &&str| Approval {
                party: names.split(' ').map(str::to_owned).collect(),
                covers_manifest: false,
                login: None,
            };
            rule(true).tally(&parties.iter().map(approval).collect::<Vec<_>>()).found
        };
        assert_eq!(count(&[]), 0);
        assert_eq!(count(&["ci", "ci", "qa"]), 2);
        assert_eq!(count(&["ci old-key", "ci new-key"]), 1);
        assert_eq!(count(&["a", "b", "c", "a b"]), 2);
    }

    #[test]
    fn logins_that_could_be_one_person_count_once() {
        for (first, second, by_default) in [
            (by("1", "dev sec", None), by("2", "sec dev", None), 1),
            (by("1", "dev", None), by("2", "sec dev", None), 1),
            (by("1", "dev", None), by("1", "sec", None), 1),
            (by("1", "dev staff", None), by("2", "sec staff", None), 2),
        ] {
            assert_eq!(rule(false).tally([&first, &second]).found, by_default, "{first:?} {second:?}");
            assert_eq!(rule(false).tally([&second, &first]).found, by_default);
            assert_eq!(rule(true).tally([&first, &second]).found, 1);
        }
    }

    #[test]
    fn only_people_who_differ_in_every_name_count_as_two() {
        let ada = Person { username: Some("ada".into()), ..person("ada") };
        let count =
            |other| rule(false).tally([&by("1", "sec dev", Some(ada.clone())), &by("2", "dev", other)]).found;
        assert_eq!(count(Some(person("bob"))), 2);
        assert_eq!(count(None), 1);
        assert_eq!(count(Some(Person { subject: "ada".into(), ..person("bob") })), 1);
        assert_eq!(count(Some(Person { email: "ada".into(), ..person("bob") })), 1);
        assert_eq!(count(Some(Person { username: Some("ada".into()), ..person("bob") })), 1);
        assert_eq!(count(Some(Person { provider: (String::new(), "other".into()), ..person("bob") })), 1);
    }

    #[test]
    fn a_second_approval_by_one_person_does_not_cancel_that_of_another() {
        let bob = by("1", "dev", Some(person("bob")));
        let ada = ["dev sec", "sec dev"].map(|principals| by("2", principals, Some(person("ada"))));
        assert_eq!(rule(false).tally([&bob, &ada[0], &ada[1]]).found, 2);
    }

    #[test]
    fn one_person_cannot_approve_a_manifest_alone() {
        let ada =
            |key, principals| Approval { covers_manifest: true, ..by(key, principals, Some(person("ada"))) };
        let approvals = [by("1", "dev", Some(person("bob"))), ada("2", "dev sec"), ada("3", "sec dev")];
        assert_eq!(rule(false).tallies(&approvals).map(|tally| tally.found), [2, 1]);
    }

    #[test]
    fn the_search_ends_however_many_approvals_there_are() {
        let approvals: Vec<_> = (0..2_000)
            .map(|n| by(&n.to_string(), &format!("p{}", n % 40), Some(person(&(n % 7).to_string()))))
            .collect();
        assert_eq!(rule(true).tally(&approvals).found, 7);
    }
}
