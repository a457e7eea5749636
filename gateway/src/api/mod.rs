//! The JSON API, which `openapi.yaml` describes. Each request is executed with its caller's own API key.

mod artifacts;
mod attestations;
mod callers;
mod conditions;
#[cfg(feature = "fuzzing")]
mod fuzz;
mod gate;
mod impact;
mod input;
mod logs;
mod output;
mod reads;
mod routes;
mod writes;

pub(crate) use callers::{Callers, IDLE_CALLER};
#[cfg(feature = "fuzzing")]
pub use fuzz::{fuzz_if_match, fuzz_transaction_body};
pub(crate) use logs::Logs;
pub(crate) use routes::routes;
