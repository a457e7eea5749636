//! Downloads a single file with the transport of registries, for metadata that is not part of an image.

use reqwest::{StatusCode, Url};
use tokio::runtime::Builder;

use super::transport::{Request, Tls, Transport};
use crate::source::digest::outside_runtime;

/// Returns `None` if the server does not have the file. Blocks.
pub(in crate::source) fn fetch(url: &Url, limit: usize) -> Result<Option<Vec<u8>>, String> {
    let download = async {
        let reply = Transport::new(url, Tls::default()).send(&Request::get(url.clone())).await?;
        match reply.status {
            StatusCode::OK => reply.body(limit).await.map(Some),
            StatusCode::NOT_FOUND => Ok(None),
            status => Err(format!("the server responded with status {status}")),
        }
    };
    outside_runtime(|| {
        let runtime = Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(download)
    })
}
