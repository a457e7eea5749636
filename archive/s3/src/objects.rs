//! Requests for the objects below one prefix of a bucket, as blocking calls that are repeated when a connection is lost.

use std::{
    future::Future,
    io,
    path::PathBuf,
    sync::{Arc, mpsc},
    time::Duration,
};

use chrono::{DateTime, Utc};
use object_store::{
    Error, ListResult, ObjectStore as _, ObjectStoreExt as _, PutMode, PutOptions, PutPayload, UpdateVersion,
    aws::AmazonS3,
    client::{HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse},
    path::Path,
    signer::{Method, Signer as _},
};
use quorate_archive::ArchiveError;
use tokio::runtime::Runtime;

use crate::aws::Connection;

/// Pauses before a request is repeated whose connection was lost, each twice as long as the one before.
const PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(16)];

/// Clones share the connections.
#[derive(Clone)]
pub(crate) struct Objects {
    inner: Arc<Inner>,
}

struct Inner {
    url: String,
    prefix: String,
    connection: Arc<Connection>,
    // Requests run here, so that the storage works with and without a runtime around it.
    runtime: Option<Runtime>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        // The last clone may be dropped inside another runtime, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// An object and its version.
pub(crate) struct Found {
    pub(crate) bytes: Vec<u8>,
    pub(crate) version: UpdateVersion,
    /// When it was written, by the store's clock.
    pub(crate) written: u64,
}

/// The outcome of a presigned removal.
pub(crate) enum Removal {
    Done,
    /// It has expired, or is not permitted.
    Refused,
    /// It may or may not have been carried out.
    Failed(ArchiveError),
}

impl Objects {
    pub(crate) fn new(connection: Connection, bucket: &str, prefix: &str) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("object-store")
            .enable_all()
            .build()?;
        let (url, prefix) = (format!("s3://{bucket}/{prefix}"), prefix.to_owned());
        let inner = Inner { url, prefix, connection: Arc::new(connection), runtime: Some(runtime) };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The name of an object in messages.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        match name {
            "" => PathBuf::from(&self.inner.url),
            name => PathBuf::from(format!("{}/{name}", self.inner.url)),
        }
    }

    pub(crate) fn connection(&self) -> &Arc<Connection> {
        &self.inner.connection
    }

    pub(crate) fn object(&self, name: &str) -> Path {
        match name {
            "" => Path::from(self.inner.prefix.as_str()),
            name => Path::from(format!("{}/{name}", self.inner.prefix)),
        }
    }

    /// Runs a request to its end, whether or not the caller is inside a runtime. The library does not repeat a conditional
    /// write whose connection was lost, since it may have been carried out. Here every request may be made twice.
    pub(crate) fn wait<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send>(
        &self,
        action: &'static str,
        name: &str,
        request: impl Fn(Arc<AmazonS3>, Path) -> F + Send + 'static,
    ) -> Result<Result<T, Error>, ArchiveError> {
        let (connection, object) = (Arc::clone(&self.inner.connection), self.object(name));
        let (sender, receiver) = mpsc::sync_channel(1);
        let gone = || ArchiveError::io(action, self.path(name))(io::Error::other("the requests have ended"));
        let answer = async move {
            let store = &connection.locate().await?.store;
            let ([mut pause, longest], mut attempt) = (PAUSES, 1);
            let mut answer = request(Arc::clone(store), object.clone()).await;
            while pause <= longest && attempt < connection.attempts && answer.as_ref().is_err_and(is_lost) {
                tokio::time::sleep(pause).await;
                (pause, attempt) = (pause * 2, attempt + 1);
                answer = request(Arc::clone(store), object.clone()).await;
            }
            answer
        };
        self.inner.runtime.as_ref().ok_or_else(gone)?.spawn(async move {
            // This can only fail if nobody waits any more.
            sender.send(answer.await).ok();
        });
        receiver.recv().map_err(|_| gone())
    }

    pub(crate) fn failed(&self, action: &'static str, name: &str, error: Error) -> ArchiveError {
        let kind = match error {
            Error::PermissionDenied { .. } => io::ErrorKind::PermissionDenied,
            _ => io::ErrorKind::Other,
        };
        ArchiveError::io(action, self.path(name))(io::Error::new(kind, whole(&error)))
    }

