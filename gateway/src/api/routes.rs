//! Maps methods and paths to operations.

use std::sync::Arc;

use axum::handler::Handler as _;
use axum::{Extension, Router};
use tokio::sync::Semaphore;

use super::callers::Callers;
use super::input::{Conditional, parameters};
use super::logs::{self, Logs};
use super::{artifacts, attestations, gate, impact, reads, writes};
use crate::problem::{Problem, allow};
use crate::web::{RouterExt as _, response};

const OPENAPI: &str = include_str!("../../openapi.yaml");

pub(crate) fn routes(callers: Arc<Callers>, body_bytes: usize) -> Router {
    let unknown = Problem::not_found("there is no such path; /v1/openapi.yaml describes the API");
    let logs = Arc::new(Logs::new(Arc::clone(&callers), body_bytes));
    let scan =
        reads::scan.layer(parameters(&["prefix", "reverse", "limit", "at", "cursor", "single_ledger"]));
    let get = reads::get.layer(parameters(&["at", "single_ledger"]));
    let history = reads::history.layer(parameters(&["at", "limit", "cursor", "single_ledger"]));
    let transaction = reads::transaction.layer(parameters(&["single_ledger"]));
    let receipt = reads::receipt.layer(parameters(&["single_ledger"]));
    let signatures = artifacts::signatures.layer(parameters(&["limit", "cursor"]));
    let store_attestations = attestations::store.layer(parameters(&["log"]));
    let read_attestations = attestations::read.layer(parameters(&["log"]));
    let explain = gate::explain.layer(Extension(Arc::new(Semaphore::new(gate::CONCURRENT_EXPLANATIONS))));
    let impact = impact::search.layer(Extension(Arc::new(impact::Copies::default())));
    let key = allow("GET, HEAD, PUT, DELETE").get(get).put(writes::put).delete(writes::delete);
    Router::new()
        .route("/v1/openapi.yaml", unknown.always().get(|| async { response("application/yaml", OPENAPI) }))
        .route("/v1/logs", allow("POST").post(logs::export).with_state(logs))
        .route("/v1/ledgers/{ledger}/keys", allow("GET, HEAD").get(scan))
        .prefix("/v1/ledgers/{ledger}/keys/", key.layer(Extension(Conditional)))
        .prefix("/v1/ledgers/{ledger}/history/", allow("GET, HEAD").get(history))
        .route("/v1/ledgers/{ledger}/transactions", allow("POST").post(writes::transaction))
        .prefix("/v1/ledgers/{ledger}/transactions/", allow("GET, HEAD").get(transaction))
        .prefix("/v1/ledgers/{ledger}/receipts/", allow("GET, HEAD").get(receipt))
        .route("/v1/ledgers/{ledger}/notarize", allow("POST").post(artifacts::notarize))
        .route("/v1/ledgers/{ledger}/untrust", allow("POST").post(artifacts::untrust))
        .route("/v1/ledgers/{ledger}/authenticate", allow("POST").post(artifacts::authenticate))
        .route("/v1/ledgers/{ledger}/gate", allow("POST").post(gate::check))
        .route("/v1/ledgers/{ledger}/explain", allow("POST").post(explain))
        .route("/v1/ledgers/{ledger}/impact", allow("POST").post(impact))
        .prefix("/v1/ledgers/{ledger}/signatures/", allow("GET, HEAD").get(signatures))
        .route("/v1/ledgers/{ledger}/attestations", allow("POST").post(store_attestations))
        .prefix("/v1/ledgers/{ledger}/attestations/", allow("GET, HEAD").get(read_attestations))
        .fallback_service(unknown.always())
        .with_state(callers)
}
