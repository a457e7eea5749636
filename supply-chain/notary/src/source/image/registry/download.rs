//! Hashes and unpacks a layer while it is being downloaded.
//!
//! Contract: only a few chunks are held at a time, and a broken connection is not mistaken for a corrupt layer. The thread that
//! unpacks never uses the network, so it ends as soon as the download is cancelled.

use std::io::{self, Read};

use bytes::Bytes;
use tokio::sync::mpsc::{Receiver, channel};

use super::super::blobs::Blob;
use super::transport::Reply;

const BUFFERED_CHUNKS: usize = 8;

/// Returns `None` if the body does not have exactly `size` bytes, and an error if it cannot be downloaded.
pub(super) async fn read_layer(mut reply: Reply, size: u64) -> Result<Option<Blob>, String> {
    let (sender, receiver) = channel(BUFFERED_CHUNKS);
    // One more byte reveals a layer that is too long.
    let body = Chunks { receiver, current: Bytes::new() }.take(size.saturating_add(1));
    let unpacking = tokio::task::spawn_blocking(move || Blob::read(body, size));
    while let Some(chunk) = reply.chunk().await? {
        if sender.send(chunk).await.is_err() {
            break;
        }
    }
    drop(sender);
    let blob = unpacking.await.map_err(|error| error.to_string())?;
    Ok(blob.ok().map(|blob| Blob { json: Vec::new(), ..blob }))
}

struct Chunks {
    receiver: Receiver<Bytes>,
    current: Bytes,
}

impl Read for Chunks {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(chunk) = self.receiver.blocking_recv() else { return Ok(0) };
            self.current = chunk;
        }
        let len = into.len().min(self.current.len());
        into[..len].copy_from_slice(&self.current.split_to(len));
        Ok(len)
    }
}
