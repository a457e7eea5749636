//! The verifier of the Quorate client, for WebAssembly. `client/web/src` is its only caller.
//!
//! Contract: it imports nothing, so it has no network, clock or storage. It is given a question and the answers of a replica so
//! far, and says which call it needs next, or what is proven, or why nothing is. Proofs are checked by `quorate-core` and by the
//! client library's own modules, which are compiled from where they are: the rest of that library needs sockets and threads.

mod checkpoint;
mod cluster;
mod exchange;
mod exports;
mod offline;
mod reads;
mod shapes;

#[expect(dead_code, unreachable_pub, reason = "the client library's")]
#[path = "../../../src/error.rs"]
mod error;
#[path = "../../../src/policies.rs"]
mod policies;
#[expect(dead_code, reason = "the client library's")]
#[path = "../../../src/registry.rs"]
mod registry;
#[expect(dead_code, unreachable_pub, unused_imports, reason = "the client library's")]
#[path = "../../../src/values/mod.rs"]
mod values;
#[expect(dead_code, unused_imports, reason = "the client library's")]
#[path = "../../../src/verify/mod.rs"]
mod verify;
