//! Tells people when a release becomes affected or clear, an exception is about to expire, or the imports have stopped.
//!
//! Contract: an event is in the journal before it is shown or sent, and is repeated until that has succeeded. It is therefore delivered
//! at least once, and in order. An event compares two verified states, so a change that is undone between them causes none.

mod conditions;
mod error;
mod event;
mod follower;
mod journal;
mod webhook;

pub use conditions::Watch;
pub use error::FollowError;
pub use event::{Event, News};
pub use follower::{Follower, Update};
pub use webhook::Webhook;
