//! Maps methods and paths to operations.

use hyper::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use quorate_client::ClientBuilder;

use super::callers::Callers;
use super::input::Call;
use super::logs::Logs;
use super::{artifacts, reads, writes};
use crate::message::{Request, Response, TEXT, json, response};
use crate::problem::Problem;

const OPENAPI: &str = include_str!("../../openapi.yaml");

pub(crate) struct Api {
    pub(crate) callers: Callers,
    logs: Logs,
}

impl Api {
    pub(crate) const PREFIX: &str = "/v1/";

    pub(crate) fn new(anonymous: ClientBuilder, hosts: Vec<String>, body_bytes: usize) -> Self {
        Self { callers: Callers::new(anonymous, hosts), logs: Logs::new(body_bytes) }
    }

    pub(crate) async fn respond(&self, request: &Request) -> Result<Response, Problem> {
        let unknown = || Problem::not_found("there is no such path; /v1/openapi.yaml describes the API");
        let method = if request.method() == Method::HEAD { "GET" } else { request.method().as_str() };
        // The last segment is the rest of the path, because keys contain slashes.
        let segments: Vec<&str> = request.uri().path()[Self::PREFIX.len()..].splitn(4, '/').collect();
        let (ledger, resource) = match segments.as_slice() {
            ["openapi.yaml"] if method == "GET" => {
                return Ok(response(StatusCode::OK, "application/yaml", OPENAPI));
            }
            ["logs"] => return self.logs.respond(request, &self.callers).await,
            ["ledgers", ledger, resource @ ..] => (percent_decode_str(ledger).decode_utf8_lossy(), resource),
            _ => return Err(unknown()),
        };
        let call = |parameters| {
            Call::new(self.callers.client(request.headers())?.ledger(&*ledger), request, parameters)
        };
        let bytes = |segment| percent_decode_str(segment).collect::<Vec<u8>>();
        let body = match (method, resource) {
            ("GET", ["keys"]) => reads::scan(&call(&["prefix", "reverse", "limit", "at", "cursor"])?).await,
            ("GET", ["keys", key]) => reads::get(&call(&["at"])?, &bytes(key)).await,
            ("PUT", ["keys", key]) => writes::put(&call(&[])?, bytes(key)).await,
            ("DELETE", ["keys", key]) => writes::delete(&call(&[])?, bytes(key)).await,
            ("GET", ["history", key]) => {
                reads::history(&call(&["at", "limit", "cursor"])?, &bytes(key)).await
            }
            ("POST", ["transactions"]) => writes::transaction(&call(&[])?).await,
            ("GET", ["transactions", index]) => reads::transaction(&call(&[])?, index).await,
            ("GET", ["receipts", index]) => {
                let call = call(&[])?;
                let receipt = call.ledger.receipt_for(reads::transaction_index(&call, index).await?).await?;
                return Ok(response(StatusCode::OK, TEXT, receipt.to_string()));
            }
            ("POST", ["notarize"]) => artifacts::notarize(&call(&[])?).await,
            ("POST", ["untrust"]) => artifacts::untrust(&call(&[])?).await,
            ("POST", ["authenticate"]) => artifacts::authenticate(&call(&[])?).await,
            ("GET", ["signatures", query]) => {
                artifacts::signatures(&call(&["limit", "cursor"])?, &bytes(query)).await
            }
            (_, ["keys", _]) => Err(Problem::wrong_method("GET, HEAD, PUT, DELETE")),
            (_, ["keys"] | ["history" | "transactions" | "receipts" | "signatures", _]) => {
                Err(Problem::wrong_method("GET, HEAD"))
            }
            (_, ["transactions" | "notarize" | "untrust" | "authenticate"]) => {
                Err(Problem::wrong_method("POST"))
            }
            _ => Err(unknown()),
        };
        Ok(json(StatusCode::OK, &body?))
    }
}
