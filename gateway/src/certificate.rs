//! The gateway's server certificate, which is replaced when its files change.
//!
//! [`watch`] warns before the gateway's TLS certificate or the CA of a Sigstore signer expires. The client library warns of the gateway's
//! own credential.

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::service::Reloading;
use quorate_base::time::expiry::{Reminders, Validity};
use quorate_base::time::{clock, rfc3339_secs};
use quorate_client::Micros;
use quorate_cluster::expiry::expiring_signers;
use quorate_net::tls::{Credentials, ServerTls, TlsError};
use tokio::time::{sleep, timeout};

use crate::config::TlsFiles;
use crate::rekor::Rekor;
use crate::telemetry::Telemetry;

pub(crate) struct Certificate {
    /// Shared with the listener.
    pub(crate) tls: ServerTls,
    files: Reloading<Loaded>,
}

struct Loaded {
    tls: ServerTls,
    validity: Option<Validity>,
}

impl Certificate {
    pub(crate) fn load(files: TlsFiles) -> Result<Self, TlsError> {
        let paths = [files.certificate, files.key];
        let loaded = read(&paths)?;
        Ok(Self { tls: loaded.tls.clone(), files: Reloading::new(loaded, paths, read) })
    }

    pub(crate) fn validity(&self) -> Option<Validity> {
        self.files.value().validity
    }

    pub(crate) fn reload(&self, telemetry: &Telemetry) {
        let warn = |why: &str| telemetry.warn(&format!("the previous TLS certificate stays in use: {why}"));
        self.tls.replace_with(&self.files.reload(warn).tls);
    }
}

fn read([chain, key]: &[PathBuf; 2]) -> Result<Loaded, TlsError> {
    let credentials = Credentials::load(chain, key)?;
    Ok(Loaded { tls: ServerTls::for_http1(&credentials)?, validity: credentials.validity() })
}

const INTERVAL: Duration = Duration::from_secs(60);
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Keeps the metric up to date, and logs each warning once a day. Never returns.
pub(crate) async fn watch(certificate: Option<&Certificate>, rekor: Option<&Rekor>, telemetry: &Telemetry) {
    let reminders = Reminders::default();
    let report = |kind: &'static str, warnings: Vec<String>| {
        telemetry.expiring(kind, warnings.len());
        for warning in warnings {
            if reminders.take(warning.clone(), clock::now()) {
                telemetry.warn(&warning);
            }
        }
    };
    loop {
        if let Some(certificate) = certificate {
            report("tls_certificate", certificate_warning(certificate).into_iter().collect());
        }
        // The readiness check reports a log that cannot be read.
        if let Some(rekor) = rekor
            && let Ok(Ok(warnings)) = timeout(READ_TIMEOUT, signer_warnings(rekor)).await
        {
            report("sigstore_authority", warnings);
        }
        sleep(INTERVAL).await;
    }
}

fn certificate_warning(certificate: &Certificate) -> Option<String> {
    let validity = certificate.validity().filter(|validity| validity.is_due(clock::now()))?;
    let time = rfc3339_secs(validity.until.as_secs());
    Some(format!(
        "the gateway's TLS certificate chain expires at {time}: replace its files, which needs no restart"
    ))
}

async fn signer_warnings(rekor: &Rekor) -> Result<Vec<String>, quorate_sigstore::Error> {
    let signers = rekor.sequencer().await?.log().signers().await?;
    let warning = |(name, until): (&str, Micros)| {
        let time = rfc3339_secs(until.as_secs());
        format!(
            "a CA certificate of the signer {name} expires at {time}: add the next one with `quorate sigstore rotate`"
        )
    };
    Ok(expiring_signers(&signers, clock::now()).into_iter().map(warning).collect())
}
