//! Trust policies: which keys count, and how many of them (c2sp.org/tlog-policy).
//!
//! Contract: only [`Policy::open`] and [`Policy::certify`] make a [`CertifiedCheckpoint`]. They check the form,
//! that the checkpoint is of a log of the policy and signed by it, every signature by a key of the policy (a
//! single bad one refuses the note), and the quorum.
//!
//! ```text
//! log <vkey> [<url>]                      the origin is the name of the vkey; type 0x01
//! witness <name> <vkey> [<url>]           a replica or an outside witness; type 0x04, or 0x06
//! group <name> <k|all|any> <name>...      k of these; each name is a member at most once in the whole file
//! quorum <name|none>                      what must have cosigned; exactly one such line
//! # quorate-administrator <key ID>        a comment that names one of `Policy::administrators`
//! ```
//!
//! Lines end with a newline, items are separated by spaces and tabs, `#` starts a comment line, names are
//! defined above their use, and nothing can be called `none`. Octets above 0x7f are opaque. Beyond the
//! specification, all public keys of a policy must be different, of logs and witnesses alike: a quorum counts
//! keys, and a cosigner does not sign its name.
//!
//! Keys of unknown signature types are read and never count.
//!
//! A policy that cannot be met by any signatures does not parse. A weak one does: [`Policy::promise`] says what it is worth.
//! Nothing here looks at a clock: the caller passes its own to [`Policy::check_age`].

mod certified;
mod error;
mod file;
mod quorum;
mod replace;
mod rules;
#[cfg(test)]
mod tests;

pub use certified::{CertifiedCheckpoint, MAX_CLOCK_SKEW_S, Stale};
pub use error::{PolicyError, PolicyFileError, PolicyProblem};
pub use quorum::Promise;
pub use replace::ReplaceError;
pub use rules::{Label, Log, MAX_POLICY_BYTES, OtherSigner, Policy, Witness};
