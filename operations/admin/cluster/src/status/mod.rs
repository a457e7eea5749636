//! What each replica reports, side by side, and what of it is proven.

mod activity;
mod replica;
mod survey;

pub use activity::{Activity, Transfer, Witness};
pub use replica::{KeptEvidence, RefusedPeer, Replica};
pub use survey::{Condition, Progress, Roots, Survey};
