//! A repository with all of its routes, for the duration of one operation.
//!
//! Contract: a document that is requested by digest is returned only if it has that digest. A route that fails, lacks a document
//! or is slow does not fail a request while another can serve it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_core::hash::{Hash, sha256};

use super::super::documents::parse_digest;
use super::super::store::Part;
use super::client::Client;
use super::reference::RegistryImage;
use super::transport::Reply;
use crate::error::ImageError;

/// The limit of the distribution specification, in bytes.
pub(super) const MAX_MANIFEST: usize = 4 << 20;
/// How long a route has to itself before the next one is asked as well.
const HEDGING_DELAY: Duration = Duration::from_secs(2);

pub(super) struct Remote<'a> {
    /// The source as it was given.
    pub(super) place: &'a str,
    pub(super) image: &'a RegistryImage,
    clients: Vec<Client<'a>>,
    /// The client that last succeeded. It is asked first, so that a silent mirror delays an operation only once.
    preferred: AtomicUsize,
}

/// The path of a part below its repository.
pub(super) fn path(part: Part, reference: &str) -> String {
    format!("{}/{reference}", if part == Part::Manifest { "manifests" } else { "blobs" })
}

impl<'a> Remote<'a> {
    pub(super) const fn new(place: &'a str, image: &'a RegistryImage, clients: Vec<Client<'a>>) -> Self {
        Self { place, image, clients, preferred: AtomicUsize::new(0) }
    }

    /// The digest that the reference names now. Docker Hub does not count a HEAD request as a pull. Its result is only a claim,
    /// but whatever is then read by that digest is hashed.
    pub(super) async fn resolve(&self) -> Result<Hash, ImageError> {
        if let Some(digest) = self.image.digest {
            return Ok(digest);
        }
        let name = &path(Part::Manifest, self.image.tag.as_deref().unwrap_or_default());
        let resolved = self.first(Client::can_resolve, |client| async move {
            let Some(headers) = client.head(name).await? else { return Ok(None) };
            if let Some(digest) =
                headers.get("docker-content-digest").and_then(|it| parse_digest(it.to_str().ok()?))
            {
                return Ok(Some(digest));
            }
            Ok(client.document(name, MAX_MANIFEST).await?.map(|bytes| sha256(&[&bytes])))
        });
        resolved.await?.ok_or_else(|| self.absent())
    }

    /// The manifest or index that a tag names.
    pub(super) async fn tagged(&self, tag: &str) -> Result<Option<Vec<u8>>, ImageError> {
        let name = &path(Part::Manifest, tag);
        self.first(Client::can_resolve, |client| client.document(name, MAX_MANIFEST)).await
    }

    /// A manifest or a blob of at most `limit` bytes.
    pub(super) async fn document(
        &self,
        part: Part,
        digest: Hash,
        limit: usize,
    ) -> Result<Option<Vec<u8>>, ImageError> {
        let name = &path(part, &format!("sha256:{digest}"));
        self.first(Client::can_pull, |client| async move {
            let Some(bytes) = client.document(name, limit).await? else { return Ok(None) };
            match sha256(&[&bytes]) {
                actual if actual == digest => Ok(Some(bytes)),
                actual => Err(self.corrupt(format!("{name} has the SHA-256 {actual}"))),
            }
        })
        .await
    }

    /// Starts to download a blob, which the caller must hash.
    pub(super) async fn blob(&self, digest: Hash) -> Result<Option<Reply>, ImageError> {
        let name = &path(Part::Layer, &format!("sha256:{digest}"));
        self.first(Client::can_pull, |client| client.get(name)).await
    }

    /// The pages of the list of a manifest's referrers. There are none if the registry lacks that API.
    pub(super) async fn referrers(&self, subject: Hash) -> Result<Vec<Vec<u8>>, ImageError> {
        let name = &format!("referrers/sha256:{subject}");
        let pages = self.first(Client::can_resolve, |client| client.pages(name, MAX_MANIFEST));
        Ok(pages.await?.unwrap_or_default())
    }

    /// The first result that a route provides. Without one, it returns the error of the last route that failed, if any did.
    async fn first<'s, T, F: Future<Output = Result<Option<T>, ImageError>>>(
        &'s self,
        is_capable: fn(&Client<'a>) -> bool,
        ask: impl Fn(&'s Client<'a>) -> F,
    ) -> Result<Option<T>, ImageError> {
        let mut waiting: Vec<_> =
            (0..self.clients.len()).filter(|at| is_capable(&self.clients[*at])).collect();
        if waiting.is_empty() {
            return Err(self.failed("the configuration of mirrors permits this request on none of its hosts"));
        }
        let preferred = self.preferred.load(Ordering::Relaxed);
        waiting.sort_by_key(|at| *at != preferred);
        let mut waiting = waiting.into_iter();
        let mut running = FuturesUnordered::new();
        let mut errors = Vec::new();
        loop {
            if let Some(at) = waiting.next() {
                let result = ask(&self.clients[at]);
                running.push(async move { (at, result.await) });
            }
            match tokio::time::timeout(HEDGING_DELAY, running.next()).await {
                Ok(Some((at, Ok(Some(found))))) => {
                    self.preferred.store(at, Ordering::Relaxed);
                    return Ok(Some(found));
                }
                Ok(Some((at, Err(error)))) => errors.push((at, error)),
                Ok(Some((_, Ok(None)))) | Err(_) => {}
                Ok(None) => return self.combine(errors).map_or(Ok(None), Err),
            }
        }
    }

    /// If the registry is unreachable, as it may be on purpose, the mirrors' errors are the ones that matter.
    fn combine(&self, mut errors: Vec<(usize, ImageError)>) -> Option<ImageError> {
        errors.sort_by_key(|(at, _)| *at);
        let (_, last) = errors.pop()?;
        let ImageError::Registry { cause, .. } = &last else { return Some(last) };
        let mut causes = Vec::new();
        for (at, error) in errors {
            let cause =
                if let ImageError::Registry { cause, .. } = error { cause } else { error.to_string() };
            causes.push(format!("mirror {}: {cause}", self.clients[at].host()));
        }
        causes.push(cause.clone());
        Some(self.failed(causes.join("; ")))
    }

    pub(super) fn absent(&self) -> ImageError {
        ImageError::NotInRegistry(self.image.to_string())
    }

    pub(super) fn failed(&self, cause: impl ToString) -> ImageError {
        ImageError::Registry { image: self.image.to_string(), cause: cause.to_string() }
    }

    pub(super) fn corrupt(&self, problem: String) -> ImageError {
        ImageError::Corrupt { place: self.place.to_owned(), problem }
    }
}
