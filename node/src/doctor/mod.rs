//! The checks of `quorate doctor` on the machine of a node: files, disk, system settings, certificates, ports.
//!
//! Contract: everything here works whether the node runs or not. It changes nothing (the disk is measured with a file
//! of its own, which is removed), and never fails: what cannot be determined is a finding too. Each finding says what
//! was found and, unless all is well, what to do next. The state of the cluster as a whole is for the caller to ask
//! over the network.

mod disk;
mod examine;
mod files;
mod ports;
mod system;
#[cfg(test)]
mod tests;

pub use examine::examine;
