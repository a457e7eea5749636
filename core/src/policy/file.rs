//! Policies as files: read line by line, made from keys, and written.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use super::error::{PolicyFileError, PolicyProblem};
use super::rules::{
    Group, Label, Log, MAX_POLICY_BYTES, MAX_RULE_BYTES, Member, OtherSigner, Policy, Quorum, Witness,
};
use crate::hash::Hash;
use crate::key::{KeyError, KeyId, OtherKey, SignatureType, VerifierKey};
use crate::name::split_node;
use crate::text::{self, parse_decimal};

const LOG: &str = "log <vkey> [<url>]";
const WITNESS: &str = "witness <name> <vkey> [<url>]";
const GROUP: &str = "group <name> <k|all|any> <name>...";
const QUORUM: &str = "quorum <name|none>";
/// The name that no witness or group can have.
const NONE: &[u8] = b"none";
/// The first word of a line that names an administrator. The line is a comment, so other parsers still read the file.
const ADMINISTRATOR: &[u8] = b"quorate-administrator";

impl Policy {
    /// Reads a policy file, also as editors and git save it ([`text::restore`]).
    ///
    /// # Errors
    /// [`PolicyFileError`] names the line and what is expected there.
    pub fn parse(file: impl AsRef<[u8]>) -> Result<Self, PolicyFileError> {
        let file = file.as_ref();
        let at = |line| move |problem| PolicyFileError { line, problem };
        let too_long = || at(1)(PolicyProblem::TooLong { got: file.len() });
        if file.len() > MAX_POLICY_BYTES {
            return Err(too_long());
        }
        let restored = text::restore(file);
        let lines = restored.split_inclusive(|byte| *byte == b'\n');
        let rules = lines.clone().filter(|octets| !octets.starts_with(b"log "));
        if file.len() > MAX_RULE_BYTES && rules.map(<[u8]>::len).sum::<usize>() > MAX_RULE_BYTES {
            return Err(too_long());
        }
        let mut draft = Draft::default();
        let mut next = 1_usize;
        for octets in lines {
            draft.line(next, octets.trim_ascii_end()).map_err(at(next))?;
            next = next.saturating_add(1);
        }
        draft.finish().map_err(at(next))
    }

    /// The default policy of a cluster: one log, and more than half of these cosigners.
    ///
    /// # Errors
    /// [`PolicyFileError`], with the lines of the file that this would be, if keys have the wrong type or are
    /// not distinct.
    pub fn majority(log: &VerifierKey, cosigners: &[VerifierKey]) -> Result<Self, PolicyFileError> {
        Self::k_of_n(log, cosigners, (cosigners.len() / 2).saturating_add(1))
    }

    /// One log, and at least `k` of these cosigners. The policy calls a replica of the log's cluster
    /// `node-<id>`, and any other cosigner by the name of its key.
    ///
    /// # Errors
    /// As of [`Policy::majority`], and for a `k` that these cosigners cannot meet.
    pub fn k_of_n(log: &VerifierKey, cosigners: &[VerifierKey], k: usize) -> Result<Self, PolicyFileError> {
        let cluster = log.name().rsplit_once('/').map(|(cluster, _)| cluster);
        let label = |key: &VerifierKey| match split_node(key.name()) {
            Some((of, node)) if Some(of) == cluster => format!("node-{node}"),
            _ => key.name().to_owned(),
        };
        let mut file = format!("log {log}\n");
        let mut group = format!("group cosigners {k}");
        for key in cosigners {
            let name = label(key);
            file.push_str(&format!("witness {name} {key}\n"));
            group.push_str(&format!(" {name}"));
        }
        Self::parse(format!("{file}{group}\nquorum cosigners\n"))
    }

