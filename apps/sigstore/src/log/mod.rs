//! The transparency log.

pub(crate) mod batch;
pub(crate) mod descriptor;
pub(crate) mod handle;
pub(crate) mod layout;
pub(crate) mod replay;
pub(crate) mod search;
pub(crate) mod sequencer;
pub(crate) mod setup;
mod tiles;
pub(crate) mod verify;
mod view;
