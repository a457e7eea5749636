//! The plain HTTP port: health, metrics, and the log for third-party readers.
//!
//! Contract: read-only, unencrypted and unauthenticated by design. Everything that is served of a log is protected by
//! hashes and signatures, so a reader can trust it without an encrypted channel. Whoever must not read a ledger must
//! not be able to reach this port.
//!
//! | path | answer |
//! |---|---|
//! | `/livez` | 200 while the process works; 503 asks the supervisor for a restart |
//! | `/readyz` | 200 if requests may be sent here; 503 with the reason, such as catching up or divergence |
//! | `/metrics` | Prometheus text format |
//! | `/<ledger>/checkpoint` | the newest certified checkpoint, a signed note |
//! | `/<ledger>/tile/<L>/<N>[.p/<W>]` | hashes of level `L` (c2sp.org/tlog-tiles) |
//! | `/<ledger>/tile/entries/<N>[.p/<W>]` | leaves, each as a 16-bit length and its bytes |
//!
//! A tile never changes and may be cached permanently; a checkpoint must not be cached. Only GET and HEAD are allowed.
//! The content comes from an [`HttpSource`]; this module knows paths, status codes, headers and limits: a bound on
//! connections, and deadlines for a request's head, the answer and the whole connection, so that no client can occupy a
//! connection indefinitely. The auditor, a continuous backup and the Kubernetes operator open the port with [`serve_monitoring`].

#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod monitoring;
mod path;
mod probe;
mod server;
mod source;

#[cfg(test)]
mod tests;

pub use monitoring::{MetricsText, serve_monitoring};
pub use probe::{ProbeResponse, probe};
pub use server::{Deadlines, serve, serve_with};
pub use source::{HttpSource, ProbeAnswer, SourceError};
