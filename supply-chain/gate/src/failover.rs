//! Keeps a single node from closing a gate with false responses or refusals.

use quorate_client::Client;

use crate::error::Error;

/// Runs `attempt`, and repeats it on other nodes for as long as one node can be the cause of its failure.
///
/// A later outage does not replace an earlier error, so a false response never leads to the reuse of a result.
pub(crate) async fn on_any_node<T, F>(client: &Client, attempt: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut failover = client.failover();
    let mut first = None;
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(Error::Client(error)) if failover.retry_after(&error) => first = first.or(Some(error)),
            Err(Error::Client(error)) if error.evidence().is_some() => return Err(error.into()),
            Err(error) => return Err(first.map_or(error, Error::Client)),
        }
    }
}
