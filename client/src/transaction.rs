//! Building a transaction.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::answer::SentOperation;
use quorate_core::authorship::WriteDigest;
use quorate_core::batch::Nonce;
use quorate_core::entry::{MAX_IDEMPOTENCY_KEY, MAX_KEY_LEN, MAX_OPS, Salt};
use quorate_core::mark::Mark;
use quorate_core::position::{Micros, Revision};
use quorate_core::precondition::Precondition;
use quorate_core::seal::{AMENDMENT, seal_key};
use quorate_proto::v1;

use crate::error::Error;
use crate::random;

/// The name of the entry in [`PutOptions::attributes`] that stands for the mark of an amendment, and is not sent as an attribute. A
/// new field would break the callers that construct the options with a struct expression.
const AMENDMENT_ATTRIBUTE: &str = "\0amendment";
/// The names of the entries that stand for a [`Mark`] in the same way.
const MARK_ATTRIBUTES: [(Mark, &str); 2] = [(Mark::Approval, "\0approval"), (Mark::Lift, "\0lift")];

/// Writes to keys of one ledger that are executed together or not at all. Committed by
/// [`Ledger::commit`](crate::Ledger::commit).
///
/// It can write each key once. If it has no idempotency key, the client generates one when it is committed. Set your
/// own to be able to repeat the request from another process.
#[derive(Clone, Default, derive_more::Debug)]
#[must_use]
// Shows only the number of writes: values do not belong in log files.
#[debug("Transaction {{ writes: {}, .. }}", writes.len())]
pub struct Transaction {
    pub(crate) writes: Vec<Write>,
    pub(crate) preconditions: Vec<Precondition>,
    pub(crate) idempotency_key: Option<Vec<u8>>,
    pub(crate) not_after: Option<Micros>,
    pub(crate) wait: Wait,
    pub(crate) timeout: Option<Duration>,
    pub(crate) min_cosigners: Option<u32>,
}

/// One write. The salt is part of the value's digest, so that nobody can guess an erased value from it.
#[derive(Clone)]
pub(crate) enum Write {
    Put { key: Bytes, value: Bytes, options: PutOptions, salt: Option<Salt> },
    Delete { key: Bytes },
    Erase { key: Bytes, revision: Revision },
}

/// Options for writing a value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct PutOptions {
    /// The media type, such as `application/json`.
    pub content_type: Option<String>,
    /// Attributes of the caller's choice, as names and values, in order.
    pub attributes: Vec<(String, String)>,
    /// When the value expires: from then on the key reads as absent.
    pub expires_at: Option<Micros>,
}

/// How long a commit waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Wait {
    /// Until the transaction is covered by the cosignatures that the policy requires. The answer is proven.
    #[default]
    Certified,
    /// Until a majority has it on disk and the leader has applied it. The answer is not proven.
    Committed,
}

impl Transaction {
    /// An empty transaction.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a key to a value.
    pub fn put(self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.put_with(key, value, PutOptions::default())
    }

    /// Sets a key to a value with attributes, or with a time when it expires.
    pub fn put_with(mut self, key: impl Into<Bytes>, value: impl Into<Bytes>, options: PutOptions) -> Self {
        self.writes.push(Write::Put { key: key.into(), value: value.into(), options, salt: None });
        self
    }

    /// Deletes a key, which must have been written before. Its history remains.
    pub fn delete(mut self, key: impl Into<Bytes>) -> Self {
        self.writes.push(Write::Delete { key: key.into() });
        self
    }

    /// [Seals](quorate_core::seal) a key, by writing an empty value under its seal key. The role `builder` can then no longer
    /// change it, and a hardened cluster requires a signature to replace or delete it.
    pub fn seal(self, key: impl AsRef<[u8]>) -> Self {
        self.put(seal_key(key.as_ref()), Bytes::new())
    }

    /// Deletes the seal of a key, which requires the role `notary`. As with any delete, the transaction is rejected if the seal does not exist.
    pub fn unseal(self, key: impl AsRef<[u8]>) -> Self {
        self.delete(seal_key(key.as_ref()))
    }

    /// Writes a value under a key that one of Quorate's own applications has reserved.
    pub fn put_reserved(self, key: quorate_keys::Key, value: impl Into<Bytes>, options: PutOptions) -> Self {
        self.put_with(key, value, options)
    }

    /// Destroys the value that this revision of a key wrote, with its attributes and salt, on every node and permanently.
    /// The key keeps its newest revision; lengths, times, digests and all proofs stay. For operators.
    ///
    /// The answer says that it is decided. Each node then removes the bytes from its disk: [`Status`](crate::Status) has
    /// how many erased values it still holds.
    pub fn erase(mut self, key: impl Into<Bytes>, revision: Revision) -> Self {
        self.writes.push(Write::Erase { key: key.into(), revision });
        self
    }

    /// Adds a condition. If it does not hold, nothing is written.
    pub fn precondition(mut self, precondition: Precondition) -> Self {
        self.preconditions.push(precondition);
        self
    }

