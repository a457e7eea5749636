//! Who belongs to the cluster, and how that changes while it runs.
//!
//! The truth is in `_system`: the records of all nodes that ever belonged to the cluster, and the cosigner
//! set ([`quorate_ledger::registry`] judges every change to it). Everything else follows the *applied* state:
//! whose blocks and cosignatures count, who is admitted on the peer port, the addresses of the nodes, and who
//! votes.
//!
//! A request of an operator becomes a transaction there, with the records of [`quorate_core::system::change`]: it registers,
//! promotes or removes a node. The leader carries it out step by step; the next step follows from the records and from Raft's
//! configuration alone ([`plan`]), so a new leader continues where the old one stopped. Adding: registered → learner → caught up
//! → in the cosigner set, certified by the old and the new set → voter. Removing: leadership transferred → no
//! voter → out of the cosigner set → certified by both sets → forgotten by Raft. So a voter is always in the
//! cosigner set before it can lead, and a node that leaves the set no longer votes.
//!
//! | part | what |
//! |---|---|
//! | [`known_peers`] | which nodes are admitted, and their addresses, from the applied state |
//! | [`plan`] | the next step, as a pure function |
//! | [`certifiable`] | whether enough nodes would sign a removal |
//! | [`driver`] | takes the steps, on the leader |
//! | [`service`] | the requests of operators and joining nodes |
//! | `removal` | removes a node, with the approval that clients verify |
//! | [`addresses`] | records where nodes are that moved |
//! | `leadership` | moves leadership through any node |
//! | [`refusal`] | why a change is refused |
//! | [`follow`] | follows the applied state: addresses, and whether this node was removed |
//! | [`archive`] | asks other nodes for missing proofs of epochs |
//! | `start` | starts `driver`, `follow` and `archive` |
//! | [`invitation`], [`join`](crate::join) | the file that admits a new node, and what that node does with it |

pub(crate) mod addresses;
pub(crate) mod archive;
pub(crate) mod certifiable;
pub(crate) mod driver;
pub(crate) mod follow;
pub(crate) mod known_peers;
mod leadership;
pub(crate) mod plan;
pub(crate) mod proposer;
mod refusal;
mod removal;
pub(crate) mod service;
mod start;

pub use addresses::Move;
pub use refusal::Refusal;
pub use service::MembershipService;
pub(crate) use start::start;
