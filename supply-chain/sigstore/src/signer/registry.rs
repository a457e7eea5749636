//! The signers of a log. A signer that matches no rule is refused, and an untrust overrides every rule.
//!
//! A signer has one name and any number of rules. Its first rule is stored under `NAME`, and later ones under `NAME#2`, `NAME#3`
//! and so on. No name can contain `#`, and earlier releases, which reject unknown fields, read such a label as another name.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use quorate_base::time::clock::now;
use quorate_base::time::rfc3339;
use quorate_client::Micros;
use serde::{Deserialize, Serialize};

use super::credential::{Credential, SignerId};
use super::definition::RuleDefinition;
use super::roots::{self, RootSummary, Roots};
use super::rule::{Matching, RootId, Rule};
use crate::error::Error;
use crate::trust::root::TrustedRoot;

/// How far a gateway's clock may differ from that of the certificate authority.
const SUBMISSION_SKEW: Duration = Duration::from_secs(60);
/// The same for the ledger's time of an entry. It is wider, so that an entry that was just admitted also verifies.
pub(super) const VERIFICATION_SKEW: Duration = Duration::from_secs(300);
/// Separates the name from the number in the label of a rule.
const SEPARATOR: char = '#';

/// The rules and untrusts of a log. Unknown fields are an error, because they could be restrictions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signers {
    rules: BTreeMap<String, Rule>,
    /// The ledger time, in microseconds, from which each signer's entries are untrusted.
    untrusted: BTreeMap<SignerId, u64>,
    #[serde(default, skip_serializing_if = "Roots::is_empty")]
    pub(super) roots: Roots,
}

/// The status of a signature's signer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// The signers with these names have a rule that admits it.
    Registered(Vec<String>),
    /// No rule admits it. If a pattern matches, this says what is wrong with the certificate.
    Unregistered(Option<String>),
    /// It is untrusted from this time on; zero covers all its signatures.
    Untrusted(Micros),
}

impl Signers {
    /// The rules by label: `NAME` for the first rule of a signer, and `NAME#2` and so on for those that [`Self::rotate`] added.
    pub const fn rules(&self) -> &BTreeMap<String, Rule> {
        &self.rules
    }

    /// Every rule with the name of its signer. The rules of one signer are adjacent.
    pub fn registrations(&self) -> impl Iterator<Item = (&str, &Rule)> {
        self.rules.iter().map(|(label, rule)| (name_in(label), rule))
    }

    /// The rules of the signer with this name; empty if it is not registered.
    pub fn rules_of(&self, name: &str) -> Vec<&Rule> {
        self.registrations().filter(|(own, _)| *own == name).map(|(_, rule)| rule).collect()
    }

    /// The untrusted signers, each with the time from which its entries are untrusted.
    pub fn untrusted(&self) -> impl Iterator<Item = (&SignerId, Micros)> {
        self.untrusted.iter().map(|(signer, since)| (signer, Micros::new(*since)))
    }

    /// The trusted roots that rules refer to.
    pub fn roots(&self) -> Vec<RootSummary> {
        self.roots.summaries()
    }

    /// Stores the documents of a trusted root for a rule that is about to be added, unless the same ones are stored already.
    pub fn add_root(&mut self, documents: &[TrustedRoot]) -> Result<RootId, Error> {
        Ok(self.roots.add(roots::documents(documents)?))
    }

    /// Builds a rule that is about to be added, and stores its trusted root like [`Self::add_root`].
    pub fn rule_for(&mut self, definition: &RuleDefinition) -> Rule {
        match &definition.root {
            Some(documents) => definition.rule.with_root(self.roots.add(documents.clone())),
            None => definition.rule.clone(),
        }
    }

    /// The definition of every rule, with the name of its signer.
    pub fn definitions(&self) -> Vec<(String, RuleDefinition)> {
        self.registrations()
            .map(|(name, rule)| (name.to_owned(), RuleDefinition::new(rule, self.roots.of(rule))))
            .collect()
    }

    /// Adds a rule to a signer, whether or not it is registered. No untrust is lifted.
    pub fn register(&mut self, name: &str, definition: &RuleDefinition) -> Result<(), Error> {
        let rule = self.rule_for(definition);
        if self.rules_of(name).is_empty() { self.allow(name, &rule) } else { self.add(name, &rule) }
    }

    /// Removes one rule from a signer, if it has that rule.
    pub fn unregister(&mut self, name: &str, definition: &RuleDefinition) {
        self.rules.retain(|label, rule| {
            name_in(label) != name || RuleDefinition::new(rule, self.roots.of(rule)) != *definition
        });
        self.drop_unused_roots();
    }

    /// Whether the key of a rule, or the one identity that it names, is untrusted.
    pub fn is_untrusted(&self, rule: &Rule) -> bool {
        self.untrusted.contains_key(&rule.signer())
    }

