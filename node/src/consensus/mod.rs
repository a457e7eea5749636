//! Agreement on the order of blocks: all of openraft, and the only module that knows it.
//!
//! Contract. [`Consensus::submit`] puts a block into the log of the leader; when its [`Proposal`] gives an
//! outcome, the block is on the disks of a majority and applied here. An error says whether it can still
//! happen ([`ProposeError::OutcomeUnknown`]) or not. [`Consensus::read_barrier`] makes a local read
//! linearizable, on any member. Entries reach the state through [`ReplicatedState`], other nodes through
//! [`PeerTransport`], and blocks of a leader pass the [`BlockGuard`] before Raft sees them. Own Protocol Buffers on the
//! wire and on disk, never openraft's encodings.
//!
//! To another node: openraft → `openraft_network` → `append_stream` or `outbound` → [`PeerTransport`] → [`crate::peer`]
//!
//! From another node: [`crate::peer`] → [`RaftHandler`] → `inbound` (the checks) → openraft
//!
//! | part | what |
//! |---|---|
//! | `handle` | [`Consensus`]: starts everything; what the rest of the node calls |
//! | `replicated_state`, `block_guard`, `peer_transport` | what consensus asks of the state, of blocks, and of the connections to other nodes |
//! | `openraft_log`, `openraft_state_machine`, `openraft_network` | the three adapters that openraft asks for |
//! | `openraft_types`, `codec` | openraft's types and messages, to and from ours |
//! | `inbound`, `refusal` | calls of other nodes: the checks, and why one is refused |
//! | `commit_reports`, `fork_repair` | how a follower survives a false commit position, and an uncommitted forked block |
//! | `fork_election` | why a node with a forked block is not elected over one that has committed the other |
//! | `outbound`, `append_stream` | calls to other nodes; the one that carries the log |
//! | `commit_notice` | why a follower may learn a little later what is committed |
//! | `envelope` | who says what to whom, in every message |
//! | `applier` | the thread that applies |
//! | `failure` | what one of this node's own stores fails with |
//! | `snapshot_current` | the snapshot in use, from which followers catch up |
//! | `snapshot_send`, `snapshot_receive`, `snapshot_files`, `snapshot_hashes` | its way to another node |
//! | `maintenance`, `retention` | when the state is flushed, and how far the log is purged |
//! | `membership`, `membership_changes` | who takes part, and how that changes |
//! | `failover`, `lease` | a leader whose process has ended is replaced at once, and one that is back is not |
//! | `takeover`, `deposition` | an administrator moves leadership through a follower, or against the leader's will |
//! | `read_index`, `read_rounds`, `read_quorum` | the read barrier |
//! | `condition`, `contact`, `delay`, `candidacy` | how this node is: who hears whom, how quick it is, whether it should lead |
//! | `probe` | the condition of the other voters, and the round trip to each |
//! | `settings`, `status` | timings and bounds; what consensus says about itself |
//!
//! Invariants, by the names the simulation uses: *applied ≤ committed* · *purge ≤ flushed* · one block per (term, height)
//! and proposer (a block enters the log only in the term it was signed for).
//!
//! Caveat: Raft survives crashes, not lies. What is checked here keeps a wrong peer from crashing or
//! corrupting this node; that it cannot deceive a client is the work of signatures and proofs.

mod append_stream;
mod applier;
mod block_guard;
mod candidacy;
mod codec;
mod commit_notice;
mod commit_reports;
mod condition;
mod contact;
mod delay;
mod deposition;
mod envelope;
mod failover;
mod failure;
mod fork_election;
mod fork_repair;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod handle;
mod inbound;
mod lease;
mod maintenance;
mod membership;
mod membership_changes;
mod openraft_log;
mod openraft_network;
mod openraft_state_machine;
mod openraft_types;
mod outbound;
mod peer_transport;
mod probe;
mod read_index;
mod read_quorum;
mod read_rounds;
mod refusal;
mod replicated_state;
mod retention;
mod settings;
mod snapshot_current;
mod snapshot_files;
mod snapshot_hashes;
mod snapshot_receive;
mod snapshot_send;
mod status;
mod takeover;
#[cfg(test)]
mod tests;

pub use crate::store::log::{LogEntry, LogId, Payload, Vote};
pub use block_guard::{BlockGuard, Guarded};
pub use contact::Isolation;
pub use envelope::EnvelopeError;
pub use failure::Failure;
pub use handle::{Consensus, MembershipError, Proposal, ProposeError, StartError};
pub use membership::{Member, Membership, NodeId, encode_membership};
pub use membership_changes::Progress;
pub use outbound::VoterState;
pub use peer_transport::{AppendAnswers, PeerAnswer, PeerError, PeerTransport, RaftAnswer, RaftHandler};
pub use probe::Probe;
pub use read_index::{Preview, PreviewStep, ReadError};
pub use refusal::{Malformed, Refusal, RefusalCode};
pub use replicated_state::{
    CommittedEntry, InstallError, NewSnapshot, Outcome, Position, ReplicatedState, SnapshotHandle,
};
pub use settings::{ConsensusConfig, SnapshotSettings};
pub use status::{Role, Status};

pub(crate) use envelope::Envelopes;
pub(crate) use membership::decode_membership;
pub(crate) use peer_transport::checked_answer;
pub(crate) use refusal::Unauthorised;
