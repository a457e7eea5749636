//! From what is observed and what is desired to the next step. Pure.
//!
//! Contract, which `tests` checks by the same names:
//!
//! * *One at a time.* A step takes a healthy member away only while all others are healthy and the roots are equal.
//! * *Leader last.* No step stops or removes the leader while another member could lead.
//! * *No guessing.* Without an answer of the leader, no member is added, removed or stopped. Only a cluster of one, which
//!   then serves nobody, gets its Pod restarted.
//! * *The quorum stays*, also if steps are lost, repeated or late. Each carries its precondition: the epoch for the leader,
//!   the Pod's uid and the [budget](next::min_available) for the API server. A cluster of one pauses for a restart.
//! * *It ends.* Once nothing fails any more, the cluster becomes what is desired.
//!
//! No step deletes a volume.

#[cfg(test)]
mod model;
pub(crate) mod next;
pub(crate) mod state;
pub(crate) mod step;
#[cfg(test)]
mod tests;
