//! A stateless HTTP server in front of a cluster. It verifies everything that it reads, and any number of copies may run.
//!
//! | Path | Interface | Identity towards the cluster |
//! |---|---|---|
//! | `/api/v2/` | a Rekor v2 log | the gateway's own |
//! | `/v1/` | the JSON API (`openapi.yaml`) and OTLP logs | the caller's API key, or none |
//! | `/console/` | the [`console`], whose page verifies for itself | none |
//! | `/admission/` | admission control for Kubernetes | the gateway's own |
//! | `/livez`, `/readyz`, `/metrics` | probes and metrics | |
//!
//! Only the log and admission control are given the gateway's credentials, so no other interface can use them by mistake.

mod admission;
mod api;
mod certificate;
mod config;
pub mod console;
mod error;
mod limits;
mod problem;
mod rekor;
mod router;
mod server;
mod telemetry;
mod web;

#[cfg(feature = "fuzzing")]
pub use admission::fuzz_admission_review;
#[cfg(feature = "fuzzing")]
pub use api::{fuzz_if_match, fuzz_transaction_body};
pub use config::{AdmissionConfig, Config, Limits, LogConfig, TlsFiles, WebhookCredential};
pub use error::GatewayError;
pub use server::Gateway;
pub use telemetry::METRICS;
