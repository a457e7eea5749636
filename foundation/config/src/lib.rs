//! The files that define a cluster and its nodes. Nothing here opens a data directory or a connection.
//!
//! * [`NodeConfig`]: the configuration of one node
//! * [`cluster`]: the cluster file, which is the same on every node; [`addresses`]: where nodes have moved since
//! * [`provision`]: creates the keys, certificates and configuration of a new cluster; [`layout`]: their paths
//! * [`existing`]: checks whether such files were created earlier
//! * [`invitation`]: what a new node needs to join
//! * [`renew`], [`check`]: renew and check certificates

pub mod addresses;
pub mod check;
pub mod cluster;
pub mod console;
pub mod existing;
pub mod invitation;
pub mod layout;
pub mod provision;
pub mod renew;

mod continuation;
mod hardening;
mod limits;
mod node;
mod quota;
mod snapshot;
mod validation;
mod witness;

pub use addresses::client_address;
pub use continuation::{Continued, ContinuedFile, ContinuedLedgerFile};
pub use hardening::{HardeningFile, InitialKeys};
pub use limits::Limits;
pub use node::{
    ConfigError, Identity, Keys, Listen, Log, LogFormat, MIN_RESERVE, NodeConfig, Raft, Scrub, Storage,
};
pub use quorate_net::tls::CertificateFiles as Tls;
pub use quota::{Quota, Quotas, SharedQuotas};
pub use snapshot::Snapshot;
pub use validation::{ValidationError, nearest};
pub use witness::{WitnessError, WitnessSettings};
