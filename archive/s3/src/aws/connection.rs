//! The client of one bucket, in the region that the bucket is really in.

use std::{collections::BTreeMap, num::NonZeroU32, sync::Arc, time::Duration};

use object_store::{
    Error, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    client::HttpClient,
};
use reqwest::Client;
use tokio::sync::OnceCell;

use super::{
    credentials,
    endpoint::{DEFAULT_REGION, Endpoint},
    environment::Environment,
    http::{self, Connector, failure},
};
use crate::settings::{Settings, is_true};

/// How many times a request is sent while it fails for a transient reason, unless `max_attempts` is set.
const ATTEMPTS: u32 = 11;
/// No request is repeated for longer than this.
const RETRY_FOR: Duration = Duration::from_secs(60);
/// The limits of the request that asks for the region.
const PROBE_ATTEMPTS: u32 = 6;
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Connection {
    pub(crate) settings: Settings,
    pub(crate) attempts: u32,
    client: Client,
    endpoint: Endpoint,
    builder: AmazonS3Builder,
    configured: Located,
    located: OnceCell<Located>,
}

#[derive(Clone)]
pub(crate) struct Located {
    pub(crate) store: Arc<AmazonS3>,
    pub(crate) region: String,
}

impl Connection {
    /// Reads the files that the variables name, and sends nothing.
    pub(crate) fn new(variables: BTreeMap<String, String>, bucket: &str) -> Result<Self, String> {
        let environment = Environment::read(variables)?;
        let endpoint = Endpoint::of(&environment, bucket)?;
        let uses_tls = endpoint.configured.as_ref().is_none_or(|url| url.scheme() == "https");
        let client = http::build(http::builder(&environment, uses_tls)?)?;
        let attempts = environment.get("max_attempts").map(str::parse).transpose();
        let attempts = attempts.map_err(|_| "max_attempts (AWS_MAX_ATTEMPTS) must be a positive number")?;
        let attempts = attempts.map_or(ATTEMPTS, NonZeroU32::get);
        let max_retries = usize::try_from(attempts - 1).unwrap_or(usize::MAX);

        // The library's own variables, such as those for server-side encryption.
        let own = environment.variables.iter().filter(|(name, _)| name.starts_with("AWS_"));
        let builder = own
            .filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value)))
            .fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value))
            .with_bucket_name(bucket)
            .with_credentials(credentials::find(&environment)?)
            .with_checksum_algorithm(Checksum::SHA256)
            .with_retry(RetryConfig { max_retries, retry_timeout: RETRY_FOR, ..RetryConfig::default() })
            .with_http_connector(Connector(client.clone()));
        let is_express =
            endpoint.configured.is_none() && environment.variable("AWS_S3_EXPRESS").is_some_and(is_true);
        let region = environment.region().unwrap_or(DEFAULT_REGION);
        let configured = build(&builder, (!is_express).then_some(&endpoint), region)?;
        // Amazon's buckets are reached from any region. Another store has one, which the user may have named.
        let is_known = is_express || (endpoint.configured.is_some() && environment.region().is_some());
        let located = OnceCell::new_with(is_known.then(|| configured.clone()));
        let settings = Settings::of(&builder);
        Ok(Self { settings, attempts, client, endpoint, builder, configured, located })
    }

    /// For the requests that the library does not send.
    pub(crate) fn client(&self) -> HttpClient {
        HttpClient::new(self.client.clone())
    }

    /// The first call asks the store for the region. Waiting for a refusal instead would not do, because that of a wrong region has
    /// the same status as the response of a store without Object Lock.
    pub(crate) async fn locate(&self) -> Result<&Located, Error> {
        let locate = || async {
            match self.ask_for_region().await?.filter(|region| *region != self.configured.region) {
                Some(region) => build(&self.builder, Some(&self.endpoint), &region),
                None => Ok(self.configured.clone()),
            }
        };
        self.located.get_or_try_init(locate).await.map_err(failure)
    }

    /// The request needs no signature, because a refusal names the region too.
    async fn ask_for_region(&self) -> Result<Option<String>, String> {
        let url = self.endpoint.url(&self.configured.region)?;
        let mut attempt = 1;
        loop {
            let is_last = attempt >= self.attempts.min(PROBE_ATTEMPTS);
            match self.client.head(&url).timeout(PROBE_TIMEOUT).send().await {
                Ok(response) if is_last || !matches!(response.status().as_u16(), 429 | 500 | 502..=504) => {
                    let region =
                        response.headers().get("x-amz-bucket-region").and_then(|it| it.to_str().ok());
                    return Ok(region.filter(|region| !region.is_empty()).map(str::to_owned));
                }
                Err(error) if is_last => return Err(quorate_base::http::causes(&error)),
                _ => tokio::time::sleep(Duration::from_millis(50 << attempt)).await,
            }
            attempt += 1;
        }
    }
}

/// Without an endpoint, the library derives that of a directory bucket from its name.
fn build(builder: &AmazonS3Builder, endpoint: Option<&Endpoint>, region: &str) -> Result<Located, String> {
    let mut builder = builder.clone().with_region(region);
    if let Some(endpoint) = endpoint {
        // In this style, the library takes the URL as that of the bucket.
        builder = builder
            .with_virtual_hosted_style_request(true)
            .with_config(AmazonS3ConfigKey::S3Endpoint, endpoint.url(region)?);
    }
    let store = builder.build().map_err(|error| error.to_string())?;
    Ok(Located { store: Arc::new(store), region: region.to_owned() })
}