    /// The policy as a file: logs, witnesses, groups, quorum, administrators. Reads as the same policy.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut file = Vec::new();
        self.log_lines(&mut file);
        file.extend(self.rule_lines());
        for key_id in &self.administrators {
            line(&mut file, &[b"#", ADMINISTRATOR, key_id.to_string().as_bytes()], None);
        }
        file
    }

    /// The same witnesses, quorum and administrators, for exactly these logs.
    ///
    /// # Errors
    /// [`PolicyFileError`] if keys have the wrong type or are not distinct.
    pub fn with_logs<'k>(
        &self,
        logs: impl IntoIterator<Item = &'k VerifierKey>,
    ) -> Result<Self, PolicyFileError> {
        let mut file: Vec<u8> =
            logs.into_iter().flat_map(|key| format!("log {key}\n").into_bytes()).collect();
        file.extend(self.rule_lines());
        Ok(Self { administrators: self.administrators.clone(), ..Self::parse(file)? })
    }

    /// Whether two policies differ at most in their logs and administrators.
    pub fn has_same_rules(&self, other: &Self) -> bool {
        self.rule_lines() == other.rule_lines()
    }

    /// Adds the logs and administrators of other policies. The caller must check that they [have the same rules](Self::has_same_rules).
    ///
    /// # Errors
    /// [`PolicyFileError`] if keys are not distinct.
    pub fn merge(&self, others: &[Self]) -> Result<Self, PolicyFileError> {
        let all = || std::iter::once(self).chain(others);
        let mut logs = Vec::new();
        all().for_each(|policy| policy.log_lines(&mut logs));
        let mut seen = BTreeSet::new();
        let distinct = logs.split_inclusive(|byte| *byte == b'\n').filter(|line| seen.insert(*line));
        let file: Vec<u8> = distinct.flatten().copied().chain(self.rule_lines()).collect();
        Ok(Self {
            administrators: all().flat_map(Self::administrators).copied().collect(),
            ..Self::parse(file)?
        })
    }

    fn rule_lines(&self) -> Vec<u8> {
        let mut file = Vec::new();
        for witness in &self.witnesses {
            witness_line(&mut file, witness);
        }
        self.other_witness_lines(&mut file);
        for group in &self.quorum.groups {
            group_line(&mut file, group);
        }
        let rule = self.quorum.rule.as_ref();
        let name = rule.map_or(b"none".as_slice(), |(name, _)| name.as_bytes());
        line(&mut file, &[b"quorum", name], None);
        file
    }

    pub(super) fn log_lines(&self, file: &mut Vec<u8>) {
        for log in &self.logs {
            line(file, &[b"log", log.key.to_string().as_bytes()], log.url.as_ref());
        }
        for log in &self.other_logs {
            line(file, &[b"log", log.key.to_string().as_bytes()], log.url.as_ref());
        }
    }

    pub(super) fn other_witness_lines(&self, file: &mut Vec<u8>) {
        for witness in &self.other_witnesses {
            let key = witness.key.to_string();
            line(file, &[b"witness", witness.name.as_bytes(), key.as_bytes()], witness.url.as_ref());
        }
    }
}

/// The keys that have been read, each with its line and name.
#[derive(Default)]
struct DistinctKeys {
    by_public_key: BTreeMap<Vec<u8>, (usize, String)>,
    /// Two keys with the same name and id may differ, but no signature line could say which of them made it.
    by_id: BTreeMap<(KeyId, String), usize>,
}

impl DistinctKeys {
    fn add(&mut self, line: usize, name: &str, id: KeyId, public_key: &[u8]) -> Result<(), PolicyProblem> {
        let same_key = self.by_public_key.insert(public_key.to_vec(), (line, name.to_owned()));
        let same_id = self.by_id.insert((id, name.to_owned()), line).map(|line| (line, name.to_owned()));
        match same_key.into_iter().chain(same_id).min() {
            Some((line, other)) => Err(PolicyProblem::DuplicateKey { name: name.to_owned(), other, line }),
            None => Ok(()),
        }
    }
}

/// What has been read so far.
#[derive(Default)]
struct Draft {
    logs: Vec<Log>,
    witnesses: Vec<Witness>,
    other_logs: Vec<OtherSigner>,
    other_witnesses: Vec<OtherSigner>,
    groups: Vec<Group>,
    administrators: BTreeSet<Hash>,
    /// All Ed25519 keys.
    keys: DistinctKeys,
    /// The keys of other signature types.
    other_keys: DistinctKeys,
    /// Witnesses and groups by name.
    names: BTreeMap<Label, Member>,
    /// The group that each member belongs to.
    members: BTreeMap<Label, Label>,
    /// The quorum line, and where it was.
    quorum: Option<(Option<(Label, Member)>, usize)>,
}

