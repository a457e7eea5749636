//! One call, several attempts: follow the leader, try again, ask another replica, stop at the deadline.
//!
//! Contract: every request is safe to send twice. Reads change nothing, and writes carry an idempotency key, which the
//! client generates if the user gives none. So a request with an unknown outcome is repeated until the deadline, and
//! the outcome is reported as unknown only if it still is then. A refusal that another attempt cannot change ends the
//! call at once.
//!
//! No call waits for one replica while another would do:
//!
//! - A *read* that is not answered within moments goes to a second replica as well, and the first answer counts. How many
//!   reads may do that is limited ([`SecondReads`](super::patience::SecondReads)). When one of them finds that a replica is
//!   silent while another answers, all that wait for the silent one go there.
//! - A *write* that is not answered is sent nowhere else as long as the same replica leads. The others are asked who does, and
//!   it is repeated when the lead has changed. So there is never more than one attempt whose answer counts.
//!
//! A *large* write may take long to replicate, and uploading it again would not help. So an attempt gets all of the remaining
//! time.
//!
//! An overloaded leader is asked again after a pause, and nobody else is: the others would only name the leader.
//! Whether an *answer* is trusted is decided later, and never leads to another attempt.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
use quorate_base::time::clock::{Deadline, Stopwatch};

use super::Replicas;
use super::progress::{Next, Progress};
use crate::credentials::Identity;
use crate::error::Error;
use crate::transport::{Failure, Replica, Route, Rpc};

/// An attempt gets at least this much time, so that there are not too many of them.
const MIN_ATTEMPT: Duration = Duration::from_secs(1);
/// A write is not sent this close to its deadline, or in the last tenth of its time if that is less. The answer might come too late,
/// and then a write that was only refused so far would have an unknown outcome.
const LAST_MOMENT: Duration = Duration::from_millis(50);

/// The size in bytes above which a write is large: replicating it to four followers at 10 Mbit/s takes about [`MIN_ATTEMPT`].
const LARGE_WRITE: usize = 256 << 10;

/// An answer, and the replica that gave it.
#[derive(Debug)]
pub(crate) struct Answered<T> {
    pub(crate) response: T,
    pub(crate) replica: Arc<Replica>,
}

/// How long a call may take.
#[derive(Debug, Clone, Copy)]
struct Limits {
    deadline: Deadline,
    /// How long the replica is asked to wait before it answers.
    wait: Duration,
    /// A write is not sent with less time than this.
    last_moment: Duration,
    is_large: bool,
}

/// An attempt that is over.
struct Ended<T> {
    position: usize,
    took: Duration,
    /// `None`: it was never sent, because too little time was left when it could have been.
    answer: Option<Result<T, Failure>>,
}

impl Replicas {
    /// Sends a request until it is answered, refused, or out of time.
    ///
    /// # Errors
    /// The refusal; or [`Error::Unavailable`] with what is known of the outcome.
    pub(crate) async fn call<R: Rpc>(
        &self,
        request: &R,
        deadline: Deadline,
    ) -> Result<Answered<R::Response>, Error> {
        self.call_as(&self.identity(), request, deadline, Duration::ZERO).await
    }

