//! Consensus on the RocksDB log store: openraft's own suite, and clusters of three nodes in one process.

mod cluster;
mod commit_notices;
mod current_snapshot;
mod failover;
mod forks;
mod harness;
mod hostile;
mod late_answers;
mod leadership;
mod reads;
mod slow_links;
mod snapshot_receive;
mod suite;
mod toy;
