//! Verdicts that are saved with their proofs, and verified without the cluster.

mod forgeries;
mod parts;
mod support;
mod verdicts;
