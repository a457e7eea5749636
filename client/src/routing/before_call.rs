//! The application's chance to hold back a call, for example until it has renewed its login.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate_base::time::clock::Deadline;

/// See [`ClientBuilder::before_call`](crate::ClientBuilder::before_call).
#[derive(Clone, derive_more::Debug)]
#[debug("BeforeCall")]
pub(crate) struct BeforeCall(pub(crate) Arc<dyn Fn() -> Option<BoxFuture<'static, ()>> + Send + Sync>);

impl BeforeCall {
    /// Leaves half of the time to the call, which may succeed without the preparation, or else report what is missing.
    pub(super) async fn wait(&self, deadline: Deadline) {
        if let Some(preparation) = (self.0)() {
            tokio::time::timeout(deadline.remaining().unwrap_or_default() / 2, preparation).await.ok();
        }
    }
}
