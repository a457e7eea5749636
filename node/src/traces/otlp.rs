//! Spans, sent by OTLP over HTTP from a thread of their own. The standard variables `OTEL_*` configure it.
//!
//! They are made when a call is answered, from the times that its stages keep anyway.

use std::{
    collections::HashMap,
    env,
    sync::OnceLock,
    time::{Duration, UNIX_EPOCH},
};

use hyper::{HeaderMap, Uri};
use opentelemetry::{
    Context, Key, KeyValue,
    propagation::TextMapPropagator as _,
    trace::{Span as _, SpanKind, Status, TraceContextExt as _, Tracer as _, TracerProvider as _},
};
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::{
    Resource,
    propagation::TraceContextPropagator,
    trace::{SdkTracer, SdkTracerProvider},
};

use super::endpoint::endpoint;
use crate::{
    clock::Clock,
    stages::{Stage, Stages},
};

/// The codes that OpenTelemetry's conventions for gRPC count as errors of the server.
const SERVER_ERRORS: [&str; 6] =
    ["UNKNOWN", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"];

static TRACER: OnceLock<SdkTracer> = OnceLock::new();

/// Sends the spans of this process; the last ones when it is dropped.
#[derive(Debug)]
pub struct Exporter(SdkTracerProvider);

impl Exporter {
    /// Starts to send, if a collector is named. Call it outside of the async runtime.
    ///
    /// # Errors
    /// What is wrong with the variables.
    pub fn start(node: u64) -> Result<Option<Self>, ExporterError> {
        let Some((variable, url)) = endpoint() else { return Ok(None) };
        if !url.parse::<Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https"))) {
            // Not quoted: it may hold a password.
            return Err(ExporterError::Url { variable });
        }
        let protocol = env::var("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL")
            .or_else(|_| env::var("OTEL_EXPORTER_OTLP_PROTOCOL"));
        if let Some(other) = protocol.ok().filter(|name| !["", "http/protobuf"].contains(&name.as_str())) {
            return Err(ExporterError::Protocol { other });
        }
        quorate_base::http::tls::install_provider();
        let exporter = SpanExporter::builder().with_http().build()?;
        let provider =
            SdkTracerProvider::builder().with_resource(resource(node)).with_batch_exporter(exporter).build();
        TRACER.get_or_init(|| provider.tracer("quorate"));
        tracing::info!("traces are sent to the collector in {variable}");
        Ok(Some(Self(provider)))
    }
}

impl Drop for Exporter {
    fn drop(&mut self) {
        if let Err(error) = self.0.shutdown_with_timeout(Duration::from_secs(5)) {
            tracing::warn!(%error, "the last spans were not sent");
        }
    }
}

/// Who sends the spans. A service name from the environment is kept.
fn resource(node: u64) -> Resource {
    let builder = Resource::builder().with_attributes([
        KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        KeyValue::new("quorate.node", node.to_string()),
    ]);
    match Resource::builder().build().get(&Key::new("service.name")) {
        Some(name) if !name.as_str().starts_with("unknown_service") => builder.build(),
        _ => builder.with_service_name("quorate").build(),
    }
}

/// The trace that a call belongs to; by default a new one.
#[derive(Debug, Default)]
pub struct Trace(Context);

impl Trace {
    /// That of the caller, if it names one. `tracestate` is free text, and is left out.
    pub(crate) fn of_caller(headers: &HeaderMap) -> Self {
        let parent = TRACER.get().and_then(|_| headers.get("traceparent")?.to_str().ok());
        parent.map_or_else(Self::default, |parent| {
            let only = HashMap::from([("traceparent".to_owned(), parent.to_owned())]);
            Self(TraceContextPropagator::new().extract(&only))
        })
    }

    /// Records a call that began at the monotonic time `started`, and is answered now.
    pub(crate) fn answered(
        self,
        (call, code): (&'static str, &'static str),
        clock: &Clock,
        started: Duration,
        stages: &Stages,
    ) {
        let Some(tracer) = TRACER.get() else { return };
        let waits = stages.take_waits();
        let (now, ended) = (Duration::from_micros(clock.now().get()), clock.monotonic());
        let at = |time: Duration| UNIX_EPOCH + now.saturating_sub(ended.saturating_sub(time));
        let builder = tracer.span_builder(call).with_kind(SpanKind::Server).with_start_time(at(started));
        let mut span = builder.start_with_context(tracer, &self.0);
        if !span.is_recording() {
            return;
        }
        span.set_attributes([
            KeyValue::new("rpc.system.name", "grpc"),
            KeyValue::new("rpc.method", call),
            KeyValue::new("rpc.response.status_code", code),
        ]);
        if SERVER_ERRORS.contains(&code) {
            span.set_status(Status::error(code));
        }
        let parent = self.0.with_span(span);
        for (stage, time) in waits {
            let builder = tracer.span_builder(name(stage)).with_start_time(at(time.start));
            builder.start_with_context(tracer, &parent).end_with_timestamp(at(time.end));
        }
        parent.span().end_with_timestamp(at(ended));
    }
}

/// As in the log line of a slow call.
const fn name(stage: Stage) -> &'static str {
    match stage {
        Stage::Other => "other",
        Stage::Barrier => "barrier",
        Stage::Block => "block",
        Stage::Commit => "commit",
        Stage::Apply => "apply",
        Stage::Certify => "certify",
    }
}

/// Why traces cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum ExporterError {
    #[error(transparent)]
    Build(#[from] opentelemetry_otlp::ExporterBuildError),
    #[error("{variable} is not a URL like http://HOST:4318")]
    Url { variable: &'static str },
    #[error("the protocol is set to {other:?}, and only http/protobuf is supported")]
    Protocol { other: String },
}
