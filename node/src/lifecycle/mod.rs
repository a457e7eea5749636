//! Starting a node, taking part in the cluster, stopping.
//!
//! | file | what it does |
//! |---|---|
//! | `run` | from a configuration to a node that serves, and to its end |
//! | `open`, `ports` | opens keys, stores and ports; whatever is wrong with them is found here, and missing keys and certificates are awaited |
//! | `directories`, `empty_directory` | whether a node with an empty data directory may take part |
//! | `peer_port` | answers other nodes, before and after this one takes part |
//! | `node` | the parts of a running node, in the order in which they start |
//! | `bootstrap` | founds a cluster: its first block and first transaction |
//! | `watchdog` | checks this node's progress, and compares it with the others; confirms the signing time against the clocks of the other voters |
//! | `handover`, `succession` | transfers leadership when this node is degraded or stops; to whom, and how often |
//! | `servers` | runs and stops the servers, also those of a node that does not take part and says why |
//! | `equivocation` | after a divergence: whether a leader signed two blocks for one position |
//!
//! The order matters. Anything wrong with the configuration, keys, certificates, ports and directories is
//! found before Raft starts, because a running node votes. The signer starts before consensus, so that it
//! sees every checkpoint in order. Clients are served last. Other nodes are answered from the beginning, but
//! at first only whether they may take part: a node with an empty data directory asks that before it starts
//! Raft, because the directory may be a new one in place of a lost one.
//!
//! A fault (a diverged state, a damaged store) stops consensus, signing and serving. The process keeps its
//! files, and stays up to report the fault in `Status` and `/readyz` until it is stopped. Damage found at the
//! start, such as a log that ends before a position that was promised, is such a fault, and so is a missing key or
//! certificate. A wrong configuration, another node's directory or a port in use ends the process instead.

mod bootstrap;
mod directories;
mod empty_directory;
mod equivocation;
mod error;
mod handover;
mod node;
mod open;
mod peer_port;
mod ports;
mod run;
mod servers;
mod succession;
mod watchdog;

pub use directories::DirectoryRecordError;
pub use empty_directory::EmptyDirectoryError;
pub use error::RunError;
pub use open::{OpenError, check_keys};
pub use ports::Running;
pub(crate) use run::prepare_directory;
pub use run::{run, run_observed};
