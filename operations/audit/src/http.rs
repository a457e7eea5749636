//! The HTTP port of an audit: metrics, readiness, and with a key the checkpoints that it cosigned.
//!
//! Anyone who reaches the port can read it, so a private ledger appears under an opaque label, without its sizes and checkpoints.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::name::LedgerName;
use quorate_net::http::{HttpSource, MetricsText, ProbeAnswer, SourceError, serve_monitoring};
use quorate_net::tls::ListenError;

use crate::{Listed, Overview, Progress};

struct Audits {
    overview: Arc<Overview>,
    shows_private: bool,
}

/// Listens on `address`. The returned future serves until it is dropped. `shows_private` treats every ledger as public.
///
/// # Errors
/// [`ListenError`] if the address cannot be bound.
pub async fn serve(
    address: SocketAddr,
    overview: Arc<Overview>,
    shows_private: bool,
) -> Result<impl Future<Output = ()>, ListenError> {
    serve_monitoring(address, Arc::new(Audits { overview, shows_private })).await
}

impl Audits {
    fn is_shown(&self, audit: &Listed) -> bool {
        self.shows_private || audit.is_public || audit.name.is_system()
    }

    fn label<'a>(&self, audit: &'a Listed) -> &'a str {
        if self.is_shown(audit) { audit.name.as_str() } else { &audit.label }
    }
}

impl HttpSource for Audits {
    fn ready(&self) -> ProbeAnswer {
        let reason = |audit: &Listed| {
            let reason = audit.progress.unready()?;
            // Reasons give sizes, and errors may name the ledger.
            let reason =
                if self.is_shown(audit) { &reason } else { "behind, or the auditor's log has a warning" };
            Some(format!("{}: {reason}", self.label(audit)))
        };
        let mut reasons: Vec<String> = self.overview.audits().iter().filter_map(reason).collect();
        reasons.extend(self.overview.may_lack_ledgers().then(|| "new ledgers cannot be found".to_owned()));
        if reasons.is_empty() { ProbeAnswer::Good } else { ProbeAnswer::Bad(reasons.join("; ")) }
    }

    fn metrics(&self) -> String {
        let audits = self.overview.audits();
        let mut text = MetricsText::default();
        for (metrics, is_of_all) in [(&SIZES[..], false), (&STATES[..], true)] {
            for &(name, help, kind, value) in metrics {
                text.metric([name, kind, help]);
                for audit in audits.iter().filter(|audit| is_of_all || self.is_shown(audit)) {
                    text.sample(&[("ledger", self.label(audit))], value(&audit.progress));
                }
            }
        }
        text.metric(REPLICAS);
        for audit in &audits {
            let counts = audit.progress.snapshot().standings;
            for (standing, count) in ["agrees", "behind", "silent", "different"].into_iter().zip(counts) {
                text.sample(&[("ledger", self.label(audit)), ("standing", standing)], count);
            }
        }
        text.finish()
    }

    async fn checkpoint(&self, ledger: &LedgerName) -> Result<Bytes, SourceError> {
        let audits = self.overview.audits();
        // One response for both, so that it confirms no guess of a name.
        let audit =
            audits.iter().find(|audit| audit.name == *ledger && (self.shows_private || audit.is_public));
        let audit = audit.ok_or_else(|| {
            SourceError::NotFound(format!("{ledger} is not audited here, or is not public"))
        })?;
        let note = audit.progress.snapshot().note;
        note.map(Bytes::from)
            .ok_or_else(|| SourceError::Unavailable("no checkpoint was cosigned yet".to_owned()))
    }
}

/// Name, Prometheus type and meaning of each metric of an auditor.
pub fn metric_list() -> impl Iterator<Item = [&'static str; 3]> {
    SIZES.into_iter().chain(STATES).map(|(name, help, kind, _)| [name, kind, help]).chain([REPLICAS])
}

const REPLICAS: [&str; 3] = ["quorate_audit_replicas", "gauge", "Replicas by what the last comparison found"];

type Metric = (&'static str, &'static str, &'static str, fn(&Progress) -> u64);

/// The metrics that only public ledgers have: name, help, type, and where the value comes from.
const SIZES: [Metric; 4] = [
    ("quorate_audit_size", "Leaves recomputed, of a public ledger", "gauge", |audit| audit.snapshot().size),
    ("quorate_audit_certified_size", "Largest certified size seen, of a public ledger", "gauge", |audit| {
        audit.snapshot().certified
    }),
    ("quorate_audit_keys", "Keys ever written, in a public ledger", "gauge", |audit| audit.snapshot().keys),
    (
        "quorate_audit_operations_total",
        "Operations recomputed since the start, of a public ledger",
        "counter",
        |audit| audit.snapshot().operations,
    ),
];

/// The metrics of every ledger.
const STATES: [Metric; 2] = [
    ("quorate_audit_comparisons_total", "Comparisons of all replicas since the start", "counter", |audit| {
        audit.snapshot().comparisons
    }),
    ("quorate_audit_ready", "1 while the audit is up to date and nothing is wrong", "gauge", |audit| {
        u64::from(audit.unready().is_none())
    }),
];
