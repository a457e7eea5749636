//! A program without the feature `otel`.

use std::convert::Infallible;

use hyper::HeaderMap;

use super::endpoint::endpoint;

/// Sends nothing.
#[derive(Debug)]
pub struct Exporter;

impl Exporter {
    /// Warns whoever expects traces. It never fails: the variables may be meant for other programs.
    pub fn start(_node: u64) -> Result<Option<Self>, Infallible> {
        if let Some((variable, _)) = endpoint() {
            tracing::warn!(
                "{variable} is set, but no traces are sent: build with `--features otel` for them"
            );
        }
        Ok(None)
    }
}

/// Takes no room in a call.
#[derive(Debug, Default)]
pub struct Trace {}

impl Trace {
    pub(crate) const fn of_caller(_: &HeaderMap) -> Self {
        Self {}
    }
}
