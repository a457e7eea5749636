//! The configuration of a node, and the cluster file, which is the same on every node.

pub mod addresses;
pub mod cluster;
pub mod console;
mod limits;
mod node;
mod quota;

pub use limits::Limits;
pub use node::{
    ConfigError, Identity, Keys, Listen, Log, LogFormat, NodeConfig, Raft, Scrub, Snapshot, Storage, Tls,
};
pub use quota::{Quota, Quotas, SharedQuotas};
