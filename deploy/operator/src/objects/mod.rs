//! The Kubernetes objects of a cluster, as JSON. Pure.

pub(crate) mod gateway;
pub(crate) mod jobs;
pub(crate) mod member;
pub(crate) mod names;
pub(crate) mod network;
mod pod;
