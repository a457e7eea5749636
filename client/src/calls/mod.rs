//! The calls, one file per topic. Most are short: ask, accept the checkpoint, verify the answer, store what is trusted,
//! return.

mod access;
mod admin_records;
mod append;
mod cluster;
mod commit;
mod compare;
mod continuity;
mod covering;
mod dropped;
mod evidence;
mod failover;
mod freezes;
mod freshness;
mod get;
mod hardening;
mod health;
mod history;
mod key_proof;
mod leadership;
mod lineage;
mod log;
mod login;
mod members;
mod membership_file;
mod memos;
mod newest;
mod proofs;
mod receipts;
mod relay;
mod removal;
mod restore;
mod rotation;
mod scan;
mod signed_change;
mod subscribe;
mod system_records;
mod trail_erasures;
mod transcript;
mod unchanged;

pub use access::{
    Access, AccessChange, BackupReport, ClaimPattern, Credential, Grant, Issuer, LoginRule, Principal,
    UnnamedCaller,
};
pub use append::{Appended, EventStream};
pub use cluster::{
    ErasureStatus, Freeze, LedgerInfo, LedgerStatus, Member, RefusedPeer, SnapshotTransfer, Status, Trouble,
    WitnessStatus,
};
pub use continuity::{Continuity, Loss, Seen};
pub use failover::Failover;
pub use freezes::FreezeChange;
pub use health::{ClusterHealth, NodeHealth, NodeState};
pub use history::{History, HistoryPage};
pub use key_proof::KeyProof;
pub use leadership::Deposition;
pub use lineage::{Continuation, Lineage, LineageLedger};
pub use login::Login;
pub use members::{Admin, Frozen, InvitationInfo, Invited, MemberInfo, Members, MovedNode, PeerAddress};
pub use relay::{Relay, RelayTarget};
pub use rotation::Rotation;
pub use scan::{Scan, ScanPage};
pub use subscribe::Subscription;
pub use transcript::Transcript;
