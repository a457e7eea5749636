//! The gateway's server certificate, which is replaced when its files change.

use std::path::PathBuf;

use quorate_net::tls::{Credentials, ServerTls, TlsError};
use quorate_service::Reloading;

use crate::config::TlsFiles;
use crate::telemetry::Telemetry;

pub(crate) struct Certificate {
    /// Shared with the listener.
    pub(crate) tls: ServerTls,
    files: Reloading<ServerTls>,
}

impl Certificate {
    pub(crate) fn load(files: TlsFiles) -> Result<Self, TlsError> {
        let load = |[chain, key]: &[PathBuf; 2]| ServerTls::for_http1(&Credentials::load(chain, key)?);
        let paths = [files.certificate, files.key];
        let tls = load(&paths)?;
        Ok(Self { files: Reloading::new(tls.clone(), paths, load), tls })
    }

    pub(crate) fn reload(&self, telemetry: &Telemetry) {
        let warn = |why: &str| telemetry.warn(&format!("the previous TLS certificate stays in use: {why}"));
        self.tls.replace_with(&self.files.reload(warn));
    }
}