    /// The same for a request that asks the replica to wait for something, such as a checkpoint, for up to `wait`.
    ///
    /// Every attempt at a write is made as `writer`, because an idempotency key holds for one principal only. Reads always use the
    /// current identity.
    pub(crate) async fn call_as<R: Rpc>(
        &self,
        writer: &Arc<Identity>,
        request: &R,
        deadline: Deadline,
        wait: Duration,
    ) -> Result<Answered<R::Response>, Error> {
        if let Some(before_call) = &self.before_call {
            Box::pin(before_call.wait(deadline)).await;
        }
        let last_moment = LAST_MOMENT.min(deadline.remaining().unwrap_or_default() / 10);
        let is_large = R::ROUTE == Route::Leader && request.bytes() > LARGE_WRITE;
        let limits = Limits { deadline, wait, last_moment, is_large };
        let mut progress = Progress::new();
        let mut attempts = Vec::new();
        let mut next = Next::now(self.first(R::ROUTE));
        while deadline.remaining().is_some() {
            let Some((position, replica)) = self.usable_at(next.position) else { break };
            progress.begin(position, &replica);
            attempts.push(Box::pin(self.attempt(writer, request, limits, position, next.pause)));
            let ended = tokio::select! {
                biased;
                ended = first_of(&mut attempts) => ended,
                other = self.other(R::ROUTE, &progress, next.pause.saturating_add(wait)) => {
                    if R::ROUTE == Route::Leader {
                        attempts.clear();
                        progress.leave(position);
                    }
                    next = Next::now(other);
                    continue;
                }
            };
            let position = ended.position;
            let Some(replica) = self.at(position) else { break };
            if !matches!(ended.answer, None | Some(Err(Failure::TryAgain { .. }))) {
                replica.count_answer();
            }
            progress.end(position);
            let failure = match ended.answer {
                Some(Ok(response)) => {
                    if R::IS_CHANGE {
                        self.changes.count_one();
                    }
                    self.answered(R::ROUTE, position);
                    self.learn_patience(R::ROUTE, ended.took.saturating_sub(wait));
                    return Ok(Answered { response, replica });
                }
                Some(Err(Failure::Busy { message })) if R::ROUTE == Route::Leader && self.leads(position) => {
                    next = progress.after_busy_leader(position, message);
                    continue;
                }
                Some(Err(failure)) if R::ROUTE == Route::Leader && progress.note_drop_in_doubt(&failure) => {
                    break;
                }
                Some(Err(failure)) => failure,
                None => {
                    progress.held_back();
                    break;
                }
            };
            let left = ended.took.saturating_add(deadline.remaining().unwrap_or_default());
            // What replicas say that the user did not name counts less, too.
            let is_telling = !progress.was_hurried(&failure, left) && position < self.named;
            // Boxed, like all that is rare here: every call copies its whole future several times.
            next = Box::pin(self.next_after(position, failure, is_telling, &mut progress)).await?;
        }
        Err(progress.give_up(R::ROUTE))
    }

    /// Sends the request once, after a pause. A write waits for a permit first.
    async fn attempt<R: Rpc>(
        &self,
        writer: &Arc<Identity>,
        request: &R,
        Limits { deadline, wait, last_moment, is_large }: Limits,
        position: usize,
        pause: Duration,
    ) -> Ended<R::Response> {
        if !pause.is_zero() {
            tokio::time::sleep(pause.min(deadline.remaining().unwrap_or_default())).await;
        }
        let permit = match R::ROUTE {
            Route::Any => None,
            Route::Leader => self.write_limit.acquire(deadline).await,
        };
        let unsent = Ended { position, took: Duration::ZERO, answer: None };
        let (Some(left), Some(replica)) = (deadline.remaining(), self.at(position)) else { return unsent };
        if R::ROUTE == Route::Leader && (permit.is_none() || left < last_moment) {
            return unsent;
        }
        let sent = Stopwatch::start();
        let timeout = if is_large { left } else { attempt_time(left, wait, self.len()) };
        let identity = (R::ROUTE == Route::Leader).then_some(writer);
        let answer = request.clone().send_as(identity, &replica, timeout).await;
        let took = sent.elapsed();
        if permit.is_some() {
            match &answer {
                Ok(_) => self.write_limit.accepted(took),
                Err(Failure::Busy { .. }) => self.write_limit.refused(),
                Err(Failure::TryAgain { no_effect: false, .. }) => self.write_limit.unanswered(took),
                Err(_) => {}
            }
        }
        Ended { position, took, answer: Some(answer) }
    }

    /// Waits until another replica should be asked, too (for a read) or instead (for a write), and says which.
    async fn other(&self, route: Route, progress: &Progress, wait: Duration) -> usize {
        match (route, progress.last_asked()) {
            (Route::Leader, Some(asked)) => {
                self.next_leader(asked, self.write_patience.get().saturating_add(wait)).await
            }
            _ => self.second_reader(progress, wait).await,
        }
    }

