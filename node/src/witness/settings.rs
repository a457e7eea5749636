//! Loads a witness from its `[[witness]]` table in the configuration.

use std::{sync::Arc, time::Duration};

use quorate_base::http::tls;
use quorate_config::{WitnessError, WitnessSettings};
use quorate_core::key::VerifierKey;
use rustls::ClientConfig;

use super::connection::WitnessAddress;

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
    let roots = match &settings.authority {
        None => tls::system_roots().map_err(|_| "this system has no CA certificates".to_owned()),
        Some(path) => {
            let pem = std::fs::read(path).map_err(|error| error.to_string());
            let roots = pem.and_then(|pem| tls::roots(&pem).map_err(|error| error.to_string()));
            roots.map_err(|problem| format!("{}: {problem}", path.display()))
        }
    };
    let roots = roots.map_err(|problem| {
        settings.error("authority", format!("{problem}; name a PEM file with the authorities of the witness"))
    })?;
    Ok(Arc::new(tls::config().with_root_certificates(roots).with_no_client_auth()))
}
