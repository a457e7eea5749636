//! Whether a cluster keeps making progress. The fault runs and the simulation share the scenarios and the checkers.
//!
//! ```text
//! testbed     what they need of a cluster; processes: the implementation for real nodes
//! checks      writes resume, a large transaction gets an outcome, an idle cluster keeps its leader, the log is bounded
//! writes      the transactions that the checkers observe
//! scenarios   ordinary conditions that last until the cluster has shown progress under them
//! matrix      default settings on links of several latencies and bandwidths: a table
//! ```

pub mod checks;
pub mod matrix;
pub mod processes;
pub mod scenarios;
pub mod testbed;
pub mod writes;
