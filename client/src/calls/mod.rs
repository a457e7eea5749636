//! The calls, one file per topic. Most are short: ask, accept the checkpoint, verify the answer, store what is trusted,
//! return.

mod access;
mod append;
mod cluster;
mod commit;
mod compare;
mod dropped;
mod get;
mod health;
mod history;
mod ledger_info;
mod lineage;
mod log;
mod login;
mod members;
mod proofs;
mod read_ahead;
mod receipts;
mod relay;
mod scan;
mod subscribe;

pub use access::{
    Access, AccessChange, BackupReport, ClaimPattern, Credential, Grant, Issuer, LoginRule, Principal,
    UnnamedCaller,
};
pub use append::{Appended, EventStream};
pub use cluster::{
    ErasureStatus, Freeze, LedgerInfo, LedgerStatus, Member, RefusedPeer, SnapshotTransfer, Status,
    WitnessStatus,
};
pub use health::{ClusterHealth, NodeHealth, NodeState};
pub use history::{History, HistoryPage};
pub use lineage::{Continuation, Lineage, LineageLedger};
pub use login::Login;
pub use members::{Admin, Frozen, InvitationInfo, Invited, MemberInfo, Members, MovedNode, PeerAddress};
pub use relay::{Relay, RelayTarget};
pub use scan::{Scan, ScanPage};
pub use subscribe::Subscription;