    /// Sets the idempotency key, 1 to 64 bytes. Repeating a request with the same key returns the first answer.
    pub fn idempotency_key(mut self, key: impl Into<Vec<u8>>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Sets the time after which the cluster neither executes the request nor recognises a repetition. At most 15
    /// minutes from now.
    pub const fn not_after(mut self, time: Micros) -> Self {
        self.not_after = Some(time);
        self
    }

    /// Sets how long the commit waits.
    pub const fn wait(mut self, wait: Wait) -> Self {
        self.wait = wait;
        self
    }

    /// Sets how long the call may take, with all its attempts.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Requires the checkpoint to be cosigned by this many replicas, if the policy does not require more anyway.
    pub const fn min_cosigners(mut self, count: u32) -> Self {
        self.min_cosigners = Some(count);
        self
    }

    /// The number of writes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.writes.len()
    }

    /// Whether there are no writes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Whether it erases a value.
    pub(crate) fn erases(&self) -> bool {
        self.writes.iter().any(|write| matches!(write, Write::Erase { .. }))
    }

    /// Generates the salts, and returns the idempotency key and the nonce of the signature. They have to be the same when the
    /// request is sent again.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] for a transaction that no server would accept; [`Error::Config`] without random
    /// numbers.
    pub(crate) fn prepare(&mut self) -> Result<(Vec<u8>, Nonce), Error> {
        self.check()?;
        let unsalted: Vec<&mut Option<Salt>> =
            self.writes.iter_mut().filter_map(Write::missing_salt).collect();
        let (mut drawn, key) = random::salts_and_key(unsalted.len() + 1)?;
        let nonce = drawn.remove(unsalted.len());
        unsalted.into_iter().zip(drawn).for_each(|(salt, drawn)| *salt = Some(drawn));
        Ok((self.idempotency_key.clone().unwrap_or(key), nonce))
    }

    fn check(&self) -> Result<(), Error> {
        if self.writes.is_empty() || self.writes.len() > MAX_OPS {
            let message = format!("a transaction must have 1 to {MAX_OPS} writes, not {}", self.writes.len());
            return Err(Error::invalid("writes", message));
        }
        self.check_keys()?;
        for (place, precondition) in self.preconditions.iter().enumerate() {
            check_key(|| format!("preconditions[{place}].key"), precondition.key())?;
        }
        match self.idempotency_key.as_ref().map(Vec::len) {
            Some(len) if !(1..=MAX_IDEMPOTENCY_KEY).contains(&len) => {
                let message = format!("it must have 1 to {MAX_IDEMPOTENCY_KEY} bytes, not {len}");
                Err(Error::invalid("idempotency_key", message))
            }
            _ => Ok(()),
        }
    }

    /// Checks that no key is invalid or written twice.
    fn check_keys(&self) -> Result<(), Error> {
        let field = |place: usize| {
            let kind = match self.writes.get(place) {
                Some(Write::Delete { .. }) => "delete",
                Some(Write::Erase { .. }) => "erase",
                _ => "put",
            };
            format!("writes[{place}].{kind}.key")
        };
        let mut keys: Vec<(&Bytes, usize)> = Vec::with_capacity(self.writes.len());
        for (place, write) in self.writes.iter().enumerate() {
            let (Write::Put { key, .. } | Write::Delete { key } | Write::Erase { key, .. }) = write;
            check_key(|| field(place), key)?;
            keys.push((key, place));
        }
        keys.sort_unstable();
        let again = keys.windows(2).filter(|pair| pair[0].0 == pair[1].0).map(|pair| pair[1].1);
        match again.min() {
            Some(place) => {
                Err(Error::invalid(field(place), "the key is already written by this transaction"))
            }
            None => Ok(()),
        }
    }

    pub(crate) fn writes_to_wire(&self) -> Vec<v1::Write> {
        self.writes.iter().map(Write::to_wire).collect()
    }

    pub(crate) fn preconditions_to_wire(&self) -> Vec<v1::Precondition> {
        self.preconditions.iter().cloned().map(Into::into).collect()
    }
}

impl PutOptions {
    /// No options.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the media type, such as `application/json`.
    pub fn content_type(mut self, media_type: impl Into<String>) -> Self {
        self.content_type = Some(media_type.into());
        self
    }

    /// Adds an attribute of the caller's choice.
    pub fn attribute(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.attributes.push((name.into(), value.into()));
        self
    }

    /// Sets when the value expires: from then on the key reads as absent.
    pub const fn expires_at(mut self, time: Micros) -> Self {
        self.expires_at = Some(time);
        self
    }

    /// Marks the put as an [amendment](quorate_core::seal): readers must not let it cancel what earlier writes of the key stated.
    /// This is the only way in which the role `builder` can write a key again.
    pub fn amendment(self) -> Self {
        if self.is_amendment() { self } else { self.attribute(AMENDMENT_ATTRIBUTE, "") }
    }

