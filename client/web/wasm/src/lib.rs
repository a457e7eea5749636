//! The verifier of the Quorate client, for WebAssembly. `client/web/src` is its only caller.
//!
//! Contract: it imports nothing, so it has no network, clock or storage. It is given a question and the answers of a replica so
//! far, and says which call it needs next, or what is proven, or why nothing is. Proofs are checked by `quorate-verifier`,
//! and the status of an artifact comes from `quorate-verdict`.

mod checkpoint;
mod cluster;
mod decisions;
mod exchange;
mod exports;
mod hashing;
mod incidents;
mod lookup;
mod offline;
mod reads;
mod records;
mod releases;
mod shapes;
mod trails;
