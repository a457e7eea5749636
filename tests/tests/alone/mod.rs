//! Tests that saturate the machine, or depend on how quickly a node responds. Each runs while no other test does.

mod bench;
mod deferred_signatures;
mod failover;
mod frozen_node;
mod hostile;
mod overload;
mod sick_nodes;
mod warm_start;
