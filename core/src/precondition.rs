//! Preconditions of a transaction.
//!
//! Clients build this type, authors sign it and replicas evaluate it. It has two encodings, which can also hold malformed
//! values: `quorate.v1.Precondition` on the wire, and `quorate_ledger::block::Precondition` in a block.
//!
//! # Adding a precondition
//!
//! Add a variant here. The compiler then leads to these places:
//!
//! | place | what to add |
//! |---|---|
//! | `core/src/authorship.rs` | its number in the digest that an author signs |
//! | `proto/src/convert/precondition.rs` | both directions of the wire encoding, after a new field of `Precondition.condition` in `proto/proto/quorate/v1/ledger.proto` |
//! | `ledger/src/block.rs` | both directions of the block encoding, with a new tag in `Condition` and in the `tags` of the field that holds it |
//! | `ledger/src/judge.rs` | its evaluation in `precondition_holds`; more facts about a key go into `Newest` and `outcome::KeyState` |
//! | `ledger/tests/ledger/support/model.rs` | its evaluation in the independent model |
//!
//! The compiler does not find these:
//!
//! | place | what to add |
//! |---|---|
//! | `ledger/src/features.rs` | an entry in `Features::KNOWN`. Without it, a replica of an older release skips the unknown tag, rejects the request as malformed, and diverges |
//! | `ledger/src/judge.rs` | the message in `check_precondition`, if some values are malformed |
//! | `cli/src/args/write.rs` | the option `--if-…` |
//! | `gateway/src/api/writes.rs`, `gateway/openapi.yaml` | the field of the JSON API |
//! | `client/python/src/transaction.rs`, `client/python/python/quorate/_transaction.py` | the method `require_…` |
//! | `client/go/write.go`, `client/go/internal/formats/request.go` | the function and its signed number; regenerate `client/go/quoratev1` |
//! | `ledger/tests/ledger/histories.rs`, `tests/tests/signing_keys.rs` | random and signed requests that use it |
//! | `docs/reference/formats.md` | the block encoding, and the digest of a signed request |

use prost::bytes::Bytes;

use crate::position::{LogIndex, Revision};

/// A condition for a transaction to be committed. The cluster checks it right before it executes the transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Precondition {
    /// The key has a value.
    Exists(Bytes),
    /// The key has no value: it was never written, was deleted, or has expired.
    Absent(Bytes),
    /// The newest write of the key has this revision. `None` means that the key was never written.
    RevisionEquals(Bytes, Option<Revision>),
    /// The key has not been written after this log index.
    NotModifiedAfter(Bytes, LogIndex),
}

impl Precondition {
    /// The key that the condition is about.
    #[must_use]
    pub const fn key(&self) -> &Bytes {
        match self {
            Self::Exists(key)
            | Self::Absent(key)
            | Self::RevisionEquals(key, _)
            | Self::NotModifiedAfter(key, _) => key,
        }
    }

    /// [`Self::RevisionEquals`] for a revision as it is encoded: 0 means that the key was never written.
    #[must_use]
    pub fn at_revision(key: impl Into<Bytes>, revision: u64) -> Self {
        Self::RevisionEquals(key.into(), (revision != 0).then_some(Revision::new(revision)))
    }
}
