//! Judges Quorate clusters from outside: starts real nodes, makes them fail, and records what clients see of it.
//!
//! It knows the client library and the public formats, and nothing of the nodes' code.
//!
//! ```text
//! sandbox           a run has namespaces of its own, so that nothing of it can remain
//! network, delay    packets between nodes are dropped and held back; link: latency and bandwidth
//! nodes, operator   a cluster of real processes, and the commands of who runs it
//! fault, damage     what goes wrong, and how it is put right; liar: a node that lies
//! sick              what one sick node costs everybody: a table
//! quiet             a healthy cluster at full load holds no elections
//! liveness          scenarios and checkers for a cluster that stops making progress
//! trial             a run: clients ask (workload), faults come and go (schedule, nemesis), and the history is judged (judge)
//! record, picture   what remains of a run; states: what the nodes said of themselves in it
//! ```

pub mod damage;
pub mod delay;
pub mod fault;
pub mod history;
pub mod judge;
pub mod liar;
pub mod link;
pub mod liveness;
pub mod nemesis;
pub mod network;
pub mod nodes;
pub mod operator;
pub mod picture;
pub mod quiet;
pub mod record;
pub mod sandbox;
pub mod schedule;
pub mod sick;
pub mod states;
pub mod trial;
pub mod workload;
