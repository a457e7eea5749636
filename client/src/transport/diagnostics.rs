//! Reports each attempt at a call to the function of [`ClientBuilder::on_diagnostic`](crate::ClientBuilder::on_diagnostic).
//!
//! Contract: a message names the call, the endpoint, the duration and the result. It holds nothing of the request or the response.

use std::fmt;
use std::sync::Arc;

use quorate_base::time::clock::Stopwatch;

use super::failure::Failure;

type Report = dyn Fn(&str) + Send + Sync;

/// Where diagnostic messages go. By default they are not even formatted.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Diagnostics {{ .. }}")]
pub(crate) struct Diagnostics(Option<Arc<Report>>);

impl Diagnostics {
    pub(crate) fn to(report: Arc<Report>) -> Self {
        Self(Some(report))
    }

    pub(crate) fn send(&self, message: fmt::Arguments<'_>) {
        if let Some(report) = &self.0 {
            report(&message.to_string());
        }
    }

    /// Starts to time an attempt to send a request of type `R`.
    pub(super) fn attempt<R>(&self, endpoint: &Arc<str>) -> Option<Box<TimedAttempt>> {
        let report = Arc::clone(self.0.as_ref()?);
        // Boxed, because every call copies its whole future several times.
        Some(Box::new(TimedAttempt {
            report,
            request: std::any::type_name::<R>(),
            endpoint: Arc::clone(endpoint),
            started: Stopwatch::start(),
            result: "abandoned without a response".to_owned(),
        }))
    }
}

/// Reports when it is dropped, so that an attempt also appears if another node responds first.
pub(super) struct TimedAttempt {
    report: Arc<Report>,
    request: &'static str,
    endpoint: Arc<str>,
    started: Stopwatch,
    result: String,
}

impl TimedAttempt {
    pub(super) fn end(&mut self, failure: Option<&Failure>) {
        self.result = match failure {
            None => "ok".to_owned(),
            Some(Failure::Broken(error) | Failure::Final(error)) => error.to_string(),
            Some(
                Failure::NotLeader { message, .. }
                | Failure::TryAgain { message, .. }
                | Failure::Busy { message }
                | Failure::Uncertified { message, .. },
            ) => message.strip_prefix(&format!("{}: ", self.endpoint)).unwrap_or(message).to_owned(),
        };
    }
}

impl Drop for TimedAttempt {
    fn drop(&mut self) {
        let name = self.request.rsplit("::").next().unwrap_or_default().trim_end_matches('>');
        let call = name.trim_start_matches("Streamable").trim_end_matches("Request");
        let elapsed = self.started.elapsed();
        (self.report)(&format!("{call} at {} took {elapsed:.1?}: {}", self.endpoint, self.result));
    }
}
