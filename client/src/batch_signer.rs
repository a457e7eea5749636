//! Signs the requests that are ready at the same moment with [one signature](quorate_core::batch).
//!
//! Replicas verify a signature once for all requests of a block, so its cost falls as the load rises. No request waits for another
//! that is not ready yet.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use quorate_core::batch::{BatchTree, Nonce};
use quorate_core::hash::Hash;
use quorate_proto::v1;
use rustls::sign::Signer;

/// Each doubling halves the cost of the signature, but adds a hash to every transaction's metadata.
const MAX_BATCH: usize = 64;

/// Signs with one key.
#[derive(Debug)]
pub(crate) struct BatchSigner {
    key: Box<dyn Signer>,
    public_key: Bytes,
    /// The batch that requests join.
    open: Mutex<Arc<Batch>>,
}

#[derive(Debug, Default)]
struct Batch {
    /// It grows only while the batch is open.
    leaves: Mutex<Vec<Hash>>,
    signed: OnceLock<Result<(BatchTree, Bytes), rustls::Error>>,
}

impl BatchSigner {
    /// `public_key` is the DER of the key's `SubjectPublicKeyInfo`.
    pub(crate) fn new(key: Box<dyn Signer>, public_key: Bytes) -> Self {
        Self { key, public_key, open: Mutex::default() }
    }

    /// Signs the [leaf](quorate_core::batch::leaf) of a request, which was made with this nonce.
    pub(crate) async fn sign(&self, leaf: Hash, nonce: &Nonce) -> Result<v1::AuthorSignature, rustls::Error> {
        let (batch, position) = self.join(leaf);
        // Callers whose responses arrived together are woken together, and this lets them join. If no task is ready, it takes no time.
        tokio::task::yield_now().await;
        let (tree, signature) =
            batch.signed.get_or_init(|| self.close(&batch)).as_ref().map_err(Clone::clone)?;
        Ok(v1::AuthorSignature {
            public_key: self.public_key.clone(),
            signature: signature.clone(),
            nonce: Bytes::copy_from_slice(nonce),
            path: tree.path(position).into(),
        })
    }

    fn join(&self, leaf: Hash) -> (Arc<Batch>, usize) {
        let mut open = lock(&self.open);
        let batch = Arc::clone(&open);
        let position = {
            let mut leaves = lock(&batch.leaves);
            leaves.push(leaf);
            leaves.len() - 1
        };
        if position + 1 == MAX_BATCH {
            *open = Arc::default();
        }
        (batch, position)
    }

    fn close(&self, batch: &Arc<Batch>) -> Result<(BatchTree, Bytes), rustls::Error> {
        let mut open = lock(&self.open);
        if Arc::ptr_eq(&open, batch) {
            *open = Arc::default();
        }
        drop(open);
        let tree = BatchTree::new(std::mem::take(&mut lock(&batch.leaves)));
        let signature = self.key.sign(&tree.message())?;
        Ok((tree, signature.into()))
    }
}

/// Each change is a single assignment or push, so a panic leaves the value intact.
fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use futures::FutureExt as _;
    use quorate_core::batch::{RootVerifier, root};
    use quorate_core::hash::sha256;

    use super::*;
    use crate::api_key::ApiKey;
    use crate::credentials::Identity;

    fn leaf(number: usize) -> Hash {
        sha256(&[&number.to_be_bytes()])
    }

    fn is_valid(number: usize, signed: &v1::AuthorSignature) -> bool {
        let root = root(leaf(number), &signed.path).unwrap();
        RootVerifier::default().verify(&root, &signed.public_key, &signed.signature)
    }

    #[tokio::test]
    async fn requests_that_are_ready_together_share_a_signature() {
        let identity = Identity::from_api_key(&ApiKey::generate().unwrap()).unwrap();
        let signer = identity.batches.as_ref().unwrap();
        for (count, batches) in [(1, 1), (MAX_BATCH, 1), (2 * MAX_BATCH + 1, 3)] {
            let mut calls: Vec<_> =
                (0..count).map(|number| signer.sign(leaf(number), &[0; 16]).boxed()).collect();
            assert!(calls.iter_mut().all(|call| call.now_or_never().is_none()));
            let signed = futures::future::try_join_all(calls).await.unwrap();
            assert!(signed.iter().enumerate().all(|(number, signed)| is_valid(number, signed)));
            assert_eq!(signed.iter().map(|signed| &signed.signature).collect::<BTreeSet<_>>().len(), batches);
        }
    }

    #[tokio::test]
    async fn a_cancelled_request_does_not_hold_up_the_next() {
        let identity = Identity::from_api_key(&ApiKey::generate().unwrap()).unwrap();
        let signer = identity.batches.as_ref().unwrap();
        assert!(signer.sign(leaf(1), &[0; 16]).now_or_never().is_none());
        assert!(is_valid(2, &signer.sign(leaf(2), &[0; 16]).await.unwrap()));
    }
}
