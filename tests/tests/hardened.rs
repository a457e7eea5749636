//! The administrative commands in a hardened cluster, with the credentials and flags that they take in any cluster.

mod changes;
mod continuation;
mod enable;
mod followers;
mod keys;
mod members;
mod seals;
pub(crate) mod support;
mod unsigned;
