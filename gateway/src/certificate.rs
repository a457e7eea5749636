//! The gateway's server certificate, which is replaced when its files change.

use std::path::PathBuf;

use quorate_base::service::Reloading;
use quorate_base::time::expiry::Validity;
use quorate_net::tls::{Credentials, ServerTls, TlsError};

use crate::config::TlsFiles;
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