    /// An object with its version.
    pub(crate) fn find(&self, name: &str) -> Result<Option<Found>, ArchiveError> {
        let got = self.wait("read", name, |store, object| async move {
            let found = store.get(&object).await?;
            let version =
                UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
            let written = seconds(found.meta.last_modified);
            Ok(Found { bytes: found.bytes().await?.to_vec(), version, written })
        })?;
        match got {
            Ok(found) => Ok(Some(found)),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.failed("read", name, error)),
        }
    }

    /// Writes an object if the condition holds.
    pub(crate) fn send(
        &self,
        name: &str,
        bytes: &[u8],
        mode: PutMode,
    ) -> Result<Result<(), Error>, ArchiveError> {
        let (payload, options) =
            (PutPayload::from(bytes.to_vec()), PutOptions { mode, ..PutOptions::default() });
        self.wait("write", name, move |store, object| {
            let (payload, options) = (payload.clone(), options.clone());
            async move { store.put_opts(&object, payload, options).await.map(drop) }
        })
    }

    /// The same, and says whether the condition held.
    pub(crate) fn put(&self, name: &str, bytes: &[u8], mode: PutMode) -> Result<bool, ArchiveError> {
        match self.send(name, bytes, mode)? {
            Ok(()) => Ok(true),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => self.holds(name, bytes),
            Err(error) => Err(self.failed("write", name, error)),
        }
    }

    /// Whether a refused write has succeeded before: after a lost answer, the repeated request meets the object that it wrote itself.
    pub(crate) fn holds(&self, name: &str, bytes: &[u8]) -> Result<bool, ArchiveError> {
        Ok(self.find(name)?.is_some_and(|found| found.bytes == bytes))
    }

    /// The objects and prefixes directly below `folder`.
    pub(crate) fn list(&self, folder: &str) -> Result<ListResult, ArchiveError> {
        let listed = self.wait("list", folder, |store, prefix| async move {
            store.list_with_delimiter(Some(&prefix)).await
        })?;
        listed.map_err(|error| self.failed("list", folder, error))
    }

    /// When the newest object below `folder` was written, by the store's clock.
    pub(crate) fn last_write(&self, folder: &str) -> Result<u64, ArchiveError> {
        let listed = self.list(folder)?;
        let mut last = listed.objects.iter().map(|object| seconds(object.last_modified)).max().unwrap_or(0);
        for inner in listed.common_prefixes.iter().filter_map(Path::filename) {
            last = last.max(self.last_write(format!("{folder}/{inner}").trim_start_matches('/'))?);
        }
        Ok(last)
    }

    pub(crate) fn exists(&self, name: &str) -> Result<bool, ArchiveError> {
        match self.wait("read", name, |store, object| async move { store.head(&object).await })? {
            Ok(_) => Ok(true),
            Err(Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(self.failed("read", name, error)),
        }
    }

    /// Removes an object, whenever the request arrives.
    pub(crate) fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        match self.wait("remove", name, |store, object| async move { store.delete(&object).await })? {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("remove", name, error)),
        }
    }

    pub(crate) fn send_removal(&self, name: &str, request: Presigned) -> Result<Removal, ArchiveError> {
        let failed = |why| Removal::Failed(ArchiveError::io("remove", self.path(name))(why));
        Ok(match self.execute(name, request)?.map(|response| response.status()) {
            Ok(status) => match status.as_u16() {
                200..300 | 404 => Removal::Done,
                408 | 429 | 500.. => failed(io::Error::other(format!("the store responds with {status}"))),
                _ => Removal::Refused,
            },
            Err(error) => failed(io::Error::other(error)),
        })
    }

    /// A request to remove an object, which the store accepts only for this long.
    pub(crate) fn sign_removal(&self, name: &str, valid_for: Duration) -> Result<Presigned, ArchiveError> {
        let url = self.wait("sign a request", name, move |store, object| async move {
            store.signed_url(Method::DELETE, &object, valid_for).await
        })?;
        let url = url.map_err(|error| self.failed("sign a request", name, error))?;
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.method_mut() = Method::DELETE;
        *request.uri_mut() = url
            .as_str()
            .parse()
            .map_err(io::Error::other)
            .map_err(ArchiveError::io("sign a request", self.path(name)))?;
        Ok(Presigned(request))
    }

    /// Sends a request once.
    fn execute(
        &self,
        name: &str,
        request: Presigned,
    ) -> Result<Result<HttpResponse, HttpError>, ArchiveError> {
        let client = self.inner.connection.client();
        let sent = self.wait("send a request", name, move |_, _| {
            let (client, request) = (client.clone(), request.0.clone());
            async move { Ok(client.execute(request).await) }
        })?;
        sent.map_err(|error| self.failed("send a request", name, error))
    }
}

/// A request with its signature and expiry time in the URL.
pub(crate) struct Presigned(HttpRequest);

pub(crate) fn seconds(time: DateTime<Utc>) -> u64 {
    u64::try_from(time.timestamp()).unwrap_or(0)
}

/// Whether the connection was lost before the answer, so that nobody knows whether the request was carried out.
fn is_lost(error: &Error) -> bool {
    let mut cause = std::error::Error::source(error);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<HttpError>() {
            return matches!(error.kind(), HttpErrorKind::Interrupted | HttpErrorKind::Timeout);
        }
        cause = error.source();
    }
    false
}

/// The text of an error with those of its causes.
pub(crate) fn whole(error: &Error) -> String {
    let mut text = error.to_string();
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    text
}
