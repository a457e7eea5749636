//! The HTTP port of an audit: metrics, readiness, and with a key the checkpoints that it cosigned.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::name::LedgerName;
use quorate_core::tree::tile::TileKind;
use quorate_net::http::{self, Deadlines, HttpSource, ProbeAnswer, SourceError};
use quorate_net::tls::{self, Limits, ListenError, Security};

use crate::Progress;

/// Half of them are served at a time.
const CONNECTIONS: usize = 128;

struct Audits(Vec<(LedgerName, Arc<Progress>)>);

/// Listens on `address`. The returned future serves until it is dropped.
///
/// # Errors
/// [`ListenError`] if the address cannot be bound.
pub async fn serve(
    address: SocketAddr,
    audits: Vec<(LedgerName, Arc<Progress>)>,
) -> Result<impl Future<Output = ()>, ListenError> {
    let limits = Limits { connections: CONNECTIONS, ..Limits::default() };
    let incoming = tls::listen("http", &address.to_string(), Security::Plaintext, limits).await?.incoming();
    Ok(http::serve(incoming, Arc::new(Audits(audits)), Deadlines::default(), std::future::pending()))
}

impl HttpSource for Audits {
    fn ready(&self) -> ProbeAnswer {
        let unready =
            self.0.iter().filter_map(|(name, progress)| Some(format!("{name}: {}", progress.unready()?)));
        let reasons: Vec<String> = unready.collect();
        if reasons.is_empty() { ProbeAnswer::Good } else { ProbeAnswer::Bad(reasons.join("; ")) }
    }

    fn metrics(&self) -> String {
        let mut text = String::new();
        for (metric, help, kind, value) in METRICS {
            text.push_str(&format!("# HELP {metric} {help}\n# TYPE {metric} {kind}\n"));
            for (name, progress) in &self.0 {
                text.push_str(&format!("{metric}{{ledger=\"{name}\"}} {}\n", value(progress)));
            }
        }
        let [metric, kind, help] = REPLICAS;
        text.push_str(&format!("# HELP {metric} {help}\n# TYPE {metric} {kind}\n"));
        for (name, progress) in &self.0 {
            let counts = progress.snapshot().standings;
            for (standing, count) in ["agrees", "behind", "silent", "different"].iter().zip(counts) {
                text.push_str(&format!("{metric}{{ledger=\"{name}\",standing=\"{standing}\"}} {count}\n"));
            }
        }
        text
    }

    async fn checkpoint(&self, ledger: &LedgerName) -> Result<Bytes, SourceError> {
        let audit = self.0.iter().find(|(name, _)| name == ledger);
        let (_, progress) =
            audit.ok_or_else(|| SourceError::NotFound(format!("{ledger} is not audited here")))?;
        let note = progress.snapshot().note;
        note.map(Bytes::from)
            .ok_or_else(|| SourceError::Unavailable("no checkpoint was cosigned yet".to_owned()))
    }

    async fn tile(&self, _: &LedgerName, _: TileKind, _: u64, _: u16) -> Result<Bytes, SourceError> {
        Err(SourceError::NotFound("an auditor serves no tiles; the nodes do".to_owned()))
    }
}

/// Name, Prometheus type and meaning of each metric of an auditor.
pub fn metric_list() -> impl Iterator<Item = [&'static str; 3]> {
    METRICS.into_iter().map(|(name, help, kind, _)| [name, kind, help]).chain([REPLICAS])
}

const REPLICAS: [&str; 3] = ["quorate_audit_replicas", "gauge", "Replicas by what the last comparison found"];

type Metric = (&'static str, &'static str, &'static str, fn(&Progress) -> u64);

/// Name, help, type, and where the value comes from.
const METRICS: [Metric; 6] = [
    ("quorate_audit_size", "Leaves recomputed", "gauge", |audit| audit.snapshot().size),
    ("quorate_audit_certified_size", "Largest certified size seen", "gauge", |audit| {
        audit.snapshot().certified
    }),
    ("quorate_audit_keys", "Keys ever written", "gauge", |audit| audit.snapshot().keys),
    ("quorate_audit_operations_total", "Operations recomputed since the start", "counter", |audit| {
        audit.snapshot().operations
    }),
    ("quorate_audit_comparisons_total", "Comparisons of all replicas since the start", "counter", |audit| {
        audit.snapshot().comparisons
    }),
    ("quorate_audit_ready", "1 while the audit is up to date and nothing is wrong", "gauge", |audit| {
        u64::from(audit.unready().is_none())
    }),
];
