//! Who had which signing key when, by the history of `_system`, and what follows for a transaction. Pure.

use std::collections::BTreeMap;

use quorate_core::authorship::Signer;
use quorate_core::entry::MAX_NOT_AFTER;
use quorate_core::hash::Hash;
use quorate_core::name::ClusterId;
use quorate_core::position::Micros;
use quorate_core::system::access::CredentialRecord;

use crate::authored::AuthoredTransaction;

/// Only their times order the transactions of two ledgers, and these come from the clocks of different leaders. So near a change
/// of keys both sides of it are accepted, for so many microseconds. The replicas know the order, and judge exactly.
pub(crate) const LEEWAY: u64 = MAX_NOT_AFTER.get();

/// The authorship of a transaction cannot be verified.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AuthorError {
    #[error("it is signed by the key {key}, which {} did not have then", author.escape_debug())]
    WrongKey { author: String, key: Hash },
    #[error("{} had a signing key, and this transaction in its name is not signed", author.escape_debug())]
    Unsigned { author: String },
}

/// The signing keys of all times.
#[derive(Debug, Default)]
pub(crate) struct SigningKeys {
    /// By principal.
    spans: BTreeMap<String, Vec<Span>>,
    /// Whose the keys are that still count.
    owners: BTreeMap<Hash, String>,
}

/// The time in which one document of a signing key was in force.
#[derive(Debug)]
struct Span {
    id: Hash,
    record: CredentialRecord,
    from: u64,
    until: u64,
}

impl Span {
    fn demands_signature_at(&self, time: u64) -> bool {
        self.from.saturating_add(LEEWAY) < time && time < self.until.saturating_sub(LEEWAY)
    }

    fn allows(&self, signer: &Signer, time: u64) -> bool {
        let cluster = ClusterId::try_from(&*self.record.cluster_id);
        self.id == signer.key_id()
            && cluster.is_ok_and(|cluster| signer.origin().cluster().has_id(&cluster))
            && (self.from.saturating_sub(LEEWAY)..=self.until.saturating_add(LEEWAY)).contains(&time)
            && (self.record.expires_at == 0 || time < self.record.expires_at)
    }
}

impl SigningKeys {
    /// Whether there never was one.
    pub(crate) fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Notes the next document of a credential.
    pub(crate) fn put(&mut self, record: CredentialRecord, time: Micros) {
        let id = record.id();
        let before = self.owners.remove(&id).and_then(|owner| self.spans.get_mut(&owner));
        if let Some(span) = before.and_then(|spans| spans.iter_mut().rfind(|span| span.id == id)) {
            span.until = time.get();
        }
        if record.demands_signatures() {
            self.owners.insert(id, record.principal.clone());
            let spans = self.spans.entry(record.principal.clone()).or_default();
            spans.push(Span { id, record, from: time.get(), until: u64::MAX });
        }
    }

    /// Another cluster continues the history from this time on, and accepts none of the keys.
    pub(crate) fn end_all(&mut self, time: Micros) {
        self.owners.clear();
        self.spans.values_mut().flatten().for_each(|span| span.until = span.until.min(time.get()));
    }

