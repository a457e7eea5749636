//! Whether what clients were told can be true.
//!
//! Every answer names a log index or a size, which says when it took effect. So the log itself is the order to check, and the time
//! for that grows with the history as sorting does. A search that knows nothing of log indexes judges the registers again.
//!
//! ```text
//! all            what these find together:
//! replicas       the logs of all nodes, recomputed: one root per size, and the state that follows from the writes
//! model          the ledger as its log says
//! writes         each is in the log as it was answered
//! reads          each answer is what the ledger held at that size
//! order          a call that began after another had ended does not precede it
//! followers      subscriptions delivered the log, once and in order
//! registers      the same history, judged by linearizable
//! accused        nodes keep no evidence against honest ones
//! coverage       whether the run shows anything
//! linearizable   a search for an order; value: what it is asked about; recorded: histories of others
//! ```
//!
//! Each check gives what is wrong in words, and has tests with planted errors.

pub mod accused;
pub mod all;
pub mod coverage;
pub mod followers;
pub mod linearizable;
pub mod model;
pub mod order;
pub mod reads;
pub mod recorded;
pub mod registers;
pub mod replicas;
pub mod value;
pub mod writes;
