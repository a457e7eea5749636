//! The transparency log.

mod authority;
pub(crate) mod batch;
mod client_files;
pub(crate) mod descriptor;
pub(crate) mod handle;
pub(crate) mod layout;
mod repeats;
pub(crate) mod replay;
pub(crate) mod rotation;
pub(crate) mod search;
pub(crate) mod sequencer;
pub(crate) mod setup;
pub(crate) mod signers;
mod signers_in_force;
pub(crate) mod succession;
pub(crate) mod verify;
mod view;