    /// Replaces a trusted root for all rules that refer to it.
    pub fn update_root(&mut self, root: RootId, documents: &[TrustedRoot]) -> Result<(), Error> {
        self.roots.replace(root, documents)
    }

    /// Registers a signer with its first rule. It never replaces a different rule, and never lifts an untrust.
    pub fn allow(&mut self, name: &str, rule: &Rule) -> Result<(), Error> {
        if !(1..=64).contains(&name.len())
            || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        {
            return Err(Error::invalid("signer name", "expected 1 to 64 letters, digits, '.', '_' or '-'"));
        }
        let existing = self.rules_of(name);
        if !existing.is_empty() && !existing.contains(&rule) {
            let update = match existing.iter().find_map(|rule| rule.root()) {
                Some(root) => {
                    format!("`quorate sigstore update-root FILE --root {root}` updates its trusted root, ")
                }
                None => String::new(),
            };
            let problem = format!(
                "{name} is in use; `quorate sigstore rotate {name}` gives that signer another key or identity, \
                 {update}and a different signer needs a different name"
            );
            return Err(Error::invalid("signer name", problem));
        }
        self.add(name, rule)
    }

    /// Gives a registered signer a further rule under the same name. Its earlier rules stay, and no untrust is lifted.
    ///
    /// A rule that only narrows an earlier one is refused, because it would restrict nothing.
    pub fn rotate(&mut self, name: &str, rule: &Rule) -> Result<(), Error> {
        let existing = self.rules_of(name);
        if let Some(wider) = existing.iter().find(|own| own.is_wider_than(rule) && !existing.contains(&rule))
        {
            let problem = format!(
                "it would restrict nothing, because {name} has the wider rule {wider}; `quorate sigstore rotate {name} --replace` \
                 replaces its rules"
            );
            return Err(Error::invalid("rule", problem));
        }
        self.add_to_registered(name, rule)
    }

    fn add_to_registered(&mut self, name: &str, rule: &Rule) -> Result<(), Error> {
        if self.rules_of(name).is_empty() {
            let problem =
                format!("{name} is not registered; `quorate sigstore allow` registers a new signer");
            return Err(Error::invalid("signer name", problem));
        }
        self.add(name, rule)
    }

    /// Like [`Self::rotate`], but removes the signer's other rules, so that what only they admitted no longer counts.
    pub fn replace(&mut self, name: &str, rule: &Rule) -> Result<(), Error> {
        self.add_to_registered(name, rule)?;
        self.rules.retain(|label, _| name_in(label) != name);
        self.rules.insert(name.to_owned(), rule.clone());
        self.drop_unused_roots();
        Ok(())
    }

    fn add(&mut self, name: &str, rule: &Rule) -> Result<(), Error> {
        if let Some(root) = rule.root() {
            self.roots.require(root)?;
        }
        let signer = rule.signer();
        if self.untrusted.contains_key(&signer) {
            return Err(Error::invalid(
                "signer",
                format!("{signer} is untrusted; `quorate sigstore retrust` lifts that"),
            ));
        }
        if self.rules_of(name).contains(&rule) {
            return Ok(());
        }
        let mut label = name.to_owned();
        let mut number = 1;
        while self.rules.contains_key(&label) {
            number += 1;
            label = format!("{name}{SEPARATOR}{number}");
        }
        self.rules.insert(label, rule.clone());
        Ok(())
    }

    /// Removes all rules of a signer, so that the signatures that they admitted no longer authenticate anything.
    pub fn remove(&mut self, name: &str) -> Result<(), Error> {
        if self.rules_of(name).is_empty() {
            return Err(Error::invalid("signer name", format!("{name} is not registered")));
        }
        self.rules.retain(|label, _| name_in(label) != name);
        self.drop_unused_roots();
        Ok(())
    }

    fn drop_unused_roots(&mut self) {
        self.roots.retain(&self.rules.values().filter_map(Rule::root).collect());
    }

    /// Untrusts the entries of a signer from a time on. Repeating this can only move that time back.
    pub fn untrust(&mut self, signer: &SignerId, since: Micros) -> Result<(), Error> {
        if since > now() {
            return Err(Error::invalid(
                "time",
                format!("{} is in the future; times without a zone are UTC", rfc3339(since)),
            ));
        }
        let earliest = self.untrusted.entry(signer.clone()).or_insert(u64::MAX);
        *earliest = since.get().min(*earliest);
        Ok(())
    }

    /// Lifts an untrust.
    pub fn retrust(&mut self, signer: &SignerId) -> Result<(), Error> {
        self.untrusted
            .remove(signer)
            .map(drop)
            .ok_or_else(|| Error::invalid("signer", format!("{signer} is not untrusted")))
    }

    /// Whether an untrust of `earlier` is missing here, or begins later.
    pub(crate) fn lifts(&self, earlier: &Self) -> bool {
        earlier
            .untrusted
            .iter()
            .any(|(signer, since)| self.untrusted.get(signer).is_none_or(|own| own > since))
    }

