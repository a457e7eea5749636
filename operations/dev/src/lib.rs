//! A cluster on this machine, as `quorate dev` runs it.
//!
//! Contract: real nodes, each a process with its own disk, keys, certificates and ports, started as
//! `quorate server --config` would start it on a server. They end with this process, however it ends: each holds the
//! end of a pipe. Data, keys and ports are kept, so that the next start continues; `--fresh` starts from nothing. A node
//! that dies is reported and restarted after a pause, as a supervisor would do: people want to see here what its death and its
//! return do to the cluster. A node that keeps dying soon after its start is given up; one that was asked to stop stays
//! stopped.
//!
//! ```text
//! DIR/dev.lock     held while the cluster runs: one `quorate dev` per folder
//! DIR/authority/   DIR/client/   DIR/node-N/    as `quorate init` makes them
//! DIR/node-N/quorate.log                        the log of the node
//! DIR/dev-log/     the key and the client files of the Sigstore log
//! DIR/trust/       the trust store of the context `dev`
//! ```

mod context;
mod error;
mod folder;
mod node;
mod ports;
mod supervisor;

pub use context::{Written, context_of, write_context};
pub use error::DevError;
pub use folder::{Folder, NewCluster, SIGSTORE};
pub use node::DevNode;
pub use supervisor::{Ended, Event, Next, Supervisor};
