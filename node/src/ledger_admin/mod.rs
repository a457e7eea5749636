//! Ledger administration: operators freeze, thaw and drop ledgers.
//!
//! These are changes of `_system`, so they are judged one at a time and proposed with the administrator's signature by the
//! same [service](crate::membership::MembershipService) as changes of members.

mod drop_ledger;
mod freeze;

pub(crate) use drop_ledger::{Dropping, drop_ledger};
pub(crate) use freeze::{Frozen, freeze};