    /// Waits until a read may go to another replica, too. It needs the budget, unless the replicas that were asked are silent
    /// while another one answers.
    async fn second_reader(&self, progress: &Progress, wait: Duration) -> usize {
        let patience = self.read_patience.get().saturating_mul(progress.asked());
        tokio::time::sleep(patience.saturating_add(wait)).await;
        let mut places = self.places.subscribe();
        loop {
            let reader = places.borrow_and_update().reader;
            if !progress.is_asked(reader) && progress.is_silence() {
                return reader;
            }
            let other = progress.last_asked().and_then(|asked| progress.first_new(self.others(asked)));
            if let Some(other) = other.filter(|_| self.second_reads.spend()) {
                return other;
            }
            if places.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn learn_patience(&self, route: Route, took: Duration) {
        let patience = match route {
            Route::Leader => &self.write_patience,
            Route::Any => {
                self.second_reads.earn();
                &self.read_patience
            }
        };
        if took > patience.get() {
            patience.was_too_short();
        } else if patience.has_grown() {
            patience.answered_in(took);
        }
    }

    /// What to do next, or the error that ends the call.
    async fn next_after(
        &self,
        position: usize,
        failure: Failure,
        is_telling: bool,
        progress: &mut Progress,
    ) -> Result<Next, Error> {
        if matches!(failure, Failure::NotLeader { .. }) && self.leads(position) {
            self.set_leader(None);
        }
        progress.note_availability(position, &failure);
        let leader = progress.note(failure, self.len(), is_telling)?;
        let hint = match leader {
            Some(leader) => self.locate(leader).await,
            None => None,
        };
        let next = progress.next(position, hint, self.others(position));
        let known = self.len();
        if !next.pause.is_zero() {
            self.find_others().await;
        }
        Ok(if self.len() > known { Next::now(known) } else { next })
    }
}

/// Takes out the attempt that ends first. Nearly always there is one, for which `FuturesUnordered` would wake the task twice.
async fn first_of<F: Future + Unpin>(attempts: &mut Vec<F>) -> F::Output {
    let (place, ended) = poll_fn(|context| {
        let mut polled = attempts
            .iter_mut()
            .enumerate()
            .map(|(place, one)| one.poll_unpin(context).map(|ended| (place, ended)));
        polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await;
    attempts.swap_remove(place);
    ended
}

/// A third of the time that is left, so that a replica that hangs does not use all of it. All of it if there is no
/// other replica.
fn attempt_time(left: Duration, wait: Duration, replicas: usize) -> Duration {
    match replicas {
        0 | 1 => left,
        _ => (left / 3).max(MIN_ATTEMPT).saturating_add(wait).min(left),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;
    use crate::error::Outcome;
    use crate::transport::{Dialling, EndpointAddress, Link};

    /// A write that is refused shortly before its deadline, and not answered if it is sent again.
    #[derive(Clone, Default)]
    struct RefusedLate(Arc<AtomicBool>);

    impl Rpc for RefusedLate {
        type Response = ();

        const ROUTE: Route = Route::Leader;

        async fn send_on(self, _: &Arc<Link>, timeout: Duration) -> Result<(), Failure> {
            let is_first = !self.0.swap(true, Ordering::Relaxed);
            // Blocks, so that the client asks nobody who leads meanwhile.
            std::thread::sleep(timeout.saturating_sub(LAST_MOMENT * 4 / 5));
            Err(Failure::try_again(String::new(), is_first))
        }
    }

    #[tokio::test]
    async fn a_refused_write_is_not_sent_again_at_the_last_moment() {
        let addresses =
            ["http://127.0.0.1:1", "http://127.0.0.1:2"].map(|at| EndpointAddress::parse(at, true).unwrap());
        let replicas = Replicas::new(addresses.into(), Dialling::default(), None).unwrap();
        let error = replicas.call(&RefusedLate::default(), Deadline::after(MIN_ATTEMPT)).await.unwrap_err();
        assert!(
            matches!(error, Error::Unavailable { outcome: Outcome::NotDone, attempts: 1.., .. }),
            "{error:?}"
        );
    }

    /// A large write whose response is the time that it was given.
    #[derive(Clone)]
    struct LargeWrite;

    impl Rpc for LargeWrite {
        type Response = Duration;

        const ROUTE: Route = Route::Leader;

        async fn send_on(self, _: &Arc<Link>, timeout: Duration) -> Result<Duration, Failure> {
            Ok(timeout)
        }

        fn bytes(&self) -> usize {
            4 << 20
        }
    }

    #[tokio::test]
    async fn a_large_write_gets_all_the_time() {
        let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = listeners.iter().map(|listener| listener.local_addr().unwrap().to_string());
        let addresses = addresses.map(|at| EndpointAddress::parse(&at, true).unwrap()).collect();
        let replicas = Replicas::new(addresses, Dialling::default(), None).unwrap();
        let sent = replicas.call(&LargeWrite, Deadline::after(Duration::from_secs(60))).await.unwrap();
        assert!(sent.response > Duration::from_secs(30), "{:?}", sent.response);
    }

    #[test]
    fn a_hanging_replica_leaves_time_for_the_others() {
        let secs = Duration::from_secs;
        assert_eq!(attempt_time(secs(9), Duration::ZERO, 3), secs(3));
        assert_eq!(attempt_time(secs(2), Duration::ZERO, 3), secs(1));
        assert_eq!(attempt_time(secs(9), secs(5), 3), secs(8));
        assert_eq!(attempt_time(secs(9), secs(60), 3), secs(9));
        assert_eq!(attempt_time(secs(9), Duration::ZERO, 1), secs(9));
    }
}