    /// Undoes what [`Self::lifts`] finds.
    pub(crate) fn keep_untrusts_of(&mut self, earlier: &Self) {
        for (signer, since) in &earlier.untrusted {
            let own = self.untrusted.entry(signer.clone()).or_insert(*since);
            *own = (*own).min(*since);
        }
    }

    /// Repeats the untrusts and removals in a sequence of earlier revisions, but nothing that admits a signer, and withdraws the
    /// trusted roots that they replaced. Describes each change.
    pub fn restrict_as(&mut self, revisions: &[Self]) -> Vec<String> {
        let mut changes = Vec::new();
        for (before, after) in revisions.iter().zip(revisions.iter().skip(1)) {
            for (signer, since) in
                after.untrusted.iter().filter(|(signer, since)| before.untrusted.get(signer) != Some(since))
            {
                if self.untrusted.get(signer).is_none_or(|current| current > since) {
                    self.untrusted.insert(signer.clone(), *since);
                    changes.push(format!("untrust the Sigstore signer {signer}"));
                }
            }
            for (name, rule) in
                before.registrations().filter(|(name, rule)| !after.rules_of(name).contains(rule))
            {
                let removed = self.rules.extract_if(.., |label, own| name_in(label) == name && own == rule);
                changes.extend(removed.map(|_| format!("remove {rule} from the Sigstore signer {name}")));
            }
            self.drop_unused_roots();
            for root in self.roots.withdraw_replaced(&before.roots, &after.roots) {
                changes.push(format!(
                    "withdraw trusted root {root} until you repeat `quorate sigstore update-root FILE --root {root}`"
                ));
            }
        }
        changes
    }

    /// The status of a signature that the ledger recorded at `time`, under the rules without a trusted root.
    pub fn standing(&self, credential: &Credential, time: Micros) -> Standing {
        self.standing_with(credential, time, Matching::Strict)
    }

    /// The same for the auditor, for whom an entry that a gateway of an earlier release admitted is not damage.
    pub(crate) fn standing_on_admission(&self, credential: &Credential, time: Micros) -> Standing {
        self.standing_with(credential, time, Matching::Plain)
    }

    fn standing_with(&self, credential: &Credential, time: Micros, matching: Matching) -> Standing {
        match self.untrusted_since(credential) {
            Some(since) if since <= time => Standing::Untrusted(since),
            _ => self.registration(credential, time, VERIFICATION_SKEW, matching),
        }
    }

    /// Decides whether the log accepts a new entry. An untrusted signer is refused whatever the clock says.
    pub(crate) fn admit(&self, credential: &Credential, now: Micros) -> Result<(), Error> {
        let registration = || self.registration(credential, now, SUBMISSION_SKEW, Matching::Strict);
        match self.untrusted_since(credential).map_or_else(registration, Standing::Untrusted) {
            Standing::Registered(_) => Ok(()),
            refused => Err(Error::SignerRefused(format!("the signer, {credential}, is {refused}"))),
        }
    }

    pub(super) fn untrusted_since(&self, credential: &Credential) -> Option<Micros> {
        credential.ids().filter_map(|id| self.untrusted.get(&id).copied()).min().map(Micros::new)
    }

    fn registration(
        &self,
        credential: &Credential,
        time: Micros,
        skew: Duration,
        matching: Matching,
    ) -> Standing {
        let (mut names, mut problem) = (Vec::new(), None);
        for (name, rule) in self.registrations() {
            match rule.admits(credential, time, skew, matching) {
                Ok(admits) => names.extend(admits.then(|| name.to_owned())),
                Err(error) => problem = Some(format!("its certificate is not valid for {name}: {error}")),
            }
        }
        // Several patterns of one signer can match the same certificate.
        names.dedup();
        if names.is_empty() { Standing::Unregistered(problem) } else { Standing::Registered(names) }
    }
}

fn name_in(label: &str) -> &str {
    label.split_once(SEPARATOR).map_or(label, |(name, _)| name)
}

impl Standing {
    /// The stable name that is used in JSON output.
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Registered(_) => "registered",
            Self::Unregistered(_) => "unregistered",
            Self::Untrusted(_) => "untrusted",
        }
    }

    /// The names under which the signer is registered; empty unless its signature counts.
    pub fn names(&self) -> &[String] {
        if let Self::Registered(names) = self { names } else { &[] }
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registered(names) => write!(f, "registered as {}", names.join(", ")),
            Self::Unregistered(None) => f.write_str("not registered"),
            Self::Unregistered(Some(problem)) => write!(f, "not registered ({problem})"),
            Self::Untrusted(since) if since.get() == 0 => f.write_str("untrusted"),
            Self::Untrusted(since) => write!(f, "untrusted since {}", rfc3339(*since)),
        }
    }
}
