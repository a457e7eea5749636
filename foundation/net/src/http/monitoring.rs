//! The port on which a service that is not a node serves its probes and metrics, and the text of those metrics.

use std::{fmt::Display, net::SocketAddr, sync::Arc};

use super::{
    server::{Deadlines, serve},
    source::HttpSource,
};
use crate::tls::{self, Limits, ListenError, Security};

/// Half of them are served at a time.
const CONNECTIONS: usize = 128;

/// Listens on `address`. The returned future serves until it is dropped.
pub async fn serve_monitoring<S: HttpSource>(
    address: SocketAddr,
    source: Arc<S>,
) -> Result<impl Future<Output = ()>, ListenError> {
    let limits = Limits { connections: CONNECTIONS, ..Limits::default() };
    let listener = tls::listen("http", &address.to_string(), Security::Plaintext, limits).await?;
    Ok(serve(listener.incoming(), source, Deadlines::default(), std::future::pending()))
}

/// Writes the Prometheus text format, for values that are computed when they are requested.
#[derive(Debug, Default)]
pub struct MetricsText {
    text: String,
    metric: &'static str,
}

impl MetricsText {
    /// Begins a metric with this name, Prometheus type and meaning.
    pub fn metric(&mut self, [name, kind, help]: [&'static str; 3]) -> &mut Self {
        self.metric = name;
        self.text += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        self
    }

    /// Adds a sample to the metric that was begun last.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        let escape = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let labels: Vec<_> =
            labels.iter().map(|(name, text)| format!("{name}=\"{}\"", escape(text))).collect();
        self.text += &match labels.is_empty() {
            true => format!("{} {value}\n", self.metric),
            false => format!("{}{{{}}} {value}\n", self.metric, labels.join(",")),
        };
    }

    pub fn finish(self) -> String {
        self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_cannot_end_its_sample() {
        let mut text = MetricsText::default();
        text.metric(["up", "gauge", "Is up"]).sample(&[], 1);
        text.sample(&[("a", "x"), ("b", "\"\\\n")], 0);
        let expected = ["# HELP up Is up", "# TYPE up gauge", "up 1", r#"up{a="x",b="\"\\\n"} 0"#, ""];
        assert_eq!(text.finish(), expected.join("\n"));
    }
}
