//! Downloads a single file with the transport of registries, for package repositories.

use reqwest::{StatusCode, Url};
use tokio::runtime::Builder;

use super::transport::{Reply, Request, Tls, Transport};
use crate::source::digest::outside_runtime;

/// Returns `None` if the server does not have the file. Blocks.
pub(in crate::source) fn fetch(url: &Url, limit: usize) -> Result<Option<Vec<u8>>, String> {
    get(url, async |reply| reply.body(limit).await)
}

/// Passes a file of any size to `each`, in pieces, and returns whether the server has it. Blocks.
pub(in crate::source) fn download(
    url: &Url,
    each: &mut (dyn FnMut(&[u8]) -> Result<(), String> + Send),
) -> Result<bool, String> {
    let read = async |mut reply: Reply| {
        while let Some(piece) = reply.chunk().await? {
            each(&piece)?;
        }
        Ok(())
    };
    Ok(get(url, read)?.is_some())
}

fn get<T: Send>(
    url: &Url,
    read: impl AsyncFnOnce(Reply) -> Result<T, String> + Send,
) -> Result<Option<T>, String> {
    let exchange = async || {
        let reply = Transport::new(url, Tls::default()).send(&Request::get(url.clone())).await?;
        match reply.status {
            StatusCode::OK => read(reply).await.map(Some),
            // A bucket that may not be listed, and a CDN in front of it, respond with 403 for a file that they lack.
            StatusCode::NOT_FOUND | StatusCode::FORBIDDEN => Ok(None),
            status => Err(format!("the server responded with status {status}")),
        }
    };
    outside_runtime(|| {
        let runtime = Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(exchange())
    })
}