impl Draft {
    fn line(&mut self, line: usize, octets: &[u8]) -> Result<(), PolicyProblem> {
        if let Some(byte) = octets.iter().find(|byte| matches!(byte, 0..=0x08 | 0x0b..=0x1f | 0x7f)) {
            return Err(PolicyProblem::Octet { byte: *byte });
        }
        let separated = octets.split(|byte| matches!(byte, b' ' | b'\t'));
        let items: Vec<&[u8]> = separated.filter(|item| !item.is_empty()).collect();
        match items.as_slice() {
            [] => Ok(()),
            [b"#", ADMINISTRATOR, key_id] => {
                self.administrators.extend(parse_key_id(key_id));
                Ok(())
            }
            [first, ..] if first.starts_with(b"#") => Ok(()),
            [b"log", rest @ ..] => self.log(line, rest),
            [b"witness", rest @ ..] => self.witness(line, rest),
            [b"group", rest @ ..] => self.group(rest),
            [b"quorum", rest @ ..] => self.quorum(line, rest),
            [word, ..] => Err(PolicyProblem::Keyword { word: Label::new(word) }),
        }
    }

    fn log(&mut self, line: usize, items: &[&[u8]]) -> Result<(), PolicyProblem> {
        let (vkey, url) = match items {
            [vkey] => (vkey, None),
            [vkey, url] => (vkey, Some(Label::new(url))),
            _ => return Err(wrong_items(LOG, items)),
        };
        if let Some(key) = self.other_key(line, vkey)? {
            self.other_logs.push(OtherSigner { name: Label::new(b""), key, url });
            return Ok(());
        }
        let key = self.key(line, vkey)?;
        if key.kind() != SignatureType::Ed25519 {
            let name = key.name().to_owned();
            return Err(PolicyProblem::LogKeyType { name });
        }
        self.logs.push(Log { key, url });
        Ok(())
    }

    fn witness(&mut self, line: usize, items: &[&[u8]]) -> Result<(), PolicyProblem> {
        let (name, vkey, url) = match items {
            [name, vkey] => (name, vkey, None),
            [name, vkey, url] => (name, vkey, Some(Label::new(url))),
            _ => return Err(wrong_items(WITNESS, items)),
        };
        if let Some(key) = self.other_key(line, vkey)? {
            let name = self.define(name, Member::Other(self.other_witnesses.len()))?;
            self.other_witnesses.push(OtherSigner { name, key, url });
            return Ok(());
        }
        let name = self.define(name, Member::Witness(self.witnesses.len()))?;
        let key = self.key(line, vkey)?;
        if key.kind() != SignatureType::Cosignature {
            let name = key.name().to_owned();
            return Err(PolicyProblem::WitnessKeyType { name });
        }
        self.witnesses.push(Witness { name, key, url });
        Ok(())
    }

    fn group(&mut self, items: &[&[u8]]) -> Result<(), PolicyProblem> {
        let [name, threshold, members @ ..] = items else {
            return Err(wrong_items(GROUP, items));
        };
        if members.is_empty() {
            return Err(wrong_items(GROUP, items));
        }
        // Members first: a group is not yet defined on its own line.
        let name = Label::new(name);
        let mut listed = Vec::with_capacity(members.len());
        for member in members {
            listed.push(self.member(&name, member)?);
        }
        let threshold = read_threshold(threshold, listed.len())?;
        let name = self.define(name.as_bytes(), Member::Group(self.groups.len()))?;
        self.groups.push(Group { name, threshold, members: listed });
        Ok(())
    }

    fn quorum(&mut self, line: usize, items: &[&[u8]]) -> Result<(), PolicyProblem> {
        let [name] = items else {
            return Err(wrong_items(QUORUM, items));
        };
        if let Some((_, line)) = self.quorum {
            return Err(PolicyProblem::SecondQuorum { line });
        }
        let rule = match *name {
            NONE => None,
            name => Some(self.defined(name)?),
        };
        self.quorum = Some((rule, line));
        Ok(())
    }

    fn finish(self) -> Result<Policy, PolicyProblem> {
        let (rule, _) = self.quorum.ok_or(PolicyProblem::NoQuorum)?;
        let log_keys = self.logs.iter().map(|log| log.key.clone());
        let witness_keys = self.witnesses.iter().map(|witness| witness.key.clone());
        let keys: Vec<_> = log_keys.chain(witness_keys).collect();
        let mut by_name: Vec<_> = (0..keys.len()).collect();
        by_name.sort_by_key(|position| keys.get(*position).map(|key| (key.name(), key.id())));
        Ok(Policy {
            keys,
            by_name,
            logs: self.logs,
            witnesses: self.witnesses,
            other_logs: self.other_logs,
            other_witnesses: self.other_witnesses,
            quorum: Quorum { groups: self.groups, rule },
            administrators: self.administrators,
        })
    }

