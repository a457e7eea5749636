//! Lets applications keep results beside the trusted checkpoints.

use std::sync::Arc;

use quorate_core::hash::Hash;

use crate::client::Client;
use crate::trust::TrustStore;

impl Client {
    /// Reads a [memo](TrustStore::store_memo) from the trust store.
    pub async fn load_memo(&self, name: Hash) -> Option<Vec<u8>> {
        self.with_memos(move |store| store.load_memo(&name)).await.flatten()
    }

    /// Writes a [memo](TrustStore::store_memo) to the trust store, if that is possible.
    pub async fn store_memo(&self, name: Hash, memo: Vec<u8>) {
        self.with_memos(move |store| store.store_memo(&name, &memo)).await;
    }

    async fn with_memos<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn TrustStore) -> T + Send + 'static,
    ) -> Option<T> {
        let store = Arc::clone(&self.shared.trust);
        if store.is_instant() {
            return Some(work(&*store));
        }
        tokio::task::spawn_blocking(move || work(&*store)).await.ok()
    }
}
