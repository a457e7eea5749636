//! A policy as data: logs, witnesses, and the rule over them.

use std::collections::BTreeSet;

use getter_methods::Getters;

use crate::hash::{Hash, sha256};
use crate::key::{KeyId, OtherKey, VerifierKey};

/// Longest policy file that is read, in bytes. The policy of a backup lists up to 100,000 logs.
pub const MAX_POLICY_BYTES: usize = 32 << 20;

/// How many of those bytes may be outside `log` lines. The cost of evaluating nested groups is quadratic in their number.
pub(super) const MAX_RULE_BYTES: usize = 1 << 20;

/// A name or URL of a policy file: octets without space, tab and newline. Printing replaces what is not UTF-8;
/// [`Policy::to_bytes`] does not.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Debug, derive_more::Display)]
#[debug("{:?}", String::from_utf8_lossy(_0))]
#[display("{}", String::from_utf8_lossy(_0))]
pub struct Label(Vec<u8>);

impl Label {
    pub(super) fn new(octets: &[u8]) -> Self {
        Self(octets.to_vec())
    }

    /// The octets.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// A log of a policy.
#[derive(Debug, Clone, PartialEq, Eq, Getters)]
pub struct Log {
    /// Its key; the name of the key is the log's origin.
    pub(super) key: VerifierKey,
    /// Where it can be read, if the file says so.
    pub(super) url: Option<Label>,
}

/// A cosigner of a policy: a replica or an outside witness.
#[derive(Debug, Clone, PartialEq, Eq, Getters)]
pub struct Witness {
    /// The name in the file. It means nothing elsewhere.
    pub(super) name: Label,
    /// Its key.
    pub(super) key: VerifierKey,
    /// Where it can be reached, if the file says so.
    pub(super) url: Option<Label>,
}

/// A log or witness of a policy with a key of another signature type than Ed25519.
///
/// A file that names them is read like any other, because others may verify them. ML-DSA-44 witnesses count here, too.
/// A log or witness of an unknown type has never signed, as far as this policy is concerned.
#[derive(Debug, Clone, PartialEq, Eq, Getters)]
pub struct OtherSigner {
    /// The name in the file; empty for a log. It means nothing elsewhere.
    pub(super) name: Label,
    /// Its key.
    pub(super) key: OtherKey,
    /// Where it can be reached, if the file says so.
    pub(super) url: Option<Label>,
}

impl OtherSigner {
    /// The name, and why it never signs if that is so.
    pub(super) fn described(&self) -> String {
        match self.key.is_supported() {
            true => self.name.to_string(),
            false => format!(
                "{} (its signature type 0x{:02x} cannot be verified here)",
                self.name,
                self.key.type_byte()
            ),
        }
    }
}

/// What a group or the quorum refers to, by its position in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Member {
    Witness(usize),
    /// One of [`Policy::other_witnesses`].
    Other(usize),
    Group(usize),
}

/// At least `threshold` of the members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) name: Label,
    /// 1 to the number of members.
    pub(super) threshold: usize,
    pub(super) members: Vec<(Label, Member)>,
}

/// The groups in the order of the file, so that members come before their group, and what the quorum line
/// names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Quorum {
    pub(super) groups: Vec<Group>,
    /// `None` for `quorum none`.
    pub(super) rule: Option<(Label, Member)>,
}

impl Quorum {
    /// Computes a value for the rule from the values of its witnesses, upwards through the groups. Every name
    /// is a member at most once, so the rule is a tree and no witness is counted twice. `None` if the quorum is
    /// `none`.
    pub(super) fn fold<T: Clone>(
        &self,
        witness: impl Fn(Member) -> T,
        group: impl Fn(usize, Vec<T>) -> T,
    ) -> Option<T> {
        let mut groups: Vec<T> = Vec::with_capacity(self.groups.len());
        for one in &self.groups {
            let members = one.members.iter().filter_map(|(_, member)| match member {
                Member::Witness(_) | Member::Other(_) => Some(witness(*member)),
                Member::Group(index) => groups.get(*index).cloned(),
            });
            let value = group(one.threshold, members.collect());
            groups.push(value);
        }
        match &self.rule {
            None => None,
            Some((_, Member::Group(index))) => groups.get(*index).cloned(),
            Some((_, member)) => Some(witness(*member)),
        }
    }
}

/// A trust policy that can be met, and whose keys are all different. Prints as a policy file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    pub(super) logs: Vec<Log>,
    pub(super) witnesses: Vec<Witness>,
    pub(super) other_logs: Vec<OtherSigner>,
    pub(super) other_witnesses: Vec<OtherSigner>,
    pub(super) quorum: Quorum,
    pub(super) administrators: BTreeSet<Hash>,
    /// The keys of all logs and witnesses, in this order: what a note is opened with.
    pub(super) keys: Vec<VerifierKey>,
    /// The positions in `keys`, sorted by the name of the key and then by its id.
    pub(super) by_name: Vec<usize>,
}

impl Policy {
    /// The logs; a checkpoint must be of one of them and signed by it.
    #[must_use]
    pub fn logs(&self) -> &[Log] {
        &self.logs
    }

    /// The log with this origin; the first one if there are several keys for it.
    #[must_use]
    pub fn log(&self, origin: &str) -> Option<&Log> {
        let name_at = |position: &usize| self.keys.get(*position).map(VerifierKey::name);
        let first = self.by_name.partition_point(|position| name_at(position) < Some(origin));
        let named = self.by_name.iter().skip(first).take_while(|position| name_at(position) == Some(origin));
        self.logs.get(*named.min()?)
    }

    /// The position in `keys` of the key with this name and id.
    pub(super) fn position_of(&self, name: &str, id: KeyId) -> Option<usize> {
        let label_at = |position: &usize| self.keys.get(*position).map(|key| (key.name(), key.id()));
        let found = self.by_name.binary_search_by_key(&Some((name, id)), label_at).ok()?;
        self.by_name.get(found).copied()
    }

    /// All witnesses of the file with Ed25519 keys, whether or not the quorum counts them. The rest are
    /// [`Policy::other_witnesses`].
    #[must_use]
    pub fn witnesses(&self) -> &[Witness] {
        &self.witnesses
    }

    /// The witnesses whose keys have another signature type, in the order of the file.
    #[must_use]
    pub fn other_witnesses(&self) -> &[OtherSigner] {
        &self.other_witnesses
    }

    /// The witness with this public key, whatever the key's name.
    #[must_use]
    pub fn witness(&self, key: &VerifierKey) -> Option<&Witness> {
        self.witnesses.iter().find(|witness| witness.key.same_key(key))
    }

    /// The keys of all logs and witnesses, to open a note without asking for a quorum.
    #[must_use]
    pub fn keys(&self) -> &[VerifierKey] {
        &self.keys
    }

    /// The [IDs](crate::system::access::credential_id) of the administrators' keys. Their signature lets a client
    /// [follow to a weaker set of replicas](crate::system::epochs).
    #[must_use]
    pub const fn administrators(&self) -> &BTreeSet<Hash> {
        &self.administrators
    }

    /// The same policy with exactly these administrators.
    #[must_use]
    pub fn with_administrators(&self, key_ids: impl IntoIterator<Item = Hash>) -> Self {
        Self { administrators: key_ids.into_iter().collect(), ..self.clone() }
    }

    /// SHA-256 of the printed policy, short enough to compare by voice. Comments, administrators and spacing do not
    /// count; the order of the lines does.
    #[must_use]
    pub fn fingerprint(&self) -> Hash {
        sha256(&[&self.with_administrators([]).to_bytes()])
    }
}
