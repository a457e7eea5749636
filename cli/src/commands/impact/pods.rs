//! Asks an admission gateway which running Pods have an affected image.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_client::files::{read_list, read_text};
use quorate_mirror::{ImpactReport, Pods, Subject};
use reqwest::header::{HeaderMap, HeaderValue};
use reqwest::{Certificate, Client, StatusCode, Url, redirect};

use crate::error::CliError;

const PATH: &str = "admission/pods.json";
const MAX_LISTING_BYTES: usize = 256 << 20;

#[derive(Debug, clap::Args)]
pub(super) struct Gateway {
    /// Also list the running Pods that the admission gateway at this URL has flagged (docs/admission.md)
    #[arg(long, value_name = "URL")]
    admission: Option<Url>,

    /// CA certificate of the admission gateway [default: the system's CAs]
    #[arg(long, value_name = "FILE", requires = "admission")]
    admission_cacert: Option<PathBuf>,

    /// File with the token for the admission gateway's listing
    #[arg(long, value_name = "FILE", requires = "admission")]
    admission_token_file: Option<PathBuf>,
}

pub(super) struct Connection {
    client: Client,
    url: String,
}

impl Gateway {
    /// `None` if no gateway was given.
    pub(super) fn client(&self, timeout: Duration) -> Result<Option<Connection>, CliError> {
        let Some(base) = &self.admission else { return Ok(None) };
        let mut builder = quorate_base::http::client().timeout(timeout);
        if let Some(path) = &self.admission_cacert {
            let invalid = |error: &dyn std::error::Error| {
                CliError::usage(format!("{}: {error}", path.display()), "give --admission-cacert a PEM file")
            };
            let parsed =
                quorate_base::http::tls::certificates(&read_list(path)?).map_err(|error| invalid(&error))?;
            let roots: Result<Vec<_>, _> = parsed.iter().map(|der| Certificate::from_der(der)).collect();
            builder = builder.tls_certs_only(roots.map_err(|error| invalid(&error))?);
        } else if base.scheme() == "http" {
            // A machine without CA certificates can still use `kubectl proxy`.
            builder = builder.tls_certs_only([]);
        }
        if let Some(path) = &self.admission_token_file {
            // A redirect would carry the token to another host.
            builder = builder.default_headers(token_header(path, base)?).redirect(redirect::Policy::none());
        }
        let client = builder.build().map_err(|error| CliError::other(quorate_base::http::causes(&error)))?;
        Ok(Some(Connection { client, url: format!("{}/{PATH}", base.as_str().trim_end_matches('/')) }))
    }
}

/// The token is not sent as `Authorization`, which `kubectl proxy` would pass to the API server in place of the user's credentials.
fn token_header(path: &Path, url: &Url) -> Result<HeaderMap, CliError> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
    if url.scheme() != "https" && !is_local {
        return Err(CliError::usage(
            "the token would be sent without encryption",
            "give --admission an https URL",
        ));
    }
    let text = read_text(path)?;
    let token = text.split_whitespace().next().and_then(|it| HeaderValue::from_str(it).ok());
    let mut token = token.ok_or_else(|| {
        CliError::usage(format!("{} has no token", path.display()), "give the file of the listing's token")
    })?;
    token.set_sensitive(true);
    let mut headers = HeaderMap::new();
    headers.insert("quorate-token", token);
    Ok(headers)
}

impl Connection {
    pub(super) async fn add_pods(
        &self,
        report: &mut ImpactReport,
        subjects: &[Subject],
    ) -> Result<(), CliError> {
        let pods = self.listing().await.map_err(|problem| {
            let next = "check --admission; docs/admission.md shows how to reach a gateway in a cluster";
            CliError::failed(format!("the running Pods are not listed: {problem}"), next)
        })?;
        report.add_pods(pods, subjects);
        Ok(())
    }

    async fn listing(&self) -> Result<Pods, String> {
        let failed = |error: reqwest::Error| quorate_base::http::causes(&error);
        let response = self.client.get(&self.url).send().await.map_err(failed)?;
        if response.status() == StatusCode::UNAUTHORIZED {
            return Err("the gateway requires the listing's token in --admission-token-file".to_owned());
        }
        let response = response.error_for_status().map_err(failed)?;
        let body = quorate_base::http::read_body(response, MAX_LISTING_BYTES).await.map_err(failed)?;
        let listing = body.and_then(|body| serde_json::from_slice(&body).ok());
        listing.ok_or_else(|| "the response is not the listing of an admission gateway".to_owned())
    }
}
