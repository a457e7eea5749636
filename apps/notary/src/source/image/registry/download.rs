//! The body of a response as a blocking reader.
//!
//! Contract: one chunk is held at a time. After a network failure every read fails, and the cause is kept, so that a broken
//! connection is not mistaken for a corrupt layer.

use std::io::{self, Read};

use bytes::Bytes;
use tokio::runtime::Runtime;

use super::transport::Reply;

pub(super) struct Download<'a> {
    runtime: &'a Runtime,
    reply: Reply,
    chunk: Bytes,
    pub(super) failure: Option<String>,
}

impl<'a> Download<'a> {
    pub(super) fn new(runtime: &'a Runtime, reply: Reply) -> Self {
        Self { runtime, reply, chunk: Bytes::new(), failure: None }
    }
}

impl Read for Download<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            if let Some(cause) = &self.failure {
                return Err(io::Error::other(cause.clone()));
            }
            match self.runtime.block_on(self.reply.chunk()) {
                Ok(Some(chunk)) => self.chunk = chunk,
                Ok(None) => return Ok(0),
                Err(cause) => self.failure = Some(cause),
            }
        }
        let len = into.len().min(self.chunk.len());
        into[..len].copy_from_slice(&self.chunk.split_to(len));
        Ok(len)
    }
}
