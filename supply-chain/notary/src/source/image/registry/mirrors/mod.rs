//! Registry mirrors, in the formats of containerd and of CRI-O.
//!
//! Contract: a mirror changes only where an image is read from, never its name. The files are read for each operation, so a change
//! needs no restart. No error quotes a file, because a header in it can be a credential.

mod hosts;
mod registries_conf;
mod routes;
#[cfg(test)]
mod tests;

pub(super) use routes::routes;
