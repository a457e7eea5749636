//! Backpressure and quotas: bounds on the work in flight, its fair division, and what each principal may use.

pub(super) mod accounts;
pub(super) mod intake;
mod paced;
mod quotas;
mod rate;
pub(super) mod shares;
