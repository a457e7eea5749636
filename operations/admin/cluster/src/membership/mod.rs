//! The client's side of a membership change.
//!
//! A new node needs an invitation ([`invite()`]). Every other change begins with one call to `Client::admin`, after which the
//! cluster carries it out by itself; [`wait_for`] follows it, and can be repeated after an interruption.

mod goal;
mod invite;
mod roster;

pub use goal::{Goal, WaitError, wait_for};
pub use invite::{InviteError, Invited, invite, reserve};
pub use roster::{Member, OpenInvitation, Roster};
