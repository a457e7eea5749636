//! Requests of the S3 API that `object_store` does not offer. The library still locates and signs them.

use std::{io, sync::Arc, thread, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use chrono::DateTime;
use object_store::{
    aws::AwsAuthorizer,
    client::HttpRequest,
    signer::{HeaderMap, Method, Signer as _},
};
use quorate_archive::ArchiveError;
use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};

use crate::objects::{Objects, seconds};

/// The most times that a request is sent while it fails for a transient reason.
const ATTEMPTS: u32 = 8;

#[derive(Clone, Default)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// `None` for the bucket itself.
    pub(crate) name: Option<String>,
    pub(crate) query: Vec<(&'static str, String)>,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: Vec<u8>,
}

pub(crate) struct Response {
    pub(crate) status: StatusCode,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl Request {
    pub(crate) fn of(method: Method, name: &str) -> Self {
        Self { method, name: Some(name.to_owned()), ..Self::default() }
    }

    /// A transient failure is returned only after the last attempt.
    pub(crate) fn send(&self, objects: &Objects) -> Result<Response, ArchiveError> {
        let is_transient = |status: StatusCode| matches!(status.as_u16(), 408 | 409 | 429 | 500 | 502..=504);
        let (mut attempt, last) = (1, ATTEMPTS.min(objects.connection().attempts));
        loop {
            match self.send_once(objects)? {
                Ok(response) if attempt == last || !is_transient(response.status) => return Ok(response),
                Err(error) if attempt == last => {
                    return Err(ArchiveError::io("send a request", objects.path(self.name()))(error));
                }
                _ => thread::sleep(Duration::from_millis(50 << attempt)),
            }
            attempt += 1;
        }
    }

    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    fn send_once(&self, objects: &Objects) -> Result<io::Result<Response>, ArchiveError> {
        let (request, connection) = (self.clone(), Arc::clone(objects.connection()));
        let sent = objects.wait("send a request", self.name(), move |store, object| {
            let (request, connection) = (request.clone(), Arc::clone(&connection));
            async move {
                let object = request.name.as_ref().map(|_| object).unwrap_or_default();
                // This is the only way to learn an object's URL. The signature in it is replaced, because a bucket may forbid it.
                let mut url = store.signed_url(Method::GET, &object, Duration::from_secs(1)).await?;
                let credential = store.credentials().get_credential().await?;
                let (region, client) = (&connection.locate().await?.region, connection.client());
                url.set_query(None);
                if !request.query.is_empty() {
                    url.query_pairs_mut().extend_pairs(&request.query);
                }
                Ok(async {
                    let mut http = request.into_http(url.as_str())?;
                    AwsAuthorizer::new(&credential, "s3", region)
                        .with_request_payer(connection.settings.is_request_payer)
                        .try_authorize(&mut http, None)?;
                    let (head, body) = client.execute(http).await.map_err(io::Error::other)?.into_parts();
                    let body = body.bytes().await.map_err(io::Error::other)?.to_vec();
                    Ok(Response { status: head.status, headers: head.headers, body })
                }
                .await)
            }
        })?;
        sent.map_err(|error| objects.failed("sign a request", self.name(), error))
    }

    fn into_http(mut self, url: &str) -> io::Result<HttpRequest> {
        if self.method == Method::PUT {
            // Stores require a checksum of whatever sets a retention lock.
            self.headers.push(("x-amz-sdk-checksum-algorithm", "SHA256".to_owned()));
            self.headers.push(("x-amz-checksum-sha256", STANDARD.encode(Sha256::digest(&self.body))));
            self.headers.push(("content-length", self.body.len().to_string()));
        }
        let mut http = HttpRequest::new(self.body.into());
        *http.method_mut() = self.method;
        *http.uri_mut() = url.parse().map_err(io::Error::other)?;
        for (name, value) in self.headers {
            http.headers_mut().insert(name, value.parse().map_err(io::Error::other)?);
        }
        Ok(http)
    }
}

impl Response {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The time by the store's clock. Even a refusal has one.
    pub(crate) fn time(&self) -> Option<u64> {
        DateTime::parse_from_rfc2822(self.header("date")?).ok().map(|date| seconds(date.to_utc()))
    }

    /// Fails unless the request succeeded. `permission` is the one that the request needs.
    pub(crate) fn require(self, permission: &str) -> io::Result<Self> {
        match self.status {
            status if status.is_success() => Ok(self),
            StatusCode::FORBIDDEN => Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!("it needs the permission {permission}"),
            )),
            status => Err(io::Error::other(format!(
                "the store responds with {status}: {}",
                String::from_utf8_lossy(&self.body)
            ))),
        }
    }

    pub(crate) fn parse<T: DeserializeOwned>(&self) -> io::Result<T> {
        quick_xml::de::from_reader(self.body.as_slice()).map_err(io::Error::other)
    }
}
