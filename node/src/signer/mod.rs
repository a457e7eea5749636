//! The signer: cosigns, with this node's own key, what this node computed itself.
//!
//! The checkpoints that a block makes are cosigned after the block was applied here, with the root computed
//! here (docs/security.md, "Rules of a replica"). Before a signature leaves this module, the statement that it signs is
//! durable: the last size, root and time per ledger go through the log store's group sync and its floor. So after any
//! crash this node still knows what it signed, and never signs two roots for one size, nor a smaller size at a later
//! time.
//!
//! The members of the cluster exchange their cosignatures, and each counts them. Once a majority has signed the root
//! that was computed here, the checkpoint is *certified*, and whoever waits for it is told. A majority over another
//! root means that this node is wrong: it stops ([`Health`](crate::health::Health)) and keeps its files.
//!
//! | question | file |
//! |---|---|
//! | Where does a checkpoint come in, get signed and go out? | `signer` |
//! | When is a checkpoint certified? | `certification`: `is_certified` |
//! | Why is it signed up to 50 ms late? | `batching` |
//! | Which are signed only on demand? | `deferral`, `demand` |
//! | What may this node sign, and what is durable first? | `signing_guard` |
//! | Which time does a signature carry? | `signing_time` |
//! | What if the key is in another process, and slow or away? | `external_key`, `backlog` |
//! | Who has cosigned which checkpoint, and who lied? | `cosignatures` |
//! | When is a checkpoint signed again, and for whom? | `renewal` |
//! | How do cosignatures reach the other nodes and the disk? | `peer_cosignatures` |
//! | Who is asked for those that do not arrive, and how often? | `missing_cosignatures` |
//! | How does a call get those of one checkpoint? | `old_cosignatures` |
//! | How is a change of members certified across restarts? | `epoch_change` |
//! | What have outside witnesses cosigned? | `witness_cosignatures` |
//! | How does a request wait for its certificate? | `waiting`, `waiters` |
//! | What is left of a dropped ledger? | `dropped` |
//! | Is a received snapshot to be believed? | `snapshot_signers` |

mod backlog;
mod batching;
mod certification;
mod cosignatures;
mod deferral;
mod demand;
mod dropped;
mod epoch_change;
mod external_key;
mod missing_cosignatures;
mod old_cosignatures;
mod peer_cosignatures;
mod renewal;
#[expect(clippy::module_inception, reason = "the signer itself is looked for under its own name")]
mod signer;
mod signing_guard;
mod signing_time;
mod snapshot_signers;
#[cfg(test)]
mod tests;
mod waiters;
mod waiting;
mod witness_cosignatures;

pub(crate) use batching::on_signatures;
pub use certification::Requirement;
pub(crate) use certification::{MAX_NAMED_WITNESSES, SignedRoot};
pub use external_key::ExternalKey;
pub use signer::{Outbox, OwnKey, Signer};
pub use signing_guard::SigningFault;
pub use waiting::{CosignatureError, CosignedNote, CosignedView};
pub(crate) use witness_cosignatures::WitnessDemand;
