//! What applying a block reads: the state of everything before the block.

use std::{collections::BTreeMap, sync::Arc};

use prost::bytes::Bytes;
use quorate_core::{
    hash::Hash,
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::{BlockHeight, Epoch, LogIndex, Micros, Revision},
    system::{dropped::DroppedLedger, hardening::SystemView, restore::RestoreRecord},
    tree::Frontier,
};

use crate::{access::Access, features::Features, registry::Registry};

/// The number of a ledger, the same in every replica's store: they are numbered in the order of birth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, derive_more::Display)]
pub struct LedgerId(pub u32);

impl LedgerId {
    /// The ledger `_system`, which every cluster begins with.
    pub const SYSTEM: Self = Self(0);
}

/// The replicated state of the cluster as a whole.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterState {
    /// `None` before the first block.
    pub origin: Option<ClusterOrigin>,
    /// Height and hash of the last applied block.
    pub last_block: Option<(BlockHeight, Hash)>,
    /// `None` before the first block.
    pub id: Option<ClusterId>,
    /// The epoch of the cosigner set in force; 0 before there is one.
    pub epoch: Epoch,
    pub registry: Arc<Registry>,
    pub settings: Settings,
    /// The id that the next new ledger gets.
    pub next_ledger: LedgerId,
    /// In a cluster that continues another, until its first transaction: the encoded [`Lineage`](crate::system::Lineage) that
    /// this transaction must write.
    pub continues: Option<Bytes>,
    /// The state of the restore or recovery that created the cluster. Until the first transaction, it is that of the previous one.
    pub restore: Option<Arc<RestoreRecord>>,
    /// The ledgers that take no transactions, each with the reason.
    pub frozen: Arc<BTreeMap<LedgerName, String>>,
    /// The frozen ledgers whose entries exist only in an archive.
    pub dropped: Arc<BTreeMap<LedgerName, Arc<DroppedLedger>>>,
    /// Who may do what.
    pub access: Access,
    /// Number of the newest [feature](crate::features) that blocks may hold; 0: none.
    pub features: u32,
}

impl ClusterState {
    /// The system records, for the rules that replicas share with clients and auditors.
    #[must_use]
    pub fn system_view<'a>(&'a self, origin: &'a ClusterOrigin) -> SystemView<'a> {
        SystemView {
            origin,
            hardening: self.access.hardening(),
            principals: self.access.principals(),
            credentials: self.access.credentials(),
            inherited_credentials: self.access.inherited_credentials(),
            revocations: self.access.revocations(),
            issuers: self.access.issuers(),
            disabled_issuers: self.access.disabled_issuers(),
            nodes: self.registry.nodes(),
            invitations: self.registry.invitations(),
        }
    }
}

/// Settings by which requests are judged: replicated in `_system`, never configured per node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// How far after a block's time `not_after` may be, microseconds.
    pub max_not_after_us: u64,
    /// Bytes.
    pub max_value_len: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self { max_not_after_us: 15 * 60 * 1_000_000, max_value_len: 4 << 20 }
    }
}

/// The newest state of a ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerHead {
    pub id: LedgerId,
    pub name: LedgerName,
    /// The right edge of its log tree: gives size and root.
    pub frontier: Frontier,
    /// The time of its last commit leaf.
    pub time: Micros,
    pub state_root: Hash,
}

/// A request that was committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownRequest {
    /// Log index of its transaction.
    pub index: LogIndex,
    /// Until then the same request gets this transaction as its answer.
    pub not_after: Micros,
}

/// Reads of the stored state before the block. A method fails only when the store does. That is a fault, which stops the node,
/// and never an outcome: unreadable is not absent.
pub trait View {
    type Error;

    fn cluster(&self) -> Result<ClusterState, Self::Error>;

    /// The features that the running program knows.
    fn features(&self) -> Features;

    /// `None`: there is no ledger of this name.
    fn ledger(&self, name: &LedgerName) -> Result<Option<Arc<LedgerHead>>, Self::Error>;

    /// The newest transaction with each of these request ids, which are in ascending order.
    fn requests(&self, ledger: LedgerId, ids: &[Hash]) -> Result<Vec<Option<KnownRequest>>, Self::Error>;

    /// The log index of a revision of a key, `None` if there is none. Used for erases.
    fn write_index(
        &self,
        ledger: LedgerId,
        key: &[u8],
        revision: Revision,
    ) -> Result<Option<LogIndex>, Self::Error>;
}

/// The state leaves that the state tree is built over: the newest write of each key ever written, in key order.
pub trait LeafSource {
    type Error;
    type Leaves<'s>: LeafCursor<Error = Self::Error>
    where
        Self: 's;

    /// Everything read through one cursor is of the same moment.
    fn leaves(&self, ledger: LedgerId) -> Result<Self::Leaves<'_>, Self::Error>;

    /// The buckets of these keys are not in memory, and are read next. A source that has a quicker way than one after the other may
    /// look the keys up in a snapshot of the tree now, which brings their buckets into memory. No result depends on it.
    fn read_ahead(&self, _ledger: LedgerId, _keys: &[Arc<[u8]>]) {}
}

/// Reads one ledger's state leaves, any number of times, so that the store prepares its reads only once.
pub trait LeafCursor {
    type Error;

    /// Calls `each` for up to `count` leaves with keys from `first` on, in key order: log index, the operation's position in its
    /// transaction if that is at hand, its fixed part ([`Operation::FIXED_LEN`](quorate_core::entry::Operation::FIXED_LEN) bytes), key.
    /// The content is not checked here: the tree's hashes do that.
    fn read(
        &mut self,
        first: &[u8],
        count: usize,
        each: impl FnMut(LogIndex, Option<u16>, &[u8], &[u8]),
    ) -> Result<(), Self::Error>;
}