    /// [Marks](quorate_core::mark) the put, replacing any earlier mark. An approval requires the role `builder` or `notary`, and a lift
    /// the role `notary`; otherwise the commit fails with [`Error::is_sealed`].
    pub fn mark(mut self, mark: Mark) -> Self {
        self.attributes.retain(|(name, _)| mark_named(name).is_none());
        let entry = MARK_ATTRIBUTES.into_iter().filter(|(own, _)| *own == mark);
        self.attributes.extend(entry.map(|(_, name)| (name.to_owned(), String::new())));
        self
    }

    fn is_amendment(&self) -> bool {
        self.attributes.iter().any(|(name, _)| name == AMENDMENT_ATTRIBUTE)
    }

    /// The encoded attributes, which are part of the value's digest. Empty without any.
    pub(crate) fn encoded(&self) -> Vec<u8> {
        let attribute =
            |(name, value): &(String, String)| v1::Attribute { name: name.clone(), value: value.clone() };
        let named = self
            .attributes
            .iter()
            .filter(|(name, _)| name != AMENDMENT_ATTRIBUTE && mark_named(name).is_none());
        let message = v1::ValueAttributes {
            content_type: self.content_type.clone().unwrap_or_default(),
            attributes: named.map(attribute).collect(),
        };
        let mut encoded = message.encode_to_vec();
        if let Some(mark) = self.attributes.iter().find_map(|(name, _)| mark_named(name)) {
            encoded.extend_from_slice(&mark.bytes());
        }
        if self.is_amendment() {
            encoded.extend_from_slice(&AMENDMENT);
        }
        encoded
    }
}

/// The mark that an entry of [`PutOptions::attributes`] with this name stands for.
fn mark_named(name: &str) -> Option<Mark> {
    MARK_ATTRIBUTES.into_iter().find_map(|(mark, own)| (own == name).then_some(mark))
}

impl Write {
    /// The salt, if it still has to be generated.
    fn missing_salt(&mut self) -> Option<&mut Option<Salt>> {
        match self {
            Self::Put { salt, .. } if salt.is_none() => Some(salt),
            Self::Put { .. } | Self::Delete { .. } | Self::Erase { .. } => None,
        }
    }

    /// What an author signs of it, once it has its salt.
    pub(crate) fn signed(&self) -> WriteDigest {
        match self {
            Self::Put { key, value, options, salt } => {
                let expires_at = options.expires_at.map_or(0, Micros::get);
                WriteDigest::put(key, &salt.unwrap_or_default(), &options.encoded(), value, expires_at)
            }
            Self::Delete { key } => WriteDigest::delete(key),
            Self::Erase { key, revision } => WriteDigest::erase(key, revision.get()),
        }
    }

    fn to_wire(&self) -> v1::Write {
        let write = match self {
            Self::Put { key, value, options, salt } => v1::write::Write::Put(v1::Put {
                key: key.clone(),
                value: value.clone(),
                attributes: options.encoded().into(),
                expires_at: options.expires_at.map_or(0, Micros::get),
                salt: salt.map(|salt| Bytes::copy_from_slice(&salt)).unwrap_or_default(),
            }),
            Self::Delete { key } => v1::write::Write::Delete(v1::Delete { key: key.clone() }),
            Self::Erase { key, revision } => {
                v1::write::Write::Erase(v1::Erase { key: key.clone(), revision: revision.get() })
            }
        };
        v1::Write { write: Some(write) }
    }
}

/// The writes as they were sent, to be compared with the answer. `salts` take the place of those that were sent.
pub(crate) fn sent_operations<'a>(
    writes: &'a [Write],
    attributes: &'a [Vec<u8>],
    salts: &[Option<Salt>],
) -> Vec<SentOperation<'a>> {
    let salts = salts.iter().copied().chain(std::iter::repeat(None));
    let each = writes.iter().zip(attributes).zip(salts);
    each.map(|((write, attributes), other_salt)| match write {
        Write::Put { key, value, options, salt } => SentOperation::Put {
            key,
            value,
            attributes,
            salt: other_salt.or(*salt),
            expires_at: options.expires_at,
        },
        Write::Delete { key } => SentOperation::Delete { key },
        Write::Erase { key, revision } => SentOperation::Erase { key, revision: *revision },
    })
    .collect()
}

/// The encoded attributes of each write.
pub(crate) fn encoded_attributes(writes: &[Write]) -> Vec<Vec<u8>> {
    let attributes = writes.iter().map(|write| match write {
        Write::Put { options, .. } => options.encoded(),
        Write::Delete { .. } | Write::Erase { .. } => Vec::new(),
    });
    attributes.collect()
}

/// Checks the length of a key. `field` names it in the error.
pub(crate) fn check_key<F: Into<String>>(field: impl FnOnce() -> F, key: &[u8]) -> Result<(), Error> {
    if (1..=MAX_KEY_LEN).contains(&key.len()) {
        return Ok(());
    }
    Err(Error::invalid(field(), format!("a key must have 1 to {MAX_KEY_LEN} bytes, not {}", key.len())))
}
