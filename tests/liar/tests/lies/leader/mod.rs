//! A dishonest leader tries every kind of entry on the two honest nodes of a hardened cluster.

mod authors;
mod logins;
pub(crate) mod raft;
mod requests;
pub(crate) mod transactions;
pub(crate) mod uncommitted;
pub(crate) mod writes;
