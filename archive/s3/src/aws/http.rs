//! The HTTP clients for the store and for the services that issue credentials.

use std::{fs, time::Duration};

use object_store::{
    ClientOptions,
    client::{HttpClient, HttpConnector},
};
use quorate_base::http::tls;
use reqwest::{Client, ClientBuilder, redirect::Policy};

use super::environment::Environment;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// No redirection is followed, because the session token, an SSE-C key and the data would go wherever it points.
pub(super) fn builder(environment: &Environment, uses_tls: bool) -> Result<ClientBuilder, String> {
    let builder = quorate_base::http::client().redirect(Policy::none()).http1_only();
    let builder = builder.connect_timeout(CONNECT_TIMEOUT).timeout(REQUEST_TIMEOUT);
    if !uses_tls {
        return Ok(builder.tls_certs_only([]));
    }
    let Some(path) = environment.get("ca_bundle") else { return Ok(builder) };
    let unusable = |problem: String| format!("{path} (AWS_CA_BUNDLE or ca_bundle): {problem}");
    let pem = fs::read(path).map_err(|error| unusable(error.to_string()))?;
    let roots = tls::roots(&pem).map_err(|error| unusable(error.to_string()))?;
    Ok(builder.tls_backend_preconfigured(tls::config().with_root_certificates(roots).with_no_client_auth()))
}

pub(super) fn build(builder: ClientBuilder) -> Result<Client, String> {
    builder.build().map_err(|error| quorate_base::http::root_cause(&error))
}

/// Makes `object_store` use a client of ours.
#[derive(Debug)]
pub(super) struct Connector(pub(super) Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

pub(super) fn failure(problem: String) -> object_store::Error {
    object_store::Error::Generic { store: "S3", source: problem.into() }
}