    /// Whether a transaction is signed; or what is wrong with it.
    pub(crate) fn judge(&self, transaction: &AuthoredTransaction<'_>) -> Result<bool, AuthorError> {
        let (author, time) = (&transaction.author, transaction.time());
        let mut spans = self.spans.get(author).into_iter().flatten().rev();
        match &transaction.signer {
            Some(signer) if spans.any(|span| span.allows(signer, time)) => Ok(true),
            Some(signer) => Err(AuthorError::WrongKey { author: author.clone(), key: signer.key_id() }),
            None if spans.any(|span| span.demands_signature_at(time)) => {
                Err(AuthorError::Unsigned { author: author.clone() })
            }
            None => Ok(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_client::LogLeaf;
    use quorate_core::answer::Meta;
    use quorate_core::authorship::{AuthorKey, SignedMeta, Statement, WriteDigest, hash_preconditions};
    use quorate_core::entry::{OpKind, Operation, TransactionLeaf, meta_digest, ops_root};
    use quorate_core::name::{ClusterOrigin, LedgerName};
    use quorate_core::position::{LogIndex, Revision};
    use quorate_core::system::access::ed25519_key;

    use super::*;

    const HOUR: u64 = 3_600_000_000;
    const CLUSTER: ClusterId = ClusterId::new([7; 16]);

    fn ledger() -> LedgerName {
        LedgerName::new("builds").unwrap()
    }

    fn judge(keys: &SigningKeys, entry: &LogLeaf, meta: Option<&Meta>) -> Result<bool, String> {
        let transaction =
            AuthoredTransaction::read(&ledger(), entry, meta).map_err(|error| error.to_string())?;
        keys.judge(&transaction.unwrap()).map_err(|error| error.to_string())
    }

    fn key_of_ci(seed: u8) -> CredentialRecord {
        CredentialRecord {
            cluster_id: CLUSTER.as_bytes().to_vec().into(),
            principal: "ci".to_owned(),
            public_key: AuthorKey::from_seed(&[seed; 32]).public_key().into(),
            signs: true,
            ..CredentialRecord::default()
        }
    }

    /// A transaction that deletes `deleted`. The key of the seed, if there is one, signed that `a` is deleted.
    fn transaction(author: &str, seed: Option<u8>, deleted: &str, time: u64) -> (LogLeaf, Meta) {
        let (time, request_id) = (Micros::new(time), Hash::new([1; 32]));
        let origin = ClusterOrigin::new("test.example/a", &CLUSTER).unwrap().ledger(&ledger());
        let (preconditions, writes) = (hash_preconditions([]), vec![WriteDigest::delete(b"a")]);
        let statement = Statement { origin, author, request_id, not_after: time, preconditions, writes };
        let meta = match seed.map(|seed| AuthorKey::from_seed(&[seed; 32])) {
            Some(key) => statement.meta(&ed25519_key(&key.public_key()).unwrap(), &key.sign(&statement)),
            None => SignedMeta { author: author.to_owned(), ..SignedMeta::default() },
        };
        let meta = Meta { salt: [2; 16], bytes: meta.encode_to_vec() };
        let operation = Operation {
            kind: OpKind::Delete,
            revision: Revision::FIRST,
            prev_index: None,
            expires_at: None,
            value_len: 0,
            value_digest: Hash::ZERO,
            key: deleted.into(),
        };
        let operations = vec![operation.encode()];
        let (ops_root, meta_digest) = (ops_root(&operations), meta_digest(&meta.salt, &meta.bytes));
        let leaf = TransactionLeaf { time, not_after: time, op_count: 1, ops_root, request_id, meta_digest };
        (LogLeaf { index: LogIndex::new(1), leaf: leaf.encode().to_vec(), operations }, meta)
    }

    #[test]
    fn transactions_are_judged_by_the_keys_of_their_time() {
        let mut keys = SigningKeys::default();
        keys.put(key_of_ci(1), Micros::new(10 * HOUR));
        keys.put(CredentialRecord { revoked: true, ..key_of_ci(1) }, Micros::new(20 * HOUR));
        keys.put(CredentialRecord { expires_at: 35 * HOUR, ..key_of_ci(2) }, Micros::new(30 * HOUR));
        keys.end_all(Micros::new(40 * HOUR));
        for (author, seed, deleted, time, expected) in [
            ("ci", None, "a", 9 * HOUR, Ok(false)),
            ("ci", Some(1), "a", 9 * HOUR, Err("did not have")),
            ("ci", None, "a", 10 * HOUR + 1, Ok(false)),
            ("ci", Some(1), "a", 11 * HOUR, Ok(true)),
            ("ci", None, "a", 11 * HOUR, Err("not signed")),
            ("ci", Some(1), "b", 11 * HOUR, Err("other writes")),
            ("ci", Some(9), "a", 11 * HOUR, Err("did not have")),
            ("web", Some(1), "a", 11 * HOUR, Err("did not have")),
            ("web", None, "a", 11 * HOUR, Ok(false)),
            ("ci", Some(1), "a", 21 * HOUR, Err("did not have")),
            ("ci", None, "a", 21 * HOUR, Ok(false)),
            ("ci", Some(2), "a", 34 * HOUR, Ok(true)),
            ("ci", Some(2), "a", 35 * HOUR, Err("did not have")),
            ("ci", None, "a", 36 * HOUR, Err("not signed")),
            ("ci", None, "a", 41 * HOUR, Ok(false)),
        ] {
            let (entry, meta) = transaction(author, seed, deleted, time);
            match (judge(&keys, &entry, Some(&meta)), expected) {
                (Err(found), Err(words)) if found.contains(words) => {}
                (found, _) => {
                    assert_eq!(found, expected.map_err(str::to_owned), "{author} {seed:?} at {time}")
                }
            }
        }
    }

    #[test]
    fn a_replica_cannot_hide_a_forgery_behind_another_meta_or_other_operations() {
        let mut keys = SigningKeys::default();
        keys.put(key_of_ci(1), Micros::new(0));
        let (signed, signature) = transaction("ci", Some(1), "a", HOUR);
        let (unsigned, _) = transaction("ci", None, "a", HOUR);
        for meta in [None, Some(&signature)] {
            assert!(judge(&keys, &unsigned, meta).unwrap_err().contains("withheld"));
        }
        let forged = LogLeaf { operations: signed.operations, ..transaction("ci", Some(1), "b", HOUR).0 };
        assert!(judge(&keys, &forged, Some(&signature)).unwrap_err().contains("ops_root"));
    }
}
