//! Loads a witness from its `[[witness]]` table in the configuration.

use std::{path::PathBuf, sync::Arc, time::Duration};

pub use quorate_config::{WitnessError, WitnessSettings};
use quorate_core::key::VerifierKey;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, pem::PemObject};

use super::connection::WitnessAddress;

/// The authorities that this system trusts, where Debian keeps them.
const SYSTEM_AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// A witness that can be asked.
#[derive(Debug, Clone)]
pub(super) struct Witness {
    pub(super) name: String,
    pub(super) key: VerifierKey,
    pub(super) address: WitnessAddress,
    pub(super) min_interval: Duration,
}

/// Checks the settings of a witness, and the files that they name.
///
/// # Errors
/// [`WitnessError`].
pub fn check_files(settings: &WitnessSettings) -> Result<(), WitnessError> {
    load(settings).map(drop)
}

/// Reads its files.
pub(super) fn load(settings: &WitnessSettings) -> Result<Witness, WitnessError> {
    settings.check()?;
    let uri = settings.uri()?;
    let tls = match uri.scheme_str() {
        Some("https") => Some(tls(settings)?),
        _ => None,
    };
    let address = WitnessAddress::new(&uri, tls, Duration::from_millis(settings.timeout_ms));
    let address = address.map_err(|problem| settings.error("url", problem))?;
    let min_interval = Duration::from_millis(settings.min_interval_ms);
    Ok(Witness { name: settings.name.clone(), key: settings.key()?, address, min_interval })
}

fn tls(settings: &WitnessSettings) -> Result<Arc<ClientConfig>, WitnessError> {
    let path = settings.authority.clone().unwrap_or_else(|| PathBuf::from(SYSTEM_AUTHORITIES));
    let cannot = |problem: String| {
        let what =
            format!("{}: {problem}; name a PEM file with the authorities of the witness", path.display());
        settings.error("authority", what)
    };
    let pem = std::fs::read(&path).map_err(|error| cannot(error.to_string()))?;
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let mut roots = RootCertStore::empty();
    // A system has many authorities: one that this library cannot read does no harm.
    let (taken, _) =
        roots.add_parsable_certificates(certificates.map_err(|error| cannot(error.to_string()))?);
    if taken == 0 {
        return Err(cannot("there is no certificate in it".to_owned()));
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let versions = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = versions.map_err(|error| cannot(error.to_string()))?;
    Ok(Arc::new(builder.with_root_certificates(roots).with_no_client_auth()))
}
