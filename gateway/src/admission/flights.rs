//! Runs operations on registries in the background, so that they outlive the request that started them.
//!
//! Contract: callers share an operation, and for a few seconds its failure, only if they have the same reference and the same pull
//! secrets. So one namespace cannot make an image fail for another. A success is not remembered here. Operations are limited in
//! number and in time, and a slow registry uses up only its own share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use quorate_client::Hash;
use quorate_notary::{Error, ImageError, PullSecret, RegistryImage};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// Long enough to absorb the retries of controllers, and short enough for someone who pushes a missing image and tries again.
const FAILURE_MEMORY: Duration = Duration::from_secs(3);
/// How many operations may be running, waiting or remembered as failed.
const MAX_PER_REGISTRY: usize = 1_000;
const MAX_IN_ALL: usize = 16_000;
/// This many registries must be slow at once before they delay the others.
const BUSY_REGISTRIES: usize = 8;

type Flight<T> = Shared<BoxFuture<'static, Result<T, Arc<Error>>>>;
/// The reference, and the fingerprints of the pull secrets.
type Key = (String, Vec<Hash>);

pub(super) struct Flights<T> {
    per_registry: usize,
    /// It includes the wait for a permit.
    timeout: Duration,
    permits: Arc<Semaphore>,
    state: Arc<Mutex<State<T>>>,
}

struct State<T> {
    flights: BTreeMap<Key, Flight<T>>,
    registries: BTreeMap<String, Weak<Share>>,
}

/// The permits of one registry. Each of its flights holds one reference to this.
struct Share(Arc<Semaphore>);

impl<T: Clone + Send + Sync + 'static> Flights<T> {
    /// At most `per_registry` operations run at once on each registry.
    pub(super) fn new(per_registry: usize, timeout: Duration) -> Self {
        let permits = Arc::new(Semaphore::new(per_registry * BUSY_REGISTRIES));
        let state = State { flights: BTreeMap::new(), registries: BTreeMap::new() };
        Self { per_registry, timeout, permits, state: Arc::new(Mutex::new(state)) }
    }

    /// Starts `work`, unless the same operation is running or has just failed. Dropping the result does not stop it.
    pub(super) fn join(
        &self,
        image: &RegistryImage,
        secrets: &[PullSecret],
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Flight<T> {
        let key: Key = (image.to_string(), secrets.iter().map(PullSecret::fingerprint).collect());
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        // A success that has not been removed yet could be a tag that has moved since.
        if let Some(flight) = state.flights.get(&key).filter(|it| !matches!(it.peek(), Some(Ok(_)))) {
            return flight.clone();
        }
        state.registries.retain(|_, share| share.strong_count() > 0);
        let known = state.registries.get(image.registry()).and_then(Weak::upgrade);
        let share = known.unwrap_or_else(|| Arc::new(Share(Arc::new(Semaphore::new(self.per_registry)))));
        if Arc::strong_count(&share) > MAX_PER_REGISTRY || state.flights.len() >= MAX_IN_ALL {
            let error = failed(&key, "too many other reads are waiting".to_owned());
            return futures::future::ready(Err(Arc::new(error))).boxed().shared();
        }
        state.registries.insert(image.registry().to_owned(), Arc::downgrade(&share));

        let permits = [Arc::clone(&share.0), Arc::clone(&self.permits)];
        let limited = timeout(self.timeout, async move {
            // In this order, operations that wait for a slow registry hold none of the shared permits.
            let _own = permits[0].acquire().await;
            let _shared = permits[1].acquire().await;
            work.await
        });
        let late = failed(&key, format!("it did not finish within {} s", self.timeout.as_secs()));
        let flight = tokio::spawn(limited).map(|outcome| match outcome {
            Ok(finished) => finished.unwrap_or(Err(late)).map_err(Arc::new),
            Err(error) => Err(Arc::new(Error::Internal(error.to_string()))),
        });
        let flight = flight.boxed().shared();
        state.flights.insert(key.clone(), flight.clone());
        tokio::spawn(forget(Arc::clone(&self.state), key, flight.clone(), share));
        flight
    }
}

/// Removes a flight when it has succeeded, or some time after it has failed. Until then, it counts against its registry.
async fn forget<T: Clone>(state: Arc<Mutex<State<T>>>, key: Key, flight: Flight<T>, _share: Arc<Share>) {
    if flight.clone().await.is_err() {
        sleep(FAILURE_MEMORY).await;
    }
    let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
    if state.flights.get(&key).is_some_and(|it| it.ptr_eq(&flight)) {
        state.flights.remove(&key);
    }
}

fn failed((image, _): &Key, cause: String) -> Error {
    ImageError::Registry { image: image.clone(), cause }.into()
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    fn image(text: &str) -> RegistryImage {
        RegistryImage::parse(text).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_remembered_briefly_and_only_for_the_same_secrets() {
        let flights = Flights::new(2, LIMIT);
        let app = image("r.example/app");
        let secret = [PullSecret::parse(b"{}").unwrap()];
        flights.join(&app, &[], ready(Err(Error::Internal("down".to_owned())))).await.unwrap_err();
        flights.join(&app, &[], ready(Ok(1))).await.unwrap_err();
        assert_eq!(flights.join(&app, &secret, ready(Ok(2))).await.unwrap(), 2);
        assert_eq!(flights.join(&app, &secret, ready(Ok(3))).await.unwrap(), 3);
        sleep(FAILURE_MEMORY * 2).await;
        assert_eq!(flights.join(&app, &[], ready(Ok(4))).await.unwrap(), 4);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_registry_delays_no_other_and_its_operations_end() {
        let flights = Flights::new(2, LIMIT);
        for number in 0..MAX_PER_REGISTRY {
            drop(flights.join(&image(&format!("silent.example/{number}")), &[], pending()));
        }
        let refused = flights.join(&image("silent.example/app"), &[], ready(Ok(1))).await.unwrap_err();
        assert!(refused.to_string().contains("too many"), "{refused}");
        let other = timeout(LIMIT / 2, flights.join(&image("r.example/app"), &[], ready(Ok(2))));
        assert_eq!(other.await.unwrap().unwrap(), 2);
        sleep(LIMIT * 2).await;
        assert!(flights.state.lock().unwrap().flights.is_empty());
    }
}