    /// Reads a vkey that differs from all keys before it.
    fn key(&mut self, line: usize, vkey: &[u8]) -> Result<VerifierKey, PolicyProblem> {
        let text = String::from_utf8_lossy(vkey);
        let key = match text {
            std::borrow::Cow::Borrowed(text) => VerifierKey::parse(text)?,
            // Not UTF-8, so not a key name either.
            std::borrow::Cow::Owned(text) => return Err(KeyError::Form { text }.into()),
        };
        self.keys.add(line, key.name(), key.id(), key.public_key())?;
        Ok(key)
    }

    /// Reads a vkey of another signature type than Ed25519, which differs from all such keys before it; `None` if it is
    /// not one.
    fn other_key(&mut self, line: usize, vkey: &[u8]) -> Result<Option<OtherKey>, PolicyProblem> {
        let Ok(text) = std::str::from_utf8(vkey) else {
            return Ok(None);
        };
        let Err(KeyError::Type { .. }) = VerifierKey::parse(text) else {
            return Ok(None);
        };
        let key = OtherKey::parse(text)?;
        self.other_keys.add(line, key.name(), key.id(), key.public_key())?;
        Ok(Some(key))
    }

    /// Gives a witness or group its name.
    fn define(&mut self, name: &[u8], member: Member) -> Result<Label, PolicyProblem> {
        if name == NONE {
            return Err(PolicyProblem::ReservedName);
        }
        let name = Label::new(name);
        if self.names.contains_key(&name) {
            return Err(PolicyProblem::DuplicateName { name });
        }
        self.names.insert(name.clone(), member);
        Ok(name)
    }

    /// What a name stands for.
    fn defined(&self, name: &[u8]) -> Result<(Label, Member), PolicyProblem> {
        let name = Label::new(name);
        match self.names.get(&name) {
            Some(member) => Ok((name, *member)),
            None => Err(PolicyProblem::UnknownName { name }),
        }
    }

    /// Makes a name a member of a group, which it can be once.
    fn member(&mut self, group: &Label, name: &[u8]) -> Result<(Label, Member), PolicyProblem> {
        let (name, member) = self.defined(name)?;
        if let Some(group) = self.members.get(&name).cloned() {
            return Err(PolicyProblem::MemberTwice { name, group });
        }
        self.members.insert(name.clone(), group.clone());
        Ok((name, member))
    }
}

/// `all`, `any`, or a number from 1 to the number of members.
fn read_threshold(text: &[u8], members: usize) -> Result<usize, PolicyProblem> {
    let wrong = || PolicyProblem::Threshold { got: Label::new(text), members };
    match text {
        b"all" => Ok(members),
        b"any" => Ok(1),
        _ => std::str::from_utf8(text)
            .ok()
            .and_then(parse_decimal)
            .and_then(|k| usize::try_from(k).ok())
            .filter(|k| (1..=members).contains(k))
            .ok_or_else(wrong),
    }
}

/// `items` without the first word.
fn wrong_items(expected: &'static str, items: &[&[u8]]) -> PolicyProblem {
    PolicyProblem::Items { expected, got: items.len().saturating_add(1) }
}

impl fmt::Display for Policy {
    /// As [`Policy::to_bytes`], with what is not UTF-8 replaced.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.to_bytes()))
    }
}

impl FromStr for Policy {
    type Err = PolicyFileError;

    fn from_str(file: &str) -> Result<Self, Self::Err> {
        Self::parse(file)
    }
}

pub(super) fn witness_line(file: &mut Vec<u8>, witness: &Witness) {
    let key = witness.key.to_string();
    line(file, &[b"witness", witness.name.as_bytes(), key.as_bytes()], witness.url.as_ref());
}

pub(super) fn group_line(file: &mut Vec<u8>, group: &Group) {
    let threshold = group.threshold.to_string();
    let mut items = vec![b"group".as_slice(), group.name.as_bytes(), threshold.as_bytes()];
    items.extend(group.members.iter().map(|(name, _)| name.as_bytes()));
    line(file, &items, None);
}

pub(super) fn line(file: &mut Vec<u8>, items: &[&[u8]], url: Option<&Label>) {
    file.extend_from_slice(&items.join(b" ".as_slice()));
    if let Some(url) = url {
        file.push(b' ');
        file.extend_from_slice(url.as_bytes());
    }
    file.push(b'\n');
}

/// A line with anything but a key ID remains an ordinary comment.
fn parse_key_id(digits: &[u8]) -> Option<Hash> {
    let mut id = [0; Hash::LEN];
    hex::decode_to_slice(digits, &mut id).ok()?;
    Some(Hash::new(id))
}
