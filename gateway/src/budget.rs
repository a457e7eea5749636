//! Bounds the memory that slow clients can occupy with requests and responses.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) struct Budget(Arc<Semaphore>);

/// Bytes that count against a [`Budget`] until they are dropped.
pub(crate) struct Buffer {
    bytes: Vec<u8>,
    permit: OwnedSemaphorePermit,
}

impl Budget {
    pub(crate) fn new(bytes: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS))))
    }

    /// Returns `None` if the budget is exhausted, as do the other methods.
    pub(crate) fn buffer(&self, bytes: Vec<u8>) -> Option<Buffer> {
        Some(Buffer { permit: self.reserve(bytes.len())?, bytes })
    }

    pub(crate) fn append(&self, buffer: &mut Buffer, more: &[u8]) -> Option<()> {
        buffer.permit.merge(self.reserve(more.len())?);
        buffer.bytes.extend_from_slice(more);
        Some(())
    }

    pub(crate) fn hold(&self, bytes: Vec<u8>) -> Option<Bytes> {
        self.buffer(bytes).map(Bytes::from_owner)
    }

    fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.0).try_acquire_many_owned(bytes.try_into().ok()?).ok()
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_count_until_their_last_reference_is_dropped() {
        let budget = Budget::new(10);
        let response = budget.hold(vec![0; 6]).unwrap().slice(..1);
        let mut request = budget.buffer(vec![0; 4]).unwrap();
        assert!(budget.append(&mut request, &[1]).is_none());
        drop(response);
        assert!(budget.append(&mut request, &[1; 6]).is_some());
        assert!(budget.hold(vec![0]).is_none());
    }
}
